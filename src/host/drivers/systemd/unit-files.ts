/** Reads single settings from systemd's files (systemd.syntax(7)), where D-Bus does not offer them. */

import { readFile } from 'node:fs/promises';

/** Returns the values of a key, in order. A file that is missing has none. */
export async function valuesIn(files: readonly string[], key: string): Promise<string[]> {
  const texts = await Promise.all(files.map((file) => readFile(file, 'utf8').catch(unlessMissing)));
  const lines = texts.join('\n').replaceAll('\\\n', ' ').split('\n');
  return lines.flatMap((line) => {
    const [, name, value = ''] = /^\s*(\w+)\s*=(.*)$/s.exec(line) ?? [];
    return name === key ? value.trim() : [];
  });
}

function unlessMissing(error: NodeJS.ErrnoException): string {
  if (error.code === 'ENOENT') return '';
  throw error;
}

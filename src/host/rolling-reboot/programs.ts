/** Lists the programs of a hook, and says which of them cannot be run. A file that is skipped in silence would be worse. */

import { readdir, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Problem, problem } from '../../core/problem.js';
import { shellQuoted } from '../../core/text.js';
import type { HookName, HookProgram } from '../../ports/rolling-reboot.js';
import { readPart } from '../os/files.js';

export interface FoundProgram extends HookProgram {
  readonly file: string;
}

/** Hidden files, notes, and what editors and package managers leave behind. */
const ignored = /^[.#]|^README|~$|\.(bak|orig|old|disabled|swp|save(\.\d+)?|dpkg-[a-z]+|ucf-[a-z]+)$/;

/**
 * Returns them in the order of their names.
 * @param builtIn the files of the package, by name. A file of the same name replaces one, and a link to /dev/null removes it.
 */
export async function programsOf(
  hook: HookName,
  configDirectory: string,
  builtIn: ReadonlyMap<string, string>,
): Promise<FoundProgram[]> {
  const directory = join(configDirectory, `${hook}.d`);
  let names: string[] = [];
  try {
    names = (await readdir(directory)).filter((name) => !ignored.test(name));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    const fault = problem(`${directory} cannot be read (${code})`, 'make it a directory that root owns');
    if (code !== 'ENOENT') return [{ hook, name: '', file: directory, fault }];
  }
  const found: FoundProgram[] = [];
  for (const name of [...new Set([...names, ...builtIn.keys()])].sort()) {
    const isOwn = names.includes(name);
    const file = isOwn ? join(directory, name) : (builtIn.get(name) ?? '');
    if ((await realpath(file).catch(() => file)) === '/dev/null') continue;
    const fault = isOwn ? await faultOf(file).catch((error) => unreadable(file, error)) : null;
    found.push({ hook, name, file, fault });
  }
  return found;
}

function unreadable(file: string, { code }: NodeJS.ErrnoException): Problem {
  return problem(`the hook ${file} cannot be read (${code})`, 'let root own it, or remove it');
}

async function faultOf(file: string): Promise<Problem | null> {
  const about = (cause: string, remedy: string): Problem => problem(`the hook ${file} ${cause}`, remedy);
  const run = (command: string): string => `run '${command} ${shellQuoted(file)}'`;
  const status = await stat(file);
  if (!status.isFile()) return about('is not a file', 'move it out of that directory');
  // It runs as root.
  if (status.uid !== process.getuid?.()) return about('does not belong to root', run('chown root'));
  if ((status.mode & 0o022) !== 0) return about('can be changed by other users', run('chmod go-w'));
  if ((status.mode & 0o100) === 0) return about('is not executable', run('chmod +x'));
  const { text } = await readPart(file, 'head', 256);
  // The kernel would report that the interpreter does not exist. A binary has a zero byte before any line ends.
  const isFromWindows = /^(\ufeff|\ufffd\ufffd|[^\n\0]*\r)/.test(text);
  return isFromWindows ? about('has a byte order mark or Windows line endings', run('dos2unix')) : null;
}

/** A `KeptList` in a JSON file. Its content helps an operator, and no decision depends on it. */

import { readFile } from 'node:fs/promises';
import { z } from 'zod';
import type { KeptList } from '../../ports/kept-list.js';
import { storeError, writeDurably } from '../os/files.js';
import { NewerFormat, parseStored, withFormat } from './stored-format.js';

/** Never rejects. A damaged file counts as empty, and one of a newer version is left alone. */
export async function openListFile<Item>(
  path: string,
  schema: z.ZodType<Item>,
  warn: (text: string) => void,
): Promise<KeptList<Item>> {
  let isNewer = false;
  let items = await readFile(path, 'utf8')
    .then((text): readonly Item[] => z.object({ items: z.array(schema) }).parse(parseStored(path, text)).items)
    .catch((error: NodeJS.ErrnoException) => {
      isNewer = error instanceof NewerFormat;
      if (error.code !== 'ENOENT') warn(isNewer ? error.message : `${path} cannot be read, and counts as empty`);
      return [];
    });
  let written = items;
  let writing = Promise.resolve();
  const write = async (): Promise<void> => {
    if (isNewer || written === items) return;
    written = items;
    const text = `${JSON.stringify(withFormat({ items }))}\n`;
    await writeDurably(path, () => text).catch((error) => warn(storeError('write', path, error).message));
  };
  return {
    get items() {
      return items;
    },
    replace(next) {
      items = next;
      writing = writing.then(write);
    },
  };
}

/**
 * This node's last view, in a separate file, because older agents would treat a store with extra content as damaged.
 * @throws NewerFormat
 */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import type { LastView } from '../../core/log/replica.js';
import { count, shortText } from '../../wire/schema.js';
import { makeDirectory, storeError, writeDurably } from '../os/files.js';
import { nullUnlessNewer, parseStored, withFormat } from './stored-format.js';

const maxNodes = 384;

export const lastViewSchema: z.ZodType<LastView> = z.object({
  epoch: count,
  members: z.array(z.object({ nodeId: count, incarnation: shortText })).max(maxNodes),
});

const fileIn = (stateDir: string): string => join(stateDir, 'last-view.json');

/** Returns null if the file is missing or damaged. */
export async function loadLastView(stateDir: string): Promise<LastView | null> {
  const file = fileIn(stateDir);
  try {
    return lastViewSchema.parse(parseStored(file, await readFile(file, 'utf8')));
  } catch (error) {
    return nullUnlessNewer(error);
  }
}

/** @throws HF_STORE */
export async function saveLastView(stateDir: string, view: LastView): Promise<void> {
  const file = fileIn(stateDir);
  try {
    await makeDirectory(stateDir);
    await writeDurably(file, () => JSON.stringify(withFormat(view)));
  } catch (error) {
    throw storeError('write', file, error);
  }
}

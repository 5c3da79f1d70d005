import { readFile } from 'node:fs/promises';
import type { ClusterNetwork } from '../../ports/cluster.js';

/** Returns corosync's encryption key; nothing if it does not encrypt. */
export async function secretOf({ key, keyFile }: ClusterNetwork): Promise<Uint8Array> {
  if (keyFile === '') return Buffer.from(key);
  return readFile(keyFile).catch(({ code }: NodeJS.ErrnoException) => {
    throw new Error(`the corosync key ${keyFile} cannot be read (${code}): copy it from another node`);
  });
}

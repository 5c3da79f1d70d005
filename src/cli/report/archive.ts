/** Packs text files into a .tar.gz in memory, so that nothing unredacted ever reaches a disk. */

import { gzipSync } from 'node:zlib';
import { createTar } from 'nanotar';

/** Two empty blocks end an archive (pax(1)). nanotar omits them if the files happen to fill its last record. */
const endMarker = Buffer.alloc(2 * 512);

/** @param files by their paths, of at most 100 bytes each */
export function archiveOf(files: ReadonlyMap<string, string>, modifiedMs: number): Buffer {
  const entries = [...files].map(([name, data]) => ({ name, data }));
  const archive = createTar(entries, { attrs: { mode: '600', uid: 0, gid: 0, mtime: modifiedMs } });
  return gzipSync(Buffer.concat([archive, endMarker]));
}

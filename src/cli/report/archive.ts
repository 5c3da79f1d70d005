/** Packs text files into a .tar.gz (ustar, see pax(1)) in memory, so that nothing unredacted ever reaches a disk. */

import { gzipSync } from 'node:zlib';

const blockBytes = 512;

/** @param files by their paths, of at most 100 bytes each */
export function archiveOf(files: ReadonlyMap<string, string>, modifiedMs: number): Buffer {
  const blocks = [...files].flatMap(([path, text]) => {
    const content = Buffer.from(text);
    const padding = Buffer.alloc((blockBytes - (content.length % blockBytes)) % blockBytes);
    return [headerOf(path, content.length, modifiedMs), content, padding];
  });
  return gzipSync(Buffer.concat([...blocks, Buffer.alloc(2 * blockBytes)]));
}

function headerOf(path: string, size: number, modifiedMs: number): Buffer {
  const header = Buffer.alloc(blockBytes);
  const number = (offset: number, length: number, value: number) =>
    header.write(`${value.toString(8).padStart(length - 1, '0')}\0`, offset);
  header.write(path, 0, 100);
  number(100, 8, 0o600);
  // The owner and the group.
  number(108, 8, 0);
  number(116, 8, 0);
  number(124, 12, size);
  number(136, 12, Math.floor(modifiedMs / 1_000));
  // The checksum is computed with spaces in its place.
  header.write(' '.repeat(8), 148);
  // A regular file.
  header.write('0', 156);
  header.write('ustar\x0000', 257);
  number(
    148,
    7,
    header.reduce((sum, byte) => sum + byte, 0),
  );
  return header;
}

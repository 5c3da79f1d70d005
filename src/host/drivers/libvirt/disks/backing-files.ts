/**
 * Finds the backing files that a qcow2 image names in its header (docs/interop/qcow2 of QEMU). libvirt reads them there when it
 * starts a VM whose definition does not list them. Only images that the definition or their overlay declares as qcow2 are read:
 * a guest can write any header into a raw disk.
 */

import { dirname, resolve } from 'node:path';
import { type Inspections, isPlainPath } from '../../../storage/inspections.js';

const magic = 0x514649fb;
const backingFormatExtension = 0xe2792aca;
const version2HeaderBytes = 72;
/** libvirt's limit for a backing chain. */
const maxDepth = 200;

/**
 * Prints the first block of each file as a line of base64. It bypasses the cache where it can, because another node may have
 * rewritten the header. Block devices are not read: a read can take the exclusive lock of an RBD image from a running VM.
 */
const script = `for file; do
  if [ -f "$file" ]; then
    { dd if="$file" bs=4096 count=1 iflag=direct || dd if="$file" bs=4096 count=1; } 2>/dev/null | base64 -w 0
  fi
  echo
done`;

/** Returns the backing files of these qcow2 images, down to the first one that is missing. Rejects if the storage does not answer. */
export async function backingFilesOf(images: readonly string[], inspections: Inspections): Promise<string[]> {
  const found = new Set<string>();
  let level = images.filter(isPlainPath);
  for (let depth = 0; level.length > 0 && depth < maxDepth; depth++) {
    const headers = (await inspections.run('check:backing', ['sh', '-c', script, 'sh'], level)).stdout.split('\n');
    if (headers.length <= level.length) throw new Error(`the headers of ${level.join(', ')} cannot be read`);
    level = level.flatMap((image, i) => {
      const backing = backingIn(Buffer.from(headers[i] ?? '', 'base64'));
      if (backing === null) return [];
      const file = resolve(dirname(image), backing.name);
      if (found.has(file) || !isPlainPath(file)) return [];
      found.add(file);
      return backing.format === 'qcow2' ? [file] : [];
    });
  }
  return [...found];
}

function backingIn(header: Buffer): { readonly name: string; readonly format: string } | null {
  if (header.length < 104 || header.readUInt32BE(0) !== magic) return null;
  const from = Number(header.readBigUInt64BE(8));
  const to = from + header.readUInt32BE(16);
  if (from === 0 || to === from || to > header.length) return null;
  const name = header.toString('utf8', from, to);
  // Such as `nbd://` or `json:`, which are not files.
  if (/^[^/]*:/.test(name) || name.includes('\0')) return null;
  let at = header.readUInt32BE(4) < 3 ? version2HeaderBytes : header.readUInt32BE(100);
  while (at + 8 <= from && header.readUInt32BE(at) !== 0) {
    const length = header.readUInt32BE(at + 4);
    if (header.readUInt32BE(at) === backingFormatExtension) {
      return { name, format: header.toString('latin1', at + 8, at + 8 + length) };
    }
    at += 8 + Math.ceil(length / 8) * 8;
  }
  return { name, format: '' };
}

/**
 * State is stored as compressed text. UEFI variables are mostly empty and may hold an old copy of themselves, and each
 * snapshot repeats the VM's XML. Brotli's window reaches that far back, and gzip's does not.
 */

import { promisify } from 'node:util';
import { brotliCompress, brotliDecompress, constants as zlib } from 'node:zlib';

/** Anything larger is not stored. */
export const maxStateBytes = 8 * 1024 * 1024;

export async function encodeState(bytes: Buffer): Promise<string> {
  const params = { [zlib.BROTLI_PARAM_QUALITY]: 9, [zlib.BROTLI_PARAM_SIZE_HINT]: bytes.length };
  return (await promisify(brotliCompress)(bytes, { params })).toString('base64');
}

export async function decodeState(text: string | undefined): Promise<Buffer | null> {
  if (text === undefined) return null;
  return promisify(brotliDecompress)(Buffer.from(text, 'base64'), { maxOutputLength: maxStateBytes });
}

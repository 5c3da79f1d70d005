/** Decodes the text of files and requests. Both functions drop a byte order mark, which some editors add. */

type Encoding = 'utf-8' | 'utf-16le' | 'utf-16be';

/** Returns null if the bytes are not valid in the encoding. */
export function decodeText(bytes: Uint8Array, encoding: Encoding = 'utf-8'): string | null {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    return null;
  }
}

/** Replaces invalid bytes with U+FFFD, so that the caller can say where they are. */
export function decodeLeniently(bytes: Uint8Array, encoding: Encoding = 'utf-8'): string {
  return new TextDecoder(encoding).decode(bytes);
}

/** Reads the certificates in a PEM file. */

import { X509Certificate } from 'node:crypto';

/** Returns all of them, without the text between them; undefined if there is none, or one is damaged. */
export function certificatesIn(pem: string): string | undefined {
  // OpenSSL does not take CR alone for a line ending, nor the indentation and no-break spaces of a pasted text for blanks.
  const lines = pem.split(/[\r\n]+/).map((line) => line.replaceAll('\u00a0', ' ').trim());
  const blocks = lines
    .filter((line) => line !== '')
    .join('\n')
    .split(/(?=-----BEGIN )/)
    .filter((block) => /^-----BEGIN [A-Z\d ]*CERTIFICATE-----/.test(block));
  try {
    return blocks.map((block) => new X509Certificate(block).toString().trim()).join('\n') || undefined;
  } catch {
    return undefined;
  }
}

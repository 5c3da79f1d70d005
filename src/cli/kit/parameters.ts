import { type FileHandle, open } from 'node:fs/promises';
import { decodeText } from '../../core/decoding.js';
import { HoldfastError } from '../../core/errors.js';
import { limits } from '../../core/state/cluster-state.js';
import { warn } from './output.js';

/** The longest value, with a byte order mark and a line ending. */
const maxBytes = limits.text + 5;
/** A PEM file may have text above each certificate, which is no part of the value. */
const maxPemBytes = 16 * limits.text;
const standardInput = '/dev/stdin';

/**
 * Reads parameter values from files, because typed values end up in the shell history and the process list.
 * @param pairs each NAME=FILE; `-` as the file is standard input
 * @param pemName the parameter whose file has certificates
 * @returns the same as NAME=VALUE, without the file's final line ending
 * @throws HF_ARGUMENT
 */
export async function readParameters(pairs: readonly string[] = [], pemName?: string): Promise<readonly string[]> {
  const read: string[] = [];
  // Sequentially, because standard input has only one value.
  for (const pair of pairs) {
    const at = pair.indexOf('=');
    if (at < 1 || at === pair.length - 1) {
      throw new HoldfastError('HF_ARGUMENT', `the parameter "${pair}" must be written NAME=FILE`);
    }
    const name = pair.slice(0, at);
    const file = pair.slice(at + 1);
    read.push(`${name}=${await readValue(name, file === '-' ? standardInput : file, name === pemName)}`);
  }
  return read;
}

async function readValue(name: string, path: string, isPem: boolean): Promise<string> {
  const refuse = (why: string) =>
    new HoldfastError('HF_ARGUMENT', `the parameter ${name} cannot be read from ${path}: ${why}`);
  const start = await readStart(path, isPem ? maxPemBytes : maxBytes).catch((error: NodeJS.ErrnoException) => {
    throw refuse(`the system reports ${error.code ?? error.message}; check the file's name and permissions`);
  });
  const bytes = isPem && start.length <= maxPemBytes ? await withoutText(start) : start;
  if (bytes.length > maxBytes)
    throw refuse(`it is longer than ${limits.text} bytes; name a file that contains only the value`);
  const text = decodeText(bytes)?.replace(/\r?\n$/, '');
  if (text === undefined || text.includes('\0')) throw refuse('it is not UTF-8 text; save it as UTF-8');
  // More likely, the program that should have written the value has failed.
  if (text === '') throw refuse(`it is empty; for an empty value, write ${name}=`);
  // It is kept, because it may belong to a password. The lines of a key or a script may end as they like.
  if (/\s$/.test(text) && !text.trim().includes('\n'))
    warn(`the value of ${name} ends with white space, which is kept: remove it from ${path} unless it belongs there`);
  return text;
}

async function withoutText(pem: Buffer): Promise<Buffer> {
  const { certificatesIn } = await import('../../host/fence-devices/hypervisors/certificates.js');
  return Buffer.from(certificatesIn(pem.toString()) ?? pem);
}

/** Returns at most one byte more than the limit. The file may be a pipe, such as `<(pass show db)`. */
async function readStart(path: string, limit: number): Promise<Buffer> {
  const file = await open(path);
  try {
    return await fill(file, Buffer.alloc(limit + 1));
  } finally {
    await file.close();
  }
}

async function fill(file: FileHandle, buffer: Buffer): Promise<Buffer> {
  let length = 0;
  for (let count = -1; count !== 0 && length < buffer.length; length += count) {
    count = (await file.read(buffer, length, buffer.length - length, null)).bytesRead;
  }
  return buffer.subarray(0, length);
}

/**
 * Reads and writes the file that holds a VM's UEFI variables, such as its boot entries and Secure Boot keys. That needs
 * root, outside the agent's sandbox.
 *
 * The file is up to 528 KiB, mostly empty, and the firmware may leave an old copy of the variables in its second half.
 * Brotli's window reaches that far back, and gzip's does not. But only gzip is installed on every host.
 */

import { join } from 'node:path';
import { promisify } from 'node:util';
import { brotliCompress, brotliDecompress, gunzip, gzip, constants as zlib } from 'node:zlib';
import { type CommandRunner, runChild } from '../../../os/process.js';

const limitMs = 10_000;
/** A larger file is not a variable store. */
const mostBytes = 4 * 1024 * 1024;

/** The new file belongs to QEMU's user, like its directory. It replaces the old one atomically. */
const put = `umask 077; new="$0.new"; base64 --decode | gzip --decompress >"$new" &&
chown --reference="$(dirname "$0")" "$new" && sync "$new" && mv "$new" "$0"`;
const get = '[ ! -e "$0" ] || gzip --fast --no-name --stdout "$0" | base64 --wrap=0';

export class UefiVariables {
  readonly #run: CommandRunner;
  readonly #root: string;

  /** @param root prefix of all files, for tests */
  constructor(run: CommandRunner = runChild, root = '/') {
    this.#run = run;
    this.#root = root;
  }

  /** Returns the variables as text; null if there is no file. Rejects if it cannot be read. */
  async read(file: string): Promise<string | null> {
    const text = await this.#shell(get, file);
    if (text === '') return null;
    const bytes = await promisify(gunzip)(Buffer.from(text, 'base64'), { maxOutputLength: mostBytes });
    const params = { [zlib.BROTLI_PARAM_QUALITY]: 9, [zlib.BROTLI_PARAM_SIZE_HINT]: bytes.length };
    return (await promisify(brotliCompress)(bytes, { params })).toString('base64');
  }

  /** Rejects if the file cannot be written, and then leaves it unchanged. */
  async write(file: string, variables: string): Promise<void> {
    const bytes = await promisify(brotliDecompress)(Buffer.from(variables, 'base64'), { maxOutputLength: mostBytes });
    await this.#shell(put, file, (await promisify(gzip)(bytes)).toString('base64'));
  }

  async #shell(script: string, file: string, input?: string): Promise<string> {
    const end = await this.#run('uefi', {
      file: 'bash',
      args: ['-o', 'pipefail', '-c', script, join(this.#root, file)],
      environment: { PATH: process.env.PATH ?? '', LC_ALL: 'C' },
      ...(input === undefined ? {} : { input }),
      timeoutMs: limitMs,
      killGraceMs: 1_000,
      keepBytes: mostBytes,
    });
    if (end.kind === 'exit' && end.status === 0) return end.stdout;
    const why = end.stderr.trim().split('\n').at(-1) || (end.kind === 'exit' ? `exit status ${end.status}` : end.kind);
    throw new Error(`its UEFI variables in ${file} cannot be accessed: ${why}`);
  }
}

/**
 * Reads and writes the file in which swtpm keeps the permanent state of a TPM. That needs root, outside the agent's
 * sandbox. The state is a secret, so it only passes through pipes. An encrypted one is copied as it is.
 */

import { stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { type CommandRunner, runChild } from '../../../os/process.js';
import { runProgram } from '../../../os/programs.js';
import { Inspections, lastLineOf } from '../../../storage/inspections.js';

export interface TpmFile {
  /** Empty if there is no file. */
  readonly bytes: Buffer;
  /** All nodes see this very file. */
  readonly isShared: boolean;
}

const swtpmDirectory = '/var/lib/libvirt/swtpm';
const writeMs = 10_000;
/** As `stat --file-system` names them. GlusterFS and MooseFS use FUSE. */
export const sharedTypes = /^(nfs|cifs|smb|ceph|gfs|ocfs2|gpfs|lustre|fhgfs|acfs|fuse)/;

/**
 * swtpm does not flush its directory, so a power loss could leave this node with an older state than it has sent to the
 * cluster. The directory belongs to swtpm's user, whose links root must not follow. `-e` is also false after an I/O
 * error, so only a listing proves that a file is missing.
 */
const get = `next=$0; at=\${0%/*}; until [ -e "$at/" ]; do next=$at; at=\${at%/*}; done
stat --file-system --format=%T "$at/"
if [ ! -e "$0" ]; then
  listed=$(find "$at/" -mindepth 1 -maxdepth 1 -name "\${next##*/}")
  [ -n "$listed" ] || exit 0
fi
dd if="$0" iflag=nofollow,nonblock,fullblock bs=1M count=1 status=none | base64 --wrap=0
sync "$0" "$at"`;
/** libvirt hands the files to swtpm's user at each start. Volatile state from an earlier run would not match the new file. */
const put = `at=\${0%/*}; umask 066; mkdir -p "\${at%/*}"; umask 077
base64 --decode >"$at.new"; sync "$at.new"; mkdir -p "$at"
rm -f "\${0%.*}.volatilestate" "\${0%.*}.savestate"
mv --backup="$1" --no-target-directory "$at.new" "$0"; sync "$at"`;
const strictly = ['-e', '-o', 'pipefail', '-c'];

/** The header, which is never encrypted, ends with the length of the file. A power loss can leave it short or zeroed. */
export function isIntact(bytes: Buffer): boolean {
  return bytes.length > 10 && bytes.readUInt32BE(6) === bytes.length;
}

/** A TPM is identified by the path of its file below swtpm's directory. */
export class TpmFiles {
  readonly #run: CommandRunner;
  readonly #inspections: Inspections;
  readonly #root: string;

  /** @param root prefix of all files, for tests */
  constructor(run: CommandRunner = runChild, root = '/') {
    this.#run = run;
    this.#inspections = new Inspections(run);
    this.#root = root;
  }

  pathOf(id: string): string {
    return join(this.#root, swtpmDirectory, id);
  }

  /**
   * Returns a text that changes whenever swtpm replaces the file; null if the sandbox hides its directory. Only for
   * local file systems, since it could hang on others.
   */
  stampOf(id: string): Promise<string | null> {
    return stat(dirname(this.pathOf(id)), { bigint: true }).then(
      ({ ino, mtimeNs }) => `${ino} ${mtimeNs}`,
      ({ code }: NodeJS.ErrnoException) => (code === 'ENOENT' ? 'missing' : null),
    );
  }

  async read(id: string): Promise<TpmFile> {
    const end = await this.#inspections.run('tpm', ['bash', ...strictly, get], [this.pathOf(id)]).catch(() => null);
    if (end?.status !== 0) throw this.#failure(id, 'read', end?.stderr);
    const [type = '', text = ''] = end.stdout.split('\n');
    return { bytes: Buffer.from(text, 'base64'), isShared: sharedTypes.test(type) };
  }

  /** Replaces the file atomically. @param keepsOld first renames the old one to `NAME.~N~` */
  async write(id: string, bytes: Buffer, keepsOld: boolean): Promise<void> {
    const end = await runProgram(
      {
        name: 'tpm',
        file: 'bash',
        args: [...strictly, put, this.pathOf(id), keepsOld ? 'numbered' : 'none'],
        input: bytes.toString('base64'),
        timeoutMs: writeMs,
      },
      this.#run,
    );
    if (end.failure !== null) throw this.#failure(id, 'written', end.stderr);
  }

  #failure(id: string, what: string, stderr = ''): Error {
    const why = lastLineOf({ stderr }) || 'no answer';
    return new Error(`the TPM state in ${this.pathOf(id)} cannot be ${what} (${why}): check that file system`);
  }
}

/**
 * Reads and writes the small files that follow a VM. That needs root, outside the agent's sandbox. They are mostly empty,
 * and gzip is installed on every host.
 */

import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { type CommandRunner, runChild } from '../../../os/process.js';
import { runProgram } from '../../../os/programs.js';
import { Inspections, lastLineOf } from '../../../storage/inspections.js';
import { fileOf } from '../checks/requirements.js';
import type { Disk } from '../domain.js';
import { maxStateBytes } from './encoding.js';
import { sharedTypes } from './tpm-files.js';

const limitMs = 10_000;
/** An exit status of `put`. */
const noDirectory = 66;

/**
 * The new file belongs to the owner of its directory, whose links root must not follow. It replaces the old one atomically.
 * A missing directory may be on a file system that is not mounted, so it is created only in libvirt's own directory of images.
 */
const put = `dir=$(dirname "$0"); case $(dirname "$dir") in */var/lib/libvirt/images) mkdir --parents --mode=711 "$dir" ;; esac
[ -d "$dir" ] || exit ${noDirectory}
umask 077; new="$0.new"; rm -f "$new"
base64 --decode | gzip --decompress | dd of="$new" conv=excl,fsync status=none &&
chown --no-dereference --reference="$dir" "$new" && mv --no-target-directory "$new" "$0"`;
const get = '[ ! -e "$1" ] || head --bytes="$0" "$1" | gzip --fast | base64 --wrap=0';

export class HostFiles {
  readonly #run: CommandRunner;
  readonly #inspections: Inspections;
  readonly #root: string;

  /** @param root prefix of all files, for tests */
  constructor(run: CommandRunner = runChild, root = '/') {
    this.#run = run;
    this.#inspections = new Inspections(run);
    this.#root = root;
  }

  /** Returns null if there is no file. Of one that is too large to store, it reads one byte too many. */
  async read(file: string, bytes = maxStateBytes + 1): Promise<Buffer | null> {
    const end = await this.#inspect(['bash', '-o', 'pipefail', '-c', get, String(bytes)], file);
    // Only data that does not compress fills the output.
    if (end.truncated) return Buffer.concat([(await this.read(file, 1024 ** 2)) ?? Buffer.alloc(0)], bytes);
    return end.stdout === '' ? null : promisify(gunzip)(Buffer.from(end.stdout, 'base64'), { maxOutputLength: bytes });
  }

  /** True if all nodes see this very file. */
  async isShared(file: string): Promise<boolean> {
    return sharedTypes.test((await this.#inspect(['stat', '--file-system', '--format=%T'], file)).stdout);
  }

  fileOf(disk: Disk): Promise<string | null> {
    return fileOf(disk, this.#root);
  }

  /** Returns what qemu-img says of an image and its backing files, as JSON. It takes no lock. */
  async describeQcow2(file: string): Promise<string> {
    const info = ['qemu-img', 'info', '--force-share', '--backing-chain', '--output=json', '-f', 'qcow2'];
    return (await this.#inspect(info, file)).stdout;
  }

  /** Rejects if the file cannot be written, and then leaves it unchanged. */
  async write(file: string, bytes: Buffer): Promise<void> {
    const end = await runProgram(
      {
        name: 'vm-files',
        file: 'bash',
        args: ['-o', 'pipefail', '-c', put, join(this.#root, file)],
        input: (await promisify(gzip)(bytes)).toString('base64'),
        timeoutMs: limitMs,
      },
      this.#run,
    );
    if (end.kind === 'exit' && end.status === noDirectory)
      throw new Error(`${dirname(file)} does not exist: create or mount it`);
    if (end.failure !== null) throw new Error(`${file} cannot be written: ${end.failure}`);
  }

  async #inspect(program: readonly string[], file: string) {
    const end = await this.#inspections.run('vm-files', program, [join(this.#root, file)], limitMs);
    if (end.status !== 0) throw new Error(`${file} cannot be read: ${lastLineOf(end)}`);
    return end;
  }
}

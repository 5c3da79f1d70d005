/**
 * Lets the nodes reach each other's libvirt through ssh, without touching root's own set-up. Each node makes a key at boot,
 * and publishes it in its report. The others accept it for the user holdfast-migration, and only for libvirt's socket. All
 * files are on tmpfs, so a node that was off during a removal knows no key of the removed one either.
 */

import { existsSync } from 'node:fs';
import { chmod, mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { MigrationLogin } from '../../core/migration-links.js';
import { runProgram } from '../os/programs.js';
import { sshProgram } from './routes.js';

/** The home of that user, see src/package/holdfast.sysusers. */
export const trustDirectory = '/run/holdfast/migration';

/** Another node of the cluster. */
export interface TrustedNode {
  readonly nodeId: number;
  readonly name: string;
  /** Undefined while it has no report, in which case its last key stays valid. */
  readonly login: MigrationLogin | null | undefined;
}

const restrictions = 'restrict,command="virt-ssh-helper qemu:///system"';
const keyPattern = /ssh-ed25519 [A-Za-z0-9+/=]+/;
/** Any other character could begin a pattern or an option in ssh's files. */
const plainHost = /^[\w][\w.:-]*$/;

export class MigrationTrust {
  readonly #root: string;
  readonly #directory: string;
  readonly #written = new Map<string, string>();

  /** @param root prefix of /etc, /run and /usr, for tests */
  constructor(root = '/') {
    this.#root = root;
    this.#directory = join(root, trustDirectory);
  }

  /** Returns null if other nodes cannot log in here. */
  async ownKeys(): Promise<Omit<MigrationLogin, 'address'> | null> {
    const hostKey = await keyIn(join(this.#root, 'etc/ssh/ssh_host_ed25519_key.pub'));
    if (hostKey === null || !existsSync(join(this.#root, sshProgram))) return null;
    const file = join(this.#directory, 'key');
    if ((await keyIn(`${file}.pub`)) === null) {
      await this.#makeDirectories();
      await rm(file, { force: true });
      await runProgram({ file: 'ssh-keygen', args: ['-q', '-t', 'ed25519', '-N', '', '-f', file], timeoutMs: 30_000 });
    }
    const key = await keyIn(`${file}.pub`);
    return key === null ? null : { key, hostKey };
  }

  /** From now on, only these can log in here, and only their host keys are accepted. */
  async trust(nodes: readonly TrustedNode[]): Promise<void> {
    const keysFile = '.ssh/authorized_keys';
    const before =
      this.#written.get(keysFile) ?? (await readFile(join(this.#directory, keysFile), 'utf8').catch(() => ''));
    const lineOf = ({ nodeId, login }: TrustedNode): string | null | undefined =>
      login === undefined
        ? before.split('\n').find((line) => line.endsWith(` node-${nodeId}`))
        : login && `${restrictions} ${login.key} node-${nodeId}`;
    await this.#write(
      keysFile,
      nodes.flatMap((node) => lineOf(node) ?? []),
    );
    const known = nodes.flatMap(({ nodeId, name, login }) =>
      login && plainHost.test(name) && plainHost.test(login.address) ? { alias: `node-${nodeId}`, name, ...login } : [],
    );
    await this.#write(
      'known_hosts',
      known.map(({ alias, hostKey }) => `${alias} ${hostKey}`),
    );
    await this.#write('ssh_config', [
      ...known.flatMap(({ name, address, alias }) => [
        `Host ${name}`,
        `  HostName ${address}`,
        `  HostKeyAlias ${alias}`,
      ]),
      'Host *',
      `  IdentityFile ${join(this.#directory, 'key')}`,
      `  UserKnownHostsFile ${join(this.#directory, 'known_hosts')}`,
      ...['IdentitiesOnly yes', 'GlobalKnownHostsFile none', 'StrictHostKeyChecking yes', 'BatchMode yes'].map(
        indented,
      ),
      // ssh prefers ChaCha20, which is slower on every server with AES instructions.
      ...['ConnectTimeout 15', 'ServerAliveInterval 15', 'Ciphers ^aes128-gcm@openssh.com'].map(indented),
    ]);
  }

  /** sshd reads the keys as the user. */
  async #write(name: string, lines: readonly string[]): Promise<void> {
    const [file, text] = [join(this.#directory, name), lines.map((line) => `${line}\n`).join('')];
    if (this.#written.get(name) === text) return;
    await this.#makeDirectories();
    await writeFile(`${file}.new`, text);
    await chmod(`${file}.new`, 0o644);
    await rename(`${file}.new`, file);
    this.#written.set(name, text);
  }

  async #makeDirectories(): Promise<void> {
    const keys = join(this.#directory, '.ssh');
    await mkdir(keys, { recursive: true });
    for (const each of [this.#directory, keys]) await chmod(each, 0o755);
  }
}

function indented(line: string): string {
  return `  ${line}`;
}

async function keyIn(file: string): Promise<string | null> {
  return keyPattern.exec(await readFile(file, 'latin1').catch(() => ''))?.[0] ?? null;
}

/** Runs commands on a hypervisor over ssh, with nothing but the key and the host keys of a fence device. */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { runProcess } from '../../os/process.js';
import { agentMessage } from '../../os/program-message.js';
import type { Parameters } from '../agents.js';
import { agentEnvironment } from '../installed-agents.js';
import { DeviceProblem, timeLeftMs } from './hypervisor.js';

/** The exit status with which ssh reports its own failure. */
const sshFailed = 255;
/** All hosts of a device share this name in known_hosts. */
const alias = 'hypervisor';
/** One dead host must leave time to act on the answers of the others. */
const connectS = 8;

export interface RemoteResult {
  readonly hasSucceeded: boolean;
  readonly stdout: string;
  /** Why it has failed. */
  readonly message: string;
}

export class SshLogin {
  private constructor(
    private readonly program: string,
    private readonly directory: string,
    private readonly parameters: Parameters,
    private readonly deadlineMs: number,
  ) {}

  static async open(program: string, parameters: Parameters, deadlineMs: number): Promise<SshLogin> {
    // Only the owner can enter it. systemd's runtime directory is in memory, so fencing does not depend on a disk.
    const directory = await mkdtemp(join(process.env.RUNTIME_DIRECTORY ?? tmpdir(), 'holdfast-ssh-'));
    const login = new SshLogin(program, directory, parameters, deadlineMs);
    const { private_key: key = '', known_hosts: hostKeys = '' } = parameters;
    try {
      await writeFile(join(directory, 'key'), `${key}\n`, { mode: 0o600 });
      const lines = hostKeys.split(',').map((each) => `${alias} ${each}\n`);
      await writeFile(join(directory, 'known_hosts'), lines.join(''));
    } catch (error) {
      await login.close();
      throw error;
    }
    return login;
  }

  /**
   * @param share of the time that is left
   * @throws DeviceProblem unless the command has run
   */
  async run(host: string, command: string, share = 1): Promise<RemoteResult> {
    const { username = '', ipport = '22' } = this.parameters;
    const options = [
      ...['BatchMode=yes', 'PreferredAuthentications=publickey', 'IdentitiesOnly=yes', `ConnectTimeout=${connectS}`],
      ...['StrictHostKeyChecking=yes', 'UpdateHostKeys=no', `HostKeyAlias=${alias}`, 'GlobalKnownHostsFile=none'],
      `UserKnownHostsFile="${join(this.directory, 'known_hosts')}"`,
    ].flatMap((option) => ['-o', option]);
    const login = ['-T', '-F', 'none', '-i', join(this.directory, 'key'), '-l', username, '-p', ipport];
    const end = await runProcess({
      ...{ file: this.program, args: [...login, ...options, '--', host, command], environment: agentEnvironment },
      ...{
        timeoutMs: Math.ceil(share * timeLeftMs(this.deadlineMs)),
        killGraceMs: 0,
        keepBytes: 256 * 1024,
        endsGroup: true,
      },
    });
    if (end.kind === 'unstartable')
      throw new DeviceProblem(`needs ssh, which cannot be run (${end.code}): run 'apt install openssh-client'`);
    if (end.kind !== 'exit') throw new DeviceProblem(`gets no answer from ${host}: check that host, and its libvirt`);
    const message = agentMessage(end.stderr, '') || `exit status ${end.status}`;
    if (end.status === sshFailed)
      throw new DeviceProblem(
        `cannot log in to ${host} (${message}): check its sshd, its host key and the network path to it`,
      );
    return { hasSucceeded: end.status === 0, stdout: end.stdout, message };
  }

  close(): Promise<void> {
    return rm(this.directory, { recursive: true, force: true }).catch(() => undefined);
  }
}

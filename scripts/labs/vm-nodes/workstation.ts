/** A Debian workstation with real libvirt, in namespaces of its own. Its guests are the nodes. */

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, cpSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { StatusReport } from '../../../src/status/report.js';
import { until } from '../command.js';
import { type Images, sources } from './images.js';

export const nodes = [1, 2, 3] as const;
export const addressOf = (node: number) => `192.168.122.1${node}`;
/** Emulated guests on a busy host are slow. */
export const patienceMs = 900_000;
const pollMs = 3_000;
const environment = ['PATH=/usr/local/bin:/usr/sbin:/usr/bin', 'HOME=/root', 'LANG=C.UTF-8'];

/** Returns the first process of the workstation, which ends with this one. */
export async function powerOn(directory: string, { layers, cloudImage }: Images, deb: string): Promise<ChildProcess> {
  const namespaces = ['--mount', '--net', '--pid', '--uts', '--ipc', '--fork', '--kill-child'];
  const command = [join(sources, 'power-on'), directory, layers.join(':'), cloudImage, deb];
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', 'unshare', ...namespaces, ...command], { detached: true });
  let said = '';
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (said += text));
  await until('the workstation', () => child.exitCode !== null || said.includes('ready\n'), patienceMs);
  if (child.exitCode !== null) throw new Error(`the workstation cannot start: ${said.trim()}`);
  writeFileSync(join(directory, 'pid'), readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8').trim());
  return child;
}

export class Workstation {
  constructor(readonly directory: string) {}

  /** Starts a bash script as root, in Holdfast's checkout. */
  start(script: string) {
    const enter = ['--target', readFileSync(join(this.directory, 'pid'), 'utf8'), '--all', '--root', '--wd'];
    const shell = ['env', '-i', ...environment, 'bash', '-ec', `cd /root/holdfast\n${script}`];
    return spawn('nsenter', [...enter, ...shell], { stdio: ['ignore', 'pipe', 'pipe'], timeout: 3 * patienceMs });
  }

  async try(script: string): Promise<{ readonly code: number | null; readonly stdout: string; readonly all: string }> {
    const child = this.start(script);
    let [stdout, all] = ['', ''];
    child.stdout.setEncoding('utf8').on('data', (text) => (stdout += text));
    for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (all += text));
    const [code] = await once(child, 'close');
    return { code, stdout, all };
  }

  /** Returns what the script prints, and rejects if it fails. */
  async run(script: string, codes: readonly number[] = [0]): Promise<string> {
    const { code, stdout, all } = await this.try(script);
    appendFileSync(join(this.directory, 'terminal.log'), `# ${script}\n${all}[${code}]\n`);
    if (code === null || !codes.includes(code)) throw new Error(`'${script}' ended with ${code}:\n${all}`);
    return stdout;
  }

  /** Returns the command that runs another one on a node. The logins share a connection, since each costs a guest seconds. */
  on(node: number, command: string): string {
    const options = ['ControlMaster=auto', 'ControlPath=/run/lab-%h', 'ControlPersist=600', 'ConnectTimeout=20'];
    const all = [...options, 'ServerAliveInterval=10'].map((option) => `-o ${option}`).join(' ');
    return `ssh ${all} root@${addressOf(node)} ${quoted(command)}`;
  }

  /** Resolves with the first status of this node that fits. */
  async untilStatus(node: number, what: string, fits: (status: StatusReport) => boolean): Promise<StatusReport> {
    for (const endMs = performance.now() + patienceMs; performance.now() < endMs; ) {
      const { stdout } = await this.try(this.on(node, 'holdfast --json status'));
      const status: StatusReport | null = stdout.startsWith('{') ? JSON.parse(stdout) : null;
      if (status?.nodes !== undefined && fits(status)) return status;
      await new Promise((resolve) => setTimeout(resolve, pollMs));
    }
    throw new Error(`gave up waiting for ${what}`);
  }

  async saveLogs(): Promise<string> {
    const logs = mkdtempSync(join(tmpdir(), 'holdfast-vm-nodes-logs-'));
    for (const node of nodes) {
      const { all } = await this.try(this.on(node, 'journalctl --no-pager -o short-precise -u holdfast -u corosync'));
      writeFileSync(join(logs, `node${node}.log`), all);
    }
    for (const path of ['terminal.log', 'upper/var/log/libvirt'].map((name) => join(this.directory, name)))
      if (existsSync(path)) cpSync(path, join(logs, path.slice(path.lastIndexOf('/'))), { recursive: true });
    return logs;
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 15, retryDelay: 200 });
  }
}

export function quoted(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}

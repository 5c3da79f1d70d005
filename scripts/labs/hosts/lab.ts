/** Drives the hosts of a `Rack`: runs commands on them, switches their power, and cuts their networks. */

import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StatusReport } from '../../../src/status/report.js';
import type { Answer } from '../agents.js';
import { messageOf, until } from '../command.js';
import { run } from '../host.js';
import { Cluster } from '../runner/cluster.js';
import { chassisOf, hosts, nameOf, nodes } from './rack.js';

/** What a boot or a command may take on an emulated processor that has to share a real one. */
export const patienceMs = 600_000;
/** Each question costs the hosts time that they need for their work. */
const pollMs = 3_000;
const statusMs = 25_000;

/** Like `until`, at a pace that emulated hosts can bear. */
export function eventually<T>(what: string, look: () => T | Promise<T>, limitMs = patienceMs) {
  return until<T | false>(what, async () => (await look()) || sleep(pollMs, false as const), limitMs);
}

export class HostLab extends Cluster {
  /** Runs the command that follows it in the network namespace of the switches. */
  readonly enter: readonly [string, string];
  /** The options with which ssh and scp reach a host by its name. */
  readonly sshOptions: readonly string[];

  /** @param directory that of a `Rack` that has been started */
  constructor(readonly directory: string) {
    super(nodes.length);
    if (!existsSync(join(directory, 'net'))) throw new Error(`no lab runs in ${directory}: start one with --stay`);
    this.enter = ['nsenter', `--net=${join(directory, 'net')}`];
    this.sshOptions = ['-F', join(directory, 'ssh')];
  }

  protected override socketOf(node: number): string {
    return join(this.directory, `${nameOf(node)}.agent`);
  }

  /** A change that is given up too early may still be made, and would be refused when it is repeated. */
  override ask(node: number, method: string, path: string, body?: object, limitMs = patienceMs): Promise<Answer> {
    return super.ask(node, method, path, body, limitMs);
  }

  override async status(node: number): Promise<StatusReport | null> {
    const { code, body } = await this.ask(node, 'GET', '/v1/status', undefined, statusMs);
    return code === 200 ? (body as StatusReport) : null;
  }

  override untilWhole(limitMs = patienceMs): Promise<boolean> {
    return eventually('all nodes to be online', () => this.isWhole(), limitMs);
  }

  /** Runs a script as root, and returns its output. Rejects at the first command that fails. */
  shell(host: number, script: string, limitMs = patienceMs): Promise<string> {
    const name = `'${script.trim().split('\n')[0]?.slice(0, 100)}' on ${nameOf(host)}`;
    return run('ssh', [...this.sshOptions, nameOf(host), `set -e\n${script}`], { name, limitMs });
  }

  succeeds(host: number, script: string, limitMs?: number): Promise<boolean> {
    return this.shell(host, script, limitMs).then(
      () => true,
      () => false,
    );
  }

  onAllNodes(script: string): Promise<string[]> {
    return Promise.all(nodes.map((node) => this.shell(node, script)));
  }

  async copy(file: string, host: number, to: string): Promise<void> {
    await run('scp', [...this.sshOptions, file, `${nameOf(host)}:${to}`], { name: `scp to ${nameOf(host)}` });
  }

  // --- power

  async powerOff(host: number): Promise<void> {
    await this.#chassis(host, 'set', 'power', '0');
  }

  async isOn(host: number): Promise<boolean> {
    return (await this.#chassis(host, 'get', 'power')).trim() === 'power:1';
  }

  /** Powers a host on unless it is on, and waits until it takes commands. */
  async boot(host: number): Promise<void> {
    await this.#chassis(host, 'set', 'power', '1');
    await this.untilUp(host);
  }

  async untilUp(host: number): Promise<void> {
    await eventually(`${nameOf(host)} to boot`, () => this.succeeds(host, ':'), 2 * patienceMs);
  }

  /** Resolves when the old system has ended. */
  async reboot(host: number): Promise<void> {
    const before = this.events(host, 'RESET');
    // The shutdown may end the connection before the command has answered.
    await this.succeeds(host, 'systemctl reboot');
    await eventually(`${nameOf(host)} to shut down`, () => this.events(host, 'RESET') > before);
  }

  /** With Debian's defaults the kernel then hangs, until a hardware watchdog or a BMC resets it. */
  override async panic(host: number): Promise<void> {
    const panics = () => this.consoleOf(host).split('Kernel panic').length;
    const before = panics();
    void this.succeeds(host, 'echo c >/proc/sysrq-trigger');
    await until(`the kernel of ${nameOf(host)} to panic`, () => panics() > before, patienceMs);
  }

  /** Counts what QEMU has reported of a host. `STOP` is a loss of power. The firmware may repeat a `RESET`. */
  events(host: number, name: 'RESET' | 'STOP' | 'WATCHDOG'): number {
    return this.#logOf(host, 'events').split(` ${name}\n`).length - 1;
  }

  /** What its kernels have printed, in all boots. */
  consoleOf(host: number): string {
    return this.#logOf(host, 'console');
  }

  #logOf(host: number, kind: 'console' | 'events'): string {
    return readFileSync(join(this.directory, `${nameOf(host)}.${kind}.log`), 'utf8');
  }

  #chassis(host: number, ...words: string[]): Promise<string> {
    const [program, ...args] = chassisOf(this.directory, host);
    return run(program, [...args, ...words]);
  }

  // --- networks

  /** Drops all frames between a host and these others, on one NIC or on all. No NIC loses its carrier. */
  async cut(
    host: number,
    others: readonly number[] = hosts.filter((each) => each !== host),
    nic: number | '*' = '*',
  ): Promise<void> {
    const drop = (from: number, to: number) =>
      `add rule bridge lab faults iifname "${nameOf(from)}-${nic}" oifname "${nameOf(to)}-*" drop`;
    await this.#nft(others.flatMap((other) => [drop(host, other), drop(other, host)]).join(';'));
  }

  /** The host's kernel sees the link of this NIC go down or up. */
  async setCarrier(host: number, nic: number, isUp: boolean): Promise<void> {
    await this.#chassis(host, 'set', 'carrier', String(nic), String(isUp));
  }

  isolate(node: number): Promise<void> {
    return this.cut(node, this.othersOf(node));
  }

  async heal(): Promise<void> {
    await this.#nft('flush chain bridge lab faults');
  }

  #nft(commands: string): Promise<string> {
    const [program, namespace] = this.enter;
    return run(program, [namespace, 'nft', commands], { name: 'nft' });
  }

  /** Copies the consoles, QEMU's events and the journals to a new directory, and returns its path. */
  async saveLogs(): Promise<string> {
    const to = mkdtempSync(join(tmpdir(), 'holdfast-hosts-logs-'));
    const logs = readdirSync(this.directory).filter((name) => name.endsWith('.log'));
    for (const name of logs) cpSync(join(this.directory, name), join(to, name));
    const saveJournal = async (host: number) => {
      const journal = await this.shell(host, 'journalctl --lines 5000 --output short-precise', 60_000).catch(messageOf);
      writeFileSync(join(to, `${nameOf(host)}.journal.log`), journal);
    };
    await Promise.all(hosts.map(saveJournal));
    return to;
  }
}

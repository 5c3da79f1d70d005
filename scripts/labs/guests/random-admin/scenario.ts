/** The scenario `random-admin`: the random administrator on real libvirt. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StoredDefinition } from '../../../../src/control/control.js';
import type { CheckReport } from '../../../../src/control/resource-check.js';
import type { Preview } from '../../../../src/core/explain/preview.js';
import { print, type Step } from '../../steps.js';
import { createBootDisk } from '../boot-sector.js';
import type { GuestLab } from '../lab.js';
import { closeQemuPorts, useDefaultUri } from '../migration-trust.js';
import { images, mountImages } from '../shared-images.js';
import { administer, type Tally } from './administrator.js';
import { diskXml, type Hosts, type HostView, type Obstruction, type RealHosts, type Size } from './hosts.js';

const snapshots = '/var/lib/libvirt/qemu/snapshot';
const serialDirectory = '/var/log/serial';

export async function randomAdmin(
  lab: GuestLab,
  step: Step,
  options: { readonly seed: number; readonly steps: number },
) {
  await step('the nodes mount shared storage', () => mountImages(lab));
  await step('they migrate over ssh', () => useDefaultUri(lab));
  const hosts = new LabHosts(lab);
  const tally = await step(`${options.steps} steps of a random administrator with seed ${options.seed}`, () =>
    administer(hosts, options.seed, options.steps, print),
  );
  print([...tally, ...hosts.forecasts].map(([name, count]) => `${name} ${count}`).join(', '));
}

class LabHosts implements Hosts, RealHosts {
  readonly nodes: readonly number[];
  readonly real = this;
  readonly forecasts: Tally = new Map();
  readonly #lab: GuestLab;
  readonly #reboots = new Map<number, Promise<void>>();

  constructor(lab: GuestLab) {
    this.#lab = lab;
    this.nodes = lab.machines;
  }

  nowMs(): number {
    return performance.now();
  }

  sleep(ms: number): Promise<void> {
    return sleep(ms);
  }

  view(node: number): HostView {
    const read = (directory: string) => this.#read(node, directory, /\.xml$/);
    const processes = this.#read(node, '/proc', /^\d+$/, 'cmdline').filter((line) => /^[^\0]*qemu-system/.test(line));
    return {
      defined: read('/etc/libvirt/qemu'),
      autostart: this.#list(node, '/etc/libvirt/qemu/autostart').map((name) => basename(name, '.xml')),
      running: read('/run/libvirt/qemu')
        .filter((xml) => xml.includes("<domstatus state='running'"))
        .flatMap((xml) => /<domain type=.*<\/domain>/s.exec(xml)?.[0] ?? []),
      processes: processes.flatMap((line) => /\0-uuid\0([^\0]+)/.exec(line)?.[1] ?? []),
      snapshots: this.#list(node, snapshots).flatMap((domain) =>
        this.#list(node, join(snapshots, domain)).map((name) => join(domain, basename(name, '.xml'))),
      ),
    };
  }

  discarded(node: number): readonly string[] {
    return this.#read(node, '/var/lib/holdfast/definitions', /Z\.xml$/);
  }

  async createDisk(name: string): Promise<string> {
    const file = `${images}/${name}.qcow2`;
    await createBootDisk(this.#lab, 1, file);
    return file;
  }

  async createImage(node: number, name: string, isShared: boolean): Promise<string | null> {
    const file = join(isShared ? images : '/var/lib/libvirt/images', name);
    const format = name.endsWith('.qcow2') ? 'qcow2' : 'raw';
    return (await this.#run(node, 'qemu-img', 'create', '-f', format, file, '1M')) === null ? null : file;
  }

  async createDevices(name: string): Promise<string> {
    await this.createImage(1, `${name}.qcow2`, true);
    const pool = `virsh pool-define-as lab dir --target ${images}; virsh pool-autostart lab; virsh pool-start lab`;
    for (const node of this.nodes) await this.#lab.shell(node, `${pool}; mkdir ${serialDirectory}`);
    const volume = diskXml('', 'vdd')
      .replace("type='file'", "type='volume'")
      .replace("file=''", `pool='lab' volume='${name}.qcow2'`);
    return `${volume}<serial type='file'><source path='${serialDirectory}/${name}'/></serial>`;
  }

  async obstruct(node: number, how: Obstruction): Promise<() => Promise<unknown>> {
    const lab = this.#lab;
    if (how === 'ports closed') {
      await lab.shell(node, 'holdfast options migration-trusted=1');
      const open = await closeQemuPorts(lab, node);
      return () => open().then(() => lab.shell(node, 'holdfast options migration-trusted=0'));
    }
    const [harm, repair] =
      how === 'ssh stopped'
        ? ['systemctl stop ssh.socket ssh', 'systemctl start ssh']
        : [`mv ${serialDirectory} ${serialDirectory}.gone`, `mv ${serialDirectory}.gone ${serialDirectory}`];
    await lab.shell(node, harm);
    return () => lab.shell(node, repair);
  }

  share(name: string, content: string): string {
    writeFileSync(this.#lab.shared(name), content);
    return `/shared/${name}`;
  }

  async check(node: number, sid: string): Promise<CheckReport> {
    const { code, body } = await this.#lab.ask(node, 'POST', '/v1/check', { sid }, 90_000);
    if (code !== 200) throw new Error(`the check of ${sid} has failed: ${JSON.stringify(body)}`);
    return body as CheckReport;
  }

  async preview(node: number, path: string, change: object): Promise<Preview | null> {
    const { code, body } = await this.#lab.ask(node, 'POST', `${path}?dry-run=1`, change);
    return code === 200 ? (body as Preview) : null;
  }

  count(kind: string): void {
    print(`        ${kind}`);
    this.forecasts.set(kind, (this.forecasts.get(kind) ?? 0) + 1);
  }

  async size(node: number, sid: string): Promise<Size | null> {
    const { code, body } = await this.#lab.ask(node, 'GET', `/v1/resources/${sid}`);
    const { cpus, memoryMiB } = body as Size;
    return code === 200 ? { cpus, memoryMiB } : null;
  }

  virsh(node: number, ...args: readonly string[]): Promise<string | null> {
    return this.#run(node, 'virsh', ...args);
  }

  async define(node: number, xml: string): Promise<boolean> {
    return (await this.virsh(node, 'define', this.share('edited.xml', xml))) !== null;
  }

  async change(node: number, path: string, body: object): Promise<boolean> {
    return (await this.#lab.ask(node, 'POST', path, body)).code === 200;
  }

  status(node: number): ReturnType<Hosts['status']> {
    return this.#lab.status(node);
  }

  async definition(node: number, sid: string): Promise<string | null> {
    const { code, body } = await this.#lab.ask(node, 'GET', `/v1/resources/${sid}/definition`);
    return code === 200 ? (body as StoredDefinition).definition : null;
  }

  async restartAgent(node: number, isKilled: boolean): Promise<void> {
    const how = isKilled ? ['kill', '--kill-whom=main', '--signal=KILL'] : ['restart', '--no-block'];
    await this.#run(node, 'systemctl', ...how, 'holdfast');
  }

  async reboot(node: number): Promise<void> {
    const down = this.#lab.shutDown(node, 'reboot');
    // `boot` reports a failure.
    down.catch(() => undefined);
    this.#reboots.set(node, down);
  }

  powerOff(node: number): Promise<void> {
    return this.#lab.powerOff(node);
  }

  async boot(node: number): Promise<void> {
    await this.#reboots.get(node);
    await this.#lab.boot(node);
  }

  /** Returns null if the command fails, or the node is off. */
  async #run(node: number, ...command: readonly string[]): Promise<string | null> {
    try {
      return await this.#lab.run(node, ...command);
    } catch (error) {
      print(`        ${(error as Error).message.replace(/\s+/g, ' ').slice(-220)}`);
      return null;
    }
  }

  #list(node: number, directory: string): string[] {
    return orNothing(() => readdirSync(this.#lab.inside(node, directory)));
  }

  /** Returns the texts of the matching entries of a directory on a node. */
  #read(node: number, directory: string, pattern: RegExp, below = ''): string[] {
    return this.#list(node, directory)
      .filter((name) => pattern.test(name))
      .flatMap((name) => orNothing(() => [readFileSync(this.#lab.inside(node, join(directory, name, below)), 'utf8')]));
  }
}

/** Files and nodes may go at any moment. */
function orNothing(read: () => string[]): string[] {
  try {
    return read();
  } catch {
    return [];
  }
}

/** The scenario `random-admin`: the random administrator on real libvirt. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StoredDefinition } from '../../../../src/control/control.js';
import { withCache } from '../../images.js';
import { print, type Step } from '../../steps.js';
import type { GuestLab } from '../lab.js';
import { administer } from './administrator.js';
import type { Hosts, HostView } from './hosts.js';

const images = '/lab/images';

/**
 * A guest that boots at once and costs no CPU: it enables the ACPI power button, halts until that is pressed, and powers off.
 * SeaBIOS puts the ACPI registers at port 0x600.
 */
const bootSector = Buffer.alloc(512);
Buffer.from('ba0206b80001ef fbf4 ba0006edf6c40174f5 ba0406b80020ef ebec'.replaceAll(' ', ''), 'hex').copy(bootSector);
bootSector.writeUInt16LE(0xaa55, 510);

export async function randomAdmin(
  lab: GuestLab,
  step: Step,
  options: { readonly seed: number; readonly steps: number },
) {
  await step('the nodes mount shared storage', () => mountImages(lab));
  const tally = await step(`${options.steps} steps of a random administrator with seed ${options.seed}`, () =>
    administer(new LabHosts(lab), options.seed, options.steps, print),
  );
  print([...tally].map(([name, count]) => `${name} ${count}`).join(', '));
}

/**
 * libvirt migrates only from file systems that it knows as shared, hence the type. Each node has a mount of its own, so QEMU's
 * locks do not reach the others and cannot prevent a second start.
 */
async function mountImages(lab: GuestLab): Promise<void> {
  await withCache(print, ['bindfs'], async () => undefined);
  mkdirSync(lab.shared('images'), { recursive: true });
  await lab.powerOff(...lab.machines);
  // The hub ends all that is in the lab's control group.
  const cgroup = `/sys/fs/cgroup/${basename(lab.dir)}/images`;
  const options =
    '--perms=a+rwX --chown-ignore --chgrp-ignore --xattr-none -o subtype=glusterfs,attr_timeout=0,entry_timeout=0';
  const mount = `mkdir -p $0 $2; echo $$ >$0/cgroup.procs; exec bindfs ${options} $1 $2`;
  for (const node of lab.machines)
    await lab.inHub('sh', '-ec', mount, cgroup, lab.shared('images'), lab.path(node, 'lab/images'));
  await lab.boot(...lab.machines);
  await lab.untilWhole(180_000);
}

class LabHosts implements Hosts {
  readonly nodes: readonly number[];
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
    };
  }

  discarded(node: number): readonly string[] {
    return this.#read(node, '/var/lib/holdfast/definitions', /Z\.xml$/);
  }

  async createDisk(name: string): Promise<string> {
    writeFileSync(this.#lab.shared('guest.raw'), Buffer.concat([bootSector], 2 ** 20));
    const file = `${images}/${name}.qcow2`;
    await this.#lab.run(1, 'qemu-img', 'convert', '-f', 'raw', '-O', 'qcow2', '/shared/guest.raw', file);
    return file;
  }

  virsh(node: number, ...args: readonly string[]): Promise<string | null> {
    return this.#run(node, 'virsh', ...args);
  }

  async define(node: number, xml: string): Promise<boolean> {
    writeFileSync(this.#lab.shared('edited.xml'), xml);
    return (await this.virsh(node, 'define', '/shared/edited.xml')) !== null;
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

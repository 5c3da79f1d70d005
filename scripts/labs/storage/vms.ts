/** The writing VMs of a cluster: adds, moves and removes them, waits for them, and checks their disks. */

import type { Socket } from 'node:dgram';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf, until } from '../command.js';
import { type Ack, AckLog, listen } from './acks.js';
import { acknowledgedBytes, type BootIds, rebootedNodes, violations } from './checker.js';
import type { StorageCluster, Volume } from './cluster.js';
import { bootSector, writerXml } from './writer.js';

export interface Vm {
  readonly sid: string;
  readonly volume: Volume;
  readonly acks: readonly Ack[];
}

/** A status is expensive on an emulated host. */
const statusIntervalMs = 2_000;
/** One or two acknowledgements may have been under way when a fault began. */
const freshAcks = 3;

export class Vms {
  readonly cluster: StorageCluster;
  readonly all: Vm[] = [];
  readonly #sockets: Socket[] = [];
  #bootIds: BootIds = new Map();

  constructor(cluster: StorageCluster) {
    this.cluster = cluster;
  }

  /** Creates the volume, and defines a VM for it on one node. */
  async define(volume: Volume, node: number): Promise<Vm> {
    const log = new AckLog();
    const socket = await listen(this.cluster.observer, log);
    this.#sockets.push(socket);
    await volume.create(await bootSector());
    const xml = writerXml(volume, socket.address());
    await this.cluster.lab.shell(node, `virsh define /dev/stdin <<'END'\n${xml}END`);
    const vm = { sid: `vm:${volume.name}`, volume, acks: log.acks };
    this.all.push(vm);
    return vm;
  }

  async remove(vms: readonly Vm[] = [...this.all]): Promise<void> {
    const { lab } = this.cluster;
    for (const { sid } of vms) await this.change(`/v1/resources/${sid}/remove`);
    await this.untilStatus('the VMs to be removed', async () =>
      (await lab.status(1))?.services.every(({ sid }) => !vms.some((vm) => vm.sid === sid)),
    );
    await this.checkDisks(vms);
    // Only the last owner of a VM still has its definition.
    const undefine = vms.map(({ volume }) => `virsh undefine ${volume.name} || :`).join('\n');
    await Promise.all(lab.machines.map((node) => this.cluster.lab.shell(node, undefine)));
    for (const vm of vms) this.all.splice(this.all.indexOf(vm), 1);
  }

  close(): void {
    for (const socket of this.#sockets.splice(0)) socket.close();
  }

  change(path: string, body: object = {}): Promise<void> {
    return this.cluster.lab.change(1, path, body, this.cluster.patienceMs);
  }

  /** Live-migrates those that run on other nodes. */
  async moveTo(node: number, vms: readonly Vm[] = this.all): Promise<void> {
    for (const { sid } of vms.filter((vm) => nodeOf(vm) !== node)) {
      await this.change(`/v1/resources/${sid}/migrate`, { node: `node${node}` });
    }
    await this.untilWriting([node], 0, vms);
  }

  /** Waits for new writes from each VM on one of `nodes`. `waitMs` is the time that Holdfast may take by design. */
  async untilWriting(nodes: readonly number[], waitMs = 0, vms: readonly Vm[] = this.all): Promise<void> {
    const sinceMs = performance.now();
    const writes = ({ acks }: Vm) =>
      acks.length >= freshAcks &&
      acks.slice(-freshAcks).every(({ atMs, node }) => atMs > sinceMs && nodes.includes(node));
    await this.#until(`the VMs to write on node ${nodes.join(' or ')}`, () => vms.every(writes), waitMs);
  }

  /** Waits until all nodes are online and have their storage, and the status shows each VM where it writes. */
  async untilSteady(): Promise<void> {
    const { lab } = this.cluster;
    await this.untilWriting(lab.machines);
    await this.untilStatus('the cluster to be healthy', async () => {
      const status = await lab.status(1);
      if (status === null || status.lostSupplies.length > 0) return false;
      const isShown = (vm: Vm) => {
        const shown = status.services.find(({ sid }) => sid === vm.sid);
        return shown?.state === 'started' && shown.running && shown.node === `node${nodeOf(vm)}`;
      };
      const hasStorage = status.nodes.every(({ storage = [] }) => storage.every(({ state }) => state !== 'failed'));
      return hasStorage && this.all.every(isShown) && lab.isWhole();
    });
  }

  untilStatus(what: string, look: () => Promise<unknown>, waitMs = 0): Promise<void> {
    return this.#until(what, async () => (await look()) || sleep(statusIntervalMs, false), waitMs);
  }

  /** Rejects if any write since the start is lost, or if a VM has had two writers. */
  async checkDisks(vms: readonly Vm[] = this.all): Promise<void> {
    for (const vm of vms) {
      const acks = [...vm.acks];
      const found = violations(acks, await vm.volume.read(acknowledgedBytes(acks)));
      const first = found.slice(0, 5).map(({ kind, text }) => `${kind}: ${text}`);
      if (found.length > 0) throw new Error(`${vm.sid} has ${found.length} violations: ${first.join('; ')}`);
    }
  }

  /** Returns the nodes that have booted since the last call. Rejects if one of them is not `excused`. */
  async checkResets(excused: readonly number[] = []): Promise<number[]> {
    const read = async (node: number) =>
      [node, await this.cluster.lab.shell(node, 'cat /proc/sys/kernel/random/boot_id')] as const;
    const before = this.#bootIds;
    this.#bootIds = new Map(await Promise.all(this.cluster.lab.machines.map(read)));
    const rebooted = rebootedNodes(before, this.#bootIds);
    const healthy = rebooted.find((node) => !excused.includes(node));
    if (healthy !== undefined) throw new Error(`node${healthy} was reset, although it was healthy`);
    return rebooted;
  }

  async #until(what: string, look: () => unknown, waitMs: number): Promise<void> {
    try {
      await until(what, look, waitMs + this.cluster.patienceMs);
    } catch (error) {
      throw new Error([messageOf(error), ...(await this.#situation())].join('\n  '));
    }
  }

  async #situation(): Promise<string[]> {
    const status = (await this.cluster.lab.statuses()).find((each) => each?.cluster.quorate);
    const seen = this.all.map(({ sid, acks }) => {
      const last = acks.at(-1);
      if (last === undefined) return `${sid} has never written`;
      return `${sid} last wrote on node${last.node}, ${Math.round((performance.now() - last.atMs) / 1_000)} s ago`;
    });
    const said = status?.services.map(({ sid, state, node, detail }) => `${sid} is ${state} on ${node} (${detail})`);
    return [...seen, ...(said ?? []), ...(status?.warnings.map(({ text }) => text) ?? [])];
  }
}

/** The node on which a VM has written last. */
export function nodeOf({ sid, acks }: Vm): number {
  const last = acks.at(-1);
  if (last === undefined) throw new Error(`${sid} has never written`);
  return last.node;
}

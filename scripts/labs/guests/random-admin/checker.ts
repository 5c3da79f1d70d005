/** Checks from outside what must hold of each VM: at every moment, and once the cluster has settled after a step. */

import { isDeepStrictEqual } from 'node:util';
import type { ServiceStatus, StatusReport } from '../../../../src/status/report.js';
import { numberOf } from '../../agents.js';
import { type Facts, factsOf, type Hosts, type HostView, type Size } from './hosts.js';

/** What the administrator knows of a VM. */
export interface Vm {
  readonly sid: string;
  /** The bottom of the backing chain of vda, and the file for vdb. */
  readonly disks: readonly [base: string, spare: string];
  /** Every UUID that it has had. */
  readonly uuids: string[];
  /** Its accepted definitions so far, as `config --definition` printed them. */
  readonly history: string[];
  accepted: Facts;
  /**
   * An edit that libvirt has accepted in this step. `stored`: it has to reach the cluster. `reported`: it must not, and has to be
   * reported. `either`: one of the two. `any`: a migration may have overwritten it before Holdfast could see it.
   */
  edit: {
    readonly facts: Facts;
    readonly node: number;
    readonly fate: 'stored' | 'reported' | 'either' | 'any';
  } | null;
  isWanted: boolean;
  owner: number;
  /** The administrator has undefined it while it was off, so its owner need not define it. */
  isUndefined: boolean;
  /** The memory with which it ran before this step. Null: it has to boot, so with the accepted definition. */
  liveKiB: number | null;
  /** Every internal snapshot that it has had. */
  snapshots: readonly Snapshot[];
  /** Part of the name of its checkpoints. */
  backupSeries: number;
}

export interface Snapshot {
  readonly name: string;
  /** Null if its record may have been lost. */
  readonly exists: boolean | null;
  /** When it was taken or deleted, and the VM's owner at that time. */
  readonly changedMs: number;
  readonly node: number;
}

const pollMs = 200;
/** A failover, a reboot and the pauses between failed starts fit into this several times. */
const settleMs = 240_000;
/** The administrator starts a VM by hand if Holdfast delays its restart for longer than this. */
const impatientMs = 6_000;

/** Waits until `isDone`, or for `limitMs`. @throws if a VM runs on two nodes meanwhile */
export async function watch(
  hosts: Hosts,
  vms: readonly Vm[],
  limitMs: number,
  isDone: () => Promise<boolean>,
): Promise<boolean> {
  for (const endMs = hosts.nowMs() + limitMs; hosts.nowMs() < endMs; await hosts.sleep(pollMs)) {
    for (const vm of vms) {
      const runners = () => hosts.nodes.filter((node) => own(vm, hosts.view(node).running).length > 0);
      // The nodes are read one after the other, and a migration may end in between.
      if (runners().length > 1 && runners().length > 1)
        throw new Error(`${vm.sid} runs on the nodes ${runners().join(', ')}`);
    }
    if (await isDone()) return true;
  }
  return false;
}

/** Waits until everything holds, and brings the VMs up to date. @throws with what does not hold */
export async function settle(hosts: Hosts, vms: readonly Vm[]): Promise<void> {
  let problem = '';
  let nextStartMs = hosts.nowMs() + impatientMs;
  const isSettled = await watch(hosts, vms, settleMs, async () => {
    const statuses = await Promise.all(hosts.nodes.map((node) => hosts.status(node)));
    const reports = statuses.filter((status) => status !== null).filter(isWhole);
    problem = 'not all nodes are online';
    if (reports.length < hosts.nodes.length) return false;
    if (hosts.nowMs() >= nextStartMs) {
      nextStartMs = hosts.nowMs() + impatientMs;
      await startDelayed(hosts, vms, reports);
    }
    const updates: (readonly [Vm, Partial<Vm>, string])[] = [];
    for (const vm of vms) {
      const [stored, size] = [await hosts.definition(1, vm.sid), await hosts.size(1, vm.sid)];
      const found = stored === null ? 'its definition is not known' : judge(hosts, vm, factsOf(stored), size, reports);
      problem = `${vm.sid}: ${found}`;
      if (stored === null || typeof found === 'string') return false;
      updates.push([vm, found, stored]);
    }
    for (const [vm, update, stored] of updates) {
      Object.assign(vm, update);
      if (vm.history.at(-1) !== stored) vm.history.push(stored);
    }
    return true;
  });
  if (!isSettled) throw new Error(`after ${settleMs / 1_000} s, ${problem}`);
}

function isWhole({ leader, nodes }: StatusReport): boolean {
  return leader !== null && nodes.every(({ state, lrm }) => state === 'online' && lrm !== 'unknown');
}

/** Holdfast pauses for up to five minutes before it restarts a VM that keeps ending. Only its owner's status counts those ends. */
async function startDelayed(hosts: Hosts, vms: readonly Vm[], reports: readonly StatusReport[]): Promise<void> {
  for (const { sid, running, restarts, node } of reports.flatMap(({ services }) => services)) {
    const vm = vms.find((each) => each.sid === sid);
    if (vm && node && !running && (restarts ?? 0) >= 2) await hosts.virsh(numberOf(node), 'start', vm.accepted.uuid);
  }
}

/** Returns what does not hold, or else what is new. */
function judge(
  hosts: Hosts,
  vm: Vm,
  stored: Facts,
  size: Size | null,
  reports: readonly StatusReport[],
): string | Partial<Vm> {
  const services = reports.map(({ services }) => services.find(({ sid }) => sid === vm.sid));
  const owner = numberOf(services[0]?.node ?? 'node0');
  const isAsWanted = (service: ServiceStatus | undefined): boolean =>
    service?.state === (vm.isWanted ? 'started' : 'stopped') &&
    service.running === vm.isWanted &&
    service.order === null &&
    service.node === `node${owner}`;
  if (!services.every(isAsWanted)) return `status says ${JSON.stringify(services.find((each) => !isAsWanted(each)))}`;
  const views = hosts.nodes.map((node) => [node, hosts.view(node)] as const);
  const where = (find: (view: HostView) => readonly unknown[]): string =>
    views.flatMap(([node, view]) => find(view).map(() => node)).join();
  const processes = where((view) => view.processes.filter((uuid) => vm.uuids.includes(uuid)));
  if (processes !== (vm.isWanted ? `${owner}` : '')) return `QEMU is on [${processes}], and status names node${owner}`;
  const lost = problemWithEdit(hosts, vm, stored);
  if (lost !== null) return lost;
  const defined = where((view) => own(vm, view.defined));
  const isUndefined = vm.isUndefined && !vm.isWanted && defined === '';
  if (defined !== `${owner}` && !isUndefined) return `it is defined on [${defined}], and its owner is node${owner}`;
  const view = hosts.view(owner);
  const [local = stored] = own(vm, view.defined);
  if (!isDeepStrictEqual(local, stored))
    return `its owner has ${JSON.stringify(local)}, the cluster ${JSON.stringify(stored)}`;
  if (view.autostart.includes(stored.name)) return 'it has the autostart flag';
  const wrong = vm.snapshots.find(({ name, exists }) => exists === !view.snapshots.includes(`${stored.name}/${name}`));
  if (wrong !== undefined) return `its owner ${wrong.exists ? 'lacks the' : 'has the deleted'} snapshot ${wrong.name}`;
  const [live] = own(vm, view.running);
  const { cpus, memoryKiB } = live ?? stored;
  if (size?.cpus !== Math.max(cpus, stored.cpus) || size.memoryMiB !== Math.max(memoryKiB, stored.memoryKiB) / 1_024)
    return `it counts as ${JSON.stringify(size)}, runs as ${JSON.stringify(live)}, and is defined as ${JSON.stringify(stored)}`;
  // It may have booted just before the edit of this step.
  const isAccepted =
    live?.vda === stored.vda && [stored.memoryKiB, vm.accepted.memoryKiB, vm.liveKiB].includes(live.memoryKiB);
  if (vm.isWanted && !isAccepted)
    return `it runs as ${JSON.stringify(live)}, the cluster has ${JSON.stringify(stored)}`;
  return { accepted: stored, edit: null, owner, isUndefined, liveKiB: live?.memoryKiB ?? null };
}

function problemWithEdit(hosts: Hosts, { accepted, edit }: Vm, stored: Facts): string | null {
  if (edit !== null && edit.fate !== 'reported' && isDeepStrictEqual(stored, edit.facts)) return null;
  const expected = edit?.fate === 'stored' ? edit.facts : accepted;
  if (!isDeepStrictEqual(stored, expected))
    return `the cluster has ${JSON.stringify(stored)}, not ${JSON.stringify(expected)}`;
  if (edit === null || edit.fate === 'any') return null;
  const isReported = hosts.discarded(edit.node).some((xml) => isDeepStrictEqual(factsOf(xml), edit.facts));
  return isReported ? null : `the edit on node${edit.node} was dropped silently: ${JSON.stringify(edit.facts)}`;
}

function own({ uuids }: Vm, definitions: readonly string[]): Facts[] {
  return definitions.filter((xml) => uuids.some((uuid) => xml.includes(`<uuid>${uuid}</uuid>`))).map(factsOf);
}

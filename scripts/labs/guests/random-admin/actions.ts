/** What the random administrator does with virsh, and what happens to the cluster meanwhile. */

import { dirname, join } from 'node:path';
import type { Random } from '../../../../src/sim/world/time.js';
import { type Vm, watch } from './checker.js';
import { announce, type Move } from './forecast.js';
import { type Facts, factsOf, type Hosts } from './hosts.js';

export interface Step {
  readonly hosts: Hosts;
  readonly random: Random;
  readonly number: number;
  readonly vms: readonly Vm[];
  readonly vm: Vm;
  /** A node that did not own the VM before this step. */
  readonly other: number;
  /** A step has a command, a fault, or both at once. */
  readonly order: 'command' | 'fault' | 'command first' | 'fault first';
}

/** A fault strikes in the same step, so the owner of the VM is unknown. */
function isDisturbed({ order }: Step): boolean {
  return order !== 'command';
}

/** Returns false if libvirt has refused it. */
export type Command = (step: Step, node: number) => Promise<boolean>;

export interface CommandRow {
  readonly name: string;
  readonly weight: number;
  readonly run: Command;
  /** No fault strikes in the same step. */
  readonly isAlone?: true;
  /** It goes to a VM that is stopped, if there is one. */
  readonly needsStopped?: true;
  /** It goes to a VM that has a snapshot, if there is one. */
  readonly needsSnapshot?: true;
}

export const commands: readonly CommandRow[] = [
  { name: 'start', weight: 2, run: start },
  { name: 'destroy', weight: 3, run: ending('destroy') },
  { name: 'shutdown', weight: 2, run: ending('shutdown') },
  { name: 'managedsave', weight: 2, run: plain('managedsave') },
  { name: 'autostart', weight: 2, run: plain('autostart') },
  { name: 'edit', weight: 6, run: edit },
  { name: 'attach-disk', weight: 3, run: attachOrDetach },
  { name: 'external snapshot', weight: 4, run: externalSnapshot },
  { name: 'internal snapshot', weight: 1, run: internalSnapshot },
  { name: 'blockcommit', weight: 3, run: blockcommit },
  { name: 'migrate', weight: 7, run: migrate },
  { name: 'undefine', weight: 2, run: undefine },
  { name: 'domrename', weight: 3, run: rename, needsStopped: true },
  { name: 're-create', weight: 2, run: recreate, isAlone: true, needsStopped: true },
  { name: 'define elsewhere', weight: 4, run: defineElsewhere },
];

function plain(verb: string): Command {
  return async ({ hosts, vm }, node) => (await hosts.virsh(node, verb, vm.accepted.uuid)) !== null;
}

/** A VM that should run is off only for a moment. */
async function start(step: Step, node: number): Promise<boolean> {
  if (step.random.chance(0.7)) await ending('destroy')(step, node);
  return plain('start')(step, node);
}

function ending(verb: string): Command {
  return async (step, node) => {
    const isDone = await plain(verb)(step, node);
    // A guest that is still booting ignores the power button.
    if (isDone && verb === 'destroy' && !isDisturbed(step)) step.vm.liveKiB = null;
    return isDone;
  };
}

export function noteEdit(step: Step, node: number, isDone: boolean, changes: Partial<Facts>): boolean {
  const { vm } = step;
  if (isDone) vm.edit = { facts: { ...vm.accepted, ...changes }, node, fate: isDisturbed(step) ? 'either' : 'stored' };
  return isDone;
}

/** Each step has a size of its own, as far as a few steps apart. */
function withMemory(xml: string, { vm, number }: Step): string {
  const sizeKiB = (33 + (number % 31)) * 1_024;
  const memoryKiB = sizeKiB === vm.accepted.memoryKiB ? 32 * 1_024 : sizeKiB;
  return xml
    .replace(/<currentMemory.*?<\/currentMemory>/, '')
    .replace(/<memory.*?<\/memory>/, `<memory>${memoryKiB}</memory>`);
}

async function edit(step: Step, node: number): Promise<boolean> {
  const before = await step.hosts.virsh(node, 'dumpxml', step.vm.accepted.uuid, '--inactive');
  if (before === null) return false;
  const xml = withMemory(before, step);
  return noteEdit(step, node, await step.hosts.define(node, xml), factsOf(xml));
}

/** The guest cannot release a disk, so it is detached only from the next start on. */
async function attachOrDetach(step: Step, node: number): Promise<boolean> {
  const { uuid, vdb } = step.vm.accepted;
  const [, spare] = step.vm.disks;
  const attach = ['attach-disk', uuid, spare, 'vdb', '--persistent', '--subdriver', 'qcow2', '--cache', 'none'];
  const said = await step.hosts.virsh(node, ...(vdb === null ? attach : ['detach-disk', uuid, 'vdb', '--config']));
  return noteEdit(step, node, said !== null, { vdb: vdb === null ? spare : null });
}

async function externalSnapshot(step: Step, node: number): Promise<boolean> {
  const { hosts, vm, number } = step;
  const vda = join(dirname(vm.disks[0]), `overlay${number}.qcow2`);
  // libvirt goes by the live disks of a VM that runs.
  const xml = await hosts.virsh(node, 'dumpxml', vm.accepted.uuid);
  const others = ['vdb', 'vdc', 'vdd'].filter((target) => xml?.includes(`<target dev='${target}'`));
  const skipped = others.flatMap((target) => ['--diskspec', `${target},snapshot=no`]);
  const options = ['--disk-only', '--atomic', '--no-metadata', '--diskspec', `vda,file=${vda}`, ...skipped];
  const said = await hosts.virsh(node, 'snapshot-create-as', vm.accepted.uuid, `backup${number}`, ...options);
  return noteEdit(step, node, said !== null, { vda });
}

export async function internalSnapshot(step: Step, node: number): Promise<boolean> {
  const name = `state${step.number}`;
  const isDone = (await step.hosts.virsh(node, 'snapshot-create-as', step.vm.accepted.uuid, name)) !== null;
  // After a fault has begun, the node may have only a leftover copy.
  if (isDone || step.order === 'fault first') noteSnapshot(step, name, step.order === 'fault first' ? null : true);
  return isDone;
}

export function noteSnapshot({ hosts, vm }: Step, name: string, exists: boolean | null): void {
  const others = vm.snapshots.filter((each) => each.name !== name);
  vm.snapshots = [...others, { name, exists, changedMs: hosts.nowMs(), node: vm.owner }];
}

/** These records may be there or not from now on. */
function doubtSnapshots(vm: Vm, sinceMs: number): void {
  vm.snapshots = vm.snapshots.map((each) => (each.changedMs >= sinceMs ? { ...each, exists: null } : each));
}

async function blockcommit(step: Step, node: number): Promise<boolean> {
  const said = await step.hosts.virsh(node, 'blockcommit', step.vm.accepted.uuid, 'vda', '--active', '--pivot');
  return noteEdit(step, node, said !== null, { vda: step.vm.disks[0] });
}

async function migrate({ hosts, random, vm, other }: Step, node: number): Promise<boolean> {
  const options = random.pick([[], ['--persistent'], ['--persistent', '--undefinesource'], ['--undefinesource']]) ?? [];
  return (
    (await hosts.virsh(node, 'migrate', vm.accepted.uuid, `qemu+tcp://node${other}/system`, '--live', ...options)) !==
    null
  );
}

async function undefine({ hosts, vm, number }: Step, node: number): Promise<boolean> {
  const options = ['--snapshots-metadata', '--checkpoints-metadata', '--managed-save'];
  const isDone = (await hosts.virsh(node, 'undefine', vm.accepted.uuid, ...options)) !== null;
  vm.isUndefined ||= isDone;
  // The administrator has discarded the records, and knows that the bitmaps of the checkpoints are left.
  if (isDone) doubtSnapshots(vm, 0);
  if (isDone) vm.backupSeries = number;
  return isDone;
}

async function rename(step: Step, node: number): Promise<boolean> {
  const name = `renamed${step.number}`;
  return noteEdit(step, node, (await step.hosts.virsh(node, 'domrename', step.vm.accepted.uuid, name)) !== null, {
    name,
  });
}

async function recreate(step: Step, node: number): Promise<boolean> {
  const { hosts, vm, number } = step;
  const xml = vm.isWanted ? null : await hosts.virsh(node, 'dumpxml', vm.accepted.uuid, '--inactive');
  if (xml === null || !(await undefine(step, node))) return false;
  const uuid = vm.accepted.uuid.slice(0, -12) + String(number).padStart(12, '0');
  vm.uuids.push(uuid);
  return noteEdit(step, node, await hosts.define(node, xml.replace(vm.accepted.uuid, uuid)), { uuid });
}

/** Defines an old copy on a node that does not own the VM, and tries to start it there. */
async function defineElsewhere(step: Step): Promise<boolean> {
  const { hosts, random, vm, other } = step;
  const versions = vm.history.filter((xml) => xml.includes(vm.accepted.uuid));
  // If that node is the owner by now, this is an edit, which must not bring back old disks.
  const xml = withMemory((isDisturbed(step) ? versions.at(-1) : random.pick(versions)) ?? '', step);
  if (!(await hosts.define(other, xml))) return false;
  vm.edit = { facts: factsOf(xml), node: other, fate: isDisturbed(step) ? 'any' : 'reported' };
  await hosts.virsh(other, random.chance(0.3) ? 'autostart' : 'start', vm.accepted.uuid);
  return true;
}

// ---- Holdfast's own commands, and faults ----

/** Begins something, and returns how to end it. */
type Fault = (step: Step, node: number) => Promise<(() => Promise<void>) | null>;

export interface FaultRow {
  readonly name: string;
  readonly weight: number;
  readonly begin: Fault;
}

export const moves: readonly FaultRow[] = [
  { name: 'holdfast migrate', weight: 5, begin: move('migrate') },
  { name: 'holdfast relocate', weight: 3, begin: move('relocate') },
  { name: 'maintenance', weight: 2, begin: maintenance },
];

export const faults: readonly FaultRow[] = [
  { name: 'holdfast stop or start', weight: 7, begin: stopOrStart },
  ...moves,
  { name: 'agent restart', weight: 6, begin: restartAgent },
  { name: 'reboot', weight: 1, begin: reboot },
  { name: 'power loss', weight: 2, begin: powerLoss },
];

/** Time for a maintenance or a failover, before the node comes back all the same. */
const awayMs = 40_000;
/** holdfast-vm(7) promises that the cluster has the record of a snapshot after this time. */
const snapshotStoredMs = 60_000;

/** VMs run most of the time. */
async function stopOrStart({ hosts, random, vm: chosen, vms }: Step, node: number): ReturnType<Fault> {
  const vm = vms.find(({ isWanted }) => !isWanted) ?? chosen;
  const body = vm.isWanted && random.chance(0.5) ? { timeoutS: 0 } : {};
  if (await hosts.change(node, `/v1/resources/${vm.sid}/${vm.isWanted ? 'stop' : 'enable'}`, body))
    vm.isWanted = !vm.isWanted;
  return null;
}

/** No forecast can know of a command that races with the move, so only an undisturbed move is compared with one. */
async function request({ hosts, order }: Step, move: Move) {
  const compare = hosts.real && order === 'fault' ? await announce(hosts, hosts.real, move) : null;
  const isAccepted = await hosts.change(move.node, move.path, move.body);
  return { isAccepted, compare: async () => compare?.(isAccepted) };
}

function move(kind: 'migrate' | 'relocate'): Fault {
  return async (step, node) => {
    const [path, body] = [`/v1/resources/${step.vm.sid}/${kind}`, { node: `node${step.other}` }];
    return (await request(step, { node, path, body, vms: [step.vm], isLive: kind === 'migrate' })).compare;
  };
}

async function maintenance(step: Step, node: number): ReturnType<Fault> {
  const { hosts, vms } = step;
  const path = `/v1/nodes/node${node}/maintenance`;
  const own = vms.filter(({ owner }) => owner === node);
  const { isAccepted, compare } = await request(step, { node, path, body: { enabled: true }, vms: own, isLive: true });
  if (!isAccepted) return compare;
  return async () => {
    await compare();
    // A maintenance repeats a migration that fails for twenty minutes.
    await watch(hosts, vms, awayMs / 4, async () => hosts.view(node).processes.length === 0);
    await watch(hosts, vms, awayMs, () => hosts.change(node, path, { enabled: false }));
  };
}

async function restartAgent({ hosts, random }: Step, node: number): ReturnType<Fault> {
  await hosts.restartAgent(node, random.chance(0.5));
  return () => hosts.boot(node);
}

async function reboot({ hosts }: Step, node: number): ReturnType<Fault> {
  await hosts.reboot(node);
  return () => hosts.boot(node);
}

async function powerLoss({ hosts, random, vms }: Step, node: number): ReturnType<Fault> {
  await hosts.powerOff(node);
  for (const vm of vms) if (vm.owner === node) doubtSnapshots(vm, hosts.nowMs() - snapshotStoredMs);
  const wanted = vms.filter(({ isWanted }) => isWanted).length;
  const haveFailedOver = async () => hosts.nodes.flatMap((each) => hosts.view(each).running).length >= wanted;
  return async () => {
    if (random.chance(0.5)) await watch(hosts, vms, awayMs, haveFailedOver);
    await hosts.boot(node);
  };
}

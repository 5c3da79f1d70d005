/** What the random administrator does only with real libvirt, because a fake could not show whether it works. */

import {
  type Command,
  type CommandRow,
  internalSnapshot,
  moves,
  noteEdit,
  noteSnapshot,
  type Step,
} from './actions.js';
import { type Snapshot, settle, type Vm } from './checker.js';
import { factsOf, mediumDrive, obstructions, type RealHosts, writableOf } from './hosts.js';

/** Time in which a move that did not wait would have ended a backup. */
const backupMs = 5_000;

export function realCommands(real: RealHosts): CommandRow[] {
  const using =
    (command: (real: RealHosts, step: Step, node: number) => Promise<boolean>): Command =>
    (step, node) =>
      command(real, step, node);
  return [
    { name: 'resize', weight: 4, run: resize },
    { name: 'internal snapshot', weight: 4, run: (step) => internalSnapshot(step, step.vm.owner), isAlone: true },
    { name: 'snapshot-delete', weight: 3, run: deleteSnapshot, isAlone: true, needsSnapshot: true },
    { name: 'snapshot-revert', weight: 4, run: using(revert), isAlone: true, needsSnapshot: true },
    { name: 'backup', weight: 6, run: using(backup) },
    { name: 'move during a backup', weight: 5, run: using(moveDuringBackup), isAlone: true },
    { name: 'insert', weight: 7, run: using(insert) },
    { name: 'eject', weight: 2, run: eject },
    { name: 'attach-disk --live', weight: 5, run: using(attachLive) },
    { name: 'announced move', weight: 14, run: announcedMove, isAlone: true },
    { name: 'obstructed move', weight: 10, run: using(obstructedMove), isAlone: true },
  ];
}

async function resize(step: Step, node: number): Promise<boolean> {
  const { hosts, random, vm, number } = step;
  const { uuid, cpus: before } = vm.accepted;
  const [cpus, memoryKiB] = [(before % 3) + 1, (64 + (number % 31)) * 1_024];
  const [command, change] = random.chance(0.5)
    ? [['setvcpus', uuid, `${cpus}`, '--maximum'], { cpus }]
    : [['setmaxmem', uuid, `${memoryKiB}`], { memoryKiB }];
  return noteEdit(step, node, (await hosts.virsh(node, ...command, '--config')) !== null, change);
}

// ---- snapshots: only on the owner, because qemu-img on a leftover copy would damage the disk of the running VM ----

async function deleteSnapshot(step: Step): Promise<boolean> {
  const { hosts, random, vm } = step;
  const name = random.pick(vm.snapshots.filter(({ exists }) => exists))?.name;
  const isDone =
    name !== undefined && (await hosts.virsh(vm.owner, 'snapshot-delete', vm.accepted.uuid, name)) !== null;
  if (isDone) noteSnapshot(step, name, false);
  return isDone;
}

/** If the VM has no suitable snapshot, the administrator takes one, and moves the VM before reverting to it. */
async function revert(real: RealHosts, step: Step): Promise<boolean> {
  const { hosts, random, vm, vms } = step;
  if (!vm.isWanted) return false;
  if ((await revertible(step)).length === 0 && (await internalSnapshot(step, vm.owner))) {
    await announcedMove(step, vm.owner);
    await settle(hosts, vms);
  }
  const snapshot = random.pick(await revertible(step));
  if (snapshot === undefined) return false;
  const virsh = (verb: string, ...args: readonly string[]) => hosts.virsh(vm.owner, verb, vm.accepted.uuid, ...args);
  // QEMU reverts no disk that has bitmaps.
  await deleteCheckpoints(step, vm.owner);
  await deleteOldBitmaps(step);
  const isDone = (await virsh('snapshot-revert', snapshot.name, '--force', '--running')) !== null;
  if ((await virsh('domstate'))?.trim() === 'paused') await virsh('resume');
  const [defined, live] = [await virsh('dumpxml', '--inactive'), await virsh('dumpxml')];
  if (defined !== null) noteEdit(step, vm.owner, true, factsOf(defined));
  if (live !== null) vm.liveKiB = factsOf(live).memoryKiB;
  if (isDone && snapshot.node !== vm.owner) real.count('revert on another node');
  return isDone;
}

/** A snapshot brings back its definition, so only those will do that have the VM's present name and disks. */
async function revertible({ hosts, vm }: Step): Promise<Snapshot[]> {
  const outline = (xml: string | null): string | null => {
    const domain = /<domain type=.*<\/domain>/s.exec(xml ?? '')?.[0];
    return domain === undefined ? null : [factsOf(domain).name, ...writableOf(domain)].join();
  };
  const present = outline(await hosts.virsh(vm.owner, 'dumpxml', vm.accepted.uuid));
  const found: Snapshot[] = [];
  for (const snapshot of present === null ? [] : vm.snapshots.filter(({ exists }) => exists))
    if (outline(await hosts.virsh(vm.owner, 'snapshot-dumpxml', vm.accepted.uuid, snapshot.name)) === present)
      found.push(snapshot);
  return found;
}

/** Removes the bitmaps that `undefine` has left. One of the present series stays, because Holdfast would have lost its record. */
async function deleteOldBitmaps({ hosts, vm }: Step): Promise<void> {
  const monitor = (execute: string, args: object) =>
    hosts.virsh(vm.owner, 'qemu-monitor-command', vm.accepted.uuid, JSON.stringify({ execute, arguments: args }));
  const answer = await monitor('query-named-block-nodes', { flat: true });
  type BlockNode = { 'node-name': string; 'dirty-bitmaps'?: { name: string }[] };
  for (const node of (JSON.parse(answer ?? '{}') as { return?: BlockNode[] }).return ?? [])
    for (const { name } of node['dirty-bitmaps'] ?? [])
      if (name !== checkpointOf(vm)) await monitor('block-dirty-bitmap-remove', { node: node['node-name'], name });
}

// ---- backups ----

function checkpointOf({ backupSeries }: Vm): string {
  return `full${backupSeries}`;
}

async function deleteCheckpoints({ hosts, vm }: Step, node: number): Promise<void> {
  const names = (await hosts.virsh(node, 'checkpoint-list', vm.accepted.uuid, '--name')) ?? '';
  for (const name of names.split('\n').filter((each) => each !== ''))
    await hosts.virsh(node, 'checkpoint-delete', vm.accepted.uuid, name);
}

/**
 * Begins a full backup as backup tools do: it deletes the checkpoints that libvirt lists, and creates the first one again.
 * @throws if that fails on the owner of a running VM
 */
async function beginBackup(real: RealHosts, step: Step, node: number): Promise<boolean> {
  const { hosts, vm, number, order } = step;
  const { uuid } = vm.accepted;
  if (!vm.isWanted) return false;
  await deleteCheckpoints(step, node);
  const place = `/var/tmp/backup${number}`;
  const job = `<domainbackup mode='pull'><server transport='unix' socket='${place}.sock'/>
    <disks><disk name='vda' type='file'><scratch file='${place}.scratch'/></disk></disks></domainbackup>`;
  const checkpoint = `<domaincheckpoint><name>${checkpointOf(vm)}</name>
    <disks><disk name='vda' checkpoint='bitmap'/></disks></domaincheckpoint>`;
  const files = [real.share('backup.xml', job), real.share('checkpoint.xml', checkpoint)];
  const isBegun = (await hosts.virsh(node, 'backup-begin', uuid, ...files)) !== null;
  if (!isBegun && node === vm.owner && order !== 'fault first') throw new Error(`a full backup of ${vm.sid} fails`);
  return isBegun;
}

async function backup(real: RealHosts, step: Step, node: number): Promise<boolean> {
  const isBegun = await beginBackup(real, step, node);
  return isBegun && (await step.hosts.virsh(node, 'domjobabort', step.vm.accepted.uuid)) !== null;
}

async function moveDuringBackup(real: RealHosts, step: Step): Promise<boolean> {
  const { hosts, random, vm } = step;
  const [move, node] = [random.pick(moves), vm.owner];
  if (move === undefined || !(await beginBackup(real, step, node))) return false;
  // A script asks for the move at once, and a person looks at the dry run first.
  const end = await move.begin({ ...step, order: random.chance(0.5) ? 'command first' : 'fault' }, node);
  await hosts.sleep(backupMs);
  if (!(await hosts.virsh(node, 'domjobinfo', vm.accepted.uuid))?.includes('Backup'))
    throw new Error(`${move.name} has aborted the backup of ${vm.sid}`);
  await hosts.virsh(node, 'domjobabort', vm.accepted.uuid);
  await end?.();
  return true;
}

// ---- media and disks ----

async function insert(real: RealHosts, step: Step, node: number): Promise<boolean> {
  const file = await real.createImage(node, `medium${step.number}.iso`, step.random.chance(0.5));
  return file !== null && changeMedium(step, node, file);
}

function eject(step: Step, node: number): Promise<boolean> {
  return changeMedium(step, node, null);
}

async function changeMedium(step: Step, node: number, medium: string | null): Promise<boolean> {
  const { hosts, random, vm } = step;
  const scope = vm.isWanted ? (random.pick([['--live'], ['--live', '--config']]) ?? []) : ['--config'];
  const what = medium === null ? ['--eject'] : [medium, '--update'];
  const isDone = (await hosts.virsh(node, 'change-media', vm.accepted.uuid, mediumDrive, ...what, ...scope)) !== null;
  return scope.includes('--config') ? noteEdit(step, node, isDone, { medium }) : isDone;
}

/** The guest cannot release it, so it stays until the VM stops. */
async function attachLive(real: RealHosts, { hosts, random, vm, number }: Step, node: number): Promise<boolean> {
  const file = await real.createImage(node, `live${number}.qcow2`, random.chance(0.5));
  const options = ['--live', '--subdriver', 'qcow2', '--cache', 'none'];
  return file !== null && (await hosts.virsh(node, 'attach-disk', vm.accepted.uuid, file, 'vdc', ...options)) !== null;
}

async function announcedMove(step: Step, node: number): Promise<boolean> {
  const move = step.random.pick(moves.flatMap((each) => Array.from({ length: each.weight }, () => each)));
  await (await move?.begin({ ...step, order: 'fault' }, node))?.();
  return true;
}

/** A node trusts its last test of a connection for five seconds. */
const retestMs = 2_000;

/** A move is announced and made while one of the other nodes, or both, cannot take the VM. */
async function obstructedMove(real: RealHosts, step: Step): Promise<boolean> {
  const { hosts, random, vm, vms, other } = step;
  const how = random.pick(obstructions) ?? 'ssh stopped';
  const isAll = how !== 'serial device missing' && random.chance(0.4);
  const repairs = [];
  for (const node of isAll ? hosts.nodes.filter((each) => each !== vm.owner) : [other])
    repairs.push(await real.obstruct(node, how));
  real.count(how);
  await hosts.sleep(retestMs);
  await announcedMove(step, vm.owner);
  for (const repair of repairs) await repair();
  // Until a node tests again, it would avoid the others.
  for (const { sid } of vms) await real.check(vm.owner, sid);
  return true;
}

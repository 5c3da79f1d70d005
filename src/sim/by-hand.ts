/** What happens to resources behind Holdfast's back. */

import type { Fault } from './faults.js';
import { lacksData } from './invariants/rules/data.js';
import type { DiskPlace } from './world/disk-locations.js';
import type { SimNode } from './world/node.js';
import type { World } from './world/world.js';

/**
 * Starts a resource on that node, or moves it there. A careful user does that only if Holdfast ignores the resource,
 * has stopped it, or has frozen it on a node that is off, every agent knows that, and no operation on the resource is in progress.
 */
export function startByHand(world: World, node: SimNode, sid: string): void {
  if (!isLeftAlone(world, sid) || !isQuiet(world, node, sid)) return;
  for (const other of world.nodes) if (other !== node) other.setRunning(sid, false);
  world.resources.disks.startedByHand.add(sid);
  node.setRunning(sid, true);
}

/** Starts a resource on that node although it is running on another one. */
export function startSecondCopy(world: World, node: SimNode, sid: string): void {
  // The copy of a faulty resource might never stop.
  if (sid.startsWith('fa:') || ownerOf(world, node, sid) === null) return;
  world.resources.secondCopies.set(sid, node.bootId);
  node.setRunning(sid, true);
}

/** Starts a resource that Holdfast does not know on all these nodes, as the installation of a package does. */
export function install(world: World, nodes: readonly SimNode[], sid: string): void {
  if (world.state.services[sid] !== undefined || world.resources.installed.has(sid)) return;
  world.resources.installed.add(sid);
  for (const node of nodes) if (isQuiet(world, node, sid)) node.setRunning(sid, true);
}

/** Returns the nodes that still run the copy of their installation, although the log does not name them. */
export function installedCopies(world: World, sid: string): SimNode[] {
  const ownerId = world.state.services[sid]?.nodeId;
  const nodes = world.resources.installed.has(sid) ? world.where(sid) : [];
  return nodes.filter(({ nodeId, runningByHand }) => nodeId !== ownerId && runningByHand.has(sid));
}

/** Holdfast waits for the user to choose among copies of which it has adopted none. */
export function stopUnchosenCopies(world: World): void {
  for (const sid of world.resources.installed) {
    if (world.state.services[sid]?.state === 'started') continue;
    for (const node of installedCopies(world, sid).slice(1)) node.setRunning(sid, false);
  }
}

/** `virsh migrate` to that node. Null: the VM is destroyed, and libvirt forgets why it is off. */
export function vanish(world: World, target: SimNode | null, sid: string): void {
  const owner = sid.startsWith('vm:') ? ownerOf(world, target, sid) : null;
  if (owner === null) return;
  if (target !== null && (!world.network.isLinked(owner.nodeId, target.nodeId) || target.readyBootId === null)) return;
  world.resources.traces.set(`${owner.bootId}/${sid}`, 'vanished');
  owner.setRunning(sid, false);
  target?.setRunning(sid, true);
}

/**
 * Gives a node other storage under the path of a disk. No comparison can see what changes in the seconds between it and
 * the start, so that is left out.
 */
export function swapDisk(world: World, sid: string, nodeId: number, place: DiskPlace): void {
  const { state, diskLocations = [] } = world.state.services[sid] ?? {};
  const isBusy = [...world.resources.pending].some((each) => each.sid === sid && each.operation !== 'monitor');
  const isRecorded = diskLocations.length > 0 && diskLocations.every((each) => each.nodeId === nodeId);
  const hasJustStarted = world.where(sid).some((node) => node.nodeId === nodeId) && !isRecorded;
  if (isBusy || hasJustStarted || state === 'migrate') return;
  world.resources.disks.set(sid, nodeId, place);
  // A start may be refused, and its back-off outlasts the cause.
  world.resources.refused.add(sid);
}

export function installService(world: World, { sid, storage, opensAfterMs }: Fault & { kind: 'service' }): void {
  const { habits } = world.resources.disks.services;
  if (!habits.has(sid)) habits.set(sid, { storage, opensAfterMs });
}

/** A change on the service's own node would be an update, and no comparison can see one during a start. */
export function changeNode(world: World, { sid, on, what }: Fault & { kind: 'node-differs' }): void {
  const { nodeId, targetId, lastRun } = world.state.services[sid] ?? {};
  const isBusy = [...world.resources.pending].some((each) => each.sid === sid && each.operation !== 'monitor');
  if (isBusy || [nodeId, targetId, lastRun?.nodeId, ...world.where(sid).map((each) => each.nodeId)].includes(on))
    return;
  world.resources.disks.services.setDifference(sid, on, what);
  // A start may be refused, and its back-off outlasts the cause.
  world.resources.refused.add(sid);
}

export function die(world: World, sid: string, isRebooting: boolean): void {
  for (const node of world.where(sid).filter(({ isPaused }) => !isPaused)) {
    if (isRebooting) world.resources.traces.set(`${node.bootId}/${sid}`, 'rebooting');
    node.setRunning(sid, false);
  }
}

export function leaveParts(world: World, node: SimNode, sid: string): void {
  if (!isLeftAlone(world, sid) || world.where(sid).length > 0 || !isQuiet(world, node, sid)) return;
  world.resources.traces.set(`${node.bootId}/${sid}`, 'parts');
}

/** Returns the node that alone runs the resource, as the log says; null if there is none, or the target cannot run it too. */
function ownerOf(world: World, target: SimNode | null, sid: string): SimNode | null {
  const [owner, ...others] = world.where(sid);
  const { state, running, bootId } = world.state.services[sid] ?? {};
  if (owner === undefined || others.length > 0 || owner === target || sid === world.drbd?.sid) return null;
  if (target !== null && world.resources.isUnfit(sid, target.nodeId)) return null;
  // The start guard refuses that.
  if (target !== null && lacksData(world.state, world.resources.disks, sid, target.nodeId)) return null;
  const isSettled = state === 'started' && running && bootId === owner.bootId && !owner.writesUntilMs.has(sid);
  return isSettled && isQuiet(world, target ?? owner, sid) ? owner : null;
}

function isLeftAlone(world: World, sid: string): boolean {
  const { state: now = 'ignored', requested = 'ignored', nodeId } = world.state.services[sid] ?? {};
  const isOwnerOff = world.nodes.some((each) => each.nodeId === nodeId && !each.up);
  const isFrozen = now === 'freeze' && isOwnerOff;
  return now === 'ignored' || isFrozen || (now === 'stopped' && requested !== 'started');
}

function isQuiet({ nodes, replaced, invariants }: World, node: SimNode, sid: string): boolean {
  const allKnow = nodes.every(
    ({ agent }) => agent === null || agent.node.log.record.commitIndex === invariants.committedIndex,
  );
  // It cannot be stopped on a host that was unplugged from the network.
  const isOutOfReach = replaced.some((host) => host.running.has(sid));
  const isBusy = nodes.some((each) => each.isPaused || each.isBusyWith(sid));
  return node.up && !node.options.isWitness && allKnow && !isOutOfReach && !isBusy;
}

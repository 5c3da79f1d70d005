/**
 * The rules by which a guest's configuration file follows the log. Proxmox VE runs a guest only on the node that has its
 * file, but the file proves nothing: a rename can be undone. The log alone decides where a guest may run.
 *
 * A node that is up sends a file away itself, because it may be busy with the guest, or have newer data than a replica.
 * Only the file of a node that is gone is taken from it, and that of a replicated guest only if the node has failed.
 */

import { type Problem, problem } from '../../core/problem.js';
import { provedDead, type ServiceRecord } from '../../core/state/cluster-state.js';
import { type ClusterView, hostOf, isManaging } from '../cluster-view.js';
import type { Guest, Snapshot } from '../files/snapshot.js';
import { guestFile } from '../formats/guests.js';
import { isOnSharedStorage, isReplicated, missingData, missingHere } from '../preconditions/guest-data.js';
import { isAcceptedOn } from '../preconditions/replicas.js';
import { requestedIn } from './configuration.js';

export interface Situation {
  readonly view: ClusterView;
  readonly files: Snapshot;
  readonly guest: Guest;
  readonly service: ServiceRecord;
  /** Wall clock. */
  readonly nowMs: number;
  readonly bootedMs: number;
}

export type FileStep =
  /** Removes a lock whose operation has died. */
  | { readonly type: 'unlock' }
  /** Renames the file to this node, without such a lock. */
  | { readonly type: 'take' }
  /** Migrates the stopped guest to that node. */
  | { readonly type: 'send'; readonly node: string };

export type StartStep =
  | Exclude<FileStep, { type: 'send' }>
  | { readonly type: 'start' }
  /** `isLocked`: an operation is in progress, which may take hours. */
  | { readonly type: 'wait'; readonly why: Problem; readonly isLocked: boolean }
  /** The node with its newest data was shut down, and may be off for days. */
  | { readonly type: 'await-node'; readonly why: Problem }
  | { readonly type: 'unable'; readonly why: Problem };

/** The locks that can be removed once their operation has died. Others, such as `create`, guard an incomplete guest. */
const removableLocks: readonly string[] =
  'backup fstrim mounted migrate clone rollback snapshot snapshot-delete suspending'.split(' ');
/** By then, the other end of a migration has either removed the lock or died. */
const migrationLockMs = 30_000;

export function isRemovable(lock: string | null): boolean {
  return removableLocks.includes(lock ?? '');
}

/** True if neither Holdfast nor pmxcfs reaches that node. */
export function isGone(view: ClusterView, { onlineNodes }: Snapshot, node: string): boolean {
  return !hostOf(view, node)?.isReachable && !onlineNodes.has(node);
}

/** For a file on this node. The caller has to make sure that no operation of its own is in progress. */
function hasDeadLock({ guest, service, nowMs, bootedMs }: Situation): boolean {
  if (!isRemovable(guest.lock)) return false;
  if (guest.modifiedMs < bootedMs) return true;
  // Only Holdfast migrates a managed guest, and the log says when it does.
  return guest.lock === 'migrate' && service.targetBootId === null && nowMs - guest.modifiedMs > migrationLockMs;
}

/** Returns what the bridge does about a guest's file outside a start; null for nothing. */
export function backgroundStep(situation: Situation): FileStep | null {
  const step = stepByLog(situation);
  // The log may lag behind resources.cfg, by which `qm` already acts on the guest itself.
  return step !== null && requestedIn(situation.files, situation.guest.sid) === 'ignored' ? null : step;
}

function stepByLog(situation: Situation): FileStep | null {
  const { view, files, guest, service } = situation;
  if (!view.isCurrent || view.state.disarm !== null || service.state === 'ignored') return null;
  const owner = hostOf(view, service.nodeId);
  const isRunning = service.state === 'started' && service.running;
  if (guest.node !== view.self.name) {
    if (owner?.nodeId !== view.self.nodeId) return null;
    // A rename was undone. Until it is repeated, Proxmox VE can neither stop nor migrate the guest. The caller has to see
    // the guest running here, because it may also have left by a migration that the log does not know of.
    if (isRunning) return { type: 'take' };
    // A replica is not used before it has to be, because the node may return with newer data.
    const isStranded = service.state === 'stopped' && isOnSharedStorage(guest) && isGone(view, files, guest.node);
    return isStranded && missingHere(guest, owner.name) === null ? { type: 'take' } : null;
  }
  if (hasDeadLock(situation)) return { type: 'unlock' };
  if (owner === undefined || owner.nodeId === view.self.nodeId || !isManaging(owner) || owner.isLeaving) return null;
  // Sending the volumes to a node that runs the guest would overwrite its data.
  const isOff = service.state === 'stopped' || (service.state === 'started' && !service.running);
  return isOff && canSend(guest, owner.name) ? { type: 'send', node: owner.name } : null;
}

export function canSend(guest: Guest, node: string): boolean {
  return guest.lock === null && missingData(guest, node) === null;
}

/** Returns what has to happen before this node starts a guest that the log assigns to it. */
export function startStep(situation: Situation): StartStep {
  const { view, files, guest } = situation;
  const { node, lock } = guest;
  // The log may lag behind, and the operator may have shut the guest down by hand since.
  if ((requestedIn(files, guest.sid) ?? 'started') !== 'started')
    return { type: 'wait', why: problem('resources.cfg no longer requests it to run'), isLocked: false };
  // This comes before any rename: a file that has left its volumes does not return by itself.
  const missing = missingHere(guest, view.self.name);
  if (missing !== null) return { type: 'unable', why: missing };
  if (hasLastingLock(situation)) {
    const cause = `an operation that has died has left it locked (${lock}), and perhaps incomplete`;
    return { type: 'unable', why: problem(cause, `check it, and run '${unlockCommand(guest)}' on ${node}`) };
  }
  if (node === view.self.name) {
    if (hasDeadLock(situation)) return { type: 'unlock' };
    // The start of a hibernated VM resumes it.
    return lock === null || lock === 'suspended' ? { type: 'start' } : lockWait(guest);
  }
  if (isGone(view, files, node)) {
    const isAwaited = isReplicated(guest) && hasShutDown(view, node);
    return isAwaited && !isAcceptedOn(situation.service, view.self.nodeId) ? awaitNode(guest, view) : { type: 'take' };
  }
  if (lock !== null) return lockWait(guest);
  const holder = hostOf(view, node);
  // The manager then starts it there.
  const { reason, remedy } = holder?.migrationBlockers.find(({ sid }) => sid === guest.sid) ?? {};
  if (remedy !== undefined && !holder?.isLeaving)
    return { type: 'unable', why: problem(`it cannot leave ${node} (${reason})`, remedy) };
  // That node is up without its agent. It may be busy with the guest, unless it has been reset or has let go of everything.
  const isIdle =
    holder?.isReachable === false &&
    provedDead(view.state, holder.nodeId, view.state.nodes[holder.nodeId]?.bootId ?? null);
  if (isIdle && isOnSharedStorage(guest)) return { type: 'take' };
  const why = problem(
    `${node} has not sent it here yet`,
    `check that holdfastd is running on ${node}, and its journal`,
  );
  return { type: 'wait', why, isLocked: false };
}

function hasLastingLock({ view, files, guest: { node, lock, modifiedMs }, bootedMs }: Situation): boolean {
  if (lock === null || lock === 'suspended' || isRemovable(lock)) return false;
  return node === view.self.name ? modifiedMs < bootedMs : isGone(view, files, node);
}

/** A removal from the cluster is planned too. */
function hasShutDown(view: ClusterView, node: string): boolean {
  const host = hostOf(view, node);
  const record = view.state.nodes[host?.nodeId ?? 0];
  if (record === undefined) return host === undefined;
  return record.shutDownBootId === record.bootId;
}

function awaitNode({ sid, node }: Guest, { self }: ClusterView): StartStep {
  const move = `mv /etc/pve/${guestFile(sid, node)} /etc/pve/${guestFile(sid, self.name)}`;
  const cause = `${node} was shut down with newer data than the replica here`;
  return { type: 'await-node', why: problem(cause, `start ${node}, or give up those writes with '${move}'`) };
}

function unlockCommand({ sid }: Guest): string {
  return `${sid.startsWith('vm:') ? 'qm' : 'pct'} unlock ${sid.split(':')[1]}`;
}

function lockWait(guest: Guest): StartStep {
  const remedy = `if no task is running for it there, run '${unlockCommand(guest)}'`;
  const why = problem(`it is locked on ${guest.node} (${guest.lock})`, remedy);
  return { type: 'wait', why, isLocked: true };
}

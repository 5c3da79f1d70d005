/**
 * Decides what a guest's process is. A QEMU is not always a running guest: it may be one half of a migration, or exist
 * only so that a stopped VM can be backed up.
 */

import { provedDead } from '../../core/state/cluster-state.js';
import { running, stopped, unclear } from '../../host/drivers/outcomes.js';
import type { DriverOutcome } from '../../ports/resource-driver.js';
import { isGone } from '../bridge/file-steps.js';
import { type ClusterView, hostOf } from '../cluster-view.js';
import type { Snapshot } from '../files/snapshot.js';
import type { ProcessState } from './processes.js';

export type Verdict =
  | { readonly result: DriverOutcome; readonly action?: 'resume' | 'unlock-and-resume' }
  /** The QEMU will never be a guest. Once it has ended, the guest is stopped here. */
  | { readonly action: 'end'; readonly detail: string };

export interface Facts {
  readonly sid: string;
  /** According to the log, it has been running on this node since its last start. */
  readonly isHere: boolean;
  readonly isToResume: boolean;
  readonly view: ClusterView | null;
  /** Null if /etc/pve cannot be read now. */
  readonly files: Snapshot | null;
}

/** In these states, the verdict depends on the guest's file. */
export const ambiguousStates: ReadonlySet<ProcessState> = new Set([
  'prelaunch',
  'shutdown',
  'paused',
  'inmigrate',
  'postmigrate',
]);

const paused: DriverOutcome = { outcome: 'running', detail: 'it is paused', paused: 'other' };

export function verdictOn(state: ProcessState, facts: Facts): Verdict {
  switch (state) {
    case 'absent':
      return { result: stopped('it has no process') };
    case 'running':
      return { result: running };
    case 'silent':
      // A backup or slow storage can block QEMU's monitor for minutes.
      return { result: facts.isHere ? running : unclear('its QEMU does not answer') };
    case 'finish-migrate':
      return { result: unclear('it is migrating') };
    case 'io-error': {
      const result: DriverOutcome = { outcome: 'running', detail: 'it is paused on an I/O error', paused: 'storage' };
      // QEMU repeats the request, and pauses again if it still fails.
      return facts.isHere ? { result, action: 'resume' } : { result };
    }
    case 'guest-panicked':
    case 'internal-error':
      return { result: { outcome: 'failed', detail: `it has crashed (${state})` } };
    case 'orphaned':
      return { result: { outcome: 'failed', detail: 'it has processes, but LXC no longer controls them' } };
    default:
      return ambiguousStates.has(state) ? byItsFile(state, facts) : { result: paused };
  }
}

function byItsFile(state: ProcessState, { sid, isHere, isToResume, view, files }: Facts): Verdict {
  const guest = files?.guests.get(sid);
  const service = view?.state.services[sid];
  if (view === null || files === null || guest === undefined || service === undefined) {
    if (state === 'shutdown') return { action: 'end', detail: 'it has powered off' };
    const isPausedHere = isHere && (state === 'paused' || state === 'prelaunch');
    return {
      result: isPausedHere ? paused : unclear(`its QEMU is in the state ${state}, and its file cannot be read`),
    };
  }
  const isForBackup = guest.lock === 'backup' && (state === 'prelaunch' || state === 'shutdown');
  if (isForBackup) return { result: stopped('it is off, and its QEMU only serves a backup') };
  // Normally qmeventd ends it.
  if (state === 'shutdown') return { action: 'end', detail: 'it has powered off' };
  if (state === 'prelaunch' || (state === 'paused' && isHere)) return { result: paused };

  const hasFile = guest.node === view.self.name;
  // The target resumes the VM only after the file has moved, and the source only while it has not.
  if (state === 'postmigrate') {
    if (!hasFile) return { action: 'end', detail: `it has migrated to ${guest.node}` };
    return { result: { outcome: 'failed', detail: 'its migration has died after it had paused the VM' } };
  }
  const isIncoming = service.targetBootId !== null && service.targetId === view.self.nodeId;
  const source = hostOf(view, service.nodeId)?.name ?? '';
  const isSourceLost = provedDead(view.state, service.nodeId, service.bootId) || isGone(view, files, source);
  const inProgress = { result: unclear('it is migrating to this node') };
  if (state === 'inmigrate' || !hasFile) {
    const isAbandoned = isIncoming ? isSourceLost : guest.lock !== 'migrate' || isGone(view, files, guest.node);
    // A stale log may not know of the migration.
    if (!isAbandoned || !view.isCurrent) return inProgress;
    return { action: 'end', detail: 'its migration to this node was interrupted' };
  }
  if (isIncoming && guest.lock === 'migrate') {
    const mayResume = isSourceLost && view.standing === 'active';
    return mayResume ? { result: running, action: 'unlock-and-resume' } : inProgress;
  }
  // With the lock, the source has reported that the VM has left, and its task has died before it could resume it.
  const hasArrived = service.state === 'started' && service.nodeId === view.self.nodeId && view.standing === 'active';
  if (hasArrived && guest.lock === 'migrate') return { result: running, action: 'unlock-and-resume' };
  return hasArrived && isToResume ? { result: running, action: 'resume' } : { result: paused };
}

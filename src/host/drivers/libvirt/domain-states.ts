/** Maps the state of a VM in libvirt to a driver outcome and a message. */

import type { DriverOutcome } from '../../../ports/resource-driver.js';
import { running, stopped, unclear } from '../outcomes.js';
import { type DomainStatus, offBy, pausedBy } from './libvirt.js';

function broken(detail: string): DriverOutcome {
  return { outcome: 'failed', detail };
}

/** Classifies the state that libvirt reports for a VM. */
export function classifyStatus({ state, reason }: DomainStatus): DriverOutcome {
  switch (state) {
    case 'paused':
      return pauses.get(reason) ?? { ...paused, detail: 'it is paused, and no user or job has paused it' };
    case 'suspended':
      return { ...paused, detail: 'it is suspended' };
    case 'off':
      return stopped(offWords.get(reason) ?? 'it is off');
    case 'crashed':
      return broken('the guest has crashed');
    case 'unknown':
      return unclear('it is unknown');
    default:
      return { ...running, detail: `it is ${state}` };
  }
}

/**
 * Describes a VM that does not execute, and that nobody is going to resume; null for any other. `isHung`: its guest has
 * hung, so resuming it would not help. QEMU gives no reason for an internal error of KVM.
 */
export function stallOf({ state, reason }: DomainStatus): { readonly detail: string; readonly isHung: boolean } | null {
  if (state === 'suspended') return { detail: 'it is suspended, and cannot be woken', isHung: false };
  if (state !== 'paused' || pauses.has(reason)) return null;
  if (reason === pausedBy.watchdog)
    return { detail: 'its guest has hung, and its watchdog has paused it', isHung: true };
  return { detail: 'QEMU has paused it, and cannot resume it', isHung: false };
}

/** Describes how a VM has vanished. @param status null if libvirt no longer knows the VM */
export function vanished(status: DomainStatus | null): DriverOutcome {
  const how = status === null ? 'it is no longer defined here' : 'it is off, and libvirt does not know why';
  const detail = status?.reason === offBy.migration ? 'it was migrated away' : `${how}, so it may have been migrated`;
  return { outcome: 'stopped', hasVanished: true, detail };
}

const paused: DriverOutcome = { ...running, paused: 'other' };
export const isMoving = unclear('it is being live-migrated');
const diskFault = 'it is paused because one of its disks is full or cannot be written: free up space there';

const pausedByJob: DriverOutcome = { ...paused, detail: 'it is paused for a job of libvirt, such as a snapshot' };
const pausedByUser: DriverOutcome = { ...paused, detail: "it was paused manually: run 'virsh resume' to resume it" };

/** The pauses that have a known end. For all others, see `stallOf`. */
const pauses: ReadonlyMap<number, DriverOutcome> = new Map([
  [pausedBy.user, pausedByUser],
  [pausedBy.revert, pausedByUser],
  [pausedBy.save, pausedByJob],
  [pausedBy.dump, pausedByJob],
  [pausedBy.snapshot, pausedByJob],
  [pausedBy.shutdown, { ...paused, detail: 'it is shutting down' }],
  [pausedBy.diskError, { ...running, paused: 'storage', detail: diskFault }],
  [pausedBy.migration, isMoving],
  [pausedBy.postCopy, isMoving],
  [pausedBy.start, unclear('it is being started')],
  [pausedBy.crash, broken('the guest has crashed')],
  [pausedBy.failedPostCopy, broken('its migration to this node failed halfway')],
]);

const offWords: ReadonlyMap<number, string> = new Map([
  [offBy.shutdown, 'it has shut down'],
  [offBy.destroy, 'it was powered off'],
  [offBy.crash, 'the guest has crashed, or QEMU was killed'],
  [offBy.migration, 'it has migrated to another node'],
  [offBy.failure, 'it could not be started'],
]);

/** The VM had completed all its writes by then, or had not started. */
export const orderlyEnds: ReadonlySet<number> = new Set([offBy.shutdown, offBy.migration, offBy.save, offBy.failure]);

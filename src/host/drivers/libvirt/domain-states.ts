/** Says what the state of a machine in libvirt proves, and puts it into words. */

import type { DriverOutcome } from '../../../ports/resource-driver.js';
import { running, stopped, unclear } from '../outcomes.js';
import { type DomainStatus, offBy, pausedBy } from './libvirt.js';

function broken(detail: string): DriverOutcome {
  return { outcome: 'failed', detail };
}

/** Judges what libvirt says of a machine. */
export function judge({ state, reason }: DomainStatus): DriverOutcome {
  switch (state) {
    case 'paused':
      return pauses.get(reason) ?? { ...paused, detail: "somebody has paused it: 'virsh resume' lets it go on" };
    case 'suspended':
      return { ...paused, detail: 'it sleeps' };
    case 'off':
      return stopped(offWords.get(reason) ?? 'it is off');
    case 'crashed':
      return broken('its system has crashed');
    case 'unknown':
      return unclear('it is unknown');
    default:
      return { ...running, detail: `it is ${state}` };
  }
}

/** Says how a VM has vanished. @param status null if libvirt does not know the VM any more */
export function vanished(status: DomainStatus | null): DriverOutcome {
  const how = status === null ? 'it is no longer defined here' : 'it is off, and libvirt does not know why';
  const detail = status?.reason === offBy.migration ? 'it was migrated away' : `${how}, so it may have been migrated`;
  return { outcome: 'stopped', hasVanished: true, detail };
}

const paused: DriverOutcome = { ...running, paused: 'other' };
export const isMoving = unclear('it is moving from one node to another');
const diskFault = 'it is paused because one of its disks is full or cannot be written: make room there';

/** A machine that is paused for another reason counts as running: somebody has paused it, and will resume it. */
const pauses: ReadonlyMap<number, DriverOutcome> = new Map([
  [pausedBy.diskError, { ...running, paused: 'storage', detail: diskFault }],
  [pausedBy.migration, isMoving],
  [pausedBy.postCopy, isMoving],
  [pausedBy.start, unclear('it is being started')],
  [pausedBy.crash, broken('its system has crashed')],
  [pausedBy.failedPostCopy, broken('its move to this node has failed half way')],
]);

const offWords: ReadonlyMap<number, string> = new Map([
  [offBy.shutdown, 'it has shut down'],
  [offBy.destroy, 'its power was cut'],
  [offBy.crash, 'its system has crashed, or QEMU was killed'],
  [offBy.migration, 'it has moved to another node'],
  [offBy.failure, 'it could not be started'],
]);

/** The machine had written everything by then, or had not begun. */
export const orderlyEnds: ReadonlySet<number> = new Set([offBy.shutdown, offBy.migration, offBy.save, offBy.failure]);

/** Monitors a VM, and resumes one that has stalled. */

import type { DriverOutcome } from '../../../../ports/resource-driver.js';
import { isAssigned } from '../../../../ports/resource-driver.js';
import { running, unclear } from '../../outcomes.js';
import type { Vm } from '../definitions/definition.js';
import { isMoving, orderlyEnds, stallOf } from '../domain-states.js';
import { unlessRefused } from '../errors.js';
import { type DomainStatus, type Libvirt, pausedBy } from '../libvirt.js';
import type { VmHost } from '../vm-host.js';
import { afterEnd, stateOf, trackIfPossible, unpause, whyUncommitted } from './observation.js';

export async function monitor(host: VmHost, given: Vm, path: string, asked: Libvirt): Promise<DriverOutcome> {
  const { sid, place, isCalledBack, isToResume } = given.resource;
  // This check comes first: memory that was saved before the VM last ran is older than its disks.
  const isStale = !host.seenRunning.has(sid) && (await asked.hasSavedState(path));
  const { status, result } = await stateOf(host, given.domain, path, asked);
  // An earlier agent began the migration.
  if (result === isMoving && isCalledBack) await host.libvirt.abortMigration(path).catch(unlessRefused);
  if (result.outcome === 'stopped') {
    if (place === 'nowhere') await storeLastChanges(host, given);
    return afterEnd(host, given, status, result.detail, place === 'here' && !orderlyEnds.has(status.reason));
  }
  await host.runs.follow(given.resource, status);
  await host.queuedStarts.remove(given.domain.uuid);
  // The operator is migrating it. It runs here until it vanishes.
  if (result === isMoving && place === 'here' && status.state === 'running') return running;
  // A possible duplicate is only observed. If it were resumed, it would write to the shared disk.
  if (result.outcome !== 'running' || place === 'elsewhere') return result;
  const revived = isAssigned(given.resource) ? await revive(host, sid, path, status) : null;
  if (revived !== null) return revived;
  if (isStale && status.state === 'running') await host.libvirt.removeSavedState(path).catch(unlessRefused);
  const isArrival = isToResume === true && status.state === 'paused' && status.reason === pausedBy.user;
  if (status.state === 'paused') {
    // The guest retries the failed I/O. If its disk is still full or unreachable, it is paused again.
    if (isArrival || status.reason === pausedBy.diskError) await host.libvirt.resume(path).catch(unlessRefused);
    if (isArrival && (await host.libvirt.statusOf(path)).state === 'paused') {
      return unclear('it has arrived, but cannot be resumed yet');
    }
  }
  const { vm, xml } = await trackIfPossible(host, given, 'follow');
  host.seenRunning.add(sid);
  // Its snapshots and checkpoints are here before anyone is told that it has arrived.
  if (place === 'nowhere' && given.resource.custody?.role === 'unsettled' && status.state === 'running')
    await host.definitions.state.follow({ vm, path, isOff: false, hasExecuted: true }, 'arrival');
  return { ...(isArrival ? running : result), ...(await host.definitions.editWhileRunning(vm, xml, path)) };
}

/** This may be the probe before a start on another node. No event tells of a snapshot of a VM that is off. */
async function storeLastChanges(host: VmHost, vm: Vm): Promise<void> {
  const change = await host.definitions.changeWhileOff(vm).catch(() => null);
  if (change !== null) await whyUncommitted(host, vm, change);
}

/** Tries to make a stalled VM execute again. Returns null if it has not stalled. */
async function revive(host: VmHost, sid: string, path: string, status: DomainStatus): Promise<DriverOutcome | null> {
  const stall = stallOf(status);
  // With the action `dump`, libvirt resumes the VM once its watchdog's dump is written.
  if (stall === null || (await host.libvirt.hasJob(path))) return null;
  if (!stall.isHung) await unpause(host, path, status);
  const after = await host.libvirt.statusOf(path);
  // A refusal may also mean that libvirt was busy, so the next monitor decides about any other state.
  if (after.state === status.state && after.reason === status.reason)
    return { outcome: 'failed', detail: stall.detail };
  if (after.state !== 'running') return unclear('its state is changing');
  if (!stall.isHung) host.warn(`${sid} was ${status.state} although it should run, and has been resumed`);
  return running;
}

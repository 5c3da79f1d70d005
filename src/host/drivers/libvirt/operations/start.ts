import { setTimeout as sleep } from 'node:timers/promises';
import { assert } from '../../../../core/errors.js';
import { list } from '../../../../core/text.js';
import type { DriverOutcome } from '../../../../ports/resource-driver.js';
import { unable } from '../../outcomes.js';
import { droppedMedia } from '../checks/media.js';
import type { Vm } from '../definitions/definition.js';
import { withXml } from '../definitions/definition.js';
import { withoutMedia } from '../definitions/media.js';
import { changeOf } from '../definitions/ownership.js';
import { startXmlsOf } from '../disks/error-policy.js';
import { refreshPools } from '../disks/pools.js';
import { readDomain } from '../domain.js';
import { classifyStatus, vanished } from '../domain-states.js';
import { isRefusal, offBy, pausedBy } from '../libvirt.js';
import type { VmHost } from '../vm-host.js';
import { powerOff } from './stop.js';

/** @param endMs its deadline; null if it has none */
export async function start(
  host: VmHost,
  given: Vm,
  known: string | null,
  endMs: number | null,
): Promise<DriverOutcome> {
  const status = known === null ? null : await host.libvirt.statusOf(known);
  if (await host.runs.follow(given.resource, status)) return vanished(status);
  if (status !== null && status.state !== 'off') await host.queuedStarts.remove(given.domain.uuid);
  if (known !== null) {
    const before = await afterStart(host, known, endMs);
    // If the state is unclear, the VM may be migrating in right now.
    if (before.outcome === 'running' || before.outcome === 'unclear') return before;
    const end = before.outcome === 'failed' ? await powerOff(host, given, known) : before;
    if (end.outcome !== 'stopped') return end;
  }
  const { vm, xml, path } = await host.definitions.track(given, 'start');
  assert(path !== null, `${given.resource.sid} was not defined for its start`);
  const target = { ...withXml(vm, xml), resource: given.resource };
  const { domain } = target;
  const plan = await host.disks.acquire(target.resource, target.domain);
  if ('refusal' in plan) return unable(plan.refusal);
  if ('waitMs' in plan) return { outcome: 'unclear', ...plan };
  const { emptyDrives } = plan;
  if (emptyDrives.length > 0) {
    host.warn(`${given.resource.sid} starts without the medium in ${list(emptyDrives)}, which does not answer`);
  }
  const images = domain.images.filter(({ drive }) => drive === null || !emptyDrives.includes(drive));
  await refreshPools(host, target.resource.sid, [...images, ...domain.backingFiles]);
  const copy = { vm: withXml(vm, xml), path, isOff: true, hasExecuted: false };
  const state = await host.definitions.state.follow(copy, 'start').catch((error: Error) => error);
  if (state instanceof Error) {
    await host.disks.release(target.resource, domain);
    return unable(state.message);
  }
  host.seenRunning.delete(target.resource.sid);
  await host.lastWrites.forget(target.domain.uuid);
  host.onPrepared(target.resource.sid);
  const liveXmls = await liveXmlsOf(host, target, path, emptyDrives);
  await host.queuedStarts.add(domain.uuid);
  const refusal = await launch(host, target, path, liveXmls, endMs).catch(async (error: unknown) => {
    // The call may have timed out, which does not remove it from libvirt's queue.
    await host.queuedStarts.add(domain.uuid);
    throw error;
  });
  await host.queuedStarts.remove(domain.uuid);
  if (refusal !== null) return refusal;
  await host.runs.set(target.resource.sid, true);
  host.answers.forget(target.resource.sid);
  const result = await afterStart(host, path, endMs);
  const expected = emptyDrives.length === 0 ? target : withXml(target, withoutMedia(xml, emptyDrives));
  await reportDroppedMedia(host, expected, path).catch(() => undefined);
  return { ...result, ...changeOf(vm.cluster, { xml, state }) };
}

/** libvirt drops an optional medium without a word. */
async function reportDroppedMedia({ libvirt, warn }: VmHost, { resource, domain }: Vm, path: string): Promise<void> {
  if (!domain.images.some(({ isOptional }) => isOptional)) return;
  const dropped = droppedMedia(domain, readDomain(await libvirt.liveXmlOf(path)));
  if (dropped.length > 0) warn(`${resource.sid} has started without ${list(dropped)}, which this node lacks`);
}

/**
 * Returns the state of a VM once libvirt has started it. A start can be in progress because its reply was lost, or
 * because an earlier agent requested it. The result must not suggest that nothing has begun.
 */
async function afterStart(host: VmHost, path: string, endMs: number | null): Promise<DriverOutcome> {
  for (const giveUpMs = endMs ?? performance.now() + host.times.startMs; ; await sleep(host.times.pollMs)) {
    const status = await host.libvirt.statusOf(path);
    const classified = classifyStatus(status);
    if (status.state !== 'paused' || status.reason !== pausedBy.start) return classified;
    if (performance.now() >= giveUpMs) return { outcome: 'error', detail: classified.detail };
  }
}

/**
 * Starts a stopped VM. Returns the reason for a failure, or null.
 */
async function launch(
  host: VmHost,
  vm: Vm,
  path: string,
  [best, cached]: readonly string[],
  endMs: number | null,
): Promise<DriverOutcome | null> {
  let refusal = await tryStart(host, vm, path, best ?? null, endMs);
  if (refusal === null) return null;
  const why = await host.preflight.hindranceOf(vm.domain).catch(() => null);
  if (why !== null) return unable(`${why} (${refusal.reason})`);
  // Only QEMU can tell whether it can bypass the page cache for all images, and only its message says that it could not.
  if (cached !== undefined) {
    const cause = `${vm.resource.sid} did not start with cache='none' (${refusal.reason})`;
    refusal = await tryStart(host, vm, path, cached, endMs);
    if (refusal === null) {
      host.warn(`${cause}, and now uses the host's page cache: after a storage failure, it may need a restart`);
      return null;
    }
  }
  await host.answers.noteRefusedStart(vm, refusal.reason);
  return { outcome: 'error', detail: refusal.message };
}

/**
 * Returns the XML for this run, the best first; none if libvirt's definition is used as it is.
 *
 * Saved memory matches the disks only if the VM has not run elsewhere since. That is certain only if it is being
 * restarted on its node.
 */
async function liveXmlsOf({ libvirt }: VmHost, { resource }: Vm, path: string, emptyDrives: readonly string[]) {
  // The cluster's XML may lack what libvirt has chosen for the definition, such as MAC addresses.
  const defined = await libvirt.definitionOf(path, false);
  const xmls = startXmlsOf(withoutMedia(defined, emptyDrives));
  if (xmls[0] === defined) return [];
  if (!(await libvirt.hasSavedState(path))) return xmls;
  if (resource.place === 'here' && emptyDrives.length === 0) return [];
  // A start from XML leaves it behind, and a later one would resume from it.
  await libvirt.removeSavedState(path);
  return xmls;
}

/** Returns libvirt's refusal, or null. @param liveXml replaces its definition for this run */
async function tryStart(
  { libvirt }: VmHost,
  { resource }: Vm,
  path: string,
  liveXml: string | null,
  endMs: number | null,
) {
  for (let isRepeated = false; ; isRepeated = true) {
    const leftMs = endMs === null ? undefined : endMs - performance.now();
    try {
      await (liveXml === null
        ? libvirt.start(path, resource.place === 'here', leftMs)
        : libvirt.startWith(liveXml, leftMs));
      return null;
    } catch (error) {
      if (!isRefusal(error)) throw error;
      const { state, reason } = await libvirt.statusOf(path);
      if (state !== 'off') return null;
      // libvirtd may have died during the call. A second refusal comes from a daemon that answers.
      if (isRepeated || reason === offBy.failure) return error;
    }
  }
}

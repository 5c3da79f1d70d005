/** Migrates a VM live to another node. */

import { setTimeout as sleep } from 'node:timers/promises';
import { settingDefaults } from '../../../../core/state/settings.js';
import type { DriverOutcome, MoveWatch, ResourceDefinition } from '../../../../ports/resource-driver.js';
import { routeTo } from '../../../migration/routes.js';
import { runProgram } from '../../../os/programs.js';
import { stopped } from '../../outcomes.js';
import { type Vm, withXml } from '../definitions/definition.js';
import { optionalDrives } from '../definitions/media.js';
import { changeOf } from '../definitions/ownership.js';
import { vanished } from '../domain-states.js';
import { unlessRefused } from '../errors.js';
import { type MoveProgress, offBy } from '../libvirt.js';
import type { Copy } from '../state/kind.js';
import type { VmHost } from '../vm-host.js';
import { awaitedJob, makePersistent, stateOf, trackIfPossible } from './observation.js';

/** The core cancels a migration after its timeout. virsh is killed this much later, in case libvirt does not react. */
const migrationGraceMs = 60_000;
/**
 * QEMU throttles the vCPUs one step further after every second pass in which the guest dirties more than half as much memory
 * as is copied. Its defaults, 20 % and 10 %, take 18 passes to reach the maximum of 99 %. These take 10.
 */
const autoConverge = ['--auto-converge', '--auto-converge-initial', '30', '--auto-converge-increment', '20'];

/** A job is rare, and each look at it probes the VM's disks. */
const jobPolls = 4;
/** A job may take hours, and the node may fail meanwhile. */
const storeMs = 60_000;

export async function migrate(
  host: VmHost,
  resource: ResourceDefinition,
  targetNode: string,
  watch?: MoveWatch,
): Promise<DriverOutcome> {
  const vm = host.definitions.parse(resource);
  for (;;) {
    if (watch !== undefined) await awaitJob(host, vm, watch);
    const result = await attempt(host, vm, targetNode, watch);
    // A job may have begun in the last moment, and libvirt has then refused.
    const isPostponed = result.outcome === 'running' && watch?.cancelled.aborted === false;
    if (!isPostponed || (await awaitedJob(host, vm.domain)) === null) return result;
    host.answers.forget(resource.sid);
  }
}

/** Resolves when the VM has no job, or the migration is cancelled. */
async function awaitJob(host: VmHost, vm: Vm, { cancelled, onProgress }: MoveWatch): Promise<void> {
  const { resource, domain } = vm;
  let last: string | null = null;
  let storedMs = host.nowMs();
  while (!cancelled.aborted) {
    const job = await awaitedJob(host, domain);
    host.jobs.note(resource.sid, job);
    if (job !== last)
      onProgress(job === null ? 'its job has ended' : `waiting until ${job} of it has ended`, job !== null);
    if (job === null) return;
    last = job;
    await sleep(jobPolls * host.times.pollMs);
    if (host.nowMs() - storedMs < storeMs) continue;
    storedMs = host.nowMs();
    const path = await host.libvirt.findByUuid(domain.uuid);
    if (path !== null) await storeNewest(host, vm, path);
  }
}

async function attempt(host: VmHost, vm: Vm, targetNode: string, watch?: MoveWatch): Promise<DriverOutcome> {
  const path = await host.libvirt.findByUuid(vm.domain.uuid);
  if (path === null) return vanished(null);
  // Its last writes would never complete, and the VM would be frozen until they do.
  const hanging = await host.disks.hangingDisk(vm.domain);
  const { status, result: before } = await stateOf(host, vm.domain, path);
  if (hanging !== null) return { ...before, detail: `a live migration would freeze it, because ${hanging}` };
  await makePersistent(host, vm, path);
  if (watch?.cancelled.aborted) return { ...before, detail: 'the migration was cancelled before it began' };
  // It may have been shut down during a job.
  if (status.state === 'off') return status.reason === offBy.migration ? vanished(status) : before;
  await makeMediaOptional(host, path);
  return withStateHandedOver(host, vm, path, () => transfer(host, vm, path, before, targetNode, watch));
}

/**
 * A VM that Holdfast has not started still demands its leftover media. It migrates without those that the target lacks, as
 * it would start without them.
 */
async function makeMediaOptional({ libvirt }: VmHost, path: string): Promise<void> {
  const live = await libvirt.liveXmlOf(path);
  for (const drive of optionalDrives(live)) await libvirt.updateLiveDevice(path, drive).catch(unlessRefused);
}

/**
 * Stores the VM's newest state first, so that the target finds it. libvirt migrates no VM with snapshots, so their records
 * are removed meanwhile, but only once the cluster has them.
 */
async function withStateHandedOver(
  host: VmHost,
  given: Vm,
  path: string,
  work: () => Promise<DriverOutcome>,
): Promise<DriverOutcome> {
  const { libvirt } = host;
  const { state } = host.definitions;
  const listed = await libvirt.snapshotPaths(path);
  const copy = await storeNewest(host, given, path);
  if (copy === null) return work();
  // A snapshot was taken meanwhile, which the cluster may lack.
  if ((await libvirt.snapshotPaths(path)).some((each) => !listed.includes(each)))
    return withStateHandedOver(host, copy.vm, path, work);
  if (!state.hasAllSnapshots(given) || copy.vm.cluster.state.snapshots === undefined) return work();
  await state.forgetSnapshots(given);
  await libvirt.forgetSnapshots(listed);
  const result = await work();
  // Otherwise the next sync restores them.
  if (result.outcome === 'running') await state.restoreSnapshots(copy);
  return result;
}

/** No sync stores anything during a migration. Returns the running VM as the cluster has it now; null if that has failed. */
async function storeNewest(host: VmHost, given: Vm, path: string): Promise<Copy | null> {
  const { state } = host.definitions;
  const { vm, xml } = await trackIfPossible(host, given, 'leave');
  const copy = { vm: withXml(vm, xml), path, isOff: false, hasExecuted: true };
  const cluster = { xml, state: await state.follow(copy, 'leave') };
  const change = changeOf(vm.cluster, cluster);
  try {
    if (change !== null) await state.commit(vm.resource.sid, change);
  } catch {
    return null;
  }
  return { ...copy, vm: { ...copy.vm, cluster } };
}

async function transfer(
  host: VmHost,
  vm: Vm,
  path: string,
  before: DriverOutcome,
  targetNode: string,
  watch?: MoveWatch,
): Promise<DriverOutcome> {
  const { resource, domain } = vm;
  const { uuid } = domain;
  const route = await routeTo(targetNode, host.migrateUri(), host.migrationFacts, host.times.pollMs);
  if ('refusal' in route) return { ...before, detail: route.refusal };
  // While a migration call over D-Bus is in progress, libvirt-dbus delays nearly all other calls.
  const virsh = runProgram(
    {
      file: 'virsh',
      args: ['migrate', '--live', '--p2p', '--persistent', uuid, route.uri, ...autoConverge, ...route.args],
      timeoutMs: (resource.timeoutMigrateS ?? settingDefaults.timeoutMigrateS) * 1_000 + migrationGraceMs,
      killGraceMs: 5_000,
    },
    host.runVirsh,
  );
  if (watch !== undefined) await follow(host, path, watch, virsh);
  const end = await virsh;
  // Killing virsh does not abort the migration.
  if (end.kind !== 'exit') await host.libvirt.abortMigration(path).catch(() => undefined);
  // A transient VM leaves nothing behind.
  const after = (await host.libvirt.findByUuid(uuid)) === null ? null : await stateOf(host, domain, path);
  if (after === null || (after.status.state === 'off' && after.status.reason === offBy.migration)) {
    host.seenRunning.delete(resource.sid);
    host.answers.forget(resource.sid);
    const pause = before.paused === 'storage' ? ({ paused: 'storage' } as const) : {};
    // Another migration may have come first.
    if (end.kind !== 'exit' || end.status !== 0) return { ...vanished(after?.status ?? null), ...pause };
    await host.runs.set(resource.sid, false);
    await host.disks.release(resource, domain);
    return { ...stopped(`it is now running on ${targetNode}`), ...pause };
  }
  const { result } = after;
  const why = end.kind === 'exit' ? end.stderr.trim() : `virsh ended with ${end.kind}`;
  if (end.kind === 'exit' && why !== '' && !watch?.cancelled.aborted)
    await host.answers.noteRefusedMigration(vm, targetNode, why.split('\n').at(-1)?.replace('error: ', '') ?? '');
  return { ...result, detail: why || result.detail };
}

/** Reports the progress of the migration, and cancels it on request. Resolves when virsh has exited. */
async function follow(
  host: VmHost,
  path: string,
  { cancelled, onProgress }: MoveWatch,
  virsh: Promise<unknown>,
): Promise<void> {
  let isOver = false;
  const end = virsh.then(() => {
    isOver = true;
  });
  let last = '';
  while (!isOver) {
    await Promise.race([end, sleep(host.times.pollMs)]);
    // libvirt refuses this until it has begun the migration, so it is repeated.
    if (cancelled.aborted) await host.libvirt.abortMigration(path).catch(() => undefined);
    const progress = await host.libvirt.progressOf(path).catch(() => null);
    const detail = progress === null || isOver ? last : wordsFor(progress);
    if (detail !== last) onProgress(detail);
    last = detail;
  }
}

function wordsFor({ totalBytes, leftBytes }: MoveProgress): string {
  const percent = Math.floor(100 * (1 - leftBytes / totalBytes));
  return `${percent} % of its memory is copied, ${Math.ceil(leftBytes / 2 ** 20)} MiB left`;
}

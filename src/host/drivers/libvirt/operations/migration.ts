/** Migrates a VM live to another node. */

import { setTimeout as sleep } from 'node:timers/promises';
import { settingDefaults } from '../../../../core/state/settings.js';
import type { DriverOutcome, MoveWatch, ResourceDefinition } from '../../../../ports/resource-driver.js';
import { stopped } from '../../outcomes.js';
import { readDomain } from '../domain.js';
import { vanished } from '../domain-states.js';
import { type MoveProgress, offBy } from '../libvirt.js';
import type { VmHost } from '../vm-host.js';
import { routeTo } from './migration-route.js';
import { makePersistent, stateOf } from './observation.js';

/** The core cancels a migration after its timeout. virsh is killed this much later, in case libvirt does not react. */
const migrationGraceMs = 60_000;
/**
 * QEMU throttles the vCPUs one step further after every second pass in which the guest dirties more than half as much memory
 * as is copied. Its defaults, 20 % and 10 %, take 18 passes to reach the maximum of 99 %. These take 10.
 */
const autoConverge = ['--auto-converge', '--auto-converge-initial', '30', '--auto-converge-increment', '20'];

export async function migrate(
  host: VmHost,
  resource: ResourceDefinition,
  targetNode: string,
  watch?: MoveWatch,
): Promise<DriverOutcome> {
  const domain = readDomain(resource.definition);
  const { uuid } = domain;
  const path = await host.libvirt.findByUuid(uuid);
  if (path === null) return vanished(null);
  // Its last writes would never complete, and the VM would be frozen until they do.
  const hanging = await host.disks.hangingDisk(domain);
  const { result: before } = await stateOf(host, path);
  if (hanging !== null) return { ...before, detail: `a live migration would freeze it, because ${hanging}` };
  const route = await routeTo(targetNode, host.migrationFacts, host.times.pollMs);
  if ('refusal' in route) return { ...before, detail: route.refusal };
  await makePersistent(host, host.definitions.parse(resource), path);
  if (watch?.cancelled.aborted) return { ...before, detail: 'the migration was cancelled before it began' };
  const uri = host.migrateUri().replace('{node}', targetNode);
  // While a migration call over D-Bus is in progress, libvirt-dbus delays nearly all other calls.
  const virsh = host.runVirsh({
    file: 'virsh',
    args: ['migrate', '--live', '--p2p', '--persistent', uuid, uri, ...autoConverge, ...route.args],
    environment: { PATH: process.env.PATH ?? '', LC_ALL: 'C' },
    timeoutMs: (resource.timeoutMigrateS ?? settingDefaults.timeoutMigrateS) * 1_000 + migrationGraceMs,
    killGraceMs: 5_000,
    keepBytes: 4_096,
  });
  if (watch !== undefined) await follow(host, path, watch, virsh);
  const end = await virsh;
  // Killing virsh does not abort the migration.
  if (end.kind !== 'exit') await host.libvirt.abortJob(path).catch(() => undefined);
  // A transient VM leaves nothing behind.
  const after = (await host.libvirt.findByUuid(uuid)) === null ? null : await stateOf(host, path);
  if (after === null || (after.status.state === 'off' && after.status.reason === offBy.migration)) {
    host.uefi.forgetRun(resource.sid);
    const pause = before.paused === 'storage' ? ({ paused: 'storage' } as const) : {};
    // Another migration may have come first.
    if (end.kind !== 'exit' || end.status !== 0) return { ...vanished(after?.status ?? null), ...pause };
    await host.runs.set(resource.sid, false);
    await host.disks.release(resource, domain);
    return { ...stopped(`it is now running on ${targetNode}`), ...pause };
  }
  const { result } = after;
  const why = end.kind === 'exit' ? end.stderr.trim() : `virsh ended with ${end.kind}`;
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
    if (cancelled.aborted) await host.libvirt.abortJob(path).catch(() => undefined);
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

/** Shuts a VM down, and powers it off if that takes too long. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { DriverOutcome } from '../../../../ports/resource-driver.js';
import { forcedOff, stopped } from '../../outcomes.js';
import { custodyOf, type Vm, withXml } from '../definitions/definition.js';
import { digestOf } from '../definitions/ledger.js';
import { changeOf, unreadable } from '../definitions/ownership.js';
import { orderlyEnds, stallOf } from '../domain-states.js';
import { isUnreadable, unlessRefused } from '../errors.js';
import { hasGuestAgentChannel, requestShutdown } from '../guest-agent.js';
import { offBy } from '../libvirt.js';
import type { VmHost } from '../vm-host.js';
import { afterEnd, makePersistent, trackIfPossible, unpause, whyUncommitted } from './observation.js';

/** A VM that was powered off disappears within this time, unless its process hangs in the kernel. */
const destroyedMs = 30_000;

/** Another node may start it as soon as the result is known, so the result carries the last edits. */
export async function stopCleanly(host: VmHost, given: Vm, path: string, killFromMs: number): Promise<DriverOutcome> {
  if (given.resource.place === 'elsewhere') return stop(host, given, path, killFromMs);
  await makePersistent(host, given, path);
  const hasExecuted = (await host.libvirt.statusOf(path)).state === 'running';
  const obstacle = given.resource.sparesJob && hasExecuted ? await whyEditStays(host, given) : null;
  if (obstacle !== null)
    return { outcome: 'running', hasJob: true, detail: `its definition is not stored: ${obstacle}` };
  const result = await stop(host, given, path, killFromMs);
  if (result.outcome !== 'stopped' || result.hasVanished) return result;
  const { vm, xml } = await trackIfPossible(host, given, 'leave');
  const edited = withXml(vm, xml);
  const state = await host.definitions.state.follow({ vm: edited, path, isOff: true, hasExecuted }, 'leave');
  const end = result.wasForced ? forcedOff(result.detail) : stopped(result.detail);
  return { ...end, ...changeOf(vm.cluster, { xml, state }) };
}

/**
 * Stores the last edit before the VM is stopped for a move. Returns why that has failed; null if the move may go ahead. The
 * log may not know of the edit yet.
 */
async function whyEditStays(host: VmHost, given: Vm): Promise<string | null> {
  const { status, digest } = custodyOf(given.resource).unstoredEdit ?? {};
  const accepted = status === 'accepted' ? digest : null;
  const tracked = await host.definitions.track(given, 'leave').catch((error: Error) => error);
  if (tracked instanceof Error) return isUnreadable(tracked) && accepted === unreadable.digest ? null : tracked.message;
  const { vm, xml } = tracked;
  const change = changeOf(vm.cluster, withXml(vm, xml).cluster);
  return change === null || accepted === digestOf(xml) ? null : whyUncommitted(host, vm, change);
}

export async function stop(host: VmHost, vm: Vm, path: string, killFromMs: number): Promise<DriverOutcome> {
  const hangs = vm.resource.hasFailedProbe ? await watchForHang(host, path) : async () => false;
  let pressedMs = Number.NEGATIVE_INFINITY;
  let request: Promise<void> | null = null;
  for (;;) {
    const status = await host.libvirt.statusOf(path);
    const { state, reason } = status;
    if (state === 'off') {
      // The request must not reach the next run.
      await request;
      return afterEnd(host, vm, status, 'it is off', reason !== offBy.unknown && !orderlyEnds.has(reason));
    }
    await host.queuedStarts.remove(vm.domain.uuid);
    host.seenRunning.add(vm.resource.sid);
    const nowMs = performance.now();
    const isHopeless = state === 'crashed' || stallOf(status)?.isHung;
    if (nowMs >= killFromMs || isHopeless || (await hangs())) return powerOff(host, vm, path);
    if (nowMs - pressedMs >= host.times.pressAgainMs) {
      pressedMs = nowMs;
      await unpause(host, path, status);
      await host.libvirt.pressPowerButton(path).catch(unlessRefused);
      // Windows often ignores the button.
      if (hasGuestAgentChannel(vm.resource.definition))
        request ??= requestShutdown(host.runVirsh, vm.domain.uuid).then(() => {
          request = null;
        });
    }
    await sleep(Math.min(host.times.pollMs, killFromMs - nowMs));
  }
}

/** Returns a test for a guest that has written nothing in the first `hungMs` from now. A hung QEMU does not answer. */
async function watchForHang({ libvirt, times }: VmHost, path: string): Promise<() => Promise<boolean>> {
  const written = (): Promise<number | null> => libvirt.writtenBytesOf(path).catch(() => null);
  const [dueMs, before] = [performance.now() + times.hungMs, await written()];
  let hangs: boolean | undefined;
  return async () => {
    if (performance.now() >= dueMs) hangs ??= (await written()) === before;
    return hangs === true;
  };
}

export async function powerOff(host: VmHost, vm: Vm, path: string): Promise<DriverOutcome> {
  await host.lastWrites.expect(vm.domain.uuid);
  for (const giveUpMs = performance.now() + destroyedMs; performance.now() < giveUpMs; ) {
    await host.libvirt.destroy(path, vm.resource.isStoppedForStorage).catch(unlessRefused);
    const status = await host.libvirt.statusOf(path);
    if (status.state === 'off') {
      const end = await afterEnd(host, vm, status, 'it did not shut down in time, so it was powered off', true);
      return end.outcome === 'stopped' ? { ...end, wasForced: true } : end;
    }
    await sleep(host.times.pollMs);
  }
  return { outcome: 'error', detail: 'it was powered off, but its process has not exited' };
}

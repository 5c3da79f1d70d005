/**
 * Powers a node off with the devices of one level, and finds out whether that has worked. Fencing and validation share it.
 *
 * A failed command proves nothing either way: a slow BMC is still working on it, and one that shares the host's NIC loses its link
 * because it has succeeded. So the power state is polled afterwards, which is harmless at any time.
 */

import { powerLimitMs } from '../../manager/fence-devices.js';
import { type FenceDevice, isHypervisor } from '../../state/fence-devices.js';
import type { Turn } from '../local-node.js';
import { describe, failuresOf, linkOutageMs, send, statusLimitMs } from './calls.js';
import type { Call, PowerMemory, PowerOff } from './memory.js';

/** Some BMCs report `off` too early, so it takes two readings, this far apart. */
export const confirmMs = 1_000;
export const neededReadings = 2;
/** Between readings after a failure. A BMC has few sessions. */
const pollMs = 2_000;

/** @param limitMs the time limit of the command itself */
export function beginPowerOff(turn: Turn, devices: readonly FenceDevice[], limitMs: number): PowerOff {
  const { nowMs } = turn;
  const round = send(turn, 'off', devices, limitMs);
  return {
    ...{ devices, beganMs: nowMs, round, answeredMs: nowMs },
    ...{ offReadings: 0, failures: [], firstFailed: null, hasCutPower: false, result: null },
  };
}

export function continuePowerOff(turn: Turn, attempt: PowerOff): void {
  const { nowMs } = turn;
  if (attempt.result !== null) return;
  if (attempt.round === null) {
    if (nowMs >= nextReadingMs(attempt)) attempt.round = send(turn, 'status', attempt.devices, statusLimitMs);
    return;
  }
  const failures = failuresOf(attempt.round, 'off', nowMs);
  if (failures === null) return;
  const askedAfterMs = attempt.round.sentMs - attempt.beganMs;
  if (askedAfterMs === 0) attempt.hasCutPower = attempt.round.calls.some(hasPoweredOff);
  Object.assign(attempt, { round: null, answeredMs: nowMs, failures });
  if (failures.length === 0) {
    if (++attempt.offReadings >= neededReadings) attempt.result = 'off';
    return;
  }
  const isStillOn = failures.some(({ problem }) => problem === null);
  attempt.firstFailed ??= { atMs: nowMs, failures, cameBackOn: isStillOn && attempt.offReadings > 0 };
  if (isStillOn) attempt.offReadings = 0;
  if (askedAfterMs >= powerLimitMs + (isStillOn ? 0 : linkOutageMs)) attempt.result = 'failed';
}

/** A hypervisor also discards the state of a saved VM. */
function hasPoweredOff({ device, answer }: Call): boolean {
  const isOff = answer !== null && 'power' in answer && answer.power === 'off';
  return isOff && (answer.wasOn === true || isHypervisor(device.agent));
}

function nextReadingMs({ answeredMs, failures }: PowerOff): number {
  return answeredMs + (failures.length === 0 ? confirmMs : pollMs);
}

/** Returns the time until the next reading is due, which a failover may be waiting for; infinity if there is none. */
export function untilReadingMs({ jobs, readings }: PowerMemory, nowMs: number): number {
  const waiting = [...jobs.values()].flatMap(({ attempts }) =>
    attempts.filter(({ round, result }) => round === null && result === null),
  );
  const dueMs = [...waiting.map(nextReadingMs), ...[...readings.values()].map(({ nextMs }) => nextMs ?? 0)];
  return Math.min(...dueMs.map((atMs) => atMs - nowMs).filter((leftMs) => leftMs > 0));
}

/** Returns why the attempt has failed, as clauses about its devices. */
export function whyFailed({ failures, firstFailed, beganMs }: PowerOff): string {
  // A command that timed out shows only that the device is slow.
  const early =
    firstFailed !== null && firstFailed.atMs - beganMs < powerLimitMs - confirmMs ? firstFailed.failures : [];
  const clauses = failures.map((failure) => {
    if (failure.problem !== null) return describe(failure);
    const { id } = failure.device;
    const slow = `${id} did not power the node off within ${powerLimitMs / 1_000} s, so it is too slow or ignores the command`;
    const problem = early.find(({ device }) => device.id === id)?.problem ?? null;
    return problem === null ? slow : `${slow} (it ${problem})`;
  });
  return clauses.join('; ');
}

/** When the load test restarts an agent, and when its switch reboots. */

import { Random } from '../../../src/sim/world/time.js';

export const outageMs = 70_000;
const rebootEveryMs = 600_000;
const restartEveryMs = 120_000;
const portsApartMs = 1_000;

export type Step = { readonly atMs: number } & (
  | { readonly kind: 'restart'; readonly node: number }
  /** `lateMs`: how long after the end of the outage the port of each node returns. */
  | { readonly kind: 'switch-reboot'; readonly lateMs: readonly number[] }
);

/** Returns the steps in their order. Restarts pay no heed to the switch, so some fall into an outage. */
export function planOverload(minutes: number, nodes: readonly number[], seed: number): Step[] {
  const random = new Random(seed);
  const totalMs = minutes * 60_000;
  const steps: Step[] = [];
  for (let fromMs = 0; fromMs + restartEveryMs <= totalMs; fromMs += restartEveryMs) {
    const atMs = fromMs + random.int(restartEveryMs / 4, (restartEveryMs * 3) / 4);
    steps.push({ kind: 'restart', atMs, node: random.pick(nodes) ?? 1 });
  }
  // In the middle of each period, or of a test that is shorter than one.
  for (let atMs = (Math.min(totalMs, rebootEveryMs) - outageMs) / 2; atMs + outageMs < totalMs; atMs += rebootEveryMs) {
    steps.push({ kind: 'switch-reboot', atMs, lateMs: nodes.map(() => random.int(0, portsApartMs)) });
  }
  return steps.sort((a, b) => a.atMs - b.atMs);
}

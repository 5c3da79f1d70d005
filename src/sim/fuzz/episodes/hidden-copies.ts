/** Outages in which a resource runs where the log does not expect it, and its node is slow to say so. */

import type { Fault, TimedFault } from '../../faults.js';
import { add, at, migrate, oneOf, type Scene, set } from './scene.js';

/** The node begins its probe when the others have answered theirs, and that one takes many seconds. */
function lateProbe({ random }: Scene, node: number, sid: string): TimedFault[] {
  const slow = { kind: 'resource-behaves', sid, how: 'slow', rate: 1, seed: random.int(1, 1_000_000) } as const;
  return [
    ...at(0, { kind: 'stall-agent', node, whileMs: 1_500 }),
    ...at(1_300, slow),
    ...at(3_000, { ...slow, how: 'well' }),
  ];
}

/** A user starts a stopped resource manually, and then asks Holdfast to run it. No event reports that of an OCF resource. */
export function startedUnnoticed(scene: Scene): TimedFault[] {
  const { node, other } = scene;
  const sid = 'ocf:381';
  const askedMs = 2_500;
  return [
    ...at(0, add(scene, sid, other, { requested: 'stopped' })),
    ...at(2_000, { kind: 'by-hand', node, sid }),
    ...lateProbe(scene, node, sid).map(({ atMs, fault }) => ({ atMs: askedMs + atMs, fault })),
    ...at(askedMs, set(scene, sid, { requested: 'started' })),
  ];
}

/**
 * The agent of the source dies, so nothing cancels the migration or reports its end. The target shuts down while the VM is
 * on its way, or is slow to find it when a reboot proves that the source runs nothing.
 */
export function abandonedMigration(scene: Scene): TimedFault[] {
  const { random, plan, node, other } = scene;
  const sid = 'vm:399';
  const [movedMs, killedMs] = [6_000, random.int(6_800, 7_500)];
  const arrivedMs = movedMs + plan.migrateMs[1] + 1_500;
  const shutdown: Fault = { kind: 'shutdown', nodes: [other], how: 'poweroff', offMs: oneOf(random, null, 10_000) };
  const reboot = [
    ...at(arrivedMs, { kind: 'power-off', nodes: [node] }),
    ...at(arrivedMs + 1_000, { kind: 'power-on', nodes: [node] }),
    ...lateProbe(scene, other, sid).map(
      ({ atMs: delayMs, fault }): TimedFault => ({ atMs: arrivedMs, fault, trigger: { step: 'node-fenced', delayMs } }),
    ),
  ];
  return [
    ...at(0, add(scene, sid, node)),
    ...at(movedMs, migrate(scene, sid, other)),
    ...at(killedMs, { kind: 'kill-agent', node, restartMs: null }),
    ...(random.chance(0.45) ? at(killedMs + random.int(0, 500), shutdown) : reboot),
  ];
}

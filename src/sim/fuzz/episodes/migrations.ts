/** An outage in which both ends of a live migration fail. */

import type { Fault, TimedFault } from '../../faults.js';
import { add, at, migrate, oneOf, type Scene } from './scene.js';

/**
 * The agent of the source dies, so nothing cancels the migration or reports its end. The target shuts down while the VM is
 * on its way, or is lost with it just as a reboot proves that the source runs nothing.
 */
export function abandonedMigration(scene: Scene): TimedFault[] {
  const { random, plan, node, other } = scene;
  const sid = 'vm:399';
  const [movedMs, killedMs] = [6_000, random.int(6_800, 7_500)];
  const arrivedMs = movedMs + plan.migrateMs[1] + 1_500;
  const shutdown: Fault = { kind: 'shutdown', nodes: [other], how: 'poweroff', offMs: oneOf(random, null, 10_000) };
  const bothLost = [
    ...at(arrivedMs, { kind: 'cable', node: other, plugged: false }, { kind: 'power-off', nodes: [node] }),
    ...at(arrivedMs + 1_000, { kind: 'power-on', nodes: [node] }),
  ];
  return [
    ...at(0, add(scene, sid, node)),
    ...at(movedMs, migrate(scene, sid, other)),
    ...at(killedMs, { kind: 'kill-agent', node, restartMs: null }),
    ...(random.chance(0.5) ? at(killedMs + random.int(0, 500), shutdown) : bothLost),
  ];
}

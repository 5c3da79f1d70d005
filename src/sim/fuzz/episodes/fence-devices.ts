/** Episodes of a cluster with fence devices. They are drawn as outages, which get the hardware that they need. */

import type { Fault, TimedFault } from '../../faults.js';
import { add, at, type Scene } from './scene.js';

/** The log halts while a node is being powered off, and the node still has to be powered on again. */
export function haltedPowerCycle({ random, nodeIds: nodes, node }: Scene): TimedFault[] {
  const halt: Fault = { kind: 'bug', nodes, bug: { part: 'entry' } };
  return [
    ...at(0, { kind: 'cable', node, plugged: false }),
    { atMs: 0, fault: halt, trigger: { step: 'power-command', delayMs: random.int(0, 50) } },
    ...at(random.int(60_000, 90_000), { ...halt, bug: null }, { kind: 'cable', node, plugged: true }),
  ];
}

/** A node that was found off is back at once and gets a resource. Then it is isolated. */
export function lostAgain(scene: Scene): TimedFault[] {
  const { random, plan, node } = scene;
  const backMs = random.int(4_000, 8_000);
  const usedMs = backMs + (plan.times?.bootMs[1] ?? 1_500) + random.int(3_000, 6_000);
  return [
    ...at(0, { kind: 'power-off', nodes: [node] }),
    ...at(backMs, { kind: 'power-on', nodes: [node] }),
    ...at(usedMs, add(scene, 'ct:391', node)),
    ...at(usedMs + random.int(4_000, 8_000), { kind: 'cable', node, plugged: false }),
  ];
}

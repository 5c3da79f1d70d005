/** Episodes of a cluster with fence devices. They are drawn as outages, which get the hardware that they need. */

import type { bmcBehaviours, Fault, TimedFault } from '../../faults.js';
import { add, ask, at, maintain, oneOf, type Scene } from './scene.js';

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

/** A validation fails: the device lies, refuses or is too slow, or the cluster changes in the middle. */
export function failedValidation(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const bmc = (how: keyof typeof bmcBehaviours): Fault => ({ kind: 'bmc', node, how });
  const trigger = { step: oneOf(random, 'node-power', 'power-command'), delayMs: random.int(0, 50) } as const;
  const strike = oneOf<Fault>(
    random,
    bmc('refuses'),
    bmc('silent'),
    { kind: 'power-off', nodes: [other] },
    { kind: 'kill-agent', node: other, restartMs: 500 },
    { kind: 'shutdown', nodes: [node], how: 'reboot', offMs: 1_000 },
    ask(scene, { type: 'fence-device-remove', id: `node${node}/2` }),
  );
  return [
    ...at(0, maintain(scene, node, true), ...(random.chance(0.3) ? [bmc('refuses')] : [])),
    { atMs: 12_000, fault: strike, trigger },
    ...at(12_000, { kind: 'test-bmc', node, ...(random.chance(0.2) && { level: 1 }) }),
    ...at(90_000, bmc('works'), { kind: 'power-on', nodes: [other] }, maintain(scene, node, false)),
  ];
}

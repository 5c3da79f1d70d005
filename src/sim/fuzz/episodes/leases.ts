/** Episodes in which a node loses its lease, or must not. They are drawn as outages, so the cluster is otherwise healthy. */

import { resetTimeMs } from '../../../core/fencing/budget.js';
import type { Fault, TimedFault } from '../../faults.js';
import { expectedBudget, suspicions } from '../patterns.js';
import { add, at, oneOf, type Scene, set } from './scene.js';

/** A resource that was just added runs by then. */
const runsMs = 6_000;

function cable(node: number, plugged: boolean): Fault {
  return { kind: 'cable', node, plugged };
}

/** One link stays broken, and both its ends reach all other nodes. */
export function brokenLink({ random, node, other }: Scene): TimedFault[] {
  const cut: Fault = { kind: 'cut', from: node, to: other, oneWay: random.chance(0.3) };
  // The second one only prolongs the fault.
  return [...at(0, cut), ...at(20_000, cut)];
}

/** A node still reaches the others, but receives nothing. It may not even have learnt of its newest resource. */
export function deafNode(scene: Scene): TimedFault[] {
  const { random, plan, node, nodeIds } = scene;
  const heard = random.chance(0.5) ? nodeIds : [random.pick(nodeIds) ?? node];
  const links = heard.filter((to) => to !== node).map((to): Fault => ({ kind: 'link', from: node, to, works: true }));
  const trigger = { step: 'assignment', delayMs: oneOf(random, 0, 0, runsMs) } as const;
  const deafness = [cable(node, false), ...links].map((fault) => ({ atMs: runsMs, fault, trigger }));
  return [
    // With an armed watchdog, it would soon be reset.
    ...at(0, ...plan.sids.map((sid) => set(scene, sid, { requested: 'stopped' }))),
    ...deafness,
    ...at(runsMs, add(scene, 'ct:399', node)),
    ...at(2 * runsMs, ...links),
  ];
}

/**
 * An isolated node outlives its lease, because only its watchdog can reset it. Meanwhile its agent dies, which pets the
 * watchdog once more, or its network returns.
 */
export function lateReset(scene: Scene): TimedFault[] {
  const { random, plan } = scene;
  const suspicion = random.pick(suspicions) ?? suspicions[0];
  const node = plan.nodes.find(({ kappa, isWitness }) => kappa === suspicion.kappa && !isWitness)?.nodeId ?? scene.node;
  // Within a sound budget, no pet can be too late.
  const returns = suspicion === suspicions[0];
  const { leaseMs, resetMs } = expectedBudget(plan.fenceBoundMs, suspicion);
  const kill: Fault = { kind: 'kill-agent', node, restartMs: null };
  return [
    ...at(0, add(scene, 'ct:392', node)),
    ...at(runsMs, { kind: 'reset-broken', node, broken: true }, cable(node, false)),
    ...(returns
      ? at(runsMs + leaseMs + random.int(2_000, 4_500), cable(node, true))
      : at(runsMs + leaseMs + resetMs - random.int(1_200, resetTimeMs), kill)),
  ];
}

/** A node is isolated while its operations on some resources are slow. They may be more than a withdrawal can leave out. */
export function slowHandOver(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const sids = Array.from({ length: oneOf(random, 1, 8, 9, 10) }, (_, i) => `ocf:${410 + i}`);
  const [hostId, how] = [oneOf(random, node, node, other), oneOf(random, 'slow', 'hangs', 'cannot-begin')];
  const behave = (sid: string): Fault => ({
    kind: 'resource-behaves',
    sid,
    how,
    rate: 1,
    seed: random.int(1, 1_000_000),
  });
  return [
    ...at(0, add(scene, 'vm:393', node), ...sids.map((sid) => add(scene, sid, hostId))),
    ...at(2 * runsMs, ...sids.map(behave), cable(node, false)),
  ];
}

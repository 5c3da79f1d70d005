/** Episodes in which a node loses its lease, or must not. They are drawn as outages, so the cluster is otherwise healthy. */

import { resetTimeMs } from '../../../core/fencing/budget.js';
import type { Fault, TimedFault } from '../../faults.js';
import { expectedBudget, suspicions } from '../patterns.js';
import { add, at, type Scene } from './scene.js';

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

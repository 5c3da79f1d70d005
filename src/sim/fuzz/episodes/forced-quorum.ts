/** Episodes in which an operator forces quorum. They are drawn as outages, because the operator vouches for what follows. */

import type { Fault, TimedFault } from '../../faults.js';
import { add, anyNode, at, oneOf, type Scene, set } from './scene.js';

const off = (...nodes: readonly number[]): Fault => ({ kind: 'power-off', nodes });
const on = (...nodes: readonly number[]): Fault => ({ kind: 'power-on', nodes });

function partsOf({ plan, nodeIds, node }: Scene) {
  return { others: nodeIds.filter((nodeId) => nodeId !== node), bootMs: plan.times?.bootMs[1] ?? 2_000 };
}

/**
 * One node misses the last changes, and is the only one to return after a power outage. An operator forces its quorum. Later the
 * others boot together, and may form a ring of their own a moment before they find it.
 */
export function forcedQuorum(scene: Scene): TimedFault[] {
  const { random, plan, node, sid } = scene;
  const { others, bootMs } = partsOf(scene);
  const outageMs = random.chance(0.5) ? 0 : random.int(5_000, 3 * plan.fenceBoundMs);
  const forcedMs = outageMs + bootMs + 25_000;
  const returnMs = forcedMs + random.int(2_000, 2 * plan.fenceBoundMs);
  const corosync = (runs: boolean): Fault => ({ kind: 'corosync', node, runs });
  const lateMs = returnMs + random.int(0, bootMs);
  return [
    ...at(0, off(node)),
    ...at(outageMs / 2, set(scene, sid, { requested: 'stopped' })),
    ...at(outageMs, off(...others)),
    ...at(outageMs + 1_000, on(node)),
    // A clock whose battery is empty cannot order this force and others.
    ...(random.chance(0.2) ? at(outageMs + 1_000, { kind: 'wall-clock', node, byMs: -(2 ** 40) }) : []),
    ...at(forcedMs, { kind: 'force-quorum', node }),
    ...at(returnMs, on(...others)),
    ...(random.chance(0.5) ? [...at(lateMs, corosync(false)), ...at(lateMs + 4_000, corosync(true))] : []),
  ];
}

/** Half of the nodes or more lose power. The operator forces quorum before the others have lost their leases. */
export function forcedWhileRunning(scene: Scene): TimedFault[] {
  const { random, plan, node } = scene;
  const lost = partsOf(scene).others.slice(0, Math.ceil(scene.nodeIds.length / 2));
  const forcedMs = random.int(12_000, 20_000);
  return [
    ...at(0, off(...lost)),
    ...at(forcedMs, { kind: 'force-quorum', node }),
    ...at(forcedMs + random.int(0, oneOf(random, 100, plan.fenceBoundMs)), on(...lost)),
  ];
}

/**
 * The node on which quorum was forced dies, perhaps after the others were removed from its corosync.conf. They return and
 * continue their own log, unless its slot on the heartbeat disk stops them. Later it boots again, alone or with them.
 */
export function abandonedForce(scene: Scene): TimedFault[] {
  const { random, plan, node, sid } = scene;
  const { others, bootMs } = partsOf(scene);
  const diesMs = bootMs + 45_000;
  const changeMs = diesMs + bootMs + 20_000;
  const returnMs = changeMs + random.int(1_000, oneOf(random, 1, 3) * plan.fenceBoundMs);
  const removal: Fault = { kind: 'corosync-conf', votes: { [node]: 1 }, deviceVotes: 0, except: others };
  // After the removal, a firewall would leave the two sides no path at all on which to hear each other.
  const hasPath = !plan.network.blocksPulses || plan.hasPulseDisk === true;
  return [
    ...at(0, off(node, ...others)),
    ...at(1_000, on(node)),
    ...at(diesMs - 20_000, { kind: 'force-quorum', node }),
    ...(random.chance(0.5) && hasPath ? at(diesMs - 12_000, removal) : []),
    ...at(diesMs - 10_000, set({ ...scene, other: node }, sid, { requested: 'stopped' })),
    ...at(diesMs, { kind: 'abandon-force', node }, on(...others)),
    ...(random.chance(0.7) ? at(changeMs, add(scene, 'ct:381', null)) : []),
    ...(random.chance(0.25) ? at(returnMs, off(...others), on(...others)) : []),
    ...at(returnMs, on(node)),
  ];
}

/** A new release cannot apply an entry that its predecessor has committed. The operator drops it by forcing quorum. */
export function droppedEntry(scene: Scene): TimedFault[] {
  const { random, nodeIds, node } = scene;
  const type = oneOf(random, 'node-up', 'cluster-version', 'resource-add', 'service-state', 'node-unprotected');
  const restart = (each: number): Fault => ({ kind: 'end-agent', node: each, restartMs: 500 });
  return [
    ...(type === 'node-unprotected' ? at(0, { kind: 'stop-service', node, restartMs: 2_000 }) : []),
    ...at(5_000, { kind: 'bad-entry', type }, ...nodeIds.map(restart)),
    ...at(random.int(20_000, 30_000), { kind: 'force-quorum', node: anyNode(scene) }),
    ...at(35_000, { kind: 'bug', nodes: nodeIds, bug: null }),
  ];
}

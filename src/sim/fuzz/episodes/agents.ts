/** Episodes about the agents and the cluster as a whole: stops, exceptions, upgrades and shutdowns. */

import type { Fault, TimedFault } from '../../faults.js';
import { type BadMessage, badMessages } from '../../world/bad-messages.js';
import { trappedParts } from '../../world/bugs.js';
import { anyNode, ask, at, migrate, mishap, oneOf, type Scene, setOptions } from './scene.js';

const hourMs = 3_600_000;

/** An operator stops one agent, or several at about the same time. */
export function stoppedService(scene: Scene): TimedFault[] {
  const { random, plan, nodeIds, node } = scene;
  const stopped = random.chance(0.5) ? [node] : nodeIds.filter(() => random.chance(0.8));
  const stop = (each: number): TimedFault[] => {
    const restartMs = random.int(1_000, random.chance(0.7) ? 10_000 : 2 * plan.fenceBoundMs);
    return at(2_000 + random.int(0, oneOf(random, 20, 3_000)), { kind: 'stop-service', node: each, restartMs });
  };
  return [
    ...stopped.flatMap(stop),
    ...(random.chance(0.3) ? at(random.int(0, 3_000), migrate(scene, scene.sid, node)) : []),
    ...(random.chance(0.4) ? mishap(scene, anyNode(scene), random.int(0, 6_000)) : []),
  ];
}

/** An exception strikes in the middle of the work that a move or a lost node causes. */
export function halfDone(scene: Scene): TimedFault[] {
  const { random, nodeIds, node, sid } = scene;
  const bug = { part: oneOf(random, ...trappedParts), reads: Math.ceil(2 ** (random.next() * 8)) };
  const work = random.chance(0.5) ? at(0, migrate(scene, sid, node)) : mishap(scene, node, 0);
  const nodes = random.chance(0.5) ? nodeIds : [anyNode(scene)];
  return [
    ...work,
    ...at(random.int(0, 4_000), { kind: 'bug', nodes, bug }),
    ...at(10_000, { kind: 'bug', nodes, bug: null }),
  ];
}

/** An agent whose LRM or core is broken is asked for something, and then has to restart or to exit. */
export function brokenAgent(scene: Scene): TimedFault[] {
  const { random, nodeIds, node } = scene;
  const nodes = random.chance(0.7) ? [node] : nodeIds;
  const exit = oneOf<Fault>(
    random,
    { kind: 'stop-service', node, restartMs: 5_000 },
    { kind: 'shutdown', nodes, how: 'reboot', offMs: 3_000 },
    { kind: 'ask', node, command: { type: 'arm' } },
  );
  return [
    ...at(0, { kind: 'bug', nodes, bug: { part: oneOf(random, 'lrm', 'core'), times: 1 } }),
    ...at(random.int(0, 3_000), exit),
  ];
}

/** Hours pass after a crash and an upgrade, and what was waiting for them happens amid the other faults. */
export function hoursLater(scene: Scene): TimedFault[] {
  const { random, plan, node } = scene;
  const older = plan.nodes.filter(({ protocol }) => protocol !== undefined);
  const laterMs = older.length > 0 ? 3_000 * older.length + 4_000 : random.int(0, 10_000);
  return [
    ...older.flatMap(({ nodeId }, i) => at(3_000 * i, { kind: 'upgrade', node: nodeId })),
    ...at(laterMs, { kind: 'age', byMs: oneOf(random, 1, 2) * hourMs }),
    ...(random.chance(0.5) ? mishap(scene, node, laterMs + random.int(0, 1_000)) : []),
  ];
}

/** The UPS reports a power failure. The power is lost, and then it is back. */
export function powerFailure(scene: Scene): TimedFault[] {
  const { random, nodeIds: nodes } = scene;
  const settings = {
    powersOff: random.chance(0.5),
    autoStart: random.chance(0.7),
    deadlineS: oneOf(random, null, 5, 20),
    nodeWaitS: oneOf(random, 0, 10),
  };
  const lostMs = random.int(500, 15_000);
  return [
    ...at(0, ask(scene, { type: 'cluster-shutdown', ...settings })),
    ...(random.chance(0.3) ? mishap(scene, scene.node, random.int(0, 2_000)) : []),
    ...(random.chance(0.7) ? at(lostMs, { kind: 'power-off', nodes }) : []),
    ...nodes.flatMap((node) => at(lostMs + random.int(1_000, 8_000), { kind: 'power-on', nodes: [node] })),
  ];
}

/** Nodes go down one shortly after the other, so some have to stay for the votes of the rest. */
export function staggeredShutdown(scene: Scene): TimedFault[] {
  const { random, nodeIds } = scene;
  const shutdownPolicy = oneOf(random, 'conditional', 'freeze', 'failover', 'migrate');
  const how = oneOf(random, 'reboot', 'poweroff');
  const leaving = nodeIds.filter(() => random.chance(0.7));
  return [
    ...at(0, setOptions(scene, { shutdownPolicy })),
    ...leaving.flatMap((node) => at(random.int(500, 4_000), { kind: 'shutdown', nodes: [node], how, offMs: 3_000 })),
  ];
}

/** A node that is off is removed from corosync.conf, and forgotten an hour later. */
export function retiredNode(scene: Scene): TimedFault[] {
  const { plan, node } = scene;
  const kept = plan.nodes.filter(({ nodeId }) => nodeId !== node);
  const votes = Object.fromEntries(kept.map(({ nodeId, votes = 1 }) => [nodeId, votes]));
  return [
    ...at(0, { kind: 'shutdown', nodes: [node], how: 'poweroff', offMs: 60_000 }),
    ...at(12_000, { kind: 'corosync-conf', votes, deviceVotes: plan.deviceVotes, except: [] }),
    ...at(17_000 + 1.2 * plan.fenceBoundMs, { kind: 'age', byMs: hourMs }),
  ];
}

/** A faulty agent sends nonsense while the others have something to commit. */
export function nonsense(scene: Scene): TimedFault[] {
  const { random, sid, node } = scene;
  const send = (what: BadMessage): Fault => ({ kind: 'bad-message', by: node, what });
  return [...at(0, migrate(scene, sid, node)), ...badMessages.flatMap((what) => at(random.int(0, 30), send(what)))];
}

/** The manager has a bug on all nodes. The operator's way out is to disarm the cluster. */
export function disarmedForBug(scene: Scene): TimedFault[] {
  const { random, nodeIds: nodes, sid } = scene;
  const subject = oneOf(random, '', 'proposals', sid);
  return [
    ...at(0, { kind: 'bug', nodes, bug: { part: 'manager', subject } }),
    ...at(random.int(0, 2_000), ask(scene, { type: 'disarm', mode: oneOf(random, 'freeze', 'ignore') })),
    ...at(10_000, { kind: 'bug', nodes, bug: null }, ask(scene, { type: 'arm' })),
  ];
}

/** A node reboots with its resources frozen. It stays away for too long, or the cluster is shut down meanwhile. */
export function frozenTooLong(scene: Scene): TimedFault[] {
  const { random, node } = scene;
  const shutdown = {
    type: 'cluster-shutdown',
    powersOff: false,
    autoStart: false,
    deadlineS: null,
    nodeWaitS: 0,
  } as const;
  return [
    ...at(0, setOptions(scene, { shutdownPolicy: 'freeze', freezeLimitS: oneOf(random, 5, 600) })),
    ...at(500, { kind: 'shutdown', nodes: [node], how: 'reboot', offMs: 8_000 }),
    ...(random.chance(0.5) ? at(random.int(600, 8_000), ask(scene, shutdown)) : []),
    ...at(20_000, { kind: 'power-on', nodes: [node] }),
  ];
}

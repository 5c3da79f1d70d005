/** Episodes in which the manager has to move resources by itself: for load, for memory, or for rules. */

import { bytesPerMiB } from '../../../core/state/load.js';
import type { Fault, TimedFault } from '../../faults.js';
import { defaultCapacity } from '../../world/load-meter.js';
import {
  add,
  anyNode,
  ask,
  at,
  confine,
  maintain,
  migrate,
  mishap,
  oneOf,
  relate,
  type Scene,
  set,
  setOptions,
} from './scene.js';

/** All resources are on one node, and some are busy. */
export function imbalance(scene: Scene): TimedFault[] {
  const { random, plan, node } = scene;
  const load = (sid: string): Fault => ({
    kind: 'load',
    sid,
    cpus: random.int(1, 12),
    memoryShare: random.int(0, 4) / 4,
  });
  const options = {
    scheduler: oneOf(random, 'static', 'dynamic'),
    autoRebalance: true,
    autoRebalanceHoldS: oneOf(random, 0, 2, 5),
    autoRebalanceMethod: oneOf(random, 'bruteforce', 'topsis'),
  } as const;
  return [
    ...at(0, ...plan.sids.map(load), ...plan.sids.map((sid) => migrate(scene, sid, node))),
    ...at(random.int(0, 7_000), setOptions(scene, options)),
    ...at(25_000, load(scene.sid)),
  ];
}

/** A node gets more than it has memory for, and then that is forbidden. It may be rebooting, with its VMs frozen. */
export function overcommit(scene: Scene): TimedFault[] {
  const { random, node } = scene;
  const sizeMiB = (): number => ((defaultCapacity.memoryBytes / bytesPerMiB) * random.int(3, 5)) / 8;
  const sids = ['vm:331', oneOf(random, 'vm:332', 'ct:332'), 'vm:333'];
  const additions = sids.map((sid) => add(scene, sid, node, { memoryMiB: sizeMiB(), priority: random.int(0, 1) }));
  const reboot: Fault = { kind: 'shutdown', nodes: [node], how: 'reboot', offMs: 6_000 };
  const reboots = random.chance(0.5);
  return [
    ...at(0, setOptions(scene, { overcommit: true, shutdownPolicy: 'freeze' }), ...additions),
    ...(random.chance(0.5)
      ? at(1_000, ...sids.map((sid): Fault => ({ kind: 'load', sid, cpus: 1, memoryShare: 1 })))
      : []),
    ...(reboots ? at(6_000, reboot) : []),
    ...at(reboots ? random.int(8_000, 14_000) : 6_000, setOptions(scene, { overcommit: false })),
  ];
}

/** Two resources wait for the memory of a third, which is then stopped. One has a higher priority, or a dependant that has. */
export function scarceMemory(scene: Scene): TimedFault[] {
  const { random, node } = scene;
  const large = { memoryMiB: ((defaultCapacity.memoryBytes / bytesPerMiB) * 5) / 8 };
  const [first, high, low] = ['vm:334', ...oneOf(random, ['vm:335', 'vm:336'], ['vm:336', 'vm:335'])] as const;
  const waiting = [high, low].sort();
  const freedMs = random.int(8_000, 25_000);
  const raise = oneOf(
    random,
    set(scene, high, { priority: 1 }),
    add(scene, 'ct:337', null, { priority: 1, requires: [high] }),
  );
  return [
    ...at(0, add(scene, first, node, large)),
    ...at(0, ...waiting.map((sid) => add(scene, sid, null, { ...large, requested: 'stopped' }))),
    ...at(1_000, ...waiting.map((sid) => confine(scene, sid, [node]))),
    ...at(2_000, raise, ...waiting.map((sid) => set(scene, sid, { requested: 'started' }))),
    ...at(freedMs, set(scene, first, { requested: 'stopped' })),
    // A resource that never finds a node would make the rest of the run slow.
    ...at(freedMs + 10_000, set(scene, low, { requested: 'stopped' })),
  ];
}

/** A resource may run on one node only, and a rule keeps it apart from one that is there. */
export function inTheWay(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const [first, second, late] = ['vm:341', 'vm:342', 'vm:343'];
  const rules = [confine(scene, late, [node]), relate(scene, 'apart', 'negative', [first, late])];
  // The first can then leave only for the node of the second, which has to move before it.
  const chain = [confine(scene, first, [node, other]), relate(scene, 'apart2', 'negative', [first, second])];
  return [
    ...at(0, add(scene, first, node), add(scene, second, other), add(scene, late, null, { requested: 'stopped' })),
    ...at(5_000, ...rules, ...(random.chance(0.5) ? chain : [])),
    ...at(5_500, set(scene, late, { requested: 'started' })),
  ];
}

/** A rule joins resources that run on different nodes. One of them may be unable to move for a while. */
export function gathering(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const sids = ['vm:351', oneOf(random, 'vm:352', 'ct:352'), 'vm:353'];
  const blocker = {
    kind: 'migration-blocker',
    node,
    sid: 'vm:351',
    isLasting: random.chance(0.5),
    whileMs: 8_000,
  } as const;
  return [
    ...at(0, ...sids.map((sid, i) => add(scene, sid, i === 0 ? node : other))),
    ...(random.chance(0.3) ? at(4_500, blocker) : []),
    ...at(5_000, relate(scene, 'together', 'positive', sids)),
    ...(random.chance(0.4) ? mishap(scene, anyNode(scene), random.int(5_000, 9_000)) : []),
  ];
}

/** A node is drained, and one of its VMs cannot leave. */
export function blockedDrain(scene: Scene): TimedFault[] {
  const { random, node } = scene;
  const sid = 'vm:361';
  const obstacle = oneOf<Fault>(
    random,
    confine(scene, sid, [node]),
    { kind: 'migration-blocker', node, sid, isLasting: random.chance(0.5), whileMs: 15_000 },
    { kind: 'resource-behaves', sid, how: 'fails', rate: 1, seed: random.int(1, 1_000_000) },
  );
  return [
    ...at(0, add(scene, sid, node)),
    ...at(5_000, obstacle, maintain(scene, node, true), { kind: 'watch', on: anyNode(scene), whileMs: 15_000 }),
    ...at(20_000, { kind: 'resource-behaves', sid, how: 'well', rate: 0, seed: 0 }, maintain(scene, node, false)),
  ];
}

/** Rules that cannot all hold. Holdfast drops some, and says so. */
export function contradiction(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const [first, second] = ['vm:362', 'vm:363'];
  return [
    ...at(0, add(scene, first, null), add(scene, second, null)),
    ...at(random.int(0, 5_000), confine(scene, first, [node])),
    ...at(random.int(0, 5_000), confine(scene, second, [oneOf(random, node, other)])),
    ...at(random.int(0, 5_000), relate(scene, 'pair', oneOf(random, 'positive', 'negative'), [first, second])),
  ];
}

/** A resource is started where the load is lowest, and not where it was. */
export function balancedStart(scene: Scene): TimedFault[] {
  const { random, node } = scene;
  const sids = ['vm:364', 'vm:365'];
  const scheduler = oneOf(random, 'basic', 'static', 'dynamic');
  return [
    ...at(0, ...sids.map((sid) => add(scene, sid, node, { requested: 'stopped', cpus: 8 }))),
    ...at(1_000, setOptions(scene, { scheduler, rebalanceOnStart: true, maxBooting: random.int(0, 1) })),
    ...at(2_000, ...sids.map((sid) => set(scene, sid, { requested: 'started' }))),
  ];
}

/** A group is created, used and removed, not always in that order. */
export function groupLife(scene: Scene): TimedFault[] {
  const { random, node, sid } = scene;
  const nodes = [{ name: `node${node}`, priority: 1 }];
  const group = { name: 'g1', nodes, restricted: random.chance(0.5), nofailback: false, comment: '' };
  const create = ask(scene, { type: 'group-set', group, mode: 'add' });
  const remove = ask(scene, { type: 'group-remove', name: group.name });
  return [
    ...at(0, create, set(scene, sid, { group: group.name })),
    ...at(random.int(0, 3_000), oneOf(random, create, remove)),
    ...at(5_000, set(scene, sid, { group: null }), remove),
  ];
}

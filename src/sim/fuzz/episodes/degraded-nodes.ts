/** Outages of a node that stays up: it loses what its VMs need, or cannot stop a resource. */

import type { Fault, TimedFault } from '../../faults.js';
import { storages } from '../../world/health.js';
import { add, ask, at, maintain, oneOf, type Scene, setOptions, thirdNode } from './scene.js';

/** The first and the last need /srv/a. */
const crowd = ['vm:391', 'vm:392', 'vm:393'] as const;

function supply(node: number, isStorage: boolean, works: boolean): Fault[] {
  return isStorage
    ? storages.map((name) => ({ kind: 'storage', node, name, how: works ? 'works' : 'fails' }))
    : [{ kind: 'uplink', node, how: works ? 'works' : 'unplugged' }];
}

/** More VMs have to leave a node than may move at once. Another node may be off, or the fault follows them. */
export function degradedNode(scene: Scene): TimedFault[] {
  const { random, nodeIds, node } = scene;
  const isStorage = random.chance(0.6);
  const isOff = random.chance(0.2);
  const follows = !isOff && random.chance(0.55);
  const swap = nodeIds.flatMap((each) => supply(each, isStorage, each === node));
  return [
    ...at(0, setOptions(scene, { maxWorkers: oneOf(random, 1, 2) }), ...crowd.map((sid) => add(scene, sid, node))),
    ...(isOff ? at(2_000, { kind: 'power-off', nodes: [thirdNode(scene)] }) : []),
    ...at(12_000, ...supply(node, isStorage, false)),
    ...at(follows ? 90_000 : 110_000, ...(follows ? swap : []), { kind: 'age', byMs: oneOf(random, 0, 0, 3_600_000) }),
  ];
}

/**
 * A stack with a floating IP address loses its cable. That may be a flap, hit all nodes, or follow it to its next node.
 */
export function pulledCable(scene: Scene): TimedFault[] {
  const { random, nodeIds, node } = scene;
  const [server, address] = ['ct:388', 'ocf:vip389'];
  const [first, second] = random.chance(0.5) ? [server, address] : [address, server];
  const cables = (ids: readonly number[], atMs: number, works: boolean, spreadMs = 0): TimedFault[] =>
    ids.flatMap((each) => at(atMs + random.int(0, spreadMs), ...supply(each, false, works)));
  const others = nodeIds.filter((each) => each !== node);
  const pulledMs = random.int(15_000, 25_000);
  const afterwards = oneOf(
    random,
    [],
    cables([node], pulledMs + random.int(500, 20_000), true),
    [...cables(others, pulledMs, false, 3_000), ...cables(nodeIds, pulledMs + 40_000, true, 10_000)],
    [
      ...cables([node], pulledMs + 30_000, true),
      ...cables(others.slice(0, random.int(1, 3)), pulledMs + 35_000, false),
    ],
  );
  return [
    ...at(0, add(scene, first, node, { stack: 'web' }), add(scene, second, node, { stack: 'web', requires: [first] })),
    ...cables([node], pulledMs, false),
    ...afterwards,
    ...cables(nodeIds, pulledMs + 130_000, true),
  ];
}

/**
 * An idle node has long been unable to run some VMs. Then they have to leave their node, or they prefer the idle one,
 * which forgets what it has found.
 */
export function unfitTarget(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const how = oneOf(random, 'fails', 'hangs');
  const nodes = [{ name: `node${node}`, priority: 1 }];
  const common = { id: 'home', type: 'node-affinity', affinity: 'positive', disabled: false, comment: '' } as const;
  const prefer = ask(scene, {
    type: 'rule-set',
    rule: { ...common, resources: crowd, nodes, strict: false },
    mode: 'add',
  });
  const forget = oneOf<Fault>(
    random,
    { kind: 'shutdown', nodes: [node], how: 'reboot', offMs: 3_000 },
    { kind: 'kill-agent', node, restartMs: 500 },
  );
  const leave = oneOf<Fault>(random, { kind: 'power-off', nodes: [other] }, maintain(scene, other, true));
  return [
    ...at(0, { kind: 'storage', node, name: '/srv/a', how }, { kind: 'unfit', node, sid: crowd[1], isReported: true }),
    ...at(0, ...crowd.map((sid) => add(scene, sid, other))),
    ...(random.chance(0.6) ? at(70_000, prefer) : []),
    ...at(95_000, random.chance(0.5) ? forget : leave),
  ];
}

/**
 * The storage server or the switch of the VMs reboots. The nodes notice its recovery one after the other, and nothing
 * has to move.
 */
export function sharedOutage(scene: Scene): TimedFault[] {
  const { random, nodeIds } = scene;
  const isStorage = random.chance(0.6);
  const everywhere = (works: boolean): Fault[] => nodeIds.flatMap((node) => supply(node, isStorage, works));
  return [...at(0, ...everywhere(false)), ...at(random.int(45_000, 70_000), ...everywhere(true))];
}

/**
 * A resource fails and cannot be stopped. While its node is slowly drained, the reset loses its reason: an
 * operator cleans up or runs other guests, or the quorum comes to depend on the node.
 */
export function failedStop(scene: Scene): TimedFault[] {
  const { random, nodeIds, node, other } = scene;
  const rest = nodeIds.filter((each) => each !== node && each !== other);
  const minority = rest.slice(0, Math.floor((nodeIds.length - 1) / 2));
  // A working BMC would power them on again.
  const unplugged = minority.map((each): Fault => ({ kind: 'bmc', node: each, how: 'silent' }));
  const [sid, neighbour] = ['ct:297', 'ct:298'];
  const slow = { kind: 'resource-behaves', sid: neighbour, how: 'slow', rate: 1, seed: random.int(1, 1_000) } as const;
  const guests = (count: number): Fault => ({ kind: 'unmanaged-guests', node, count });
  const objection = oneOf(
    random,
    at(random.int(0, 50_000), guests(random.int(1, 3))),
    at(random.int(45_000, 70_000), { kind: 'clean-up', node, sid }),
    at(random.int(5_000, 30_000), ...unplugged, { kind: 'power-off', nodes: minority }),
  );
  return [
    ...at(0, guests(0), add(scene, sid, node), add(scene, neighbour, node)),
    ...at(10_000, slow, { kind: 'resource-sticks', node, sid }),
    ...objection,
    ...(random.chance(0.2) ? at(random.int(45_000, 80_000), { kind: 'end-agent', node, restartMs: 500 }) : []),
    ...at(100_000, { ...slow, how: 'well' }, ...(random.chance(0.5) ? [guests(0)] : [])),
  ];
}

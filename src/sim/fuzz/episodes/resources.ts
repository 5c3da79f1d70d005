/** Episodes about one resource: what users do to it, with Holdfast or behind its back. */

import { isBatchPart } from '../../../core/state/cluster-state.js';
import type { Fault, TimedFault } from '../../faults.js';
import { commandOn, draftFor } from '../commands.js';
import { add, anyNode, ask, at, maintain, migrate, mishap, oneOf, type Scene, set, setOptions } from './scene.js';

/** Each command meets the resource while the previous one is being carried out. */
export function flurry(scene: Scene): TimedFault[] {
  const { random, plan, sid, other: node } = scene;
  const draft = draftFor(plan, random);
  const request = (path: '/v1/resources/{sid}/cancel' | '/v1/resources/{sid}/retry'): Fault => {
    return { kind: 'request', node, path, name: sid, body: {} };
  };
  const draw = (): Fault => {
    if (random.chance(0.6)) return ask(scene, commandOn(sid, draft));
    return oneOf<Fault>(
      random,
      ask(scene, { type: 'resource-restart', sid }),
      request('/v1/resources/{sid}/cancel'),
      request('/v1/resources/{sid}/retry'),
      { kind: 'resource-dies', sid },
      { kind: 'apply', node, sid, renamed: `${sid}0` },
      { kind: 'apply', node, sid: `${sid}0`, renamed: sid },
    );
  };
  let atMs = 0;
  return Array.from({ length: random.int(3, 8) }, () => {
    atMs += random.int(0, oneOf(random, 50, 1_000, 3_000));
    return { atMs, fault: draw() };
  });
}

/** Several changes in one entry. A large one is compacted at once. */
export function batch(scene: Scene): TimedFault[] {
  const { random, plan } = scene;
  const draft = draftFor(plan, random);
  return Array.from({ length: random.int(1, 4) }, (_, i) => {
    const drawn = Array.from({ length: random.int(2, 6) }, () => commandOn(null, draft)).filter(isBatchPart);
    const padding = Array.from(
      { length: random.chance(0.2) ? 17 : 1 },
      () => ({ type: 'options-set', changes: {} }) as const,
    );
    return { atMs: 1_500 * i, fault: ask(scene, { type: 'batch', parts: [...drawn, ...padding] }) };
  });
}

/** A resource is removed, restarted or changed while others require it. */
export function pulledFromUnder(scene: Scene): TimedFault[] {
  const { random } = scene;
  const [base, middle, top] = ['ct:311', 'vm:312', 'ct:313'];
  const stack = oneOf(random, '', 'app');
  const blow = (): Fault => {
    const sid = oneOf(random, base, base, middle);
    return oneOf<Fault>(
      random,
      ask(scene, { type: 'resource-restart', sid }),
      ask(scene, { type: 'resource-remove', sid, purge: random.chance(0.7) }),
      ask(scene, { type: 'resource-move', sid, kind: 'relocate', nodeId: anyNode(scene) }),
      set(scene, sid, { requested: oneOf(random, 'stopped', 'ignored', 'started') }),
      set(scene, base, { requires: [top] }),
      { kind: 'resource-dies', sid },
      { kind: 'apply', node: scene.other, sid, renamed: `${sid}0` },
    );
  };
  return [
    ...at(0, add(scene, base, null, { stack }), add(scene, middle, null, { stack, requires: [base] })),
    ...at(0, add(scene, top, null, random.chance(0.7) ? { requires: [middle] } : { after: [middle] })),
    ...Array.from({ length: random.int(1, 3) }, () => ({ atMs: random.int(9_000, 15_000), fault: blow() })),
  ];
}

/** A service runs on several nodes, as Debian leaves it, and is then added. Some nodes are slow to say so. */
export function installedEverywhere(scene: Scene): TimedFault[] {
  const { random, nodeIds, node, other } = scene;
  const sid = oneOf(random, 'ocf:324', 'ct:324');
  const on = nodeIds.filter(() => random.chance(0.8));
  const body = { sid, agent: 'sim', ...(random.chance(0.6) && { node: `node${node}` }) };
  const slow = { kind: 'resource-behaves', sid, how: 'slow', rate: 0.5, seed: random.int(1, 1_000_000) } as const;
  return [
    ...at(0, { kind: 'installed', on, sid }),
    ...(random.chance(0.3) ? [...at(500, slow), ...at(3_000, { ...slow, how: 'well' })] : []),
    ...at(1_000, { kind: 'request', node: other, path: '/v1/resources', name: '', body }),
    ...(random.chance(0.3) ? mishap(scene, anyNode(scene), random.int(500, 3_000)) : []),
  ];
}

export function secondCopy(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const sid = oneOf(random, 'vm:323', 'ct:323', 'ocf:323');
  const seed = random.int(1, 1_000_000);
  const how = oneOf(random, 'fails', 'killed', 'slow');
  const behave = { kind: 'resource-behaves', sid, how, rate: 0.5, seed } as const;
  return [
    ...at(0, add(scene, sid, other)),
    ...at(5_000, { kind: 'second-copy', on: node, sid }),
    ...(random.chance(0.4) ? [...at(5_500, behave), ...at(20_000, { ...behave, how: 'well' })] : []),
    ...(random.chance(0.3) ? mishap(scene, anyNode(scene), random.int(5_000, 8_000)) : []),
    ...(random.chance(0.2) ? at(random.int(5_000, 8_000), migrate(scene, sid, node)) : []),
  ];
}

export function vanishing(scene: Scene): TimedFault[] {
  const { random, vm: sid, node, other } = scene;
  const on = oneOf(random, node, node, other, null);
  return [
    ...(random.chance(0.3) ? at(0, { kind: 'kill-agent', node, restartMs: random.int(2_000, 12_000) }) : []),
    ...at(500, { kind: 'vanish', on, sid }),
    ...(random.chance(0.3) ? at(random.int(500, 3_000), migrate(scene, sid, anyNode(scene))) : []),
    ...(random.chance(0.3) ? mishap(scene, anyNode(scene), random.int(500, 15_000)) : []),
  ];
}

/** The guest writes to its TPM before and after a move, and a former owner reports a state too late. */
export function tpm(scene: Scene): TimedFault[] {
  const { random, nodeIds, node, other } = scene;
  const sid = 'vm:321';
  const writes = (atMs: number): TimedFault[] =>
    nodeIds.flatMap((on) => at(atMs, { kind: 'tpm', on, sid, data: random.chance(0.2) ? '' : `state${atMs}on${on}` }));
  return [
    ...at(0, add(scene, sid, node, { definition: '<domain><tpm/></domain>' })),
    ...writes(5_000),
    ...at(6_000, migrate(scene, sid, other)),
    ...writes(random.int(6_000, 14_000)),
  ];
}

/** A resource that stops slowly gets another name: in one entry, corrected at once, or by a removal and an addition. */
export function slowRename(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const [sid, renamed, corrected] = ['ct:371', 'ct:372', 'ct:373'];
  const settings = { parameters: { size: '1' } };
  const slow = { kind: 'resource-behaves', sid, how: 'slow', rate: 1, seed: random.int(1, 1_000_000) } as const;
  const [first, second] = oneOf<readonly [Fault, Fault]>(
    random,
    [ask(scene, { type: 'resource-remove', sid, purge: true }), add(scene, renamed, other, settings)],
    [
      { kind: 'apply', node: other, sid, renamed },
      { kind: 'apply', node: other, sid: renamed, renamed: corrected },
    ],
  );
  return [
    ...at(0, add(scene, sid, node, settings)),
    ...at(5_000, slow, first),
    ...at(5_000 + random.int(100, 2_000), second),
    ...at(10_000, { ...slow, how: 'well' }),
  ];
}

/** The parameters of a running resource are changed, and something else happens before it has stopped. */
export function changedParameters(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const [sid, top] = ['ocf:384', 'ocf:385'];
  const stack = oneOf(random, '', 'changed');
  const resize = (size: string): Fault => set(scene, sid, { parameters: { size } });
  const how = oneOf(random, 'slow', 'slow', 'fails', 'well');
  const behave = { kind: 'resource-behaves', sid, how, rate: 1, seed: random.int(1, 1_000_000) } as const;
  const atMs = 9_000 + random.int(0, 4_000);
  const meanwhile = oneOf<readonly TimedFault[]>(
    random,
    mishap(scene, node, atMs),
    mishap(scene, anyNode(scene), atMs),
    at(atMs, resize(oneOf(random, '11', '13'))),
    at(atMs, set(scene, sid, { requested: oneOf(random, 'started', 'stopped', 'ignored') })),
    at(atMs, set(scene, top, { parameters: { size: '11' } })),
    at(atMs, ask(scene, { type: 'resource-remove', sid, purge: true })),
    [
      ...at(atMs, ask(scene, { type: 'disarm', mode: oneOf(random, 'ignore', 'freeze') })),
      ...at(atMs + 3_000, ask(scene, { type: 'arm' })),
    ],
  );
  return [
    ...at(0, add(scene, sid, node, { stack, parameters: { size: '11' } })),
    ...at(0, add(scene, top, other, { stack, requires: [sid] })),
    ...at(9_000, behave, resize('12')),
    ...meanwhile,
    ...at(20_000, { ...behave, how: 'well' }),
  ];
}

/** A user does not wait for a node that reboots, and starts its frozen resource elsewhere. */
export function startedWhileFrozen(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  // No event reports the start of an OCF resource.
  const sid = oneOf(random, 'ocf:374', 'ocf:374', 'vm:374');
  return [
    ...at(0, setOptions(scene, { shutdownPolicy: 'freeze' }), add(scene, sid, node)),
    ...at(4_000, { kind: 'shutdown', nodes: [node], how: 'reboot', offMs: 12_000 }),
    ...at(random.int(14_000, 18_000), { kind: 'by-hand', node: other, sid }),
  ];
}

/** A running resource is removed or renamed while the cluster is disarmed, so its stop has to wait. */
export function removedWhileDisarmed(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const sid = 'ct:382';
  const removal = oneOf<Fault>(random, ask(scene, { type: 'resource-remove', sid, purge: true }), {
    kind: 'apply',
    node: other,
    sid,
    renamed: 'ct:383',
  });
  return [
    ...at(0, add(scene, sid, node)),
    ...at(4_000, ask(scene, { type: 'disarm', mode: oneOf(random, 'ignore', 'ignore', 'freeze') })),
    ...at(random.int(5_000, 8_000), removal),
    ...at(10_000, ask(scene, { type: 'arm' })),
  ];
}

/** A slow migration is cancelled, runs into its timeout, or loses a node. */
export function slowMigration(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const sid = 'vm:375';
  const slow = { kind: 'resource-behaves', sid, how: 'slow', rate: 1, seed: random.int(1, 1_000_000) } as const;
  const cancel: Fault = { kind: 'request', node: other, path: '/v1/resources/{sid}/cancel', name: sid, body: {} };
  const endMs = random.int(5_100, 7_000);
  return [
    ...at(0, add(scene, sid, node, { timeoutMigrateS: oneOf(random, 1, 1_200) })),
    ...at(5_000, ...(random.chance(0.5) ? [slow] : []), migrate(scene, sid, other)),
    ...(random.chance(0.5) ? at(endMs, cancel) : mishap(scene, oneOf(random, node, other), endMs)),
    ...at(12_000, { ...slow, how: 'well' }),
  ];
}

/** A resource crashes again and again, or its guest shuts down to reboot. */
export function crashLoop(scene: Scene): TimedFault[] {
  const { random, node } = scene;
  const sid = 'ct:376';
  return [
    ...at(0, add(scene, sid, node, { maxCrashes: random.int(1, 2) })),
    ...Array.from({ length: random.int(2, 4) }, (_, i) =>
      at(4_000 + 5_000 * i, { kind: 'resource-dies', sid, ...(random.chance(0.2) && { isRebooting: true }) }),
    ).flat(),
  ];
}

/** A supervisor hides the crashes of a resource, or its guest reboots, while another one requires it. */
export function selfRestarts(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const [sid, client] = [oneOf(random, 'ct:411', 'vm:411'), 'ct:412'];
  const restart = (): Fault =>
    random.chance(0.7)
      ? { kind: 'supervised-crash', sid, count: oneOf(random, 1, 1, 2, 40) }
      : { kind: 'guest-reboots', sid, forMs: random.int(5_000, 30_000) };
  return [
    ...at(0, add(scene, sid, node, { maxCrashes: random.int(0, 3) })),
    ...at(0, add(scene, client, oneOf(random, node, other), { requires: [sid] })),
    ...Array.from({ length: random.int(1, 4) }, (_, i) => at(8_000 + 11_000 * i, restart())).flat(),
    ...(random.chance(0.3) ? mishap(scene, node, random.int(8_000, 40_000)) : []),
  ];
}

/** A resource cannot be stopped, and a user asks why the one that it requires does not stop either. */
export function stuckDependant(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const [base, top] = ['ct:377', 'ct:378'];
  const cause = oneOf<Fault>(
    random,
    set(scene, base, { requested: 'stopped' }),
    ask(scene, { type: 'resource-remove', sid: top, purge: true }),
    maintain(scene, node, true),
    { kind: 'shutdown', nodes: [node], how: 'poweroff', offMs: 3_000 },
  );
  return [
    ...at(0, add(scene, base, node), add(scene, top, node, { requires: [base] })),
    ...(random.chance(0.5) ? at(0, { kind: 'unmanaged-guests', node, count: 1 }) : []),
    ...at(8_000, { kind: 'resource-sticks', node, sid: top }, cause, { kind: 'watch', on: other, whileMs: 20_000 }),
    ...at(25_000, { kind: 'clean-up', node, sid: top }),
  ];
}

/** A stopped or unmanaged resource has left processes on some node, and is then to run again. */
export function leftOver(scene: Scene): TimedFault[] {
  const { random, node } = scene;
  const sid = 'ct:379';
  return [
    ...at(0, add(scene, sid, null, { requested: oneOf(random, 'stopped', 'ignored') })),
    ...at(2_000, { kind: 'left-over', on: node, sid }),
    ...at(random.int(2_000, 4_000), set(scene, sid, { requested: 'started' })),
  ];
}

/** A resource was unmanaged when its node went away, so nothing proves it stopped. A user wants something of it. */
export function lostUnmanaged(scene: Scene): TimedFault[] {
  const { random, node, other } = scene;
  const sid = 'ct:380';
  const wish = oneOf<Fault>(
    random,
    ask(scene, { type: 'resource-remove', sid, purge: true }),
    ask(scene, { type: 'resource-stop', sid, timeoutS: null }),
    set(scene, sid, { parameters: { size: '2' } }),
    migrate(scene, sid, other),
  );
  return [
    ...at(0, add(scene, sid, node)),
    ...at(4_000, set(scene, sid, { requested: 'ignored' })),
    ...at(5_000, { kind: 'cable', node, plugged: false }, { kind: 'watch', on: other, whileMs: 12_000 }),
    ...(random.chance(0.8) ? at(9_000, set(scene, sid, { requested: 'stopped' })) : []),
    ...at(10_000, wish),
    ...at(13_000, { kind: 'cable', node, plugged: true }),
  ];
}

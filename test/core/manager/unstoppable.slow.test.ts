/** Resources that their nodes cannot stop, and the resets that follow. */

import t from 'tap';
import { explain } from '../../../src/core/explain/explanation.js';
import { mayGoDown } from '../../../src/core/log/usable-votes.js';
import { Round } from '../../../src/core/manager/round.js';
import { managerInput } from '../../../src/core/node/manager-turn.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { ResourceFault } from '../../../src/sim/world/resource-faults.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { lostIn } from '../../fixtures/corosync/cluster-at-home.js';
import { clusterWithService, idsOf } from '../../fixtures/sim/simulated-cluster.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

/** A resource runs again this soon after it has broken. */
const limitMs = 300_000;

async function ask(world: World, command: Command): Promise<void> {
  await Promise.all([world.request('node1', command), world.runFor(1_000)]);
}

function placesOf(world: World): string[] {
  return world.where('vm:1').map(({ name }) => name);
}

function explained(world: World, sid: string): string {
  const leader = world.leader();
  const service = world.state.services[sid];
  const node = leader?.agent?.node;
  if (!node?.cluster || service === undefined) throw new Error(`no node can explain ${sid}`);
  const input = managerInput(node, node.cluster, leader?.clock.bootMs() ?? 0);
  return explain(input, service).sentences.join(' ');
}

/** `vm:1` breaks on its node, which can never stop it in this boot. `vm:2` runs there too. */
async function unstoppable(settings: Parameters<typeof add>[1] = {}, seed = 5, nodeId: number | null = null) {
  const { world, host, others } = await clusterWithService({ seed, nodes: 3 }, nodeId);
  await ask(world, { ...add('vm:2'), nodeId: host.nodeId });
  await ask(world, { type: 'resource-set', sid: 'vm:1', changes: settings, unset: [] });
  await world.runFor(10_000);
  const { bootId } = host;
  world.setBehaviour('vm:1', {
    fault: ({ operation, nodeId }) =>
      operation !== 'start' && nodeId === host.nodeId && host.bootId === bootId
        ? { kind: 'fail', detail: 'it hangs in the kernel' }
        : null,
  });
  return { world, host, others, bootId };
}

t.test('a node that cannot stop a resource moves the others away, and resets itself', async (t) => {
  const { world, host, bootId } = await unstoppable();
  let movedFirst = false;
  await world.runUntil(() => {
    movedFirst ||= host.bootId === bootId && host.up && !host.running.has('vm:2');
    return world.where('vm:1').some((node) => node !== host || node.bootId !== bootId);
  }, world.nowMs + limitMs);
  t.equal(placesOf(world).length, 1, 'it runs again, on another node or in another boot');
  t.match(world.resets, [{ nodeId: host.nodeId, why: /cannot be stopped here/ }]);
  t.ok(movedFirst);
  t.equal(world.where('vm:2').length, 1);
  t.same(world.violations, []);
});

t.test('while a node is absent, one that cannot stop a resource is the last resort for a failover', async (t) => {
  for (const isLast of [false, true]) {
    const { world } = await unstoppable({}, 5, 2);
    await ask(world, { ...add('vm:3'), nodeId: 3 });
    await ask(world, { type: 'node-maintenance', nodeId: 1, enabled: isLast });
    await world.runUntil(() => world.state.services['vm:1']?.stopFailed === true, world.nowMs + limitMs);
    world.node(3).powerOff();
    await world.runFor(25_000);
    t.match(world.state.services['vm:1'], { stopFailed: true });
    t.same(idsOf(world.where('vm:3')), [isLast ? 2 : 1]);
  }
});

t.test('a node is not reset for a resource that it has found stopped since', async (t) => {
  for (const doesStopWork of [true, false]) {
    const { world, host, others } = await unstoppable({}, 5, 2);
    // The absence of this node delays the reset.
    others[1]?.powerOff();
    await world.runUntil(() => world.state.services['vm:1']?.stopFailed === true, world.nowMs + limitMs);
    host.setRunning('vm:1', false);
    const fault: ResourceFault = { kind: 'fail', detail: 'the script is broken' };
    world.setBehaviour('vm:1', {
      fault: ({ operation, nodeId }) =>
        !doesStopWork && operation === 'stop' && nodeId === host.nodeId ? fault : null,
    });
    host.endAgent(500);
    others[1]?.powerOn();
    await world.runFor(limitMs);
    t.equal(placesOf(world).length, 1);
    t.same(lostIn(world), doesStopWork ? [] : [host.nodeId], 'a stop that fails again still leads to a reset');
    t.same(world.violations, []);
  }
});

t.test('a node that is about to reset itself learns at once that its partner has lost the quorum device', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { world } = await clusterWithService({ seed, nodes: 2, options: { deviceVotes: 1 } });
    const isNeeded = (): boolean => {
      const input = world.node(2).agent?.managerInput();
      return input !== null && input !== undefined && !mayGoDown(input, [2]).isSafe;
    };
    t.notOk(isNeeded());
    world.quorumDevice.setUp(false);
    const { corosync } = world.node(1);
    await world.runUntil(() => corosync.ring?.countsDevice(corosync) === false, world.nowMs + 60_000);
    await world.runFor(100);
    t.ok(isNeeded(), `seed ${seed}`);
  }
});

t.test('no node is reset while another one is being power-cycled', async (t) => {
  const { world, host, others } = await unstoppable();
  await world.runUntil(() => world.state.services['vm:1']?.stopFailed === true, world.nowMs + limitMs);
  const input = world.leader()?.agent?.managerInput();
  const other = input?.state.nodes[others[0]?.nodeId ?? 0];
  if (!input || other === undefined) throw new Error('there is no leader');
  t.equal(new Round(input).toReset?.nodeId, host.nodeId);
  const cycling = { ...other, power: { bootId: other.bootId, phase: 'off', testedLevel: 1 } } as const;
  const state = { ...input.state, nodes: { ...input.state.nodes, [other.nodeId]: cycling } };
  t.equal(new Round({ ...input, state }).toReset, null);
});

t.test('a resource does not return to the node that could not stop it', async (t) => {
  for (const nodeId of [1, 2, 3]) {
    const { world } = await clusterWithService({ seed: 5, nodes: 3 }, nodeId);
    const fault: ResourceFault = { kind: 'fail', detail: 'it hangs in the kernel' };
    world.setBehaviour('vm:1', {
      fault: ({ operation, runs, ...at }) =>
        at.nodeId === nodeId && (operation === 'stop' || (operation === 'monitor' && runs)) ? fault : null,
    });
    await world.runFor(1_800_000);
    t.equal(placesOf(world).length, 1);
    t.not(placesOf(world)[0], `node${nodeId}`);
    t.match(world.resets, [{ nodeId }]);
    t.same(world.violations, []);
  }
});

t.test('a resource that cannot leave the node delays its reset only until its migration times out', async (t) => {
  // With this seed, the stop would be retried just before the reset.
  const { world, host } = await unstoppable({}, 80, 3);
  world.setBehaviour('vm:2', { fault: ({ operation }) => (operation === 'monitor' ? null : { kind: 'hang' }) });
  await ask(world, { type: 'resource-set', sid: 'vm:2', changes: { timeoutMigrateS: 120 }, unset: [] });
  t.ok(await world.runUntil(() => world.resets.length > 0, world.nowMs + 200_000));
  t.match(world.resets, [{ nodeId: host.nodeId }]);
  t.same(world.violations, []);
});

t.test('a migration that waits for a backup does not put off the reset', async (t) => {
  const { world, host } = await unstoppable({}, 80, 3);
  world.resources.block('vm:2', 3, false, true);
  await ask(world, { type: 'resource-move', sid: 'vm:2', kind: 'migrate', nodeId: 1 });
  t.ok(await world.runUntil(() => world.resets.length > 0, world.nowMs + limitMs));
  t.match(world.resets, [{ nodeId: host.nodeId }]);
});

t.test('a resource that has failed to start is not retried on a node that waits for its reset', async (t) => {
  const { world, host } = await unstoppable({}, 80, 3);
  world.setBehaviour('vm:2', { fault: ({ operation }) => (operation === 'monitor' ? null : { kind: 'hang' }) });
  world.setBehaviour('vm:3', { fault: ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null) });
  await ask(world, { type: 'resource-set', sid: 'vm:2', changes: { timeoutMigrateS: 120 }, unset: [] });
  await world.runUntil(() => world.state.services['vm:1']?.state === 'error', world.nowMs + limitMs);
  await world.runFor(15_000);
  await ask(world, { ...add('vm:3', { maxRelocate: 0 }), nodeId: host.nodeId });
  const isDraining = (): boolean => world.state.services['vm:2']?.state === 'migrate';
  await world.runUntil(() => isDraining() && world.state.services['vm:3']?.state === 'error', world.nowMs + limitMs);
  const { uid } = world.state.services['vm:3'] ?? {};
  await world.runFor(90_000);
  t.ok(isDraining());
  t.match(world.state.services['vm:3'], { state: 'error', nodeId: host.nodeId, uid });
});

t.test('no node is reset if that does more harm, or if the operator does not want it', async (t) => {
  const unwanted = await unstoppable({ onStopFailure: 'error' });
  await unwanted.world.runFor(limitMs);
  t.same(unwanted.world.resets, []);
  t.match(unwanted.world.state.services['vm:1'], { state: /error|request_stop/ });
  await unwanted.world.runUntil(
    () => unwanted.world.state.services['vm:1']?.state === 'error',
    unwanted.world.nowMs + limitMs,
  );
  t.match(
    explained(unwanted.world, 'vm:1'),
    /could not stop it and may still be running it, so no other node may start it/,
  );
  const needed = await unstoppable();
  needed.others[0]?.powerOff();
  await needed.world.runFor(limitMs);
  t.same(needed.world.resets, [], 'the last node would lose its quorum');
});

t.test('one of two nodes is reset if the other one has the vote of a quorum device', async (t) => {
  const { world, host, others } = await clusterWithService({ seed: 5, nodes: 2, options: { deviceVotes: 1 } });
  const { bootId } = host;
  const fault: ResourceFault = { kind: 'fail', detail: 'it hangs in the kernel' };
  world.setBehaviour('vm:1', {
    fault: ({ operation }) => (operation !== 'start' && host.bootId === bootId ? fault : null),
  });
  await world.runUntil(() => host.bootId !== bootId, world.nowMs + limitMs);
  await world.runFor(60_000);
  t.equal(placesOf(world).length, 1);
  t.match(world.resets, [{ nodeId: host.nodeId }]);
  t.same([others.length, world.violations], [1, []]);
});

t.test('no node is reset while another one is about to go down', async (t) => {
  const { world, host } = await unstoppable();
  const dueNow = () => {
    const input = host.agent?.managerInput();
    return input && new Round(input).toReset !== null ? input : null;
  };
  await world.runUntil(() => dueNow() !== null, world.nowMs + limitMs);
  const input = dueNow();
  const [otherId, other] = [...(input?.members ?? [])].find(([nodeId]) => nodeId !== host.nodeId) ?? [];
  if (input === null || otherId === undefined || other === undefined) throw new Error('no reset became due');
  const members = new Map(input.members).set(otherId, { ...other, lrm: { ...other.lrm, leaving: true } });
  t.equal(new Round({ ...input, members }).toReset, null, 'it shuts down');
  const state = structuredClone(input.state);
  t.ok(apply(state, { type: 'node-fenced', nodeId: otherId, bootId: other.bootId, proof: 'takeover' }, 1_000).ok);
  t.equal(new Round({ ...input, state }).toReset, null, 'it was declared fenced');
});

t.test('no resource leaves a node that cannot be reset, because another one has no other place', async (t) => {
  const { world, host } = await unstoppable();
  await ask(world, { ...add('vm:3'), nodeId: host.nodeId });
  const about = { id: 'r', disabled: false, comment: '', resources: ['vm:3'], strict: true } as const;
  const nodes = [{ name: host.name, priority: 0 }];
  await ask(world, {
    type: 'rule-set',
    mode: 'add',
    rule: { ...about, type: 'node-affinity', affinity: 'positive', nodes },
  });
  t.notOk(await world.runUntil(() => !host.running.has('vm:2'), world.nowMs + limitMs));
  t.same([...world.resets, ...world.violations], []);
});

t.test('nodes are not reset one after another for a resource that can start and stop on none', async (t) => {
  const { world, host } = await clusterWithService({ seed: 5, nodes: 3 });
  const fault: ResourceFault = { kind: 'fail', detail: 'its configuration is wrong' };
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'monitor' ? null : fault) });
  host.setRunning('vm:1', false);
  await world.runFor(1_800_000);
  t.ok(world.resets.length <= 1, 'the first node may have been at fault');
  t.same(world.violations, []);
});

t.test(
  'nodes are not reset one after another for a resource that starts on each of them and never stops',
  async (t) => {
    const { world } = await clusterWithService({ seed: 5, nodes: 3 });
    const startedMs = new Map<string, number>();
    const breaks = (bootId: string): boolean => world.nowMs - (startedMs.get(bootId) ?? world.nowMs) > 60_000;
    world.setBehaviour('vm:1', {
      fault: ({ operation, nodeId }) => {
        const { bootId } = world.node(nodeId);
        if (operation === 'start') startedMs.set(bootId, world.nowMs);
        return operation !== 'start' && breaks(bootId) ? { kind: 'fail', detail: 'it hangs in the kernel' } : null;
      },
    });
    for (const { bootId } of world.where('vm:1')) startedMs.set(bootId, world.nowMs);
    await world.runFor(7_200_000);
    t.equal(world.resets.length, 2);
    t.match(explained(world, 'vm:1'), /caused two node resets within a day/);
    t.same(world.violations, []);
  },
);

t.test('no node is reset while corosync.conf on the others gives them no quorum without it', async (t) => {
  const { world } = await unstoppable({}, 5, 1);
  const nodes = world.nodeList([1, 2, 3]).map((node) => (node.nodeId === 1 ? { ...node, votes: 2 } : node));
  world.configure({ nodes }, [2, 3]);
  await world.runFor(limitMs);
  t.match(world.state.services['vm:1'], { stopFailed: true });
  t.same(world.resets, []);
});

t.test('no node is reset when another one has just died, and is still in the view', async (t) => {
  const { world, host, others } = await unstoppable();
  await world.runUntil(
    () => host.agent?.node.log.committed.services['vm:2']?.nodeId !== host.nodeId,
    world.nowMs + limitMs,
  );
  t.same(world.resets, []);
  others[0]?.powerOff();
  await world.runFor(60_000);
  t.same(world.resets, []);
});

/** As `unstoppable`, once the node is being drained. The migration of `vm:2` takes three minutes. */
async function draining() {
  const all = await unstoppable();
  const { world } = all;
  world.setBehaviour('vm:2', { migrateMs: [180_000, 180_000] });
  world.setBehaviour('vm:1', { monitorIntervalMs: 3_600_000 });
  await world.runUntil(() => world.state.services['vm:2']?.state === 'migrate', world.nowMs + limitMs);
  return all;
}

t.test('the reset does not cut a long migration short', async (t) => {
  const { world } = await draining();
  await world.runFor(200_000);
  t.same(
    world.resets.map(({ ran }) => ran),
    [['vm:1']],
  );
});

t.test('the resource is monitored right before the reset, whatever its interval', async (t) => {
  const { world, host } = await draining();
  await world.runFor(177_000);
  world.setBehaviour('vm:1', null);
  host.cleanUp('vm:1');
  await world.runFor(30_000);
  t.equal(placesOf(world).length, 1);
  t.same([...world.resets, ...world.violations], []);
});

t.test('a resource that was cleaned up starts after its next monitor', async (t) => {
  const { world, host } = await unstoppable({ onStopFailure: 'error' });
  await world.runUntil(() => world.state.services['vm:1']?.stopFailed === true, world.nowMs + limitMs);
  world.setBehaviour('vm:1', null);
  host.cleanUp('vm:1');
  await world.runFor(30_000);
  t.equal(placesOf(world).length, 1);
});

t.test('a node with unmanaged guests is neither drained nor reset, and the status says why', async (t) => {
  const { world, host } = await unstoppable();
  host.loads.unmanagedGuests = 2;
  await world.runFor(limitMs);
  host.endAgent(500);
  await world.runFor(30_000);
  t.same([world.resets, host.running.has('vm:2')], [[], true]);
  for (const node of world.nodes)
    t.match(statusOf(node).services[0]?.detail, /a reset of node1 would kill 2 unmanaged guests: stop or move them/);
  host.loads.unmanagedGuests = 0;
  await world.runFor(60_000);
  t.same(lostIn(world), [host.nodeId]);
});

t.test('a guest that is started just before the reset prevents it', async (t) => {
  const { world, host } = await draining();
  await world.runFor(178_500);
  host.loads.unmanagedGuests = 1;
  await world.runFor(60_000);
  t.same(world.resets, []);
});

/** Each prevents the reset until its second step. */
const obstacles: Readonly<Record<string, (world: World, nodeId: number, isThere: boolean) => unknown>> = {
  'another node that is off': (world, nodeId, isThere) => {
    const other = world.nodes.findLast((node) => node.nodeId !== nodeId);
    return isThere ? other?.powerOff() : other?.powerOn();
  },
  'an unmanaged guest': (world, nodeId, isThere) => {
    world.node(nodeId).loads.unmanagedGuests = Number(isThere);
  },
};

for (const [name, obstruct] of Object.entries(obstacles))
  t.test(`a reset that has waited for ${name} does not rest on an old failure of the stop`, async (t) => {
    const { world, host, bootId } = await unstoppable({}, 5, 1);
    await obstruct(world, host.nodeId, true);
    await world.runUntil(() => world.state.services['vm:1']?.stopFailed === true, world.nowMs + limitMs);
    await world.runFor(50_000);
    // No monitor can tell that a stop would work now.
    world.setBehaviour('vm:1', null);
    await obstruct(world, host.nodeId, false);
    await world.runFor(60_000);
    t.strictSame([host.bootId, world.resets, placesOf(world).length], [bootId, [], 1]);
  });

/** An operator starts a resource by hand while it is down. Whatever its state, Holdfast starts no second copy. */

import t from 'tap';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { within } from '../../fixtures/sim/cluster-shutdown.js';
import { clusterWith, hostsOf, request } from '../../fixtures/sim/workloads.js';

const db = { ...add('ocf:db'), nodeId: 1 };
const maintenance = (nodeId: number, enabled: boolean): Command => ({ type: 'node-maintenance', nodeId, enabled });
const stateOf = (world: World) => world.state.services['ocf:db']?.state;

/** Starts it on node3 right after a background probe there, so that the next one comes too late. */
async function startByHand(world: World, delayMs = 0): Promise<void> {
  const checkedMs = () => world.node(3).agent?.node.cluster?.lrm.resources.get('ocf:db')?.checkedMs;
  const before = checkedMs();
  await within(world, 70, () => checkedMs() !== before);
  await world.runFor(delayMs);
  world.node(3).setRunning('ocf:db', true);
}

async function outcomeOf(world: World) {
  await world.runFor(90_000);
  const { state, nodeId } = world.state.services['ocf:db'] ?? {};
  return {
    violations: world.violations.map(({ text }) => text),
    state,
    isAdopted: hostsOf(world, 'ocf:db') === `${nodeId}`,
  };
}

const adopted = { violations: [], state: 'started', isAdopted: true };

t.test('a moment before its node returns from a reboot', async (t) => {
  const { world } = await clusterWith([db]);
  world.node(1).shutDown('reboot', 10_000_000);
  await world.runFor(30_000);
  await startByHand(world);
  world.node(1).powerOn();
  t.same(await outcomeOf(world), adopted);
});

t.test('while its node stays away, it is found within a round of probes', async (t) => {
  const { world } = await clusterWith([db]);
  world.node(1).shutDown('reboot', 10_000_000);
  await world.runFor(30_000);
  await startByHand(world);
  t.same(await outcomeOf(world), adopted);
});

t.test('while the cluster is disarmed, after it has crashed on its node', async (t) => {
  const { world } = await clusterWith([db]);
  await request(world, { type: 'disarm', mode: 'freeze' });
  await world.runFor(20_000);
  world.node(1).setRunning('ocf:db', false);
  world.node(3).setRunning('ocf:db', true);
  await request(world, { type: 'arm' });
  t.same(await outcomeOf(world), adopted);
});

for (const state of ['request_start', 'recovery'] as const) {
  for (const hasNewLeader of [false, true]) {
    t.test(`after a long wait for a node in ${state}${hasNewLeader ? ', under a new leader' : ''}`, async (t) => {
      const isFailover = state === 'recovery';
      const { world } = await clusterWith([maintenance(1, true), maintenance(3, true), maintenance(2, !isFailover)]);
      await request(world, { ...db, nodeId: 2 });
      await world.runFor(20_000);
      if (isFailover) {
        world.node(2).powerOff();
        await within(world, 90, () => stateOf(world) === 'recovery');
        await Promise.all([world.request('node3', maintenance(2, true)), world.runFor(1_000)]);
        world.node(2).powerOn();
      }
      await world.runFor(120_000);
      t.equal(stateOf(world), state);
      await startByHand(world);
      if (hasNewLeader) {
        world.node(1).endAgent(60_000);
        await world.runFor(5_000);
      }
      await request(world, maintenance(2, false), maintenance(3, false));
      t.same(await outcomeOf(world), adopted);
    });
  }
}

t.test('after a long wait for the only node that can take it, which then boots', async (t) => {
  const { world } = await clusterWith([maintenance(1, true), maintenance(3, true)]);
  // The probe of the new boot takes longer than the rest of its registration.
  world.setBehaviour('ocf:db', { monitorMs: [3_000, 3_000] });
  world.node(2).shutDown('reboot', 10_000_000);
  await world.runFor(30_000);
  await Promise.all([world.request('node1', add('ocf:db')), world.runFor(120_000)]);
  await startByHand(world, 4_000);
  world.node(2).powerOn();
  t.same(await outcomeOf(world), adopted);
});

t.test('while its start fails slowly, before it moves to the next node', async (t) => {
  const { world } = await clusterWith([]);
  world.setBehaviour('ocf:db', {
    fault: ({ operation, nodeId }) => (operation === 'start' && nodeId === 1 ? { kind: 'timeout', byMs: 8_000 } : null),
  });
  await request(world, { ...add('ocf:db', { maxRestart: 0 }), nodeId: 1 });
  await world.runFor(7_000);
  world.node(3).setRunning('ocf:db', true);
  t.same(await outcomeOf(world), adopted);
});

t.test('while its node backs off after crashes', async (t) => {
  const { world } = await clusterWith([
    { ...add('ocf:db', { maxRelocate: 0 }), nodeId: 1 },
    maintenance(2, true),
    maintenance(3, true),
  ]);
  for (let crash = 0; crash < 4; crash++) {
    await within(world, 120, () => hostsOf(world, 'ocf:db') === '1');
    world.node(1).setRunning('ocf:db', false);
  }
  await world.runFor(12_000);
  t.equal(hostsOf(world, 'ocf:db'), '-');
  world.node(3).setRunning('ocf:db', true);
  await world.runFor(25_000);
  await request(world, maintenance(3, false));
  t.same(await outcomeOf(world), adopted);
});

t.test('a thaw waits for a probe that hangs, but only for ten seconds', async (t) => {
  const { world } = await clusterWith([{ ...add('ocf:db', { timeoutMonitorS: 600 }), nodeId: 1 }]);
  world.node(1).shutDown('reboot', 20_000);
  world.setBehaviour('ocf:db', { fault: ({ nodeId }) => (nodeId === 3 ? { kind: 'hang' } : null) });
  t.ok(await within(world, 90, () => world.state.services['ocf:db']?.isProbing === true));
  t.notOk(await within(world, 9, () => hostsOf(world, 'ocf:db') !== '-'));
  t.ok(await within(world, 12, () => hostsOf(world, 'ocf:db') === '1'));
});

t.test('VMs that wait for their turn to boot are probed again once each, and keep their order', async (t) => {
  const sids = Array.from({ length: 8 }, (_, i) => `vm:${i}`);
  const { world, events } = await clusterWith([
    { type: 'options-set', changes: { maxBooting: 1 } },
    ...sids.map((sid, i) => add(sid, { priority: 100 - i, startDelayS: 15 })),
  ]);
  await world.runFor(200_000);
  t.same(
    events.map((event) => event.slice(1, 5)),
    sids,
  );
  t.equal(world.trueLog.filter(({ command }) => command.type === 'service-probe').length, sids.length - 1);
});

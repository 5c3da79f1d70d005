/** A node gets another name in corosync.conf while resources run. */

import t from 'tap';
import type { Rule } from '../../src/core/state/cluster-state.js';
import { protocolVersion } from '../../src/core/versions.js';
import type { World } from '../../src/sim/world/world.js';
import { application, places, within } from '../fixtures/sim/cluster-shutdown.js';
import { request } from '../fixtures/sim/workloads.js';

function pinned(id: string, sid: string, name: string): Rule {
  const nodes = [{ name, priority: 0 }];
  return {
    id,
    type: 'node-affinity',
    resources: [sid],
    nodes,
    strict: true,
    affinity: 'positive',
    disabled: false,
    comment: '',
  };
}

async function withRules() {
  const cluster = await application();
  await request(cluster.world, { type: 'cluster-version', version: protocolVersion });
  await request(cluster.world, { type: 'rule-set', rule: pinned('app', 'vm:app', 'node2'), mode: 'add' });
  await request(cluster.world, { type: 'rule-set', rule: pinned('db', 'vm:db', 'node3'), mode: 'add' });
  return cluster;
}

function rename(world: World, ...names: readonly string[]): void {
  world.configure({ nodes: names.map((name, at) => ({ nodeId: at + 1, name, votes: 1 })) });
}

function namesIn({ state }: World): string {
  const inRules = Object.values(state.rules).flatMap((rule) => ('nodes' in rule ? rule.nodes : []));
  const validated = Object.values(state.fenceDevices ?? {}).filter(
    ({ nodeId, machine }) => nodeId <= 3 && machine !== null,
  );
  const devices = validated.map(({ id, nodeId }) => `${nodeId}:${id}`);
  return [Object.values(state.nodes).map(({ name }) => name), inRules.map(({ name }) => name), devices.sort()].join(
    ' | ',
  );
}

t.test('its rules and its validated fence device follow, and nothing restarts', async (t) => {
  const { world, events, home, poweredOff } = await withRules();
  rename(world, 'node1', 'beta', 'node3');
  await world.runFor(60_000);
  t.equal(namesIn(world), 'node1,beta,node3 | beta,node3 | 1:node1/2,2:beta/2,3:node3/2');
  rename(world, 'node1', 'node3', 'beta');
  await world.runFor(60_000);
  t.equal(namesIn(world), 'node1,node3,beta | node3,beta | 1:node1/2,2:node3/2,3:beta/2', 'two nodes swap names');
  t.strictSame([events, places(world), world.resets, world.violations], [[], home, [], []]);
  world.networkOff(2);
  t.ok(await within(world, 30, () => poweredOff.includes('node2')), 'the device still reaches the same host');
});

t.test('a node that is renamed while it is off gets its resources back', async (t) => {
  const { world, home } = await withRules();
  world.bmcs.behave('node2', { silent: true });
  world.node(2).powerOff();
  await world.runFor(100_000);
  rename(world, 'node1', 'beta', 'node3');
  await world.runFor(10_000);
  world.node(2).powerOn();
  t.ok(await within(world, 120, () => places(world).startsWith(home.slice(0, 3))));
  t.match(namesIn(world), /^node1,beta,node3 \| beta,node3 /);
  t.strictSame(world.violations, []);
});

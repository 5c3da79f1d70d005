/** New parameters stop a running resource, so those with which it would stay down are refused. */

import t, { type Test } from 'tap';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const check: NonNullable<ResourceDriver['check']> = async ({ parameters: { state } }) => {
  if (state === '/missing') return [{ text: 'it does not exist: install it', effect: 'cannot-run-yet' }];
  return state === '/enabled' ? [{ text: 'it starts at boot: disable it', effect: 'unsafe' }] : [];
};

/** ocf:a runs on node3, and ocf:b with these options. */
async function running(t: Test, ...options: string[]) {
  const cluster = await ServedCluster.start(
    t,
    checkingDrivers.slice(0, 1).map((driver) => ({ ...driver, check })),
  );
  await cluster.holdfast(
    'add',
    'ocf:a',
    '--agent',
    'Dummy',
    'state=/a',
    '--node',
    'node3',
    '--on-stop-failure',
    'error',
  );
  await cluster.holdfast('add', 'ocf:b', '--agent', 'Dummy', 'state=/b', ...options);
  await cluster.world.runFor(20_000);
  const refuses = async (state: string, why: RegExp) => {
    t.match(await cluster.holdfast('set', 'ocf:b', `state=${state}`), { stderr: why });
    await cluster.world.runFor(20_000);
    t.match(cluster.world.state.services['ocf:b'], { running: true, parameters: { state: '/b' } });
  };
  return { cluster, refuses };
}

t.test('values that add would refuse', async (t) => {
  const { refuses } = await running(t, '--node', 'node2');
  await refuses('/missing', /ocf:b cannot run on this node, because it does not exist/);
  await refuses('/enabled', /ocf:b was not changed, because it starts at boot/);
});

t.test('its requirement is ignored', async (t) => {
  const { cluster, refuses } = await running(t, '--requires', 'ocf:a');
  await cluster.holdfast('set', 'ocf:a', '--state', 'ignored');
  await refuses('/b2', /stay down: .*ocf:a/);
});

t.test('a similar resource cannot be stopped for its own change', async (t) => {
  const { cluster, refuses } = await running(t, '--node', 'node2');
  cluster.world.setBehaviour('ocf:a', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  await cluster.holdfast('set', 'ocf:a', 'state=/a2');
  await cluster.world.runFor(20_000);
  await refuses('/b2', /stay down: ocf:a may be the same workload/);
});

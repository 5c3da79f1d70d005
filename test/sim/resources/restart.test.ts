/** `holdfast restart` stops a resource after its dependants, and starts them all again. */

import t from 'tap';
import { protocolVersion } from '../../../src/core/versions.js';
import { application, places, within } from '../../fixtures/sim/cluster-shutdown.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';
import { request } from '../../fixtures/sim/workloads.js';

const restart = (sid: string) => ({ type: 'resource-restart', sid }) as const;

async function running() {
  const cluster = await application();
  await request(cluster.world, { type: 'cluster-version', version: protocolVersion });
  return cluster;
}

t.test('what requires it restarts around it, and what only starts after it keeps running', async (t) => {
  const { world, events } = await running();
  await request(world, restart('vm:db'));
  await world.runFor(60_000);
  t.equal(events.join(' '), '-vm:app .vm:app -vm:db .vm:db +vm:db@3 +vm:app@2');
  t.match(world.state.services['vm:db'], { requested: 'started', isRestarting: undefined });
  t.strictSame(world.violations, []);
});

t.test('it is completed after the death of its node, and is never shown as a requested stop', async (t) => {
  const { world } = await running();
  world.setBehaviour('vm:other', { stopMs: [20_000, 20_000] });
  await request(world, restart('vm:other'));
  await world.runFor(3_000);
  t.match(
    statusOf(world.node(1)).services.find(({ sid }) => sid === 'vm:other'),
    { requested: 'started', state: 'request_stop' },
  );
  world.node(3).powerOff();
  t.ok(await within(world, 120, () => world.where('vm:other').length === 1));
  t.strictSame(world.violations, []);
});

t.test('a stop that is requested meanwhile is final', async (t) => {
  const { world } = await running();
  world.setBehaviour('vm:other', { stopMs: [20_000, 20_000] });
  await request(world, restart('vm:other'));
  await request(world, { type: 'resource-set', sid: 'vm:other', changes: { requested: 'stopped' }, unset: [] });
  await world.runFor(90_000);
  t.equal(world.where('vm:other').length, 0, places(world));
  await t.rejects(request(world, restart('vm:other')), {
    code: 'HF_CONFLICT',
    message: /it is stopped: run 'holdfast start vm:other'/,
  });
});

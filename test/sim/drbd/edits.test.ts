/** The record follows the disks of a VM, and says nothing about one that it has not covered throughout. */

import t from 'tap';
import { type DrbdResource, type DrbdState, drbdPathOf } from '../../../src/ports/drbd.js';
import { add } from '../../fixtures/core/add-resource.js';
import { running, sid } from '../../fixtures/sim/drbd.js';
import { hostsOf, request } from '../../fixtures/sim/workloads.js';

const inSync: DrbdState = {
  isPrimary: false,
  disk: 'UpToDate',
  connection: 'Connected',
  isFrozen: false,
  resyncPercent: null,
  peer: { isPrimary: false, disk: 'UpToDate' },
};

function withSecond(state: DrbdState) {
  return (all: readonly DrbdResource[]) =>
    all.flatMap((each) => [each, { ...each, name: 'r1', pair: 'r1', devices: [drbdPathOf('r1')], state }]);
}

t.test('a stale disk does not become current by being detached and attached again', async (t) => {
  const { world, drbd, edit, line } = await running(withSecond(inSync));
  drbd.inject(1, 'cut');
  await world.runFor(20_000);
  await request(world, { type: 'resource-stop', sid, timeoutS: null });
  await world.runFor(10_000);
  await edit('r1');
  t.equal(line(), 'drbd vm:1 (node1 current; node2 current)');
  await edit('r0');
  await request(world, { type: 'resource-move', sid, kind: 'relocate', nodeId: 2 });
  await request(world, { type: 'resource-set', sid, changes: { requested: 'started' }, unset: [] });
  await world.runFor(20_000);
  t.not(hostsOf(world, sid), '2');
  t.strictSame(world.violations, []);
});

t.test('a disk that the definition has lost is answered for until the VM stops', async (t) => {
  const { world, drbd, edit } = await running();
  await edit();
  world.node(2).powerOff();
  await world.runFor(30_000);
  t.notOk(drbd.isFrozen(1));
  await Promise.all([world.request('node1', { type: 'resource-stop', sid, timeoutS: null }), world.runFor(10_000)]);
  t.equal(world.state.services[sid]?.drbd, undefined);
});

t.test('a new disk that is not up yet does not keep the old one frozen', async (t) => {
  const { world, drbd, edit } = await running(
    withSecond({ ...inSync, disk: 'Down', connection: 'StandAlone', peer: null }),
  );
  await edit('r0', 'r1');
  world.node(2).powerOff();
  await world.runFor(30_000);
  t.notOk(drbd.isFrozen(1));
});

t.test('a VM that comes to require drbd:r0 leaves the record to that', async (t) => {
  const { world } = await running();
  const [model] = Object.values(world.state.services);
  if (model === undefined) throw new Error('there is no VM');
  await request(world, { ...add('drbd:r0'), requested: 'ignored' });
  await request(world, { type: 'resource-set', sid, changes: { requires: ['drbd:r0'] }, unset: [] });
  await world.runFor(5_000);
  t.strictSame([model.drbd?.names, world.state.services[sid]?.drbd], [['r0'], undefined]);
});

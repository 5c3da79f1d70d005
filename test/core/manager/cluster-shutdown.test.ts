/** The manager's decisions while the whole cluster stops and starts. test/sim has the whole procedure. */

import t from 'tap';
import { decide } from '../../../src/core/manager/manager.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { shutdown, start } from '../../fixtures/sim/cluster-shutdown.js';

/** vm:1 runs on node3. */
function running(): ManagerWorld {
  const world = new ManagerWorld(3);
  world.run({ type: 'cluster-version', version: 5 }, { ...add('vm:1'), nodeId: 3 });
  world.settle();
  return world;
}

/** The nodes release their watchdogs at once. */
function shutDown(world: ManagerWorld): void {
  world.run(shutdown());
  for (const nodeId of [1, 2, 3]) world.reports.set(nodeId, { active: false });
}

t.test('a resource names the shutdown as the reason for its stop', async (t) => {
  const world = running();
  shutDown(world);
  world.round();
  t.match(world.service('vm:1'), { state: 'request_stop', reason: 'the cluster was shut down' });
});

t.test('the shutdown is not complete while a member of the view has not reported', async (t) => {
  const world = running();
  shutDown(world);
  world.round();
  world.round();
  t.equal(world.service('vm:1').state, 'stopped');
  const input = world.input();
  const members = new Map([...input.members].filter(([nodeId]) => nodeId !== 2));
  t.strictSame(decide({ ...input, members, unheard: new Set([2]) }), []);
  t.match(decide(input), [{ type: 'cluster-stopped' }]);
});

t.test('at the next start, a resource waits only for a node that took part in the shutdown', async (t) => {
  for (const wasOffBefore of [false, true]) {
    const world = running();
    const request = (requested: 'started' | 'stopped'): void =>
      world.run({ type: 'resource-set', sid: 'vm:1', changes: { requested }, unset: [] });
    request('stopped');
    world.settle();
    if (wasOffBefore) world.absent.add(3);
    world.settle();
    shutDown(world);
    request('started');
    world.settle();
    world.absent.add(3);
    world.reports.clear();
    world.settle();
    world.run(start);
    world.settle();
    t.equal(world.service('vm:1').state, wasOffBefore ? 'started' : 'stopped');
  }
});

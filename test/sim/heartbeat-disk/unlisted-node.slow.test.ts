/** No edit of corosync.conf resets a node that shares the heartbeat disk. */

import t from 'tap';
import type { HeartbeatDisk } from '../../../src/ports/heartbeat-disk.js';
import { clusterAtHome, lostIn } from '../../fixtures/corosync/cluster-at-home.js';
import { hostsOf } from '../../fixtures/sim/workloads.js';

for (const [what, listed, on, hosts] of [
  ['node3 drops the others', [3], [3], /^1 2 [12]$/],
  ['node3 drops itself', [1, 2], [3], /^1 2 [12]$/],
  ['the others drop node3', [1, 2], [1, 2], /^1 2 [12]$/],
  ['all drop node3', [1, 2], [1, 2, 3], /^1 2 [12]$/],
  ['all list only node1', [1], [1, 2, 3], /^\d \d \d$/],
] as const) {
  t.test(what, async (t) => {
    const world = await clusterAtHome(1);
    world.configure({ nodes: world.nodeList(listed) }, on);
    await world.runFor(150_000);
    t.match(hostsOf(world, 'vm:1', 'vm:2', 'vm:3'), hosts);
    t.same([lostIn(world), world.declarations, world.violations], [[], [], []]);
  });
}

t.test('the slot of a dropped voter is still read', async (t) => {
  let read: number[] = [];
  const ignore = (): void => undefined;
  const pulseDisk: HeartbeatDisk = {
    ...{ condition: null, start: ignore, follow: ignore, write: ignore, close: ignore },
    configure: ({ nodes }) => {
      read = nodes.map(({ nodeId }) => nodeId);
    },
  };
  const world = await clusterAtHome(1, 3, { portsOf: ({ nodeId }) => (nodeId === 1 ? { pulseDisk } : {}) });
  read = [];
  world.configure({ nodes: world.nodeList([1, 2]) });
  await world.runFor(1_000);
  t.same(read, [1, 2, 3]);
});

import t from 'tap';
import { placementNodes } from '../../../../src/core/manager/planner/nodes.js';
import type { HealthReport } from '../../../../src/core/protocol/messages.js';
import { add } from '../../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../../fixtures/core/manager-world.js';

t.test(
  'a VM waits for the first probes of its target, although no restarted agent reports any storage yet',
  async (t) => {
    const cluster = new ManagerWorld(2);
    cluster.run({ ...add('vm:1'), definition: '<domain/>' }, add('ocf:ip'));
    const node = { cpus: 4, memoryBytes: 2 ** 33, usedCpus: 0, usedMemoryBytes: 0 };
    const isUnchecked = (sid: string, supplies?: HealthReport): boolean | undefined => {
      cluster.loads.clear();
      if (supplies)
        cluster.loads.set(2, { sinceIndex: 0, node, services: [], otherGuests: 0, obstacles: [], supplies });
      return placementNodes(cluster.input(), [], true)[1]?.isUnchecked(sid);
    };
    const nothing = { storage: [], bridges: [] };
    t.same([isUnchecked('vm:1'), isUnchecked('vm:1', { ...nothing, isLooking: true })], [true, true]);
    t.same([isUnchecked('vm:1', nothing), isUnchecked('ocf:ip')], [false, false]);
  },
);

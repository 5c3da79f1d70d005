import t from 'tap';
import { ruleInput } from '../../../src/control/changes/planned-change.js';
import { healthDoubts } from '../../../src/core/manager/health/bars.js';
import { compileRules } from '../../../src/core/placement/compiled-rules.js';
import type { HealthReport } from '../../../src/core/protocol/messages.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';

t.test(
  'a VM waits for the first probes of its target, although no restarted agent reports any storage yet',
  async (t) => {
    const cluster = new ManagerWorld(2);
    cluster.run({ ...add('vm:1'), definition: '<domain/>' });
    cluster.run(add('ocf:ip'));
    const { state } = cluster;
    for (const [sid, service] of Object.entries(state.services)) {
      state.services[sid] = { ...service, state: 'started', running: true, nodeId: 1 };
    }
    const rules = compileRules(ruleInput(state, ['node1', 'node2']));
    const doubt = (sid: string, supplies?: HealthReport) =>
      healthDoubts(new Map(supplies && [[2, { supplies }]]), state, rules, new Map([[1, null]]))(2, sid, false);
    const nothing = { storage: [], bridges: [] };
    t.match([doubt('vm:1'), doubt('vm:1', { ...nothing, isLooking: true })], [/has not checked/, /has not checked/]);
    t.same([doubt('vm:1', nothing), doubt('ocf:ip')], [null, null]);
  },
);

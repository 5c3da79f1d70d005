/** One node answers for the others, through the exchange that real agents use. */

import t from 'tap';
import { Forwarding } from '../../src/agent/forwarding.js';
import { noHosts } from '../../src/control/changes/planned-change.js';
import type { LocalControl } from '../../src/control/local-control.js';
import type { WorldOptions } from '../../src/sim/world/options.js';
import { add } from '../fixtures/core/add-resource.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { controlOf } from '../fixtures/sim/simulated-status.js';
import { request } from '../fixtures/sim/workloads.js';

const exchanges = new Map<number, Forwarding>();
const control = (nodeId: number): LocalControl =>
  controlOf(world.node(nodeId), new Map(), {
    ...noHosts,
    forward: async (asked) => (await exchanges.get(nodeId)?.ask(asked)) ?? [],
  });
const portsOf: WorldOptions['portsOf'] = ({ nodeId }) => {
  const clock = {
    bootMs: () => world.node(nodeId).clock.bootMs(),
    wallMs: () => 0,
    after: (ms: number, run: () => void) => {
      const event = world.after(ms, run);
      return () => world.cancel(event);
    },
  };
  const forwarding = new Forwarding({ clock, incarnation: `${nodeId}` }, (asked) => control(nodeId).serve(asked));
  exchanges.set(nodeId, forwarding);
  return { forwarding };
};
const world = newWorld({ seed: 1, nodes: 3, options: { portsOf } });
const answerTo = async <Answer>(asked: Promise<Answer>): Promise<Answer> =>
  (await Promise.all([asked, world.runFor(25_000)]))[0];

await world.run(5_000);
world.resources.setBehaviour('vm:1', {
  fault: ({ operation }) => (operation === 'start' ? { kind: 'fail', detail: 'no licence' } : null),
});
await request(world, { ...add('vm:1', { maxRelocate: 0 }), nodeId: 2 });
await world.runFor(60_000);

t.test('the history and the failed starts of another node', async (t) => {
  const history = await answerTo(control(1).nodeRecords.of('node2', 'history'));
  t.equal(history.agent, world.node(2).agent?.node.options.incarnation);
  t.match(await answerTo(control(1).nodeRecords.failedStarts()), {
    failedStarts: [{ node: 'node3', sid: 'vm:1', detail: /no licence/ }, {}, { node: 'node1' }],
    unknown: { length: 0 },
  });
});

t.test('an unreachable node is named as such', async (t) => {
  world.node(3).powerOff();
  await t.rejects(answerTo(control(1).nodeRecords.of('node3', 'resets')), {
    code: 'HF_CONFLICT',
    message: /node3 .* unreachable/,
  });
  t.match((await answerTo(control(1).nodeRecords.failedStarts())).unknown, [{ node: 'node3' }]);
  await t.rejects(control(1).nodeRecords.of('node9', 'resets'), { code: 'HF_NOT_FOUND' });
});

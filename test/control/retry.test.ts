/** The second step of a retry, which must not silently leave a resource disabled. */

import t from 'tap';
import { finishRetry, planRetry } from '../../src/control/retry.js';
import { HoldfastError } from '../../src/core/errors.js';
import type { Command } from '../../src/core/state/cluster-state.js';
import { world } from '../fixtures/agent/fake-ports.js';
import { add } from '../fixtures/core/add-resource.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';
import { controlOf } from '../fixtures/sim/simulated-status.js';

const enable: Command & { type: 'resource-set' } = {
  type: 'resource-set',
  sid: 'ocf:web',
  changes: { requested: 'started' },
  unset: [],
};
const disabled = { subject: 'ocf:web', command: { ...enable, changes: { requested: 'disabled' } } } as const;

/** A resource in error whose requests are answered as the test wants. */
async function broken(answer: (command: Command) => Promise<number>) {
  const { agent, driver, settle } = world();
  await settle();
  driver.startFailure = 'no disk';
  agent.request(add('ocf:web', { maxRelocate: 0 })).catch(() => undefined);
  await settle();
  const asked: Command[] = [];
  const request = ({ basis: _, ...command }: Command): Promise<number> => {
    asked.push(command);
    return answer(command);
  };
  const { node } = agent;
  t.equal(node.log.committed.services['ocf:web']?.state, 'error');
  return {
    node,
    request,
    asked,
    managerInput: () => agent.managerInput(),
    subscribe: (listener: () => void) => agent.subscribe(listener),
  };
}

t.test('a resource that cannot be re-enabled is reported as disabled', async (t) => {
  const agent = await broken(() => Promise.reject(new HoldfastError('HF_NO_QUORUM', 'there is no quorum')));
  await t.rejects(finishRetry(agent, disabled, enable, null, 1), {
    code: 'HF_OUTCOME_UNKNOWN',
    message: /is now disabled, and may stay disabled, .* \(there is no quorum\): run 'holdfast enable ocf:web'$/,
  });
});

t.test('a resource whose error is not cleared is re-enabled anyway', async (t) => {
  const agent = await broken(() => Promise.resolve(9));
  await t.rejects(finishRetry(agent, disabled, enable, null, 1), {
    code: 'HF_CONFLICT',
    message: /ocf:web is still in error, because node1 has not stopped what may be left of it/,
  });
  t.same(agent.asked, [enable]);
});

t.test('a disabled resource is not started by a retry', async (t) => {
  const { node } = await broken(() => Promise.resolve(9));
  const { services, ...rest } = node.log.committed;
  const web = services['ocf:web'];
  if (web === undefined) throw new Error('there is no ocf:web');
  const context = { state: { ...rest, services: { 'ocf:web': { ...web, requested: 'disabled' as const } } } };
  t.throws(() => planRetry(context, 'ocf:web'), {
    code: 'HF_CONFLICT',
    message: /is disabled, .*: run 'holdfast enable ocf:web'/,
  });
});

t.test('the preview of a retry has the start follow the stop at once', async (t) => {
  const { world, host } = await clusterWithService({ seed: 1, nodes: 3 });
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null) });
  host.setRunning('vm:1', false);
  await world.runUntil(() => world.state.services['vm:1']?.state === 'error', world.nowMs + 120_000);
  // A resource that waits makes the forecast let time pass.
  await Promise.all([world.request('node1', add('vm:2', { requires: ['vm:1'] })), world.runFor(1_000)]);
  const { moves } = await controlOf(host).changes.preview({
    path: '/v1/resources/{sid}/retry',
    name: 'vm:1',
    body: {},
  });
  t.same(
    moves.filter(({ sid }) => sid === 'vm:1').map(({ how, isDelayed = false }) => `${how} ${isDelayed}`),
    ['stop false', 'start false'],
  );
});

/** A request reaches the node that it is for, is carried out once, and its answer or error comes back. */

import t from 'tap';
import { Forwarding } from '../../src/agent/forwarding.js';
import { HoldfastError } from '../../src/core/errors.js';
import type { ForwardedRequest } from '../../src/core/protocol/messages.js';
import { hostLimits } from '../../src/wire/codec.js';
import { reportingAgents } from '../fixtures/agent/reporting-agents.js';

const add: ForwardedRequest = { kind: 'add', node: 'node2', body: '{}', user: 'alice', isDryRun: false };

async function answersTo(request: ForwardedRequest, serve: (nodeId: number) => Promise<unknown>, olderId = 0) {
  const create = (id: number, ports: ConstructorParameters<typeof Forwarding>[0]) =>
    new Forwarding(ports, () => serve(id));
  const { agents, within } = reportingAgents('forwarding', create, olderId);
  return within(120, () => agents[0].ask(request));
}

t.test('only the named node adds a guest, and only once, however long that takes', async (t) => {
  const served: number[] = [];
  const never = (nodeId: number) => new Promise(() => served.push(nodeId));
  t.same(await answersTo(add, never), [{ node: 'node2', answer: null }]);
  t.same(served, [2]);
});

t.test('all nodes list their guests, except one whose agent is too old', async (t) => {
  t.same(await answersTo({ kind: 'guests' }, async (nodeId) => [nodeId], 3), [
    { node: 'node1', answer: [1] },
    { node: 'node2', answer: [2] },
    { node: 'node3', answer: null },
  ]);
});

t.test('an error keeps its code, and nothing is too long for a heartbeat', async (t) => {
  const long = 'x'.repeat(hostLimits.forwardedCharacters + 1);
  const cases = [
    [() => Promise.reject(new HoldfastError('HF_NOT_FOUND', 'no such VM')), 'HF_NOT_FOUND'],
    [() => Promise.reject(new TypeError(long)), 'HF_INTERNAL'],
    [async () => long, 'HF_OUTCOME_UNKNOWN'],
  ] as const;
  for (const [serve, code] of cases) t.match(await answersTo(add, serve), [{ answer: { code } }]);
});

t.test('a request that has waited too long for its turn is never sent', async (t) => {
  let served = 0;
  const { agents, within } = reportingAgents('forwarding', (_id, ports) => {
    const slowly = () => new Promise((resolve) => ports.clock.after(80_000, () => resolve(++served)));
    return new Forwarding(ports, slowly);
  });
  const both = await within(240, () => Promise.allSettled([agents[0].ask(add), agents[0].ask(add)]));
  t.match(both, [{ status: 'fulfilled' }, { reason: { code: 'HF_BUSY' } }]);
  t.equal(served, 1);
});

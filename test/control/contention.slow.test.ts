/** Many changes at once: all finish, none is lost or made twice, and those that are unrelated do not wait for each other. */

import t from 'tap';
import { type Mutation, parseMutation } from '../../src/control/changes/table.js';
import { applyRequest } from '../../src/control/configuration/configuration-planner.js';
import { HoldfastError } from '../../src/core/errors.js';
import type { Command } from '../../src/core/state/cluster-state.js';
import { parseMutes } from '../../src/status/warnings/mutes.js';
import { type Change, ContestedCluster, change } from '../fixtures/sim/contested-cluster.js';

const { isMade } = ContestedCluster;
const numbers = (count: number): number[] => [...Array(count).keys()];
const mute = (subject: string) => change('/v1/warnings/mute', '', { code: 'node-is-vm', subjects: [subject] });
const addition = (sid: string, body = {}) => change('/v1/resources', '', { sid, ...body });
const set = (sid: string, body: object): Mutation => parseMutation('/v1/resources/{sid}', sid, body);

/** Returns the commands that users submit on a node. `intercept` may stand in for the answer. */
function submitted(
  { world }: ContestedCluster,
  nodeId: number,
  intercept = (submit: () => Promise<number>, _count: number) => submit(),
): Command[] {
  const { agent } = world.node(nodeId);
  if (agent === null) throw new Error(`no agent runs on node${nodeId}`);
  const request = agent.request.bind(agent);
  const commands: Command[] = [];
  agent.request = (command, user) =>
    user ? intercept(() => request(command, user), commands.push(command)) : request(command);
  return commands;
}

function pause({ world }: ContestedCluster, ms: number): Promise<void> {
  return new Promise((resolve) => world.after(ms, resolve));
}

t.test('changes of one thing from all nodes are all made, with a few plans each', async (t) => {
  const cluster = await ContestedCluster.start();
  const commands = submitted(cluster, 3);
  const answers = await cluster.atOnce(...numbers(30).map((at) => [1 + (at % 3), mute(`n${at}`)] as const));
  t.equal(answers.filter(isMade).length, 30);
  t.equal(parseMutes(cluster.world.state.options.mutedWarnings).length, 30);
  t.ok(commands.length <= 5 * 10, `${commands.length} plans for 10 changes`);
  t.notOk(cluster.world.trueLog.some(({ command }) => 'basis' in command));
});

t.test('unrelated changes are planned once, whatever the manager commits meanwhile', async (t) => {
  const cluster = await ContestedCluster.start();
  const commands = submitted(cluster, 2);
  cluster.validate = (sid) => pause(cluster, sid === 'vm:slow' ? 5_000 : 0);
  const additions = numbers(50).map((at) => addition(`vm:n${at}`, { after: ['vm:1'] }));
  const all = [...additions, addition('vm:slow'), mute('node1'), change('/v1/resources/{sid}/stop', 'vm:3')];
  t.equal((await cluster.atOnce(...all.map((each) => [2, each] as const))).filter(isMade).length, all.length);
  t.equal(commands.length, all.length);
  t.match(cluster.world.state.services['vm:3'], { state: 'stopped' });
});

t.test('a slow plan that reads everything gets its turn among a stream of changes', async (t) => {
  const cluster = await ContestedCluster.start();
  cluster.validate = () => pause(cluster, 500);
  let [isApplied, count] = [false, 0];
  const stream: Change = async (control) => {
    while (!isApplied && count < 1_000) await control.changes.mutate(set('vm:1', { comment: `${++count}` }), 'root');
  };
  const request = applyRequest.parse({ configuration: { format: 1, resources: { 'vm:4': {} } } });
  const slow: Change = ({ configuration }) => configuration.apply(request, 'root').finally(() => (isApplied = true));
  t.match(await cluster.atOnce([1, stream], [3, slow]), [undefined, { changed: true }]);
  t.ok(count < 1_000, `after ${count} other changes`);
  t.equal(cluster.world.state.services['vm:1']?.comment, `${count}`);
});

t.test('a new leader does not take a plan from before its time', async (t) => {
  const cluster = await ContestedCluster.start();
  const { world } = cluster;
  submitted(cluster, 3, async (submit, count) => {
    if (count > 1) return submit();
    await cluster.send(1, mute('first'));
    world.networkOff(1);
    await pause(cluster, 6_000);
    return submit().finally(() => world.networkOn(1));
  });
  t.ok((await cluster.atOnce([3, mute('second')])).every(isMade));
  t.equal(parseMutes(world.state.options.mutedWarnings).length, 2);
});

t.test('a change whose outcome is unknown is not submitted again', async (t) => {
  const cluster = await ContestedCluster.start();
  const commands = submitted(cluster, 2, async (submit) => {
    await submit();
    await cluster.send(1, mute('node1'));
    throw new HoldfastError('HF_OUTCOME_UNKNOWN', 'no answer');
  });
  const answers = await cluster.atOnce([2, change('/v1/resources/{sid}/restart', 'vm:2')]);
  t.match(answers, [{ error: { code: 'HF_OUTCOME_UNKNOWN' } }]);
  t.equal(commands.length, 1);
});

t.test('a change that its commit refuses is planned again, once', async (t) => {
  const cluster = await ContestedCluster.start();
  const plans: string[] = [];
  cluster.validate = async (sid) => void plans.push(sid);
  cluster.driver.claimsOf = async ({ sid }) => (plans.includes(sid) ? [{ kind: 'workload', id: '192.0.2.1' }] : []);
  const answers = await cluster.atOnce([2, addition('vm:a')], [3, addition('vm:b')]);
  t.equal(answers.filter(isMade).length, 1);
  t.equal(plans.length, 3);
  const later = await cluster.atOnce([1, addition(plans[2] ?? '')]);
  t.same(
    answers.filter((each) => !isMade(each)),
    later,
  );
});

for (const hasDigest of [false, true])
  t.test(`a list that is outdated half-way${hasDigest ? ', and was confirmed' : ''}`, async (t) => {
    const cluster = await ContestedCluster.start();
    const list = [...numbers(50).map((at) => set('vm:1', { comment: `${at}` })), set('vm:2', { requires: ['vm:3'] })];
    list.push(set('vm:1', { comment: 'last' }));
    submitted(cluster, 2, async (submit, count) => {
      const index = await submit();
      if (count === 50) await cluster.send(1, change('/v1/resources/{sid}/remove', 'vm:3'));
      return index;
    });
    const digest = hasDigest ? (await cluster.controls[1]?.changes.previewAll(list))?.digest : undefined;
    const [results] = await cluster.atOnce([2, ({ changes }) => changes.mutateAll(list, 'root', undefined, digest)]);
    const codes = (results as { error?: { code: string } }[]).map(({ error }) => error?.code ?? 'made');
    const rest = hasDigest ? ['HF_PREVIEW_OUTDATED', 'HF_PREVIEW_OUTDATED'] : ['HF_CONFLICT', 'made'];
    t.same(codes, [...numbers(50).map(() => 'made'), ...rest]);
    const comments = cluster.world.trueLog.flatMap(({ command }) =>
      command.type === 'resource-set' ? (command.changes.comment ?? []) : [],
    );
    t.same(comments, [...numbers(50).map(String), ...(hasDigest ? [] : ['last'])], 'each once, and in order');
  });

t.test('a confirmation does not cover what another change has added just before the commit', async (t) => {
  const cluster = await ContestedCluster.start();
  const removal = parseMutation('/v1/resources/{sid}/remove', 'vm:1', { purge: true });
  const digest = (await cluster.controls[1]?.changes.preview(removal))?.digest;
  const rule = { id: 'pin', type: 'node-affinity', resources: ['vm:1'], nodes: [{ name: 'node1' }] };
  submitted(cluster, 2, (submit) => cluster.send(1, change('/v1/rules', '', rule)).then(submit));
  const answers = await cluster.atOnce([2, ({ changes }) => changes.mutate(removal, 'root', undefined, digest)]);
  t.match(answers, [{ error: { code: 'HF_PREVIEW_OUTDATED' } }]);
  t.ok(cluster.world.state.rules.pin);
});

t.test('the digest of a file does not depend on what a driver has learned since the preview', async (t) => {
  const cluster = await ContestedCluster.start();
  const request = applyRequest.parse({ configuration: { format: 1, resources: { 'vm:4': {} } } });
  const checks = cluster.world.node(1).agent?.checks;
  Object.assign(checks ?? {}, { locateDisks: async () => new Map() });
  const digest = (await cluster.controls[0]?.configuration.preview(request))?.digest ?? '';
  Object.assign(checks ?? {}, { locateDisks: async () => null });
  const answers = await cluster.atOnce([1, ({ configuration }) => configuration.apply({ ...request, digest }, 'root')]);
  t.match(answers, [{ changed: true }]);
});

t.test('a retry does not enable a resource that was disabled between its two steps', async (t) => {
  const cluster = await ContestedCluster.start();
  const { world } = cluster;
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? { kind: 'fail' } : null) });
  world.node(1).setRunning('vm:1', false);
  t.ok(await world.runUntil(() => world.state.services['vm:1']?.state === 'error', world.nowMs + 120_000));
  await world.runFor(100);
  let disabled: unknown;
  submitted(cluster, 2, async (submit, count) => {
    if (count === 2) disabled = await cluster.send(1, change('/v1/resources/{sid}/disable', 'vm:1'));
    return submit();
  });
  const [retried] = await cluster.atOnce([2, change('/v1/resources/{sid}/retry', 'vm:1')]);
  t.ok([retried, disabled].every(isMade), JSON.stringify([retried, disabled]));
  t.equal(world.state.services['vm:1']?.requested, 'disabled');
});

t.test('at cluster version 6, a request has nothing that an older leader could not read', async (t) => {
  const cluster = await ContestedCluster.start(6);
  const commands = submitted(cluster, 2);
  t.ok((await cluster.atOnce([2, mute('node1')])).every(isMade));
  t.same(commands.map(Object.keys), [['type', 'changes']]);
});

/** A confirmation holds for the effect that was previewed, and for no other. */

import { PassThrough } from 'node:stream';
import t, { type Test } from 'tap';
import { output } from '../../src/cli/kit/output.js';
import { terminal } from '../../src/cli/kit/question.js';
import { changeAll } from '../../src/cli/kit/several.js';
import { maxListedChanges } from '../../src/control/changes/change-list.js';
import { previewDigest } from '../../src/control/changes/consent.js';
import { noEffect, type Preview } from '../../src/core/explain/preview.js';
import { FaultInjection } from '../../src/sim/fault-injection.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const outdated = { status: 409, body: { error: { code: 'HF_PREVIEW_OUTDATED' } } };
const requiresA = { type: 'resource-set', sid: 'ocf:b', changes: { requires: ['ocf:a'] }, unset: [] } as const;
const stopA = '/v1/resources/ocf:a/stop';
const removeA = '/v1/resources/ocf:a/remove';

/** ocf:a and ocf:b run on node1, and ocf:c on node2. */
async function start(t: Test) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  cluster.stepMs = 20;
  const run = async (...lines: readonly string[]): Promise<void> => {
    for (const line of lines) t.match(await cluster.holdfast(...line.split(' ')), { exitCode: 0 }, line);
    await cluster.world.runFor(10_000);
  };
  const digestOf = async (path: string, body: object = {}): Promise<string> => {
    const answer = await cluster.ask('POST', path === '/v1/preview' ? path : `${path}?dry-run=1`, body);
    t.match(answer, { status: 200, body: { digest: /^\w+$/ } });
    return (answer.body as Preview).digest ?? '';
  };
  const confirm = (path: string, digest: string, body: object = {}) =>
    cluster.ask('POST', `${path}?preview=${digest}`, body);
  const requested = () => Object.values(cluster.world.state.services).map((each) => each.requested);
  await run(...['a --node node1', 'b --node node1', 'c --node node2'].map((each) => `add ocf:${each} --agent Dummy`));
  return { cluster, run, digestOf, confirm, requested };
}

interface Race {
  readonly path: string;
  readonly body?: object;
  readonly before?: readonly string[];
  readonly meanwhile: string;
}

const pin = (id: string, sids: string, node: string): string =>
  `rules add node-affinity ${id} --resources ${sids} --nodes ${node} --strict`;
const drain = { path: '/v1/nodes/node1/maintenance', body: { enabled: true } };
const purge = { path: removeA, body: { purge: true } };

const races: Readonly<Record<string, Race>> = {
  'a stop takes a new dependant along': { path: stopA, meanwhile: 'set ocf:b --requires ocf:a' },
  'so does a restart': { path: '/v1/resources/ocf:a/restart', meanwhile: 'set ocf:b --requires ocf:a' },
  'a move takes a new partner along': {
    path: '/v1/resources/ocf:a/relocate',
    body: { node: 'node3' },
    meanwhile: 'rules add resource-affinity r --resources ocf:a,ocf:b --affinity positive',
  },
  'a drain moves another resource': { ...drain, meanwhile: 'relocate ocf:c node1' },
  'a drain is blocked': { ...drain, meanwhile: pin('r', 'ocf:a', 'node1') },
  'a removal deletes a new rule': { ...purge, meanwhile: pin('r', 'ocf:a', 'node1') },
  'a removal deletes a rule that it was only to change': {
    ...purge,
    before: [pin('r', 'ocf:a,ocf:b', 'node1')],
    meanwhile: 'rules set node-affinity r --resources ocf:a',
  },
  'a removal drops a new dependency': { ...purge, meanwhile: 'set ocf:c --after ocf:a' },
  'a removal no longer stops the resource': { path: removeA, meanwhile: 'set ocf:a --state ignored' },
  'new parameters restart what has been started': {
    path: '/v1/resources/ocf:a',
    body: { parameters: { fake: '1' } },
    before: ['stop ocf:a'],
    meanwhile: 'start ocf:a',
  },
  'a group moves a new member': {
    path: '/v1/groups/g',
    body: { nodes: [{ name: 'node3' }] },
    before: ['groupadd g --nodes node1 --restricted'],
    meanwhile: 'set ocf:a --group g',
  },
  'an addition finds no node': {
    path: '/v1/resources',
    body: { sid: 'ocf:d', agent: 'Dummy', group: 'g' },
    before: ['groupadd g --nodes node3 --restricted'],
    meanwhile: 'groupset g --nodes node9',
  },
};

for (const [name, { path, body, before = [], meanwhile }] of Object.entries(races))
  t.test(name, async (t) => {
    const { cluster, run, digestOf, confirm } = await start(t);
    await run(...before);
    const digest = await digestOf(path, body);
    await run(meanwhile);
    const state = JSON.stringify(cluster.world.state);
    t.match(await confirm(path, digest, body), outdated);
    t.equal(JSON.stringify(cluster.world.state), state, 'nothing is changed');
    t.match(await confirm(path, await digestOf(path, body), body), { status: 200 }, 'a new preview holds');
  });

t.test('other targets and unrelated changes do not outdate a preview', async (t) => {
  const { run, digestOf, confirm } = await start(t);
  const digest = await digestOf(drain.path, drain.body);
  await run('relocate ocf:c node3', 'set ocf:a --comment new', 'add ocf:d --agent Dummy --node node3');
  t.match(await confirm(drain.path, digest, drain.body), { status: 200 });
});

t.test('additions that are previewed one by one can be made one by one', async (t) => {
  const { digestOf, confirm } = await start(t);
  const previewed = [];
  for (const name of 'defgh') {
    const body = { sid: `ocf:${name}`, agent: 'Dummy' };
    previewed.push({ body, digest: await digestOf('/v1/resources', body) });
  }
  for (const { body, digest } of previewed) t.match(await confirm('/v1/resources', digest, body), { status: 200 });
});

t.test('a change that is not committed yet counts', async (t) => {
  const { cluster, digestOf, confirm } = await start(t);
  const { world } = cluster;
  const digest = await digestOf(stopA);
  const faults = new FaultInjection(world, () => undefined);
  for (const node of [2, 3]) faults.inject({ kind: 'disk-hangs', node, whileMs: 3_000 });
  const other = world.node(1).agent?.request(requiresA, 'root');
  await world.runFor(500);
  t.match(await confirm(stopA, digest), outdated);
  await other;
});

t.test('a list is refused as a whole, and may leave out what its preview refuses', async (t) => {
  const { run, digestOf, confirm, requested } = await start(t);
  const changes = [stopA, '/v1/resources/ocf:c/stop'].map((path) => ({ path, body: {} }));
  const all = { changes: [{ path: '/v1/resources/ocf:none/stop', body: {} }, ...changes] };
  const digest = await digestOf('/v1/preview', all);
  await run('set ocf:b --requires ocf:a');
  t.match(await confirm('/v1/changes', digest, { changes }), outdated);
  t.same(requested(), ['started', 'started', 'started']);
  await run('set ocf:b --unset requires');
  t.match(await confirm('/v1/changes', digest, { changes }), { status: 200 });
  t.same(requested(), ['stopped', 'started', 'stopped']);
});

t.test('a change that is now refused says why, and a malformed confirmation changes nothing', async (t) => {
  const { run, digestOf, confirm, requested } = await start(t);
  const digest = await digestOf(removeA);
  for (const query of ['', 'undefined', `${digest}&dry-run=1`])
    t.match(await confirm(stopA, query), { status: 400, body: { error: { code: 'HF_ARGUMENT' } } }, query);
  await run('set ocf:b --requires ocf:a');
  t.match(await confirm(removeA, digest), { body: { error: { code: 'HF_CONFLICT' } } });
  t.same(requested(), ['started', 'started', 'started']);
});

/** Answers the next prompt with yes, once something else has happened. */
function confirmAfter(t: Test, meanwhile: () => Promise<unknown>): void {
  const input = Object.assign(new PassThrough(), { isTTY: true });
  terminal.input = input;
  t.teardown(() => {
    terminal.input = process.stdin;
  });
  input.once('resume', () => meanwhile().then(() => input.end('y\n')));
}

// `--keep-running` takes several requests for each resource, so the command compares the previews itself.
for (const [line, meanwhile] of [
  ['stop ocf:a ocf:c', requiresA],
  ['stop ocf:a ocf:c', null],
  ['remove ocf:a ocf:c --keep-running', null],
] as const)
  t.test(`the prompt of '${line}', ${meanwhile?.type ?? 'undisturbed'}`, async (t) => {
    const { cluster, requested } = await start(t);
    confirmAfter(t, async () => meanwhile && cluster.world.request(1, meanwhile));
    const ended = await cluster.holdfast(...line.split(' '));
    if (meanwhile === null) return void t.match(ended, { exitCode: 0 });
    t.match(ended, { exitCode: 3, stderr: /since the preview.*preview the change again.*HF_PREVIEW_OUTDATED/ });
    t.same(requested(), ['started', 'started', 'started']);
  });

t.test('a list that is too long for one request is checked before its first part', async (t) => {
  const { cluster, requested } = await start(t);
  confirmAfter(t, () => cluster.world.request(1, requiresA));
  const changes = Array.from({ length: maxListedChanges + 1 }, () => ({
    sid: 'ocf:a',
    change: { path: stopA, body: {}, done: () => 'stopping' },
  }));
  const options = { socket: cluster.path('socket'), json: true, timeoutMs: 30_000, dryRun: false, yes: false };
  t.capture(output.stderr, 'write', () => true);
  await cluster.whileTimePasses(t.rejects(changeAll({ verb: 'Stop', changes }, options), outdated.body.error));
  t.same(requested(), ['started', 'started', 'started']);
});

t.test('the digest tells a migration from a restart, but not one target, reason or order from another', async (t) => {
  const move = { sid: 'vm:a', from: 'node1', to: 'node2', how: 'migrate', reason: 'one' } as const;
  const other = { ...move, sid: 'vm:b' };
  const digestOf = (...moves: Preview['moves']): string => previewDigest({ ...noEffect, moves });
  t.not(digestOf(move), digestOf({ ...move, how: 'relocate' }));
  t.equal(digestOf(move, other), digestOf(other, { ...move, to: 'node3', reason: 'two', isDelayed: true }));
  t.equal(digestOf(move), digestOf(move, { ...other, isPending: true }));
});

/** Real workers for a simulated agent: they give the answers that it would give itself, and their faults cost nothing else. */

import { once } from 'node:events';
import { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { parse } from 'smol-toml';
import t, { type Test } from 'tap';
import { createStatusServer } from '../../src/api/status-server.js';
import { noHosts } from '../../src/control/changes/planned-change.js';
import { parseMutation } from '../../src/control/changes/table.js';
import type { LocalControl } from '../../src/control/local-control.js';
import { HoldfastError } from '../../src/core/errors.js';
import { WorkerPool, workerLimits } from '../../src/daemon/worker/pool.js';
import { openWorkerProgram } from '../../src/daemon/worker/program.js';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import { plantedBundle } from '../fixtures/agent/planted-bundle.js';
import { checkingDrivers, everything } from '../fixtures/configuration.js';
import { isAlive } from '../fixtures/host/live-process.js';
import { eventually } from '../fixtures/patience.js';
import { newWorld } from '../fixtures/sim/simulated-cluster.js';
import { controlOf } from '../fixtures/sim/simulated-status.js';

/** The live children of this process. */
function workerPids(): number[] {
  const isChild = (pid: string): boolean => {
    try {
      return new RegExp(`\\) \\w ${process.pid} `).test(readFileSync(`/proc/${pid}/stat`, 'latin1'));
    } catch {
      return false;
    }
  };
  return readdirSync('/proc').filter(isChild).map(Number).filter(isAlive);
}

const untilWorkers = (count: number) => eventually(`${count} workers`, () => workerPids().length === count);
const setComment = (comment: string) => parseMutation('/v1/resources/{sid}', 'ocf:a', { comment });

async function start(t: Test, limits: Partial<typeof workerLimits> = {}, more: Partial<ResourceDriver> = {}) {
  const world = newWorld({ seed: 1, nodes: 3 });
  await world.run(10_000);
  const directory = plantedBundle(t);
  const logged: string[] = [];
  const log = { warn: () => undefined, error: (_detail: object, message: string) => void logged.push(message) };
  const program = openWorkerProgram(join(directory, 'worker.js'));
  const args = program.args.map((each) => each.replace(/(old-space-size=)\d+/, (_, option) => `${option}100`));
  const pool = new WorkerPool({ ...program, args }, log, { ...workerLimits, ...limits });
  t.teardown(async () => {
    pool.close();
    await untilWorkers(0);
  });
  const drivers = new Map(checkingDrivers.map((driver) => [driver.type, { ...driver, ...more }]));
  // The simulated hosts would answer only in virtual time.
  const inPlace = controlOf(world.node(1), drivers, noHosts);
  const control = controlOf(world.node(1), drivers, noHosts, pool);
  const { agent } = world.node(1);
  if (agent === null) throw new Error('no agent runs on node1');
  // Virtual time passes only while a command waits for its commit, so that it does not depend on this machine.
  const request = agent.request.bind(agent);
  agent.request = async (command, user) => {
    const index = request(command, user);
    return user === undefined ? index : (await Promise.all([index, world.runFor(1_000)]))[0];
  };
  const add = (sid: string, more: object = {}) => parseMutation('/v1/resources', '', { sid, agent: 'Dummy', ...more });
  await inPlace.changes.mutate(add('ocf:a'));
  return { world, inPlace, control, add, logged, log, directory };
}

t.test('a worker answers as the agent would, while the cluster changes', async (t) => {
  const claimsOf: ResourceDriver['claimsOf'] = async ({ parameters }) =>
    parameters.name === undefined ? [] : [{ kind: 'workload', id: parameters.name }];
  const { world, inPlace, control, add } = await start(t, { idleMs: 600_000 }, { claimsOf });
  // A fence device would answer only in virtual time.
  const document = {
    configuration: { ...parse(everything), 'fence-devices': {} },
    secrets: {},
    prune: false,
    fix: false,
  };
  const list = [
    add('ocf:twin', { parameters: { name: 'b' } }),
    parseMutation('/v1/resources/{sid}/migrate', 'ocf:a', { node: 'node2' }),
    parseMutation('/v1/resources/{sid}/stop', 'ocf:b', {}),
    parseMutation('/v1/nodes/{node}/maintenance', 'node3', { enabled: true }),
    parseMutation('/v1/options', '', { fenceBoundS: 20 }),
    parseMutation('/v1/upgrade/finish', '', {}),
    parseMutation('/v1/cluster/shutdown', '', {}),
  ];
  const questions = (each: LocalControl): (() => Promise<unknown>)[] => [
    () => each.configuration.export(),
    () => each.configuration.preview(document),
    () => each.changes.previewAll(list),
    () => each.changes.rehearse(list),
    () =>
      each.changes.mutateAll(
        list.slice(1, 2).map((one) => ({ ...one, name: 'ocf:none' })),
        'root',
      ),
    () => each.check({ sid: 'ocf:a' }),
    () => each.check({ sid: 'ocf:new', agent: 'Dummy' }),
    () => each.explain('a'),
    () => each.explain('b'),
    () => each.loss('node2'),
    () => each.spread(true),
    () => each.previewShutdown('poweroff'),
  ];
  const answersOf = async (each: LocalControl): Promise<unknown> => {
    const answers = [];
    for (const ask of questions(each))
      answers.push(
        await ask().catch((error) => (error instanceof HoldfastError ? error.problem : Promise.reject(error))),
      );
    return JSON.parse(JSON.stringify(answers));
  };
  const mutate = (...args: Parameters<typeof parseMutation>) => control.changes.mutate(parseMutation(...args));
  const steps: Record<string, () => unknown> = {
    'at first': () => undefined,
    'after an addition': () => control.changes.mutate(add('ocf:b', { parameters: { name: 'b' }, node: 'node2' })),
    'with a rule': () =>
      mutate('/v1/rules', '', {
        id: 'r',
        type: 'node-affinity',
        resources: ['a'],
        nodes: [{ name: 'node3', priority: 1 }],
        strict: true,
      }),
    'with a lost node': () => world.node(3).powerOff(),
    'after a removal': () => mutate('/v1/resources/{sid}/remove', 'ocf:b', {}),
    'without the rule': () => mutate('/v1/rules/{rule}/remove', 'r', {}),
    'without quorum': () => world.node(2).powerOff(),
  };
  const seen = new Set<string>();
  for (const [name, step] of Object.entries(steps)) {
    await step();
    await world.runFor(5_000);
    const expected = await answersOf(inPlace);
    t.strictSame(await answersOf(control), expected, name);
    seen.add(JSON.stringify(expected));
  }
  t.equal(seen.size, Object.keys(steps).length, 'each step has changed the answers');
  t.equal(workerPids().length, 1, 'one worker has given them all');
});

t.test('a worker checks a confirmation, before anything is fixed', async (t) => {
  let fixes = 0;
  const check = async () =>
    fixes > 0 ? [] : [{ text: 'it is enabled', effect: 'cannot-run-yet', fix: async () => void fixes++ }];
  const { world, control, add } = await start(t);
  Object.assign(world.node(1).agent?.checks ?? {}, { of: check });
  const addition = add('ocf:b', { fix: true });
  const { digest } = await control.changes.preview(addition);
  await t.rejects(control.changes.mutate(addition, 'root', undefined, '0'), { code: 'HF_PREVIEW_OUTDATED' });
  t.equal(fixes, 0);
  t.match(await control.changes.mutate(addition, 'root', undefined, digest), { subject: 'ocf:b' });
});

t.test('a fix that a driver offers is made in the agent, and its errors keep their codes', async (t) => {
  let fixes = 0;
  const check = async () =>
    fixes > 0 ? [] : [{ text: 'it is enabled', effect: 'cannot-run-yet', fix: async () => void fixes++ }];
  const { world, control, add } = await start(t);
  Object.assign(world.node(1).agent?.checks ?? {}, { of: check });
  t.match(await control.changes.preview(add('ocf:b', { fix: true })), { warnings: ['would be fixed: it is enabled'] });
  t.equal(fixes, 0);
  t.match(await control.changes.mutate(add('ocf:b', { fix: true })), { warnings: ['fixed: it is enabled'] });
  t.equal(fixes, 1);
  await t.rejects(control.changes.mutate(add('ocf:c', { agent: 'Missing' })), { code: 'HF_AGENT' });
});

t.test('endless previews fill only their own lane, and end with their clients', async (t) => {
  const { world, control } = await start(t, { lanes: { read: 1, preview: 1, change: 1 }, idleMs: 200 });
  const client = new AbortController();
  const endless = [1, 2].map(() =>
    t.rejects(control.changes.preview(setComment('endless-preview'), client.signal), { code: 'HF_BUSY' }),
  );
  await control.changes.mutate(setComment('fine'));
  t.equal(world.state.services['ocf:a']?.comment, 'fine');
  await untilWorkers(1);
  t.equal(readFileSync(`/proc/${workerPids()[0]}/oom_score_adj`, 'utf8'), '1000\n');
  client.abort();
  await Promise.all(endless);
  await untilWorkers(0);
});

t.test('a review that is endless, runs out of memory or throws changes nothing', async (t) => {
  const { world, control, logged } = await start(t);
  await t.rejects(control.changes.mutate(setComment('greedy-review')), { code: 'HF_INTERNAL' });
  t.match(logged, [/a worker has failed, because it was killed by SIG/]);
  await t.rejects(control.changes.mutate(setComment('broken-review')), { message: 'planted' });
  const hurried = await start(t, { requestMs: 2_000 });
  await t.rejects(hurried.control.changes.mutate(setComment('endless-review')), {
    code: 'HF_BUSY',
    message: /within 2 s/,
  });
  for (const each of [world, hurried.world]) {
    await each.runFor(2_000);
    t.equal(each.state.services['ocf:a']?.comment, '');
  }
});

t.test('a change is reported as made although the preview of its side effects is endless', async (t) => {
  const { world, control } = await start(t);
  const group = parseMutation('/v1/groups', '', {
    name: 'g',
    nodes: [{ name: 'node1', priority: 1 }],
    comment: 'endless-preview',
  });
  const { warnings } = await control.changes.mutate(group);
  t.same(
    [warnings, Object.keys(world.state.groups)],
    [['the effect on other resources could not be previewed'], ['g']],
  );
  await untilWorkers(0);
});

t.test('a worker matches its agent after the bundle has been replaced', async (t) => {
  const { control, directory } = await start(t);
  writeFileSync(join(directory, 'new'), 'process.exit(3)');
  renameSync(join(directory, 'new'), join(directory, 'worker.js'));
  t.match(await control.explain('a'), { sid: 'ocf:a' });
});

t.test('a client that closes its socket ends its worker, but not one that only stops sending', async (t) => {
  const validate = () => sleep(1_000);
  const { control, directory, log } = await start(t, { idleMs: 200 }, { validate });
  const socketPath = join(directory, 'socket');
  const server = createStatusServer({
    socketPath,
    control,
    clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }),
    log,
  });
  await server.listen();
  t.teardown(() => server.close());
  const send = async (comment: string) => {
    const body = JSON.stringify({ sid: 'ocf:b', agent: 'Dummy', comment });
    const head = `POST /v1/resources?dry-run=1 HTTP/1.1\r\ncontent-type: application/json\r\ncontent-length: ${body.length}`;
    const socket = createConnection({ path: socketPath, allowHalfOpen: true });
    await once(socket.end(`${head}\r\n\r\n${body}`), 'finish');
    return socket;
  };
  t.match(await text(await send('fine')), /^HTTP\/1.1 200/);
  await untilWorkers(0);
  const socket = await send('endless-preview');
  await untilWorkers(1);
  await sleep(2_000);
  t.equal(workerPids().length, 1);
  socket.destroy();
  await untilWorkers(0);
});

/** Requested changes, from the status socket to the log. */

import t from 'tap';
import { Checks } from '../../src/agent/checks.js';
import type { ResourceOptions } from '../../src/control/changes/bodies.js';
import type { Mutation } from '../../src/control/changes/table.js';
import { parseMutation } from '../../src/control/changes/table.js';
import type { ResourceConfig } from '../../src/control/control.js';
import { LocalControl } from '../../src/control/local-control.js';
import { HoldfastError } from '../../src/core/errors.js';
import type { Finding } from '../../src/ports/finding.js';
import type { DefinedVms } from '../../src/ports/resource-driver.js';
import type { ReportInput } from '../../src/status/input.js';
import type { StatusReport, TimingReport } from '../../src/status/report.js';
import { statusReport } from '../../src/status/status.js';
import { plainResource } from '../fixtures/agent/fake-agent-control.js';
import { type World, world } from '../fixtures/agent/fake-ports.js';
import { noFenceDevices } from '../fixtures/agent/no-fence-devices.js';
import { fakeVms } from '../fixtures/drivers/fake-vms.js';

const agent = 'ocf:heartbeat:Dummy';

interface Controlled extends World {
  readonly control: LocalControl;
  /** Requests a change, and waits until it is answered and applied. */
  change(mutation: Mutation): Promise<void>;
}

const unasked = (): never => {
  throw new Error('these tests do not call this');
};
const unaskedReports = {
  status: unasked,
  summary: unasked,
  health: unasked,
  timing: unasked,
  resets: unasked,
  acknowledgeResets: unasked,
  testNotifications: unasked,
};

async function controlled(): Promise<Controlled> {
  const all = world();
  await all.settle();
  const drivers = new Map([[all.driver.type, all.driver]]);
  const control = new LocalControl(all.agent, drivers, unaskedReports);
  const change = async (mutation: Mutation): Promise<void> => {
    const changed = control.changes.mutate(mutation);
    changed.catch(() => undefined);
    await all.settle(1_000);
    await changed;
  };
  return { ...all, control, change };
}

function reportInput(agent: World['agent'], nowMs: number): ReportInput {
  return {
    node: agent.node,
    nowMs,
    wallMs: 0,
    version: 'v',
    connected: true,
    failed: null,
    protection: 'protected',
    watchdog: null,
    watchdogProblem: null,
    keeper: null,
    storeProblem: null,
    hypervisor: null,
    resourceTypes: ['ocf'],
    counts: agent.counts,
  };
}

function add(sid: string, options: ResourceOptions = {}): Mutation {
  return { path: '/v1/resources', name: '', body: { sid, agent, ...options } };
}

function remove(sid: string): Mutation {
  return { path: '/v1/resources/{sid}/remove', name: sid, body: { purge: false } };
}

function set(sid: string, options: ResourceOptions, unset: readonly string[] = []): Mutation {
  return { path: '/v1/resources/{sid}', name: sid, body: { ...options, unset } };
}

function flawedVms(fix: () => Promise<string>): DefinedVms {
  return {
    ...fakeVms,
    format: { ...fakeVms.format, outlineOf: () => ({ uuid: '', disks: [] }) },
    find: async () => ({ definition: 'flawed', cpus: 1, memoryMiB: 1 }),
    flawOf: ({ definition }) => (definition === 'flawed' ? { text: 'it may break', fix } : null),
  };
}

/** The cluster of these tests has one node. */
const alone = "ocf:web cannot fail over, because there is no other node: see 'holdfast status'";

t.test('a new resource has the defaults for all settings that are not given', async (t) => {
  const { control, change, driver } = await controlled();
  await change(add('ocf:web'));
  const plain: ResourceConfig = { ...plainResource, sid: 'ocf:web', agent };
  t.strictSame(control.resources(), [plain]);
  const options = {
    parameters: { ip: '10.0.0.1' },
    state: 'disabled',
    comment: 'c',
    maxRestart: 3,
    maxRelocate: 0,
    failback: false,
    autoRebalance: false,
    priority: -5,
    after: ['ocf:web'],
    cpus: 1.5,
    memoryMiB: 512,
  } as const;
  await change(add('ocf:db', options));
  t.strictSame(
    control.resources(),
    [{ ...plainResource, sid: 'ocf:db', agent, ...options }, plain],
    'given settings are used, and the list is sorted by name',
  );
  t.strictSame(driver.validated, [
    { sid: 'ocf:web', agent, parameters: {}, definition: '' },
    { sid: 'ocf:db', agent, parameters: options.parameters, definition: '' },
  ]);
});

t.test('a new resource needs a resource agent, a known type, and the approval of its driver', async (t) => {
  const { agent: node, control, driver } = await controlled();
  await t.rejects(control.changes.mutate({ path: '/v1/resources', name: '', body: { sid: 'ocf:web' } }), {
    code: 'HF_ARGUMENT',
    message: /needs a resource agent/,
  });
  await t.rejects(control.changes.mutate(add('vm:100')), {
    code: 'HF_ARGUMENT',
    message: /type 'vm', which this node does not know: use one of ocf/,
  });
  driver.refusal = new HoldfastError('HF_AGENT', 'ocf:web needs the parameter ip');
  await t.rejects(control.changes.mutate(add('ocf:web')), driver.refusal);
  t.strictSame(node.node.log.committed.services, {});
});

t.test('changed parameters are merged with the others, and checked together', async (t) => {
  const { control, change, driver } = await controlled();
  await change(add('ocf:web', { parameters: { ip: '10.0.0.1', nic: 'eth0' }, state: 'stopped', comment: 'old' }));
  await change(set('ocf:web', { parameters: { ip: '10.0.0.2' } }));
  t.match(control.resources(), [{ parameters: { ip: '10.0.0.2', nic: 'eth0' }, comment: 'old' }]);
  t.strictSame(driver.validated.at(-1)?.parameters, { ip: '10.0.0.2', nic: 'eth0' });
  await change(set('ocf:web', { agent: 'ocf:heartbeat:Other' }));
  t.strictSame(driver.validated.at(-1), {
    sid: 'ocf:web',
    agent: 'ocf:heartbeat:Other',
    parameters: { ip: '10.0.0.2', nic: 'eth0' },
    definition: '',
  });
  driver.refusal = new HoldfastError('HF_AGENT', 'this is no address');
  await t.rejects(control.changes.mutate(set('ocf:web', { parameters: { ip: 'x' } })), driver.refusal);
  await change(set('ocf:web', { state: 'disabled', comment: 'new', maxRestart: 0 }));
  t.match(
    control.resources(),
    [{ state: 'disabled', comment: 'new', maxRestart: 0 }],
    'settings that the driver does not check',
  );
});

t.test('unset options are reset to their defaults, and unset parameters are removed', async (t) => {
  const { control, change, driver } = await controlled();
  const options = { state: 'stopped', comment: 'c', maxRestart: 3 } as const;
  await change(add('ocf:web', { ...options, parameters: { ip: '10.0.0.1', nic: 'eth0' } }));
  await change(set('ocf:web', {}, ['nic']));
  t.strictSame(driver.validated.at(-1)?.parameters, { ip: '10.0.0.1' }, 'the driver checks the rest');
  t.strictSame(control.resources()[0]?.parameters, { ip: '10.0.0.1' });
  const before = driver.validated.length;
  await change(set('ocf:web', {}, ['state', 'comment', 'maxRestart']));
  t.match(control.resources(), [{ state: 'started', comment: '', maxRestart: 1, parameters: { ip: '10.0.0.1' } }]);
  t.equal(driver.validated.length, before);
});

t.test('a parameter with the name of an option needs a prefix, for as long as it exists', async (t) => {
  const { control, change } = await controlled();
  await change(add('ocf:web', { state: 'stopped', comment: 'kept', parameters: { comment: 'gone' } }));
  await t.rejects(change(set('ocf:web', {}, ['comment'])), { code: 'HF_ARGUMENT' });
  await change(set('ocf:web', {}, ['param.comment']));
  t.match(control.resources(), [{ comment: 'kept', parameters: {} }]);
  await change(set('ocf:web', { memoryMiB: 7, maxRestart: 7, parameters: { memory: 'gone' } }));
  await change(set('ocf:web', {}, ['param.memory', 'max-restart']));
  t.match(control.resources(), [{ memoryMiB: 7, maxRestart: 1, parameters: {} }]);
  await change(set('ocf:web', {}, ['memory']));
  t.match(control.resources(), [{ memoryMiB: 0 }]);
  t.strictSame(control.resources()[0]?.parameters, {});
});

t.test('an unknown name is answered with the most similar one', async (t) => {
  const { control, change } = await controlled();
  await change(add('ocf:webserver', { parameters: { address: '10.0.0.1' } }));
  const cases: readonly (readonly [Mutation, string, RegExp])[] = [
    [set('ocf:webserer', {}), 'HF_NOT_FOUND', /no resource ocf:webserer: did you mean ocf:webserver\?/],
    [remove('ocf:webserver2'), 'HF_NOT_FOUND', /did you mean ocf:webserver\?/],
    [remove('ocf:mail'), 'HF_NOT_FOUND', /'holdfast config' lists all resources/],
    [remove('constructor'), 'HF_NOT_FOUND', /no resource constructor/],
    [set('ocf:webserver', {}, ['adress']), 'HF_ARGUMENT', /cannot unset 'adress': did you mean 'address'\?/],
    [set('ocf:webserver', {}, ['coment']), 'HF_ARGUMENT', /did you mean 'comment'\?/],
    [
      set('ocf:webserver', {}, ['qqq']),
      'HF_ARGUMENT',
      /only address, max-restart, max-relocate, max-crashes, failback, auto-rebalance, .*, memory, .*, comment, state can be unset/,
    ],
    [set('ocf:webserver', {}, ['max-restrat']), 'HF_ARGUMENT', /did you mean 'max-restart'\?/],
    [remove('100'), 'HF_NOT_FOUND', /there is no resource vm:100 or ct:100: /],
    [add('ocf:self', { requires: ['ocf:webserver', 'ocf:self'] }), 'HF_ARGUMENT', /ocf:self cannot depend on itself/],
    [add('ocf:self', { after: ['ocf:self'] }), 'HF_ARGUMENT', /ocf:self cannot depend on itself/],
    [set('ocf:webserver', {}, ['constructor']), 'HF_ARGUMENT', /cannot unset 'constructor'/],
  ];
  for (const [mutation, code, message] of cases) await t.rejects(control.changes.mutate(mutation), { code, message });
  t.equal(control.resources().length, 1);
});

t.test('a resource that is in error or being removed cannot be started', async (t) => {
  const { control, change, driver } = await controlled();
  driver.startFailure = 'no disk';
  await change(add('ocf:broken'));
  driver.startFailure = null;
  await t.rejects(control.changes.mutate(set('ocf:broken', { state: 'started' })), {
    code: 'HF_CONFLICT',
    message: /is in error \(start failed: no disk.*\): fix the cause, then run 'holdfast retry ocf:broken'/,
  });
  await change(set('ocf:broken', { state: 'disabled' }));
  await change(set('ocf:broken', { state: 'started' }));
  t.ok(driver.running.has('ocf:broken'), 'it starts after it was disabled and enabled');
  driver.hangs = true;
  await change(remove('ocf:broken'));
  await t.rejects(control.changes.mutate(set('ocf:broken', { comment: 'c' })), {
    code: 'HF_CONFLICT',
    message: /being removed/,
  });
});

t.test('a retry starts a resource in error immediately, and keeps its requested state', async (t) => {
  const { control, change, driver, agent: node } = await controlled();
  driver.startFailure = 'no disk';
  await change(add('ocf:web', { maxRelocate: 0 }));
  const service = () => node.node.log.committed.services['ocf:web'];
  t.match(service(), { state: 'error' });
  const preview = await control.changes.preview({ path: '/v1/resources/{sid}/retry', name: 'web', body: {} });
  t.match(preview.after, { 'ocf:web': { state: 'started' } });
  driver.startFailure = null;
  await change({ path: '/v1/resources/{sid}/retry', name: 'web', body: {} });
  t.match(service(), { state: 'started', requested: 'started', running: true });
  t.match(await control.changes.mutate({ path: '/v1/resources/{sid}/retry', name: 'web', body: {} }), {
    unchanged: true,
  });
});

t.test('several changes have one preview, without those that would be refused', async (t) => {
  const { control, change } = await controlled();
  for (const sid of ['ocf:a', 'ocf:b']) await change(add(sid));
  const stop = (sid: string): Mutation => ({ path: '/v1/resources/{sid}/stop', name: sid, body: {} });
  const preview = await control.changes.previewAll([stop('a'), stop('c'), stop('b')]);
  t.strictSame(
    preview.moves.map(({ sid, how }) => [sid, how]),
    [
      ['ocf:a', 'stop'],
      ['ocf:b', 'stop'],
    ],
  );
  t.match(preview.refusals, [{ at: 1, code: 'HF_NOT_FOUND', message: /no resource c/ }]);
  t.match(control.resource('a'), { state: 'started' });
});

t.test('a list of changes is made as its preview says, with a result for each', async (t) => {
  const { control, change, settle, driver } = await controlled();
  for (const sid of ['ocf:a', 'ocf:b', 'ocf:c']) await change(add(sid));
  await change(add('ocf:top', { requires: ['ocf:b'] }));
  const stop = (name: string): Mutation => ({ path: '/v1/resources/{sid}/stop', name, body: {} });
  const restart: Mutation = { path: '/v1/resources/{sid}/restart', name: 'a', body: {} };
  const list = [stop('a'), stop('d'), restart, stop('b')];
  const { refusals } = await control.changes.previewAll(list);
  const results = control.changes.mutateAll(list, 'root');
  await settle(1_000);
  t.match(await results, [
    { subject: 'ocf:a', index: Number, warnings: { length: 0 } },
    { error: { code: 'HF_NOT_FOUND', message: refusals[0]?.message } },
    { error: { code: 'HF_CONFLICT', message: refusals[1]?.message } },
    { subject: 'ocf:b', warnings: ['this also stops ocf:top'] },
  ]);
  t.strictSame([...driver.running.keys()], ['ocf:c']);
});

t.test('a list of changes ends after the round in which an outcome is unknown, or the client goes', async (t) => {
  const { control, change, agent: node } = await controlled();
  await change(add('ocf:a'));
  const list = Array.from({ length: 120 }, (_, at): Mutation => {
    return { path: '/v1/resources/{sid}', name: 'a', body: { comment: String(at), unset: [] } };
  });
  const client = new AbortController();
  const endings = [
    [() => Promise.reject(new HoldfastError('HF_OUTCOME_UNKNOWN', 'no answer')), /the change to ocf:a failed/],
    [async () => client.abort(), /the client has gone/],
  ] as const;
  for (const [end, message] of endings) {
    let requests = 0;
    node.request = async () => (++requests === 60 ? end().then(() => requests) : requests);
    const results = await control.changes.mutateAll(list, 'root', client.signal);
    t.equal(requests, 100);
    t.match(results.slice(100), Array(20).fill({ error: { code: 'HF_BUSY', message } }));
  }
});

t.test('a resource is stopped and then removed', async (t) => {
  const { control, change, driver } = await controlled();
  await change(add('ocf:web'));
  t.ok(driver.running.has('ocf:web'));
  await change(remove('ocf:web'));
  t.strictSame(control.resources(), []);
  t.notOk(driver.running.has('ocf:web'));
});

t.test('a preview changes nothing, and is refused like the change itself', async (t) => {
  const { agent: running, control, change } = await controlled();
  await change(add('ocf:web'));
  const before = JSON.stringify(running.node.log.committed);
  t.same(await control.changes.preview(remove('web:')).catch((error: HoldfastError) => error.code), 'HF_NOT_FOUND');
  t.match(await control.changes.preview(add('ocf:web')), { unchanged: true }, 'by the committed state');
  t.match(await control.changes.preview(set('ocf:web', { parameters: { x: '1' } })), { interrupted: ['ocf:web'] });
  t.match(await control.changes.preview({ path: '/v1/resources/{sid}/stop', name: 'web', body: {} }), {
    before: { 'ocf:web': { node: 'node1', state: 'started' } },
    after: { 'ocf:web': { node: 'node1', state: 'stopped' } },
    moves: [{ sid: 'ocf:web', how: 'stop', from: 'node1' }],
  });
  t.match(await control.changes.preview(add('ocf:db')), { moves: [{ sid: 'ocf:db', how: 'start', to: 'node1' }] });
  const { warnings } = await control.changes.preview({
    path: '/v1/rules',
    name: '',
    body: { id: 'r', type: 'node-affinity', resources: ['ocf:web'], nodes: [{ name: 'nowhere', priority: 0 }] },
  });
  t.match(warnings, [/there is no node nowhere/]);
  t.equal(JSON.stringify(running.node.log.committed), before);
});

t.test('groups, rules and options are reported as they were set', async (t) => {
  const { control, change } = await controlled();
  await change(add('ocf:web'));
  await change(add('ocf:db'));
  const nodes = [{ name: 'node1', priority: 3 }];
  await change({ path: '/v1/groups', name: '', body: { name: 'g', nodes } });
  t.strictSame(control.groups(), [{ name: 'g', nodes, restricted: false, nofailback: false, comment: '' }]);
  const apart = { resources: ['ocf:web', 'ocf:db'], affinity: 'negative' } as const;
  const force = { type: 'resource-affinity', force: true } as const;
  await change({ path: '/v1/rules', name: '', body: { ...force, id: 'apart', ...apart } });
  await change({ path: '/v1/rules', name: '', body: { ...force, id: 'alone', ...apart, resources: ['ocf:db'] } });
  t.match(control.rules(), [{ rule: { id: 'alone' }, dropped: /./ }, { rule: { id: 'apart' } }]);
  await change({ path: '/v1/options', name: '', body: { scheduler: 'static' } });
  t.match(control.options(), { scheduler: 'static', shutdownPolicy: 'conditional' });
  t.equal(control.decisions({ limit: 3 }).decisions.length, 3);
  t.match(control.decisions({ limit: 1 }).decisions, [{ text: /^options were changed/ }]);
  const ofDb = control.decisions({ limit: 100, service: 'db' }).decisions;
  t.ok(ofDb.length > 0 && ofDb.every(({ sid }) => sid === 'ocf:db'));
  t.strictSame(control.decisions({ limit: 100, user: 'alice' }).decisions, []);
  t.equal(control.resource('web').sid, 'ocf:web');
  t.match(control.group('g'), { name: 'g' });
  t.match(control.rule('apart'), { rule: { id: 'apart' }, dropped: null });
  t.equal(control.work.explain('web').sid, 'ocf:web');
});

t.test('the status shows what is in progress', async (t) => {
  const { agent: node, clock, change } = await controlled();
  await change(add('ocf:web'));
  await change(add('ocf:db', { requires: ['ocf:web'] }));
  const status = () => statusReport(reportInput(node, clock.bootMs()));
  t.match(status(), {
    nodes: [{ name: 'node1', state: 'online', mode: 'active', maintenance: false, services: 2, load: null }],
    services: [
      { sid: 'ocf:db', state: 'started', node: 'node1', target: null, order: null, failedNodes: [], restarts: 0 },
      { sid: 'ocf:web', state: 'started' },
    ],
    disarm: null,
    options: { shutdownPolicy: 'conditional' },
    badLinks: [],
    rulesDropped: [],
    resourceTypes: ['ocf'],
  });
  await change({ path: '/v1/resources/{sid}/stop', name: 'ocf:db', body: {} });
  await change({ path: '/v1/resources/{sid}/stop', name: 'ocf:web', body: {} });
  await change(set('ocf:db', { state: 'started' }));
  t.match(status().services, [
    { sid: 'ocf:db', requested: 'started', state: /request_start|stopped/, detail: /requires ocf:web/ },
    { sid: 'ocf:web', state: 'stopped', requested: 'stopped' },
  ]);
  const rule = { id: 'alone', type: 'resource-affinity', force: true } as const;
  await change({ path: '/v1/rules', name: '', body: { ...rule, resources: ['ocf:web'], affinity: 'positive' } });
  await change({ path: '/v1/nodes/{node}/maintenance', name: 'node1', body: { enabled: true } });
  t.match(status(), { rulesDropped: [{ ruleId: 'alone' }], nodes: [{ state: 'maintenance', mode: 'maintenance' }] });
  await change({ path: '/v1/disarm', name: '', body: { mode: 'ignore' } });
  t.match(status().disarm, { mode: 'ignore', phase: /disarm/ });
});

t.test(
  'a resource that cannot leave a node is named by the change, its preview, the status and the explanation',
  async (t) => {
    const { agent: node, clock, control, change, settle } = await controlled();
    await change(add('ocf:db'));
    const maintenance = { path: '/v1/nodes/{node}/maintenance', name: 'node1', body: { enabled: true } } as const;
    const cause = { reason: 'the cluster has no other node', remedy: 'stop ocf:db' };
    const text = `ocf:db cannot leave node1, because ${cause.reason}: ${cause.remedy}`;
    t.match(await control.changes.preview(maintenance), { staying: [{ sid: 'ocf:db', node: 'node1', ...cause }] });
    t.match(control.work.previewShutdown('poweroff'), [{ sid: 'ocf:db', ...cause }]);
    t.same(control.work.previewShutdown('reboot'), [], 'by the policy, it waits for its node');
    const changed = control.changes.mutate(maintenance);
    await settle(1_000);
    t.match(await changed, { warnings: [text] });
    const report = () => statusReport(reportInput(node, clock.bootMs()));
    t.match(report(), {
      warnings: [{ code: 'single-node' }, { about: 'services', level: 'warning', text }],
      nodes: [{ staying: [{ sid: 'ocf:db', ...cause }], empty: false }],
      services: [{ detail: `cannot leave, because ${cause.reason}` }],
    });
    t.match(control.work.explain('ocf:db').sentences, [`${text.replace('ocf:db', 'It')}.`]);
    t.match(await control.changes.preview(add('ocf:web')), { staying: [] }, 'what stays anyway is no news');
    await change({ ...maintenance, body: { enabled: false } });
    t.match(report(), { warnings: [], nodes: [{ staying: [] }], services: [{ detail: null }] });
  },
);

t.test('an explanation names the dependencies of the resource', async (t) => {
  const { control, change } = await controlled();
  for (const sid of ['ocf:db', 'ocf:log']) await change(add(sid));
  await change(add('ocf:web', { requires: ['ocf:db'], after: ['ocf:log', 'ocf:db'] }));
  t.match(control.work.explain('web'), { sid: 'ocf:web', node: 'node1', nodes: [{ name: 'node1', current: true }] });
  t.same(control.work.explain('ocf:web').sentences.slice(-2), [
    'It runs only while these resources are running: ocf:db.',
    'When it starts together with ocf:log and ocf:db, it starts last.',
  ]);
});

t.test('a rehearsal tries each change after those before it, and changes nothing', async (t) => {
  const { control, agent: running } = await controlled();
  const before = JSON.stringify(running.node.log.committed);
  const nodes = [{ name: 'node1', priority: 0 }];
  const rule = (
    id: string,
    affinity: 'positive' | 'negative',
    resources: readonly string[],
    force = false,
  ): Mutation => ({ path: '/v1/rules', name: '', body: { id, type: 'resource-affinity', affinity, resources, force } });
  const steps: readonly Mutation[] = [
    { path: '/v1/groups', name: '', body: { name: 'web', nodes: [...nodes, { name: 'node9', priority: 0 }] } },
    add('ocf:a', { group: 'web' }),
    add('ocf:b'),
    rule('r1', 'positive', ['ocf:a', 'ocf:b']),
  ];
  t.match(await control.changes.rehearse(steps), {
    refusal: null,
    warnings: [[/node9, which is not a node of this cluster/], [], [], []],
  });
  const opposed = await control.changes.rehearse([...steps, rule('r2', 'negative', ['ocf:a', 'ocf:b']), add('ocf:c')]);
  t.equal(opposed.warnings.length, 4);
  t.match(opposed.refusal, { code: 'HF_CONFLICT', message: /^rules r1 and r2: r2 keeps ocf:a and ocf:b apart/ });
  t.equal(opposed.refusal?.message.split('none of these rules').length, 2, 'the reason is given once for both rules');
  const forced = await control.changes.rehearse([...steps, rule('r2', 'negative', ['ocf:a', 'ocf:b'], true)]);
  t.match(forced, { refusal: null, warnings: [[], [], [], [], [/^rules r1 and r2: /]] });
  t.match(await control.changes.rehearse([...steps, rule('r3', 'positive', ['ocf:a'])]), {
    refusal: { code: 'HF_CONFLICT', message: /^rule r3: a resource-affinity rule needs two existing resources/ },
  });
  t.match(
    await control.changes.rehearse([
      add('ocf:a'),
      parseMutation('/v1/resources', '', { sid: 'ocf:a', agent, comment: 'other' }),
    ]),
    {
      warnings: [[]],
      refusal: { code: 'HF_EXISTS' },
    },
  );
  t.equal(JSON.stringify(running.node.log.committed), before);
});

t.test('what may harm a resource is fixed on its node, and in the cluster', async (t) => {
  const { control, driver, agent: running, cluster, settle } = await controlled();
  const here = { startsAtBoot: false, fixed: 0 };
  const disable = async () => {
    here.startsAtBoot = false;
  };
  const repair = async () => {
    here.fixed++;
    return 'sound';
  };
  const atBoot: Finding = { text: "it starts at boot: run 'x'", effect: 'unsafe', fix: disable };
  Object.assign(driver, {
    check: async () => (here.startsAtBoot ? [atBoot] : []),
    vms: flawedVms(repair),
  });
  const settled = async <Answer>(answer: Promise<Answer>): Promise<Answer> => {
    answer.catch(() => undefined);
    await settle(1_000);
    return answer;
  };
  const fix = { sid: 'web', fix: true };
  const advice = "it may break: run 'holdfast check --fix ocf:web'";

  Object.assign(driver, { remarks: async () => ['its disk is not monitored'] });
  t.same((await control.check({ sid: 'ocf:web', agent })).warnings, [advice, 'its disk is not monitored']);
  Object.assign(driver, { remarks: undefined });
  t.same((await control.check({ sid: 'ocf:web', agent })).warnings, [advice], 'before it is added');
  const added = { path: '/v1/resources', name: '', body: { sid: 'ocf:web', agent } } as const;
  t.same((await control.changes.preview({ ...added, body: { ...added.body, fix: true } })).warnings, [
    alone,
    'would be fixed: it may break',
  ]);
  t.same((await settled(control.changes.mutate(added))).warnings, [alone, advice], 'it is added all the same');
  t.match(await control.check({ sid: 'web' }), { warnings: [advice], nodes: [{ canRun: true }] });
  t.equal(here.fixed, 0);

  here.startsAtBoot = true;
  t.match(await settled(control.check(fix, 'alice')), {
    warnings: ['fixed: it starts at boot', 'fixed, effective at the next start; until then, it may break'],
    nodes: [{ canRun: true, findings: [] }],
  });
  const { nodes, services } = running.node.log.committed;
  const [node, service] = [nodes[1], services['ocf:web']];
  t.equal(service?.definition, 'sound');
  t.match(control.decisions({ limit: 1 }).decisions, [
    { text: 'ocf:web was changed (definition)', by: { user: 'alice' } },
  ]);
  t.same((await control.check(fix)).warnings, []);

  Object.assign(nodes, { 2: { ...node, nodeId: 2, name: 'node2' } });
  Object.assign(services, { 'ocf:web': { ...service, definition: 'flawed', state: 'started', nodeId: 2 } });
  t.same((await control.check(fix)).warnings, [`${advice} on node2`], 'only libvirt there would keep the change');
  Object.assign(services, { 'ocf:web': { ...service, definition: 'flawed' } });
  cluster.emit({ type: 'quorum', quorate: false, ring: { nodeId: 1, seq: 9 }, members: [1] });
  await t.rejects(control.check(fix), { code: 'HF_NO_QUORUM' });
  t.equal(here.fixed, 1, 'the cluster could not store it');
});

t.test('a fix does not overwrite a definition that was changed meanwhile', async (t) => {
  const { control, driver, change, settle, agent: running } = await controlled();
  const stored = () => running.node.log.committed.services['ocf:web'];
  const repair = async () => {
    Object.assign(running.node.log.committed.services, { 'ocf:web': { ...stored(), definition: 'edited' } });
    return 'sound';
  };
  Object.assign(driver, { vms: flawedVms(repair) });
  await change(add('ocf:web'));
  const refused = t.rejects(control.check({ sid: 'web', fix: true }), { code: 'HF_CONFLICT' });
  await settle(1_000);
  await refused;
  t.equal(stored()?.definition, 'edited');
});

t.test('a new resource is stored without its flaw', async (t) => {
  const { control, driver, agent: running, settle } = await controlled();
  Object.assign(driver, {
    vms: flawedVms(async () => 'sound'),
  });
  const answer = control.changes.mutate({
    path: '/v1/resources',
    name: '',
    body: { sid: 'ocf:web', agent, fix: true },
  });
  await settle(1_000);
  t.same((await answer).warnings, [alone, 'fixed, effective at the next start; until then, it may break']);
  t.equal(running.node.log.committed.services['ocf:web']?.definition, 'sound');
});

t.test('only a resource that may be running has to wait for its fix', async (t) => {
  const { control, driver } = await controlled();
  const warningsWith = async (findUsage: () => Promise<unknown>) => {
    Object.assign(driver, {
      findUsage,
      vms: flawedVms(async () => 'sound'),
    });
    return (await control.check({ sid: 'ocf:web', agent, fix: true })).warnings;
  };
  t.same(await warningsWith(async () => null), ['fixed: it may break']);
  t.match(await warningsWith(async () => () => null), [/until then/]);
  t.match(await warningsWith(() => Promise.reject(new Error('no answer'))), [/until then/]);
});

t.test('a migration URI with a password is refused, and not repeated', async (t) => {
  const set = (migrateUri: string) => () => parseMutation('/v1/options', '', { migrateUri });
  t.throws(set('qemu+libssh://root:hunter2@{node}/system'), { code: 'HF_ARGUMENT', message: /^(?!.*hunter2)/ });
  t.doesNotThrow(set('qemu+ssh://root@{node}:2222/system'));
});

t.test('no resource is reported as missing while this node knows nothing of the cluster', async (t) => {
  const { control, agent: running, cluster } = await controlled();
  const { node } = running;
  const unconnected = new LocalControl(
    {
      tasks: running.tasks,
      failedStarts: [],
      node: { ...node, cluster: null },
      revision: 0,
      connected: false,
      checks: new Checks(new Map()),
      fenceDevices: noFenceDevices,
      managerInput: () => null,
      whyTooNew: () => null,
      request: unasked,
      subscribe: unasked,
      eventsAfter: unasked,
      decisions: unasked,
      prepareShutdown: unasked,
      setAside: unasked,
    },
    new Map(),
    unaskedReports,
  );
  const refusal = { code: 'HF_NO_QUORUM', message: /^corosync does not answer, so the cluster state is unknown/ };
  const maintenance: Mutation = { path: '/v1/nodes/{node}/maintenance', name: 'n1', body: { enabled: true } };
  for (const mutation of [
    maintenance,
    { path: '/v1/nodes/{node}/confirm-off', name: 'n1', body: { confirmed: true } } as const,
    remove('ocf:x'),
    add('ocf:x'),
  ]) {
    await t.rejects(unconnected.changes.mutate(mutation), refusal);
    await t.rejects(unconnected.changes.preview(mutation), refusal);
    await t.rejects(unconnected.changes.rehearse([mutation]), refusal);
  }
  t.throws(() => unconnected.work.explain('ocf:x'), refusal);
  t.throws(() => unconnected.resource('ocf:x'), refusal);
  cluster.emit({ type: 'quorum', quorate: false, ring: { nodeId: 1, seq: 9 }, members: [1] });
  await t.rejects(control.changes.mutate(maintenance), { code: 'HF_NO_QUORUM', message: /there is no quorum/ });
  await t.rejects(control.changes.rehearse([]), { code: 'HF_NO_QUORUM' });
});

t.test('a preview is refused without a quorum, like the change itself', async (t) => {
  const { control, change, cluster } = await controlled();
  await change(add('ocf:web'));
  cluster.emit({ type: 'quorum', quorate: false, ring: { nodeId: 1, seq: 9 }, members: [1] });
  const refusal = { code: 'HF_NO_QUORUM', message: 'nothing was changed: there is no quorum' };
  await t.rejects(control.changes.mutate(remove('ocf:web')), refusal);
  await t.rejects(control.changes.preview(remove('ocf:web')), refusal);
});

t.test('reports and events are passed on', async (t) => {
  const all = world();
  const status = { version: 'v' } as StatusReport;
  const timing: TimingReport = { lines: [], fits: true, problems: [] };
  const resets = { resets: [], problem: null, examining: false };
  const control = new LocalControl(all.agent, new Map(), {
    status: () => status,
    summary: () => status,
    health: unasked,
    timing: () => timing,
    resets: () => resets,
    acknowledgeResets: async () => 2,
    testNotifications: async () => [],
  });
  t.equal(control.reports.resets(), resets);
  t.equal(await control.reports.acknowledgeResets(), 2);
  t.equal(control.reports.status(), status);
  t.equal(control.reports.timing(), timing);
  let heard = 0;
  const leave = control.subscribe(() => heard++);
  await all.settle();
  t.ok(heard > 0);
  leave();
  const before = heard;
  all.cluster.emit({ type: 'disconnected', reason: 'gone' });
  t.equal(heard, before);
});

t.test('the defaults of the host apply to a new resource, and to a setting that is unset', async (t) => {
  const { agent, driver, change } = await controlled();
  Object.assign(driver, { defaults: { onStopFailure: 'error' } });
  const setting = () => agent.node.log.committed.services['ocf:a']?.onStopFailure;
  await change(add('ocf:a'));
  t.equal(setting(), 'error');
  await change(set('ocf:a', { onStopFailure: 'reset' }));
  t.equal(setting(), 'reset');
  await change(set('ocf:a', {}, ['onStopFailure']));
  t.equal(setting(), 'error');
});

import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { request as httpRequest, type IncomingHttpHeaders } from 'node:http';
import { createConnection, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createEventStream, serverLimits } from '../../src/api/agent-access.js';
import { routes as allRoutes, prepareShutdown } from '../../src/api/route-table.js';
import { type ClientCredentials, mayChange } from '../../src/api/socket.js';
import { createStatusServer } from '../../src/api/status-server.js';
import { changePaths, type Mutation } from '../../src/control/changes/table.js';
import { AssertionError, HoldfastError } from '../../src/core/errors.js';
import type { AgentEvent } from '../../src/status/report.js';
import {
  FakeAgentControl,
  fittingTiming,
  healthyReport,
  someExplanation,
  somePreview,
} from '../fixtures/agent/fake-agent-control.js';
import { sendHostileRequests } from '../fixtures/agent/hostile-requests.js';

const root: ClientCredentials = { pid: process.pid, uid: 0, gid: 0 };

interface Fixture {
  readonly socketPath: string;
  readonly control: FakeAgentControl;
  readonly logged: string[];
  /** The credentials that the server sees for every client. */
  client: ClientCredentials;
  adminGid: number | undefined;
}

async function serve(test: Owner, adminGid?: number): Promise<Fixture> {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-api-'));
  const logged: string[] = [];
  const write = (_detail: object, message: string) => logged.push(message);
  const fixture: Fixture = {
    socketPath: join(directory, 'run', 'holdfast.sock'),
    control: new FakeAgentControl(),
    logged,
    client: root,
    adminGid,
  };
  const server = createStatusServer({
    socketPath: fixture.socketPath,
    control: fixture.control,
    clientCredentials: (fd) => {
      if (fd < 0) throw new Error('no file descriptor');
      return fixture.client;
    },
    log: { warn: write, error: write },
    userName: (uid) => `user${uid}`,
    get adminGid() {
      return fixture.adminGid;
    },
  });
  await server.listen();
  test.teardown(async () => {
    await server.close();
    rmSync(directory, { recursive: true });
  });
  return fixture;
}

/** The test at whose end the server closes. */
interface Owner {
  teardown(end: () => Promise<void>): unknown;
}

interface Reply {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: { readonly error?: { readonly code: string; readonly message: string } } & Record<string, unknown>;
}

interface Sent {
  readonly body?: unknown;
  readonly raw?: string | Buffer;
  readonly type?: string;
}

function ask(fixture: Fixture, method: string, path: string, sent: Sent = {}): Promise<Reply> {
  const payload = sent.raw ?? (sent.body === undefined ? undefined : JSON.stringify(sent.body));
  const headers = payload === undefined ? {} : { 'content-type': sent.type ?? 'application/json' };
  return new Promise((resolve, reject) => {
    const request = httpRequest({ socketPath: fixture.socketPath, method, path, headers, agent: false }, (response) => {
      let text = '';
      response.setEncoding('utf8');
      response.on('data', (chunk: string) => {
        text += chunk;
      });
      response.once('end', () =>
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: JSON.parse(text || '{}') }),
      );
    });
    request.once('error', reject);
    request.end(payload);
  });
}

/** Sends raw bytes, and returns everything that arrives until the connection ends. */
function sendRaw(socketPath: string, bytes: string): Promise<string> {
  return new Promise((resolve) => {
    let text = '';
    const socket = createConnection(socketPath);
    socket.on('data', (chunk) => {
      text += chunk;
    });
    socket.once('error', () => undefined);
    socket.once('close', () => resolve(text));
    socket.write(bytes);
  });
}

const web = { sid: 'ocf:web', agent: 'ocf:heartbeat:IPaddr2', parameters: { ip: '10.0.0.9' } };
const event: AgentEvent = {
  number: 1,
  type: 'lease',
  level: 'info',
  bootMs: 5,
  wallMs: 6,
  text: 'a line\nand another',
  detail: { left: 1 },
};

t.test('reads', async (t) => {
  const fixture = await serve(t);
  t.equal(statSync(fixture.socketPath).mode & 0o777, 0o666, 'every user may connect');
  t.same((await ask(fixture, 'GET', '/v1/status')).body, healthyReport);
  t.same((await ask(fixture, 'GET', '/v1/timing')).body, fittingTiming);
  t.same((await ask(fixture, 'GET', '/v1/resources')).body, { resources: [] });
  const routes = (await ask(fixture, 'GET', '/v1')).body.routes;
  t.match(routes, [{ method: 'GET', path: '/v1', description: String }]);
  t.equal(Array.isArray(routes) && routes.length, allRoutes.length);
  const head = await ask(fixture, 'HEAD', '/v1/status');
  t.match(head, { status: 200, headers: { 'content-type': 'application/json' } });
  t.equal((await ask(fixture, 'HEAD', '/v1/events')).headers['content-type'], 'text/event-stream');
  const metrics = await sendRaw(fixture.socketPath, 'GET /metrics HTTP/1.0\r\n\r\n');
  t.match(metrics, /^content-type: text\/plain; version=0\.0\.4; charset=utf-8\r$/m);
  t.match(metrics, /^holdfast_quorate 1$/m);
});

t.test("the node's resource agents, for clients that may add resources", async (t) => {
  const fixture = await serve(t);
  const { control } = fixture;
  const address = { name: 'ip', summary: 'the address', required: true, type: 'string', default: null };
  const installed = { agent: 'ocf:test:ip', summary: 'an address', parameters: [address] };
  control.installed = { 'ocf:test:ip': installed };
  t.same((await ask(fixture, 'GET', '/v1/agents')).body, { agents: ['ocf:test:ip'] });
  t.same((await ask(fixture, 'GET', '/v1/agents/ocf:test:ip')).body, installed);
  t.match(await ask(fixture, 'GET', '/v1/agents/ocf:test:ipp'), { status: 404 });
  t.match(await ask(fixture, 'GET', '/v1/agents/..%2Fetc'), { status: 400 });
  // Resource agents run as root, and a definition may contain passwords.
  fixture.client = { pid: process.pid, uid: 1_000, gid: 1_000 };
  for (const path of ['/v1/agents', '/v1/agents/ocf:test:ip', '/v1/resources/vm:1/definition']) {
    t.match(await ask(fixture, 'GET', path), { status: 403, body: { error: { code: 'HF_FORBIDDEN' } } }, path);
  }
  t.equal((await ask(fixture, 'GET', '/v1/resources')).status, 200);
});

t.test('changes', async (t) => {
  const fixture = await serve(t);
  const { control } = fixture;
  t.same((await ask(fixture, 'POST', '/v1/resources', { body: web })).body, {
    sid: 'ocf:web',
    index: 1,
    warnings: [],
    comigrated: [],
  });
  t.match((await ask(fixture, 'GET', '/v1/resources/ocf:web')).body, { ...web, state: 'started', maxRestart: 1 });
  const change = { parameters: { nic: 'eth0' }, unset: ['ip', 'ip'], maxRestart: 0 };
  t.equal((await ask(fixture, 'POST', '/v1/resources/ocf%3Aweb', { body: change })).status, 200);
  t.equal((await ask(fixture, 'POST', '/v1/resources/ocf:web/disable')).status, 200);
  t.equal((await ask(fixture, 'POST', '/v1/resources/ocf:web/enable', { body: {} })).status, 200);
  t.equal((await ask(fixture, 'POST', '/v1/resources/ocf:web/remove')).status, 200);
  const { sid, ...options } = web;
  t.same(control.mutations, [
    { path: '/v1/resources', name: '', body: { sid, ...options } },
    { path: '/v1/resources/{sid}', name: sid, body: { parameters: { nic: 'eth0' }, maxRestart: 0, unset: ['ip'] } },
    { path: '/v1/resources/{sid}/disable', name: sid, body: {} },
    { path: '/v1/resources/{sid}/enable', name: sid, body: {} },
    { path: '/v1/resources/{sid}/remove', name: sid, body: { purge: false } },
  ]);
});

t.test('the agent learns who requests a change', async (t) => {
  const fixture = await serve(t, 7);
  const { control } = fixture;
  await ask(fixture, 'POST', '/v1/arm');
  t.match(control.user, /^(user\d+ as )?user0$/);
  fixture.client = { pid: 0, uid: 1_000, gid: 7 };
  await ask(fixture, 'POST', '/v1/arm');
  t.equal(control.user, 'user1000');
});

/** Every kind of change: path, body, and the mutation that the agent receives. */
const allChanges: readonly (readonly [string, object, Mutation])[] = [
  [
    '/v1/resources',
    { sid: 'vm:100', node: 'node2', state: 'enabled', requires: ['7'], cpus: 0.5, memoryMiB: 64, failback: false },
    {
      path: '/v1/resources',
      name: '',
      body: {
        sid: 'vm:100',
        node: 'node2',
        state: 'started',
        requires: ['7'],
        cpus: 0.5,
        memoryMiB: 64,
        failback: false,
      },
    },
  ],
  [
    '/v1/resources/100',
    { group: 'g', priority: -3, autoRebalance: false, state: 'ignored', maxRelocate: 2, after: [] },
    {
      path: '/v1/resources/{sid}',
      name: '100',
      body: { group: 'g', priority: -3, autoRebalance: false, state: 'ignored', maxRelocate: 2, after: [], unset: [] },
    },
  ],
  ['/v1/resources/100/enable', {}, { path: '/v1/resources/{sid}/enable', name: '100', body: {} }],
  ['/v1/resources/100/disable', {}, { path: '/v1/resources/{sid}/disable', name: '100', body: {} }],
  ['/v1/resources/100/stop', {}, { path: '/v1/resources/{sid}/stop', name: '100', body: {} }],
  ['/v1/resources/100/stop', { timeoutS: 0 }, { path: '/v1/resources/{sid}/stop', name: '100', body: { timeoutS: 0 } }],
  [
    '/v1/resources/100/migrate',
    { node: 'node2' },
    { path: '/v1/resources/{sid}/migrate', name: '100', body: { node: 'node2' } },
  ],
  [
    '/v1/resources/100/relocate',
    { node: 'node2' },
    { path: '/v1/resources/{sid}/relocate', name: '100', body: { node: 'node2' } },
  ],
  [
    '/v1/groups',
    { name: 'g', nodes: [{ name: 'n1' }, { name: 'n2', priority: 2 }], restricted: true },
    {
      path: '/v1/groups',
      name: '',
      body: {
        name: 'g',
        nodes: [
          { name: 'n1', priority: 0 },
          { name: 'n2', priority: 2 },
        ],
        restricted: true,
      },
    },
  ],
  [
    '/v1/groups/g',
    { nofailback: true, unset: ['comment'] },
    { path: '/v1/groups/{group}', name: 'g', body: { nofailback: true, unset: ['comment'] } },
  ],
  ['/v1/groups/g/remove', {}, { path: '/v1/groups/{group}/remove', name: 'g', body: {} }],
  [
    '/v1/rules',
    { id: 'r', type: 'resource-affinity', resources: ['vm:100', '7'], affinity: 'negative' },
    {
      path: '/v1/rules',
      name: '',
      body: { id: 'r', type: 'resource-affinity', resources: ['vm:100', '7'], affinity: 'negative' },
    },
  ],
  [
    '/v1/rules/r',
    { disabled: true, force: true },
    { path: '/v1/rules/{rule}', name: 'r', body: { disabled: true, unset: [], force: true } },
  ],
  ['/v1/rules/r/remove', {}, { path: '/v1/rules/{rule}/remove', name: 'r', body: {} }],
  [
    '/v1/options',
    { scheduler: 'dynamic', freezeLimitS: 0, autoRebalanceThreshold: 0.25 },
    { path: '/v1/options', name: '', body: { scheduler: 'dynamic', freezeLimitS: 0, autoRebalanceThreshold: 0.25 } },
  ],
  [
    '/v1/nodes/node1/maintenance',
    { enabled: true },
    { path: '/v1/nodes/{node}/maintenance', name: 'node1', body: { enabled: true } },
  ],
  [
    '/v1/nodes/node1/confirm-off',
    { confirmed: true },
    { path: '/v1/nodes/{node}/confirm-off', name: 'node1', body: { confirmed: true } },
  ],
  [
    '/v1/fence-devices',
    { node: 'node1', agent: 'fence_redfish', parameters: { ip: '192.0.2.1' } },
    {
      path: '/v1/fence-devices',
      name: '',
      body: { node: 'node1', level: 1, agent: 'fence_redfish', parameters: { ip: '192.0.2.1' } },
    },
  ],
  [
    '/v1/fence-devices/node1%2F1',
    { level: 2, unset: ['cipher'] },
    { path: '/v1/fence-devices/{device}', name: 'node1/1', body: { level: 2, parameters: {}, unset: ['cipher'] } },
  ],
  ['/v1/fence-devices/node1%2F1/remove', {}, { path: '/v1/fence-devices/{device}/remove', name: 'node1/1', body: {} }],
  [
    '/v1/nodes/node1/fence-validation',
    { level: 1 },
    { path: '/v1/nodes/{node}/fence-validation', name: 'node1', body: { level: 1 } },
  ],
  ['/v1/disarm', { mode: 'ignore' }, { path: '/v1/disarm', name: '', body: { mode: 'ignore' } }],
  ['/v1/arm', {}, { path: '/v1/arm', name: '', body: {} }],
  [
    '/v1/resources/vm:100/remove',
    { purge: true },
    { path: '/v1/resources/{sid}/remove', name: 'vm:100', body: { purge: true } },
  ],
];

t.test('every row of the table of changes has one route', async (t) => {
  t.strictSame(
    allRoutes.flatMap((route) => ('change' in route ? [route.path] : [])),
    changePaths,
  );
});

t.test('every kind of change, and its dry run', async (t) => {
  const fixture = await serve(t);
  const { control } = fixture;
  for (const [path, body, mutation] of allChanges) {
    const dry = await ask(fixture, 'POST', `${path}?dry-run=1`, { body });
    t.match(dry, { status: 200, body: somePreview }, `${path} ${JSON.stringify(dry.body)}`);
    t.same(control.previews.at(-1), mutation, path);
    const before = control.mutations.length;
    const made = await ask(fixture, 'POST', `${path}?dry-run=0`, { body });
    t.match(made, { status: 200, body: { index: before + 1 } }, `${path} ${JSON.stringify(made.body)}`);
    t.same(control.mutations.slice(before), [mutation], path);
  }
  t.equal(control.previews.length, control.mutations.length, 'a dry run changes nothing');
  control.refusal = new HoldfastError('HF_CONFLICT', 'rule r forbids it');
  const refused = await ask(fixture, 'POST', '/v1/resources/100/migrate?dry-run=1', { body: { node: 'node2' } });
  t.match(refused, { status: 409, body: { error: { code: 'HF_CONFLICT', message: 'rule r forbids it' } } });
});

t.test('the answer to a change has the full name of the resource, and warnings', async (t) => {
  const fixture = await serve(t);
  await ask(fixture, 'POST', '/v1/resources', { body: { sid: 'vm:100' } });
  fixture.control.told = { warnings: ['w'], comigrated: ['vm:101'] };
  const moved = await ask(fixture, 'POST', '/v1/resources/100/migrate', { body: { node: 'node2' } });
  t.same(moved.body, { sid: 'vm:100', index: 2, warnings: ['w'], comigrated: ['vm:101'] });
  t.match((await ask(fixture, 'POST', '/v1/nodes/n1/maintenance', { body: { enabled: true } })).body, { node: 'n1' });
  t.match((await ask(fixture, 'GET', '/v1/resources/100')).body, { sid: 'vm:100' });
});

t.test('rules, groups, options, explanations and decisions can be read', async (t) => {
  const fixture = await serve(t);
  for (const [path, body] of allChanges.slice(0, 15)) await ask(fixture, 'POST', path, { body });
  const get = async (path: string) => (await ask(fixture, 'GET', path)).body;
  t.match(await get('/v1/groups'), { groups: [{ name: 'g' }] });
  t.match(await get('/v1/groups/g'), { name: 'g', restricted: true });
  t.match(await get('/v1/rules'), { rules: [{ rule: { id: 'r' }, dropped: null }] });
  t.match(await get('/v1/rules/r'), { rule: { id: 'r', type: 'resource-affinity' } });
  t.match(await get('/v1/options'), { scheduler: 'dynamic', freezeLimitS: 0 });
  t.match(await get('/v1/nodes'), { nodes: healthyReport.nodes });
  t.match(await get('/v1/resources/100/explanation'), { ...someExplanation, sid: 'vm:100' });
  t.match(await get('/v1/decisions'), { decisions: [{ index: 2 }, { index: 1 }] });
  t.same((await get('/v1/decisions?limit=1')).decisions, [
    { index: 2, wallMs: 1_000, text: 'decision 2', sid: null, node: null, by: null },
  ]);
});

t.test('a node without quorum marks its answers, including errors, as possibly out of date', async (t) => {
  const fixture = await serve(t);
  t.notOk((await ask(fixture, 'GET', '/v1/resources/ocf:x')).headers['holdfast-stale']);
  fixture.control.report = { ...healthyReport, leader: null };
  const stale = { 'holdfast-stale': /may be out of date/ };
  t.match(await ask(fixture, 'GET', '/v1/resources/ocf:x/explanation'), { status: 404, headers: stale });
  t.match(await ask(fixture, 'GET', '/v1/rules/x'), { status: 404, headers: stale });
  t.match(await ask(fixture, 'GET', '/v1/rules'), { status: 200, headers: stale });
});

t.test('a rehearsal checks changes in order and makes none of them', async (t) => {
  const fixture = await serve(t);
  const { control } = fixture;
  const rehearse = async (changes: unknown) => ask(fixture, 'POST', '/v1/rehearsal', { body: { changes } });
  const group = { path: '/v1/groups', body: { name: 'g', nodes: [{ name: 'n1' }] } };
  control.told = { warnings: ['n1 is new'], comigrated: [] };
  t.match(await rehearse([group, { path: '/v1/options', body: { scheduler: 'static' } }]), {
    status: 200,
    body: { warnings: [['n1 is new'], ['n1 is new']], refusal: null },
  });
  t.match(control.rehearsed, [
    { path: '/v1/groups', name: '', body: { name: 'g' } },
    { path: '/v1/options', name: '', body: {} },
  ]);
  const bad = { path: '/v1/rules', body: { type: 'location', id: 'r' } };
  t.match((await rehearse([group, bad, group])).body, {
    warnings: [['n1 is new']],
    refusal: { code: 'HF_ARGUMENT', message: /^type must be one of .*, not "location"$/ },
  });
  t.equal(control.rehearsed.length, 3, 'the changes before it are checked');
  t.match((await rehearse([{ path: '/v1/arm', body: {} }])).body, {
    refusal: {
      code: 'HF_ARGUMENT',
      message: 'the path "/v1/arm" must be one of /v1/groups, /v1/resources, /v1/rules, /v1/options',
    },
  });
  control.refusal = new HoldfastError('HF_CONFLICT', 'rule r forbids it');
  t.match((await rehearse([group, bad])).body, { refusal: { code: 'HF_CONFLICT' } }, 'the first refusal is reported');
  control.refusal = null;
  t.match(await rehearse({}), { status: 400, body: { error: { message: /changes must be a list/ } } });
  const long = { path: '/v1/groups', body: { name: 'g', nodes: [{ name: 'n1' }], comment: 'x'.repeat(200_000) } };
  t.match(
    await rehearse([long]),
    { status: 200, body: { refusal: { code: 'HF_ARGUMENT' } } },
    'a rehearsal may be longer than a change',
  );
  t.match(await ask(fixture, 'POST', '/v1/groups', { body: long.body }), { status: 413 });
  fixture.client = { pid: 0, uid: 1000, gid: 1000 };
  t.match(await rehearse([group]), { status: 403 });
  t.same(control.mutations, []);
});

t.test('a shutdown is prepared', async (t) => {
  const fixture = await serve(t);
  const shutdown = (body: object) => ask(fixture, 'POST', '/v1/node/shutdown', { body });
  t.match(await shutdown({ kind: 'reboot' }), { status: 200, body: { prepared: true } });
  t.same(fixture.control.prepared, ['reboot']);
  fixture.control.shutdowns.push(() => Promise.reject(new HoldfastError('HF_BUSY', 'a stop failed')));
  t.match(await shutdown({ kind: 'poweroff' }), { status: 503, body: { error: { message: 'a stop failed' } } });
  t.match(await shutdown({}), {
    status: 400,
    body: { error: { message: /kind is missing: it must be one of "reboot", "poweroff"/ } },
  });
  fixture.client = { pid: 0, uid: 1000, gid: 1000 };
  t.match(await shutdown({ kind: 'reboot' }), { status: 403 });
  t.equal(fixture.control.prepared.length, 2);
  const { control } = fixture;
  control.shutdowns.push(() => new Promise(() => undefined));
  t.same(
    await prepareShutdown(control, { kind: 'reboot' }, 20),
    { prepared: false },
    'it answers in time even if the preparation takes longer',
  );
  t.same(await prepareShutdown(control, { kind: 'reboot' }, 20_000), { prepared: true }, 'the client asks again');
});

t.test('malformed requests', async (t) => {
  const fixture = await serve(t);
  const many = Object.fromEntries(Array.from({ length: 65 }, (_, at) => [`p${at}`, '']));
  const add = (changes: object) => ['POST', '/v1/resources', { body: { ...web, ...changes } }] as const;
  const set = (body: object) => ['POST', '/v1/resources/ocf:web', { body }] as const;
  const post = (path: string, body: object) => ['POST', `/v1/${path}`, { body }] as const;
  const raw = (raw: string | Buffer, type?: string) =>
    ['POST', '/v1/resources', { raw, ...(type === undefined ? {} : { type }) }] as const;
  const cases: readonly (readonly [readonly [string, string, Sent?], number, RegExp])[] = [
    [['GET', '/v1/statsu'], 404, /no path "\/v1\/statsu": did you mean \/v1\/status\?/],
    [['GET', '/'], 404, /GET \/v1 lists/],
    [['DELETE', '/v1/status'], 405, /supports GET, HEAD, not DELETE/],
    [['GET', '/v1/resources/ocf:web/remove'], 405, /supports POST, not GET/],
    [['GET', '/v1/status?x=1'], 400, /has no query parameter/],
    [['GET', '/v1/resources/ocf:web'], 404, /no resource ocf:web/],
    [
      ['GET', '/v1/resources/'],
      400,
      /the name of the resource must be written TYPE:NAME, .*, not "": 'holdfast config' lists all resources$/,
    ],
    [['GET', '/v1/resources/%zz'], 400, /hexadecimal/],
    [['GET', `/v1/resources/ocf:${'w'.repeat(65)}`], 400, /must be written TYPE:NAME/],
    [
      ['POST', '/v1/resources/%2e%2e%2fx/remove'],
      400,
      /must be written TYPE:NAME, .*, not "\.\.\/x": 'holdfast config' lists all resources$/,
    ],
    [
      ['POST', '/v1/resources/ocf:web/enable', { body: { now: true } }],
      400,
      /unknown field "now": the body must be empty/,
    ],
    [set({ commment: 'x' }), 400, /unknown field "commment": did you mean "comment"\?/],
    [set({}), 400, /no change to ocf:web was requested/],
    [set({ unset: 'ip' }), 400, /unset must be a list/],
    [set({ unset: ['a b'] }), 400, /unset\[0\] must consist of/],
    [set({ unset: ['ip'], parameters: { ip: 'x' } }), 400, /"ip" cannot be both set and unset/],
    [set({ unset: ['comment'], comment: 'x' }), 400, /"comment" cannot be both set and unset/],
    [add({ sid: '_web' }), 400, /sid must be written TYPE:NAME/],
    [add({ sid: 'ocf:w\n' }), 400, /sid must be written TYPE:NAME/],
    [add({ agent: 'heartbeat:IPaddr2' }), 400, /agent must be written ocf:PROVIDER:TYPE/],
    [add({ agent: 'ocf:..:IPaddr2' }), 400, /agent must be written ocf:PROVIDER:TYPE/],
    [add({ state: 'on' }), 400, /state must be one of "started"/],
    [add({ sid: '../100' }), 400, /sid must be written TYPE:NAME, .*, not "\.\.\/100": begin with the type, /],
    [add({ priority: 2_000 }), 400, /priority must be an integer from -1000 to 1000, not 2000$/],
    [
      ['POST', '/v1/groups', { body: { name: 'g', nodes: [{ name: 'n1' }, { name: 'n2' }, { name: 'n1' }] } }],
      400,
      /nodes must not contain n1 twice$/,
    ],
    [add({ node: 'a b' }), 400, /node must consist of/],
    [add({ group: 'constructor' }), 400, /group must consist of/],
    [add({ requires: ['a b'] }), 400, /requires\[0\] must be written TYPE:NAME/],
    [add({ priority: 1_001 }), 400, /priority must be an integer from -1000 to 1000/],
    [add({ probe: 'tcp:192.0.2.7' }), 400, /probe must be tcp:IP:PORT, .*, not "tcp:192.0.2.7"$/],
    [add({ cpus: -0.5 }), 400, /cpus must be a number from 0 to 4096/],
    [add({ failback: 1 }), 400, /failback must be true or false/],
    [post('resources/ocf:web/stop', { timeoutS: 86_401 }), 400, /timeoutS must be an integer from 0 to 86400/],
    [post('resources/ocf:web/migrate', {}), 400, /node is missing/],
    [post('groups', { name: '9' }), 400, /name must consist of/],
    [post('groups', { name: 'g', nodes: ['n1'] }), 400, /nodes\[0\] must be an object with "name" and "priority"/],
    [post('groups', { name: 'g', nodes: [{ name: 'n1', prio: 1 }] }), 400, /nodes\[0\] has an unknown field "prio"/],
    [
      post('groups', { name: 'g', nodes: [{ name: 'n1', priority: -1 }] }),
      400,
      /^the priority of n1 must be an integer from 0 to \d+, not -1$/,
    ],
    [post('groups/g', {}), 400, /no change to group g was requested/],
    [post('groups/g', { comment: 'x', unset: ['comment'] }), 400, /"comment" cannot be both set and unset/],
    [post('groups/constructor', { comment: 'x' }), 400, /the name of the group must consist of .*, not "constructor"/],
    [post('rules', { id: 'r' }), 400, /type is missing: it must be one of "node-affinity", "resource-affinity"/],
    [post('rules/r', { affinity: 'both' }), 400, /affinity must be one of "positive", "negative"/],
    [post('rules/r', { resources: Array(1_001).fill('vm:1') }), 400, /resources must have at most 1000 items/],
    [post('options', {}), 400, /no change to the cluster options was requested/],
    [
      post('options', { shutdown_policy: 'freeze' }),
      400,
      /unknown field "shutdown_policy": did you mean "shutdownPolicy"/,
    ],
    [post('options', { autoRebalanceMargin: 1.5 }), 400, /autoRebalanceMargin must be a number from 0 to 1/],
    [post('nodes/node1/maintenance', {}), 400, /enabled is missing: it must be true or false/],
    [
      post('nodes/%2f/maintenance', { enabled: true }),
      400,
      /the name of the node must consist of .*, not "\/": 'holdfast status' lists all nodes$/,
    ],
    [post('nodes/node1/confirm-off', {}), 400, /will run twice and damage their data/],
    [
      post('nodes/node1/confirm-off', { confirmed: false }),
      400,
      /check that it is powered off, then send "confirmed": true/,
    ],
    [post('disarm', {}), 400, /mode is missing: it must be one of "freeze", "ignore"/],
    [post('arm?dry-run=2', {}), 400, /dry-run must be 0 or 1, not "2"/],
    [post('arm?dry-run=1&dry-run=1', {}), 400, /dry-run is given twice/],
    [post('arm?dryrun=1', {}), 400, /no query parameter "dryrun": it has only dry-run/],
    [post('node/shutdown?dry-run=1', { kind: 'reboot' }), 400, /has no query parameter/],
    [['GET', '/v1/decisions?limit=0'], 400, /limit must be an integer from 1 to 1000/],
    [['GET', '/v1/decisions?limit=x'], 400, /limit must be an integer/],
    [['GET', '/v1/groups/h'], 404, /no group h/],
    [['GET', '/v1/rules/q'], 404, /no rule q/],
    [['GET', '/v1/resources/100/explanation'], 404, /no resource 100/],
    [add({ maxRestart: 101 }), 400, /maxRestart must be an integer from 0 to 100/],
    [add({ maxRestart: '1' }), 400, /maxRestart must be an integer/],
    [add({ maxRestart: 0.5 }), 400, /maxRestart must be an integer/],
    [add({ comment: 'é'.repeat(2_049) }), 400, /comment must be at most 4096 bytes/],
    [add({ parameters: ['ip'] }), 400, /parameters must be an object/],
    [add({ parameters: { '1st': 'x' } }), 400, /the name of the parameter "1st" must consist of/],
    [add({ parameters: { ip: 1 } }), 400, /the parameter "ip" must be a string/],
    [add({ parameters: { ip: 'a\0b' } }), 400, /the parameter "ip" must not contain NUL/],
    [add({ parameters: { ip: '\ud800' } }), 400, /unpaired surrogates/],
    [add({ parameters: { ip: 'x'.repeat(4_097) } }), 400, /the parameter "ip" must be at most 4096 bytes/],
    [add({ parameters: many }), 400, /parameters must have at most 64 items/],
    [raw('[]'), 400, /must be a JSON object/],
    [raw('null'), 400, /must be a JSON object/],
    [raw('{"sid": '), 400, /is not valid JSON/],
    [raw(`${'['.repeat(60_000)}${']'.repeat(60_000)}`), 400, /nested more than 32 levels/],
    [raw(Buffer.from([0x22, 0xff, 0x22])), 400, /is not valid JSON/],
    [raw('sid=ocf:web', 'application/x-www-form-urlencoded'), 415, /content-type: application\/json/],
    [raw('x'.repeat(131_073)), 413, /longer than 131072 bytes/],
  ];
  for (const [[method, path, sent], status, message] of cases) {
    const reply = await ask(fixture, method, path, sent);
    const code = status === 404 ? 'HF_NOT_FOUND' : 'HF_ARGUMENT';
    t.match(reply, { status, body: { error: { code, message } } }, `${method} ${path} ${message}`);
  }
  t.same(fixture.control.mutations, [], 'nothing reached the agent');
  t.equal((await ask(fixture, 'PUT', '/v1/resources')).headers.allow, 'GET, HEAD, POST');
});

t.test('a chunked body has the same limit', async (t) => {
  const fixture = await serve(t);
  const chunk = `8000\r\n${' '.repeat(0x8000)}\r\n`;
  const header = 'POST /v1/resources HTTP/1.1\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n';
  t.match(await sendRaw(fixture.socketPath, `${header}${chunk.repeat(5)}`), /^HTTP\/1.1 413 .*"HF_ARGUMENT"/s);
});

t.test('errors of the agent keep their codes', async (t) => {
  const fixture = await serve(t);
  const statuses = {
    HF_AGENT: 400,
    HF_EXISTS: 409,
    HF_CONFLICT: 409,
    HF_NO_QUORUM: 503,
    HF_BUSY: 503,
    HF_OUTCOME_UNKNOWN: 504,
  } as const;
  for (const code of Object.keys(statuses) as (keyof typeof statuses)[]) {
    fixture.control.refusal = new HoldfastError(code, 'for a reason');
    const reply = await ask(fixture, 'POST', '/v1/resources', { body: web });
    t.match(reply, { status: statuses[code], body: { error: { code, message: 'for a reason' } } });
  }
  t.same(fixture.logged, [], 'which is not logged as a bug');
});

t.test('the text of an unexpected error stays in the log', async (t) => {
  const fixture = await serve(t);
  fixture.control.refusal = new TypeError('secret');
  const change = await ask(fixture, 'POST', '/v1/resources', { body: web });
  t.match(change, {
    status: 504,
    body: { error: { code: 'HF_OUTCOME_UNKNOWN', message: /may or may not have been made/ } },
  });
  t.notMatch(change.body.error?.message, /secret/);
  fixture.control.status = () => {
    throw new TypeError('secret');
  };
  const read = await ask(fixture, 'GET', '/v1/status');
  t.match(read, { status: 500, body: { error: { code: 'HF_INTERNAL' } } });
  t.notMatch(read.body.error?.message, /secret/);
  t.equal(fixture.logged.length, 2);
});

t.test('a failed assertion still ends the agent', async (t) => {
  const fixture = await serve(t);
  const broken = new AssertionError('the commit index went back');
  fixture.control.status = () => {
    throw broken;
  };
  const thrown = new Promise((resolve) => process.setUncaughtExceptionCaptureCallback(resolve));
  t.match(await ask(fixture, 'GET', '/v1/status'), { status: 500, body: { error: { code: 'HF_INTERNAL' } } });
  t.equal(await thrown, broken);
  process.setUncaughtExceptionCaptureCallback(null);
});

t.test('root and the admin group may make changes', async (t) => {
  const status = (uid: number, groups: string) =>
    `Name:\tx\nUid:\t1\t${uid}\t1\t1\nGroups:\t${groups}\nGid:\t5\t5\t5\t5\n`;
  const client = { pid: 42, uid: 1000, gid: 1000 };
  const never = () => {
    throw new Error('the process need not be read');
  };
  t.ok(mayChange({ ...client, uid: 0 }, undefined, never), 'root');
  t.notOk(mayChange(client, undefined, never), 'others, without an admin group');
  t.ok(mayChange({ ...client, gid: 7 }, 7, never), 'the group itself');
  t.ok(
    mayChange(client, 7, () => status(1000, '5 7 9 ')),
    'a supplementary group',
  );
  t.notOk(
    mayChange(client, 7, () => status(1000, '5 77 9 ')),
    'other groups',
  );
  t.notOk(
    mayChange(client, 7, () => status(1000, '')),
    'no groups',
  );
  t.notOk(
    mayChange(client, 7, () => status(1001, '7')),
    'the pid belongs to another user now',
  );
  t.notOk(
    mayChange(client, 7, () => null),
    'the process is gone',
  );
  t.notOk(mayChange({ ...client, pid: 0 }, 7, never), 'a process of another pid namespace');
});

t.test('other users may only read', async (t) => {
  const fixture = await serve(t, 7);
  fixture.client = { pid: 0, uid: 1000, gid: 1000 };
  t.equal((await ask(fixture, 'GET', '/v1/status')).status, 200);
  const reply = await ask(fixture, 'POST', '/v1/resources', { body: web });
  t.match(reply, { status: 403, body: { error: { code: 'HF_FORBIDDEN' } } });
  t.equal(
    (await ask(fixture, 'POST', '/v1/resources?dry-run=1', { body: web })).status,
    403,
    'not even make a dry run',
  );
  t.same([...fixture.control.mutations, ...fixture.control.previews], []);
  fixture.client = { pid: 0, uid: 1000, gid: 7 };
  fixture.adminGid = undefined;
  t.equal((await ask(fixture, 'POST', '/v1/resources', { body: web })).status, 403, 'the group is not found yet');
  fixture.adminGid = 7;
  t.equal((await ask(fixture, 'POST', '/v1/resources', { body: web })).status, 200, 'the admin group');
});

t.test('a client that cannot be identified may only read', async (t) => {
  const fixture = await serve(t);
  Object.defineProperty(fixture, 'client', {
    get: () => {
      throw new Error('ENOTCONN');
    },
  });
  t.equal((await ask(fixture, 'GET', '/v1/status')).status, 200);
  t.equal((await ask(fixture, 'POST', '/v1/resources', { body: web })).status, 403);
});

/** A stand-in for a response. Its backlog shrinks only when the test says so. */
class Listener {
  text = '';
  destroyed = false;
  writableLength = 0;
  #onClose: () => void = () => undefined;

  once(_event: string, listener: () => void): void {
    this.#onClose = listener;
  }
  writeHead(): void {}
  write(text: string): void {
    this.text += text;
    this.writableLength += text.length;
  }
  end(): void {
    this.destroyed = true;
  }
  destroy(): void {
    this.destroyed = true;
    this.#onClose();
  }
}

t.test('events', async (t) => {
  const fixture = await serve(t);
  const received = new Promise<string>((resolve) => {
    let text = '';
    const socket = createConnection(fixture.socketPath);
    socket.on('data', (chunk) => {
      text += chunk;
      if (text.includes('data:')) socket.destroy();
    });
    socket.once('close', () => resolve(text));
    socket.write('GET /v1/events HTTP/1.1\r\n\r\n');
  });
  while (fixture.control.listeners === 0) await sleep(5);
  fixture.control.emit(event);
  const text = await received;
  t.match(text, /content-type: text\/event-stream/);
  t.ok(text.includes(`event: lease\ndata: ${JSON.stringify(event)}\n\n`));
  const left = Date.now();
  while (fixture.control.listeners > 0) await sleep(5);
  t.ok(Date.now() - left < 5_000, 'the subscription ends with the last client, not with the next keep-alive');
});

t.test('the backlog of event subscribers is limited', async (t) => {
  const control = new FakeAgentControl();
  const limits = { backlogBytes: 400, keepAliveMs: 20 } as const;
  const jobs: (() => void)[] = [];
  const stream = createEventStream(control, (job) => void jobs.push(job), limits as never);
  const [slow, quick, third] = [new Listener(), new Listener(), new Listener()];
  stream.attach(slow as never, true);
  stream.attach(quick as never, true);
  t.equal(control.listeners, 1, 'one subscription for all');
  for (let sent = 0; sent < 10; sent += 1) {
    quick.writableLength = 0;
    const before = quick.text;
    control.emit(event);
    t.equal(quick.text, before, 'the agent does not wait for the clients');
    jobs.pop()?.();
  }
  t.ok(slow.destroyed, 'the client that does not read is disconnected');
  t.ok(slow.writableLength <= limits.backlogBytes);
  t.equal(quick.text.split('event: lease').length - 1, 10, 'the other gets all events');
  quick.writableLength = 0;
  while (!quick.text.includes(': keep-alive')) {
    await sleep(5);
    jobs.pop()?.();
  }
  stream.attach(third as never, true);
  stream.close();
  t.ok(quick.destroyed && third.destroyed);
  t.equal(control.listeners, 0);
});

t.test('a client on the socket that does not read events is disconnected', async (t) => {
  const fixture = await serve(t);
  const socket = createConnection(fixture.socketPath);
  socket.write('GET /v1/events HTTP/1.1\r\n\r\n');
  socket.pause();
  while (fixture.control.listeners === 0) await sleep(5);
  const large = { ...event, text: 'x'.repeat(10_000) };
  let sent = 0;
  for (; fixture.control.listeners > 0 && sent < 1_000; sent += 1) {
    fixture.control.emit(large);
    await sleep(0);
  }
  t.ok(sent < 200, `disconnected after ${sent} events of 10 kB`);
  socket.destroy();
});

t.test('a client that half-closes its socket with unread events does not crash the agent', async (t) => {
  const fixture = await serve(t);
  const socket = createConnection(fixture.socketPath).pause();
  socket.write('GET /v1/events HTTP/1.1\r\n\r\n');
  while (fixture.control.listeners === 0) await sleep(5);
  const large = { ...event, text: 'x'.repeat(10_000) };
  // More than the kernel buffers for the client, and less than the backlog at which the agent disconnects it.
  for (let sent = 0; sent < 30; sent += 1) {
    fixture.control.emit(large);
    await sleep(0);
  }
  t.equal(fixture.control.listeners, 1, 'the client is still connected');
  socket.end();
  while (fixture.control.listeners > 0) {
    fixture.control.emit(event);
    await sleep(5);
  }
  t.equal((await ask(fixture, 'GET', '/v1/status')).status, 200);
  socket.destroy();
});

t.test('event streams cannot take the last connections, and other users cannot take the last streams', async (t) => {
  const fixture = await serve(t);
  const sockets: Socket[] = [];
  const open = async (uid: number, count: number): Promise<number> => {
    fixture.client = { pid: 0, uid, gid: uid };
    let accepted = 0;
    for (let left = count; left > 0; left--) {
      const socket = createConnection(fixture.socketPath);
      socket.write('GET /v1/events HTTP/1.1\r\nconnection: close\r\n\r\n');
      const answer = String(await new Promise((resolve) => socket.once('data', resolve)));
      if (answer.startsWith('HTTP/1.1 200')) accepted++;
      sockets.push(socket);
    }
    return accepted;
  };
  t.equal((await open(1000, 60)) + (await open(1001, 20)), serverLimits.streamsOfOthers);
  t.equal(await open(0, 50), serverLimits.streams - serverLimits.streamsOfOthers);
  t.match(await ask(fixture, 'GET', '/v1/events'), { status: 503, body: { error: { code: 'HF_BUSY' } } });
  t.equal((await ask(fixture, 'GET', '/v1/status')).status, 200);
  for (const socket of sockets) socket.destroy();
});

t.test('a body that is nested too deeply is refused, and brackets in strings do not count', async (t) => {
  const fixture = await serve(t);
  const nested = `{"configuration":{"rules":{"r":{"resources":${'['.repeat(60_000)}${']'.repeat(60_000)}}}}}`;
  t.match(await ask(fixture, 'POST', '/v1/configuration/preview', { raw: nested }), {
    status: 400,
    body: { error: { code: 'HF_ARGUMENT', message: /nested more than 32 levels/ } },
  });
  const comment = `\\"${'['.repeat(100)}`;
  t.equal((await ask(fixture, 'POST', '/v1/resources', { body: { sid: 'vm:1', comment } })).status, 200);
});

t.test('connections are limited, and other users cannot lock root out', async (t) => {
  const fixture = await serve(t);
  const sockets: Socket[] = [];
  const occupy = async (uid: number, count: number) => {
    fixture.client = { pid: 0, uid, gid: 1000 };
    const more = Array.from({ length: count }, () => createConnection(fixture.socketPath));
    await Promise.all(more.map((socket) => new Promise((resolve) => socket.once('connect', resolve))));
    // Once the last connection has an answer, the server has accepted all of them.
    more.at(-1)?.write('GET /v1 HTTP/1.1\r\n\r\n');
    await new Promise((resolve) => more.at(-1)?.once('data', resolve));
    sockets.push(...more);
  };
  await occupy(1000, serverLimits.servedOfOne);
  const refused = /^HTTP\/1.1 503 .*HF_BUSY.*because user 1000 already has 64 connections/s;
  t.match(await sendRaw(fixture.socketPath, 'GET /v1 HTTP/1.1\r\n\r\n'), refused);
  await occupy(1001, serverLimits.servedOfOthers - serverLimits.servedOfOne);
  t.match(await sendRaw(fixture.socketPath, 'GET /v1 HTTP/1.1\r\n\r\n'), /^HTTP\/1.1 503 .*HF_BUSY/s);
  // Clients that disconnect without reading the refusal: their connections fail, and that must not crash the agent.
  for (let round = 0; round < 10; round++) {
    const rude = createConnection(fixture.socketPath).pause();
    await new Promise((resolve) => rude.once('connect', resolve));
    await sleep(round);
    rude.destroy();
  }
  fixture.client = root;
  t.equal((await ask(fixture, 'GET', '/v1/status')).status, 200, 'root still gets in');
  for (const socket of sockets) socket.destroy();
});

t.test(
  'the same request gets the same answer until the agent handles an event or a client changes something',
  async (t) => {
    const fixture = await serve(t);
    const { control } = fixture;
    let built = 0;
    control.status = () => ({ ...healthyReport, epoch: ++built });
    control.isChanging = false;
    const epoch = async () => (await ask(fixture, 'GET', '/v1/status')).body.epoch;
    t.same([await epoch(), await epoch()], [1, 1]);
    await ask(fixture, 'POST', '/v1/arm');
    t.equal(await epoch(), 2);
    control.isChanging = true;
    t.same([await epoch(), await epoch()], [3, 4]);
  },
);

t.test('a user with too many unread answers gets no more of them', async (t) => {
  const fixture = await serve(t);
  const stranger = { pid: 0, uid: 1000, gid: 1000 };
  fixture.client = stranger;
  fixture.control.report = { ...healthyReport, version: 'x'.repeat(serverLimits.unreadBytes / 2) };
  const sockets = [1, 2, 3].map(() => createConnection(fixture.socketPath).pause());
  for (const socket of sockets) socket.write('GET /v1/status HTTP/1.1\r\n\r\n');
  const status = async () => (await ask(fixture, 'GET', '/v1/options')).status;
  while ((await status()) !== 503) await sleep(20);
  fixture.client = { ...stranger, uid: 1001 };
  t.equal(await status(), 200, 'other users are served');
  fixture.client = stranger;
  for (const socket of sockets) socket.destroy();
  while ((await status()) !== 200) await sleep(20);
  t.pass('and so is he, once the answers are gone');
});

t.test('only privileged clients see parameter values', async (t) => {
  const fixture = await serve(t, 7);
  await ask(fixture, 'POST', '/v1/resources', { body: { ...web, parameters: { password: 'secret' } } });
  fixture.control.isChanging = false;
  const values = async (uid: number, gid: number) => {
    fixture.client = { pid: 0, uid, gid };
    const all = (await ask(fixture, 'GET', '/v1/resources')).body.resources;
    return [(await ask(fixture, 'GET', '/v1/resources/ocf:web')).body, ...(all as Reply['body'][])].map(
      ({ parameters }) => parameters,
    );
  };
  const seen = [{ password: 'secret' }, { password: 'secret' }];
  t.same(await values(0, 0), seen);
  t.same(await values(1000, 1000), [{ password: null }, { password: null }]);
  t.same(await values(1000, 7), seen, 'the admin group');
});

t.test('changes in progress are limited', async (t) => {
  const fixture = await serve(t);
  fixture.control.stuck = true;
  const waiting = Array.from({ length: serverLimits.mutations }, () =>
    ask(fixture, 'POST', '/v1/resources/ocf:web/remove').catch(() => null),
  );
  while (fixture.control.mutations.length < serverLimits.mutations) await sleep(5);
  const reply = await ask(fixture, 'POST', '/v1/resources/ocf:web/remove');
  t.match(reply, { status: 503, body: { error: { code: 'HF_BUSY', message: /nothing was done/ } } });
  t.equal(waiting.length, fixture.control.mutations.length);
});

t.test('a header that never ends is answered in time', async (t) => {
  const fixture = await serve(t);
  const before = Date.now();
  const answer = await sendRaw(fixture.socketPath, 'GET /v1/status HTTP/1.1\r\nX: ');
  t.match(answer, /^HTTP\/1.1 408 .*HF_ARGUMENT/s);
  t.ok(Date.now() - before < serverLimits.headersMs + 3_000, 'Node checks the limit once per second');
});

t.test('thousands of requests in one write do not delay the agent', async (t) => {
  const fixture = await serve(t);
  let served = 0;
  fixture.control.status = () => {
    served += 1;
    return healthyReport;
  };
  const flood = 'GET /v1/status HTTP/1.1\r\n\r\n'.repeat(5_000);
  const delay = monitorEventLoopDelay({ resolution: 10 });
  delay.enable();
  const answers = await Promise.all(Array.from({ length: 50 }, () => sendRaw(fixture.socketPath, flood)));
  delay.disable();
  t.equal(served, 50, 'one for each connection');
  t.ok(answers.every((answer) => answer.startsWith('HTTP/1.1 200 ')));
  // Far less than a lease, even on a busy host.
  t.ok(delay.max / 1e6 < 5_000, `the longest delay was ${Math.round(delay.max / 1e6)} ms`);
});

t.test("a dead agent's socket is replaced, but never a live agent's", async (t) => {
  const fixture = await serve(t);
  const log = { warn: () => undefined, error: () => undefined };
  const options = { control: new FakeAgentControl(), clientCredentials: () => root, log };
  const second = createStatusServer({ ...options, socketPath: fixture.socketPath });
  await t.rejects(second.listen(), {
    code: 'HF_EXISTS',
    message: /another holdfastd is listening on .*holdfast\.sock/,
  });
  t.equal((await ask(fixture, 'GET', '/v1/status')).status, 200, 'the first one is unharmed');

  const directory = mkdtempSync(join(tmpdir(), 'holdfast-api-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const stale = join(directory, 's');
  await new Promise<void>((resolve) => {
    // Node removes the socket when the server closes. The link remains, as after a crash.
    const dead = createServer().listen(join(directory, 'dead'), async () => {
      const { linkSync } = await import('node:fs');
      linkSync(join(directory, 'dead'), stale);
      dead.close(() => resolve());
    });
  });
  const third = createStatusServer({ ...options, socketPath: stale });
  await third.listen();
  t.equal((await ask({ ...fixture, socketPath: stale }, 'GET', '/v1/status')).status, 200);
  await third.close();

  const file = join(directory, 'file');
  writeFileSync(file, 'precious');
  await t.rejects(createStatusServer({ ...options, socketPath: file }).listen(), {
    message: /exists and is not a socket/,
  });
  t.ok(statSync(file).size > 0, 'another file is left alone');
  const long = join(directory, 'x'.repeat(108));
  await t.rejects(createStatusServer({ ...options, socketPath: long }).listen(), { code: 'HF_CONFIG' });
  const below = join(file, 's');
  await t.rejects(createStatusServer({ ...options, socketPath: below }).listen(), {
    message: /cannot listen on .* \(EEXIST\): check its directory/,
  });
});

t.test('3000 random and mutated requests', async (t) => {
  const fixture = await serve(t);
  const outcome = await sendHostileRequests(fixture.socketPath, 3_000, 20_250_101);
  t.same(outcome.violations, []);
  t.equal(outcome.sent, 3_000);
  for (const status of [200, 400, 404, 405, 413, 415, 417, 431])
    t.ok(outcome.answers[status], `some are answered ${status}`);
  const reached = new Set([...fixture.control.mutations, ...fixture.control.previews].map((mutation) => mutation.path));
  t.same([...reached].sort(), [...new Set(allChanges.map(([, , mutation]) => mutation.path))].sort(), 'every change');
  t.notOk(outcome.answers[500], 'no request found a bug');
  t.notOk(outcome.answers[503], 'no request was refused because of the ones before');
  t.same(fixture.logged, []);
  t.same((await ask(fixture, 'GET', '/v1/status')).body, healthyReport, 'the agent is unharmed');
});

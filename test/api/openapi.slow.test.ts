/** The OpenAPI document against the requests and answers of real agents in a simulated cluster. */

import t, { type Test } from 'tap';
import * as z from 'zod';
import { examples } from '../../src/api/examples.js';
import { routes } from '../../src/api/route-table.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

type Content = Readonly<Record<string, { readonly schema: object }>>;

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: object };
}

interface Operation {
  readonly operationId: string;
  readonly requestBody?: { readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly content: Content }>>;
}

const cluster = await ServedCluster.start(t, checkingDrivers, 1, { options: { fenceBoundMs: 60_000 } });
const document = (await cluster.ask('GET', '/v1/openapi.json')).body as Document;

/** The document allows fields that later releases may add. This refuses them, so that none is missing from it. */
function problemsOf(content: Content | undefined, value: unknown): unknown {
  const closed = (_: string, part: unknown) =>
    typeof part === 'object' && part !== null && 'required' in part && 'properties' in part
      ? { additionalProperties: false, ...part }
      : part;
  const [{ schema = { not: {} } } = {}] = Object.values(content ?? {});
  const text = JSON.stringify({ ...schema, $defs: document.components.schemas }, closed);
  const result = z.fromJSONSchema(JSON.parse(text.replaceAll('#/components/schemas/', '#/$defs/'))).safeParse(value);
  return result.error?.issues.slice(0, 3) ?? [];
}

const names: Readonly<Record<string, string>> = {
  sid: 'ocf:web',
  group: 'front',
  rule: 'home',
  node: 'node2',
  agent: 'Dummy',
};
const answered = new Set<string>();

/** Returns the HTTP status. */
async function check(t: Test, method: 'GET' | 'POST', pattern: string, body?: object, query = ''): Promise<number> {
  const operation = document.paths[pattern]?.[method.toLowerCase()];
  const title = `${method} ${pattern}${query}`;
  if (body) t.strictSame(problemsOf(operation?.requestBody?.content, body), [], `the request ${title}`);
  const path = pattern.replace(/\{(\w+)\}/, (_, kind: string) => names[kind] ?? '');
  const { status, body: answer } = await cluster.ask(method, path + query, body);
  const response = operation?.responses[status] ?? operation?.responses.default;
  t.strictSame(problemsOf(response?.content, answer), [], `${status} to ${title}`);
  if (status === 200) answered.add(`${method} ${pattern}`);
  return status;
}

async function readAll(t: Test): Promise<void> {
  for (const route of routes) if (route.method === 'GET' && !('events' in route)) await check(t, 'GET', route.path);
}

t.test('each route has an operation', async (t) => {
  const operations = Object.values(document.paths).flatMap((path) => Object.values(path));
  t.equal(new Set(operations.map(({ operationId }) => operationId)).size, routes.length);
});

t.test('requests and answers fit their schemas', async (t) => {
  const nodes = [{ name: 'node2' }, { name: 'node3', priority: 1 }];
  const changes = [{ path: '/v1/options', body: { maxWorkers: 2 } }];
  for (const [path, body] of [
    ['/v1/groups', { name: 'front', nodes }],
    ['/v1/resources', { sid: 'ocf:web', agent: 'Dummy', maxRestart: 2 }],
    ['/v1/rules', { id: 'home', type: 'node-affinity', resources: ['ocf:web'], nodes }],
    ['/v1/resources/{sid}', { comment: 'shop' }],
    ['/v1/options', { maxWorkers: 3 }],
    ['/v1/nodes/{node}/maintenance', { enabled: true }],
  ] as const) {
    t.equal(await check(t, 'POST', path, body, '?dry-run=1'), 200);
    t.equal(await check(t, 'POST', path, body), 200);
  }
  await cluster.world.runFor(20_000);
  await readAll(t);
  for (const [path, body] of [
    ['/v1/check', { sid: 'ocf:web' }],
    ['/v1/balance', {}],
    ['/v1/fence-check', {}],
    ['/v1/preview', { changes }],
    ['/v1/rehearsal', { changes }],
    ['/v1/node/shutdown/preview', { kind: 'reboot' }],
    ['/v1/incidents/acknowledge', {}],
    ['/v1/configuration/preview', { configuration: { format: 1, options: { max_workers: 2 } } }],
  ] as const)
    t.equal(await check(t, 'POST', path, body), 200, path);
  t.equal(await check(t, 'POST', '/v1/resources', { sid: 'ocf:web', agent: 'Dummy', maxRestart: 3 }), 409);
});

t.test('an export fits the schema of a configuration', async (t) => {
  const { configuration } = (await cluster.ask('GET', '/v1/configuration')).body as { configuration: object };
  t.equal(await check(t, 'POST', '/v1/configuration/preview', { configuration }), 200);
  const { content } = document.paths['/v1/configuration/preview']?.post?.requestBody ?? {};
  t.notSame(problemsOf(content, { configuration: { resources: { 'ocf:web': { colour: 1 } } } }), []);
});

t.test('the examples are accepted', async (t) => {
  const fresh = await ServedCluster.start(t, checkingDrivers);
  for (const [pattern, example] of Object.entries(examples)) {
    const { content } = document.paths[pattern]?.post?.requestBody ?? {};
    t.match(content, { 'application/json': { example } });
    t.strictSame(problemsOf(content, example), []);
    const { status, body } = await fresh.ask(
      'POST',
      pattern.replace(/\{(\w+)\}/, (_, kind: string) => names[kind] ?? ''),
      example,
    );
    t.match({ status, errors: [], ...Object(body) }, { status: 200, errors: { length: 0 } }, pattern);
    await fresh.world.runFor(10_000);
  }
});

t.test('answers also fit during a failover, after it, and without quorum', async (t) => {
  cluster.world.node(3).powerOff();
  for (const waitMs of [8_000, 90_000]) {
    await cluster.world.runFor(waitMs);
    await readAll(t);
  }
  cluster.world.node(2).powerOff();
  await cluster.world.runFor(20_000);
  await readAll(t);

  const unanswered = routes.filter(({ method, path }) => method === 'GET' && !answered.has(`GET ${path}`));
  t.strictSame(
    unanswered.map(({ path }) => path),
    [
      '/v1/events',
      '/v1/resources/{sid}/definition',
      '/v1/agents/{agent}',
      '/v1/nodes/{node}/resets',
      '/v1/nodes/{node}/history',
      '/v1/proxmox',
    ],
    'only these need what the simulator lacks',
  );
  t.notSame(
    problemsOf(document.paths['/v1/status']?.get?.responses[200]?.content, {}),
    [],
    'a wrong answer is noticed',
  );
});

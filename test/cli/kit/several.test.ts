/** Commands for several resources, and the filters of `status`. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { AgentClient } from '../../../src/cli/kit/agent-client.js';
import { terminal } from '../../../src/cli/kit/question.js';
import { HoldfastError } from '../../../src/core/errors.js';
import type { ServiceStatus } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast as run } from '../../fixtures/agent/run-holdfast.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-several-'));
const socketPath = join(directory, 'holdfast.sock');
const control = new FakeAgentControl();
const log = { warn: () => undefined, error: () => undefined };
const client = { pid: process.pid, uid: 0, gid: 0 };
const server = createStatusServer({ socketPath, control, clientCredentials: () => client, log });
await server.listen();
process.env.HOLDFAST_SOCKET = socketPath;

t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

const [plain] = healthyReport.services;
const service = (sid: string, changes: Partial<ServiceStatus> = {}): ServiceStatus => {
  if (plain === undefined) throw new Error('the report has no resource');
  return { ...plain, sid, ...changes };
};
const broken = { state: 'error', running: false, detail: 'it does not start' };
const services = [
  service('ocf:app1', { node: 'node2' }),
  service('ocf:app2', { ...broken, node: 'node1' }),
  service('ocf:app10'),
  service('ocf:db', { node: null, state: 'stopped', requested: 'stopped', running: false }),
  service('unit:db'),
];
control.report = { ...healthyReport, services };
for (const { sid } of services) await control.mutate({ path: '/v1/resources', name: '', body: { sid } });

t.beforeEach(() => {
  control.mutations.length = 0;
  control.previews.length = 0;
  control.refused.clear();
  terminal.input = process.stdin;
});

/** Answers the next prompt as a user at a terminal would. */
function answer(text: string): void {
  const input = Object.assign(new PassThrough(), { isTTY: true });
  input.end(text);
  terminal.input = input;
}

const stopped = (): string[] =>
  control.mutations.flatMap((each) => (each.path === '/v1/resources/{sid}/stop' ? each.name : []));

t.test('several names and patterns select the matching resources, each once', async (t) => {
  const cases: readonly (readonly [string, readonly string[]])[] = [
    ['ocf:app*', ['ocf:app1', 'ocf:app2', 'ocf:app10']],
    ['app?', ['ocf:app1', 'ocf:app2']],
    ['*', services.map(({ sid }) => sid)],
    ['*a*1*', ['ocf:app1', 'ocf:app10']],
    ['*:db', ['ocf:db', 'unit:db']],
    ['app10 ocf:app1 ocf:app1 app1*', ['ocf:app1', 'ocf:app10']],
  ];
  for (const [typed, sids] of cases) {
    t.match(await run(['stop', ...typed.split(' '), '--yes']), { exitCode: 0, stderr: '' }, typed);
    t.same(stopped(), sids, typed);
    control.mutations.length = 0;
  }
});

t.test('a name or pattern that matches nothing or too much changes nothing', async (t) => {
  const cases: readonly (readonly [string, number, RegExp])[] = [
    ['stop ocf:ap*x', 1, /no resource matches "ocf:ap\*x"/],
    ['stop app1*1', 1, /no resource matches "app1\*1"/],
    ['stop ocf:abp*', 1, /no resource matches "ocf:abp\*": did you mean ocf:app1\?/],
    ['stop ocf:app1 ap2', 1, /there is no resource ap2: did you mean ocf:app2\?/],
    ['stop app1 db', 2, /db could mean ocf:db or unit:db: use the full name/],
    ['stop app1 app2 30', 2, /30 could be a resource or a time limit: write vm:30, or --within 30/],
    ['stop app* soon', 1, /there is no resource soon/],
    ['stop app* 1x', 2, /the time limit must be an integer/],
    ['stop a/*', 2, /"a\/\*" is not a resource name/],
    ['stop app*', 2, /there is no terminal to confirm on: add --yes to stop these 3 resources/],
  ];
  for (const [typed, exitCode, stderr] of cases) {
    t.match(await run(typed.split(' ')), { exitCode, stdout: '', stderr }, typed);
  }
  t.same(control.mutations, []);
});

t.test('the last words of a command keep their meaning', async (t) => {
  await run(['stop', 'app?', '7', '--yes']);
  t.match(control.mutations, [
    { name: 'ocf:app1', body: { timeoutS: 7 } },
    { name: 'ocf:app2', body: { timeoutS: 7 } },
  ]);
  control.mutations.length = 0;
  await run(['migrate', 'app1', 'app2', 'node2', '--yes']);
  t.match(control.mutations, [
    { path: '/v1/resources/{sid}/migrate', name: 'ocf:app1', body: { node: 'node2' } },
    { path: '/v1/resources/{sid}/migrate', name: 'ocf:app2', body: { node: 'node2' } },
  ]);
  control.mutations.length = 0;
  await run(['set', 'app1', 'app2', 'ip=1', 'x=2', '--priority', '5', '--yes']);
  const options = { parameters: { ip: '1', x: '2' }, priority: 5 };
  t.match(control.mutations, [
    { path: '/v1/resources/{sid}', name: 'ocf:app1', body: options },
    { path: '/v1/resources/{sid}', name: 'ocf:app2', body: options },
  ]);
});

t.test('one preview and one confirmation precede several changes', async (t) => {
  answer('y\n');
  const made = await run(['stop', 'ocf:app*']);
  t.match(made, {
    exitCode: 0,
    stdout: /^3 resources: ocf:app1, ocf:app2, ocf:app10\n.*would be interrupted:.*stopping ocf:app10\n$/s,
    stderr: 'Stop these 3 resources? [y/N] ',
  });
  t.notMatch(made.stdout, /dry run/);
  t.equal(control.previews.length, 3);
  t.equal(control.mutations.length, 3);
  for (const text of ['n\n', '\n', '', 'yesterday\n']) {
    answer(text);
    t.match(await run(['stop', 'ocf:app*']), { exitCode: 2, stderr: /not confirmed: nothing was changed/ }, text);
  }
  t.match(await run(['stop', 'ocf:app*', '--dry-run']), { exitCode: 0, stdout: /nothing was changed \(dry run\)\n$/ });
  t.equal(control.mutations.length, 3);
});

t.test('a refusal says which changes were made and which were not', async (t) => {
  control.refused.set('ocf:app2', new HoldfastError('HF_CONFLICT', 'ocf:app2 is in error: disable it'));
  answer('y\n');
  const asked = await run(['stop', 'ocf:app*']);
  t.match(asked.stdout, /REFUSED: ocf:app2 is in error: disable it/);
  t.match(asked.stderr, /^Stop these 2 resources\?.*not done: ocf:app2 is in error.*\n1 of 3 changes was not made\n$/s);
  t.equal(asked.exitCode, 1, 'code 3 would say that nothing was changed');
  t.same(stopped(), ['ocf:app1', 'ocf:app10']);
  const { exitCode, stdout, stderr } = await run(['stop', 'ocf:app*', '--yes', '--json']);
  t.same([exitCode, stderr], [1, '']);
  t.match(JSON.parse(stdout), {
    changes: [
      { sid: 'ocf:app1', index: Number },
      { sid: 'ocf:app2', error: { code: 'HF_CONFLICT', message: 'ocf:app2 is in error: disable it' } },
      { sid: 'ocf:app10', index: Number },
    ],
  });
  t.match(await run(['stop', 'app2', 'app2', '--yes']), { exitCode: 3 }, 'nothing was changed');
});

t.test('a reason that is the same for all is printed once', async (t) => {
  for (const sid of ['ocf:app1', 'ocf:app2'])
    control.refused.set(sid, new HoldfastError('HF_NOT_FOUND', 'there is no node node9'));
  const { exitCode, stderr } = await run(['migrate', 'app?', 'node9', '--yes']);
  t.equal(exitCode, 1);
  t.equal(stderr, 'not done: there is no node node9 [HF_NOT_FOUND]\n2 of 2 changes were not made\n');
  answer('y\n');
  t.match(await run(['migrate', 'app?', 'node9']), { stderr: 'holdfast: there is no node node9 [HF_NOT_FOUND]\n' });
});

t.test('after an unknown outcome nothing more is tried', async (t) => {
  control.refused.set('ocf:app1', new HoldfastError('HF_OUTCOME_UNKNOWN', 'it may have been made'));
  const { exitCode, stderr } = await run(['retry', 'app1', 'app2', '--yes']);
  t.equal(exitCode, 4);
  t.match(stderr, /it may have been made; ocf:app1 may have stayed disabled: if .*, run 'holdfast enable ocf:app1'/);
  t.match(stderr, /ocf:app2 was skipped, because the change to ocf:app1 failed/);
  t.match(stderr, /^unclear: it may .*\n1 of 2 changes was not made, and 1 may have been made\n$/s);
  t.equal(control.mutations.length, 1);
});

t.test(
  'a resource for which there is nothing to do is not a failure, but a second one for a workload is',
  async (t) => {
    const { told } = control;
    control.told = { ...told, unchanged: true };
    t.match(await run(['migrate', 'app?', 'node2', '--yes']), {
      exitCode: 0,
      stdout: /^ocf:app1 is already/,
      stderr: '',
    });
    control.told = told;
    control.refused.set('ocf:app2', new HoldfastError('HF_EXISTS', 'ocf:app2 would manage the same workload'));
    t.match(await run(['set', 'app?', 'ip=1', '--yes']), { exitCode: 1, stderr: /not done: ocf:app2 would manage/ });
  },
);

t.test('a pattern for retry matches only resources in error', async (t) => {
  t.match(await run(['retry', '*', '--yes']), { exitCode: 0, stdout: 'retrying ocf:app2\n' });
  t.match(await run(['retry', 'unit:*', '--yes']), {
    exitCode: 1,
    stderr: /no matching resource is in the state error/,
  });
});

t.test('status can filter and sort resources', async (t) => {
  const sidsOf = (text: string): string[] => [...text.matchAll(/^service (\S+)/gm)].map(([, sid = '']) => sid);
  const cases: readonly (readonly [string, readonly string[]])[] = [
    ['ocf:app*', ['ocf:app1', 'ocf:app2', 'ocf:app10']],
    ['--node node2', ['ocf:app1']],
    ['--state error,stopped', ['ocf:app2', 'ocf:db']],
    ['--state error --state stopped', ['ocf:app2', 'ocf:db']],
    ['--state freeze', []],
    ['* --sort name', ['ocf:app1', 'ocf:app10', 'ocf:app2', 'ocf:db', 'unit:db']],
    ['* --sort node', ['ocf:app10', 'ocf:app2', 'unit:db', 'ocf:app1', 'ocf:db']],
    ['* --sort state', ['ocf:app1', 'ocf:app10', 'unit:db', 'ocf:db', 'ocf:app2']],
  ];
  for (const [typed, sids] of cases) {
    const { exitCode, stdout } = await run(['status', ...typed.split(' ')]);
    t.same([exitCode, sidsOf(stdout)], [0, sids], typed);
    const report = JSON.parse((await run(['status', ...typed.split(' '), '--json'])).stdout);
    t.same(
      report.services.map(({ sid }: ServiceStatus) => sid),
      sids,
    );
  }
  t.match(await run(['status', 'ocf:xyz*']), { exitCode: 1, stderr: /no resource matches/ });
  t.match(await run(['status', '--node', 'nod2']), { exitCode: 1, stderr: /no node "nod2": did you mean node2\?/ });
});

t.test('a resource that should be running but is not is listed above the nodes', async (t) => {
  const { stdout } = await run(['status']);
  t.match(
    stdout,
    /^NOT RUNNING: ocf:app2 \(node1, error, .*it does not start\)\nquorum.*\nrunning 3 of 4 resources\nlrm /s,
  );
});

t.test('balance shows what moves, what stays and why, and asks for confirmation', async (t) => {
  const move = { from: 'node1', to: 'node2', isLive: true, reason: 'node1 has 4 services, and node2 0' };
  control.plan = {
    moves: [{ ...move, sids: ['ocf:app2', 'ocf:app10'] }],
    stays: [{ sid: 'unit:db', node: 'node1', reason: 'it would have to be stopped for that' }],
    nodes: [
      { name: 'node1', before: 4, after: 2 },
      { name: 'node2', before: 0, after: 2 },
    ],
  };
  const dry = await run(['balance', '--dry-run']);
  t.equal(
    dry.stdout,
    `move ocf:app2, ocf:app10 node1 -> node2 (node1 has 4 services, and node2 0)
unit:db: stays, because it would have to be stopped for that
resources: node1 4 -> 2, node2 0 -> 2
nothing was changed (dry run)
`,
  );
  t.match(await run(['balance']), { exitCode: 2, stderr: /add --yes to move this resource/ });
  t.same(control.mutations, []);
  answer('y\n');
  t.match(await run(['balance', '--interrupt']), { exitCode: 0, stderr: 'Move this resource? [y/N] ' });
  t.match(control.mutations, [{ path: '/v1/resources/{sid}/migrate', name: 'ocf:app2', body: { node: 'node2' } }]);
  t.equal(control.mutations.length, 1, 'a rule takes the other one along');
  control.plan = { moves: [], stays: [], nodes: [] };
  t.match(await run(['balance']), { exitCode: 0, stdout: 'no resource has a reason to move\n' });
});

t.test('a stack is changed from the top without a confirmation, and shown from the bottom', async (t) => {
  const levels: Readonly<Record<string, number>> = { 'ocf:app10': 0, 'ocf:app1': 1 };
  const stacked = services.map((each) => {
    const level = levels[each.sid];
    return level === undefined ? each : { ...each, stack: { name: 'web', level } };
  });
  control.report = { ...healthyReport, services: stacked };
  t.teardown(() => {
    control.report = { ...healthyReport, services };
  });
  await run(['stop', 'stack:web']);
  t.same(stopped(), ['ocf:app1', 'ocf:app10']);
  const { parts } = JSON.parse((await run(['explain', 'stack:web', '--json'])).stdout);
  t.equal(parts.length, 2);
  t.match(await run(['set', 'stack:web', '--stack', 'www']), { stderr: /cannot be renamed.*HF_ARGUMENT/ });
  t.match(await run(['stop', 'stack:db']), { stderr: /there is no stack db.*HF_NOT_FOUND/ });
});

t.test('a list takes only changes to resources', async (t) => {
  const changes = [
    { path: '/v1/resources/app1/stop', body: {} },
    { path: '/v1/disarm', body: { mode: 'freeze' } },
  ];
  await t.rejects(new AgentClient(socketPath).change('/v1/changes', { changes }, 60_000), { code: 'HF_ARGUMENT' });
  t.same(control.mutations, []);
});

t.test('changes go to the agent in lists, and none follows that of an unknown outcome', async (t) => {
  const sids = Array.from({ length: 520 }, (_, at) => `ocf:many${at}`);
  for (const sid of sids) await control.mutate({ path: '/v1/resources', name: '', body: { sid } });
  control.report = { ...healthyReport, services: sids.map((sid) => service(sid)) };
  control.lists.length = 0;
  t.match(await run(['stop', 'many*', '--yes']), {
    exitCode: 0,
    stdout: sids.map((sid) => `stopping ${sid}\n`).join(''),
    stderr: /^$/,
  });
  t.same(control.lists.splice(0), [500, 20]);
  control.refused.set('ocf:many9', new HoldfastError('HF_OUTCOME_UNKNOWN', 'it may have been made'));
  const { exitCode, stderr } = await run(['migrate', 'many*', 'node2', '--yes']);
  t.equal(exitCode, 4);
  t.match(stderr, '20 of 520 changes were not made, and 1 may have been made');
  t.same(control.lists, [500]);
});

t.test('--timeout applies to each change of a list', async (t) => {
  control.report = { ...healthyReport, services };
  const mutateAll = control.mutateAll.bind(control);
  t.capture(control, 'mutateAll', async (...args: Parameters<typeof mutateAll>) => {
    await sleep(1_200);
    return mutateAll(...args);
  });
  t.match(await run(['stop', '*', '--yes', '--timeout', '1']), { exitCode: 0, stderr: '' });
});

t.test('--wait finds what a list takes along with one preview for all its changes', async (t) => {
  control.report = { ...healthyReport, services };
  const previewsOf = async (...options: readonly string[]) => {
    control.previews.length = 0;
    await run(['stop', 'ocf:app*', '--yes', ...options]);
    return control.previews.length;
  };
  const alone = t.capture(control, 'preview', control.preview.bind(control));
  const shown = await previewsOf();
  t.equal((await previewsOf('--wait', '--wait-timeout', '1')) - shown, 3, 'each change is previewed once more');
  t.equal(alone().length, 0, 'but none on its own');
});

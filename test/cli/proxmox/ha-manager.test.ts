/** The behaviour that only the name `ha-manager` has. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import type { Explanation } from '../../../src/core/explain/explanation.js';
import {
  FakeAgentControl,
  healthyReport,
  plainResource,
  someExplanation,
} from '../../fixtures/agent/fake-agent-control.js';
import { changeLeaderAt } from '../../fixtures/agent/leader-change.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-pve-'));
const socketPath = join(directory, 'holdfast.sock');

/** The manager ignores a resource shortly after it was asked to. */
class IgnoringControl extends FakeAgentControl {
  looks = 0;
  override async explain(sid: string): Promise<Explanation> {
    const isAsked = this.resource(sid).state === 'ignored';
    return { ...someExplanation, sid, state: isAsked && ++this.looks > 2 ? 'ignored' : 'started' };
  }
}

const control = new IgnoringControl();
const log = { warn: () => undefined, error: () => undefined };
const clientCredentials = () => ({ pid: process.pid, uid: 0, gid: 0 });
const server = createStatusServer({ socketPath, control, clientCredentials, log });
await server.listen();
process.env.HOLDFAST_SOCKET = socketPath;
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

const run = (...words: string[]) => runHoldfast(words, 'ha-manager');

t.test('remove leaves guests running, and removes them from their rules', async (t) => {
  for (const sid of ['vm:100', 'ct:101', '102']) {
    await run('add', sid);
    const before = control.mutations.length;
    control.looks = 0;
    t.match(await run('remove', sid), { exitCode: 0, stdout: /^removed .*, without stopping it\n$/, stderr: '' });
    const [ignore, remove, ...others] = control.mutations.slice(before);
    t.match(ignore, { path: '/v1/resources/{sid}', name: sid, body: { state: 'ignored' } });
    t.same([remove, others], [{ path: '/v1/resources/{sid}/remove', name: sid, body: { purge: true } }, []]);
    t.ok(control.looks > 2, 'only when the manager has let go of it');
  }
});

t.test('remove stops a resource if asked to, and where Proxmox VE has no such resource', async (t) => {
  for (const words of [
    ['vm:100', '--keep-running', '0', '--purge', '0'],
    ['unit:web.service', '--purge=0'],
  ]) {
    const [sid = ''] = words;
    await run('add', sid);
    t.match(await run('remove', ...words), { exitCode: 0, stdout: `stopping and removing ${sid}\n` });
    t.same(control.mutations.at(-1), { path: '/v1/resources/{sid}/remove', name: sid, body: { purge: false } });
  }
});

t.test('holdfast remove leaves a resource running only if asked to', async (t) => {
  await run('add', 'unit:web.service');
  control.looks = 0;
  changeLeaderAt(t, control, ({ path }) => path === '/v1/resources/{sid}/remove');
  const removed = await runHoldfast(['remove', 'unit:web.service', '--keep-running']);
  t.match(removed, { exitCode: 0, stdout: 'removed unit:web.service, without stopping it\n' });
  t.same(control.mutations.at(-1), {
    path: '/v1/resources/{sid}/remove',
    name: 'unit:web.service',
    body: { purge: false },
  });
});

t.test('a resource that the manager does not let go of is not removed', async (t) => {
  await run('add', 'vm:100');
  control.looks = Number.NEGATIVE_INFINITY;
  const { exitCode, stderr } = await run('remove', 'vm:100', '--timeout', '1');
  t.match([exitCode, stderr], [3, /vm:100 has not been removed yet, because it is still in the state started: repeat/]);
  t.equal(control.mutations.at(-1)?.path, '/v1/resources/{sid}');
});

t.test('a change with nothing to do is not an error, except for an addition', async (t) => {
  const { told } = control;
  control.told = { ...told, unchanged: true };
  for (const words of [
    ['crm-command', 'node-maintenance', 'enable', 'node1'],
    ['crm-command', 'arm-ha'],
    ['migrate', 'vm:100', 'node1'],
  ])
    t.match(await run(...words), { exitCode: 0, stdout: /nothing was changed/, stderr: '' }, words.join(' '));
  t.match(await run('add', 'vm:901'), { exitCode: 1, stderr: /with these settings.*HF_EXISTS/ }, 'as in Proxmox VE');
  t.match(await runHoldfast(['add', 'vm:902']), { exitCode: 0 });
  control.told = told;
});

t.test('commands take one resource, and never prompt', async (t) => {
  await run('add', 'vm:web');
  const before = control.mutations.length;
  for (const typed of [
    'stop vm:1 vm:2 vm:3',
    'remove vm:1 vm:2',
    'migrate vm:1 vm:2 node1',
    'retry vm:1 vm:2',
    'status vm:1',
  ]) {
    t.match(await run(...typed.split(' ')), { exitCode: 2, stderr: /too many arguments/ }, typed);
  }
  t.match(await run('balance'), { exitCode: 2, stderr: /unknown command 'balance'/ });
  t.match(await run('enable', 'vm:*'), { exitCode: 2, stderr: /must be written TYPE:NAME/ });
  t.match(await run('remove', 'web'), { exitCode: 2, stderr: /must be written TYPE:NAME/ }, 'it may be a VM');
  t.equal(control.mutations.length, before);
  control.looks = 0;
  await run('remove', 'vm:web');
});

t.test('config and groupconfig have the format that scripts parse', async (t) => {
  const settings = { ...plainResource, maxRestart: 3, maxRelocate: 0, comment: 'web "shop"', group: 'east' };
  const resources = [
    { ...settings, sid: 'vm:100' },
    { ...plainResource, sid: 'ct:101', state: 'stopped' },
  ] as const;
  t.capture(control, 'resources', () => resources);
  const first = 'vm:100\n\tcomment web "shop"\n\tgroup east\n\tmax_relocate 0\n\tmax_restart 3\n\tstate started\n\n';
  t.equal((await run('config')).stdout, `${first}ct:101\n\tstate stopped\n\n`);
  t.equal((await run('config', '--type', 'vm')).stdout, first);
  t.match((await runHoldfast(['config'])).stdout, /max-restart 3/);
  const nodes = [
    { name: 'n1', priority: 2 },
    { name: 'n2', priority: 0 },
  ];
  t.capture(control, 'groups', () => [{ name: 'east', nodes, restricted: true, nofailback: false, comment: 'a b' }]);
  t.equal((await run('groupconfig')).stdout, 'group: east\n\tcomment a b\n\tnodes n1:2,n2\n\trestricted 1\n\n');
});

t.test('--digest and a value for --verbose are accepted', async (t) => {
  await run('add', 'vm:100');
  for (const line of [
    'set vm:100 --max_restart 2',
    'groupset east --nodes n1',
    'rules set node-affinity r --strict 1',
  ]) {
    const before = control.mutations.length;
    t.match(
      await run(...line.split(' '), '--digest', 'da39'),
      { exitCode: 0, stderr: /--digest is not checked/ },
      line,
    );
    t.equal(control.mutations.length, before + 1);
    t.notMatch(JSON.stringify(control.mutations.at(-1)), /da39/);
  }
  for (const line of ['--verbose 1', '-verbose 1', '--verbose=1'])
    t.match((await run('status', ...line.split(' '))).stdout, /full cluster state/, line);
  t.match(await run('status', '--verbose', '0'), { exitCode: 0, stdout: /^(?!.*full cluster state)/s });
});

t.test('status has the format that scripts parse', async (t) => {
  const [web] = healthyReport.services;
  if (web === undefined) throw new Error('no service');
  const services = [
    { ...web, sid: 'vm:100', node: 'node2', restarts: 3, failedNodes: ['node3'], detail: 'waits' },
    { ...web, sid: 'vm:101', running: false },
    { ...web, sid: 'vm:102', state: 'stopped', requested: 'disabled' as const },
    { ...web, sid: 'vm:103', requested: 'stopped' as const },
    { ...web, sid: 'vm:104', node: null, state: 'ignored', requested: 'ignored' as const },
  ];
  control.report = { ...healthyReport, wallMs: Date.parse('2026-03-05T04:05:06'), services };
  const lines = (await run('status')).stdout.trimEnd().split('\n');
  t.same(lines, [
    'quorum OK',
    'master node1 (active, Thu Mar  5 04:05:06 2026)',
    'lrm node1 (active, Thu Mar  5 04:05:06 2026)',
    'lrm node2 (idle, Thu Mar  5 04:05:05 2026)',
    'lrm node3 (old timestamp - dead?, Thu Mar  5 04:04:54 2026)',
    'service vm:100 (node2, started)',
    'service vm:101 (node1, starting)',
    'service vm:102 (node1, disabled)',
    'service vm:103 (node1, stopping)',
    'service vm:104 (---, ignored)',
  ]);
  const [before, json = ''] = (await run('status', '--verbose')).stdout.split('full cluster state:\n');
  t.same(before?.trimEnd().split('\n'), lines);
  t.match(JSON.parse(json), {
    manager_status: {
      master_node: 'node1',
      node_status: { node1: 'online', node3: 'fence' },
      service_status: { 'vm:100': { node: 'node2', state: 'started', running: 1 } },
    },
    lrm_status: { node1: { mode: 'active', state: 'active' } },
    quorum: { node: 'node1', quorate: '1' },
  });
  t.same(JSON.parse((await run('status', '--json')).stdout).leader, 'node1', 'what --json prints is that of holdfast');
});

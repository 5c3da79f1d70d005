import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { output } from '../../../src/cli/kit/output.js';
import { emptyAndWait } from '../../../src/cli/nodes/maintenance.js';
import { HoldfastError } from '../../../src/core/errors.js';
import type { NodeStatus, StatusReport } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';

// A path in a socket address has at most 107 bytes.
const directory = mkdtempSync(join(tmpdir(), 'holdfast-wait-'));
const socketPath = join(directory, 'holdfast.sock');

/** Its status is each of these reports in turn, and then stays at the last one. */
class ChangingAgent extends FakeAgentControl {
  statuses: StatusReport[] = [];

  override status(): StatusReport {
    const next = this.statuses.length > 1 ? this.statuses.shift() : this.statuses[0];
    // The other nodes were heard a moment ago.
    return { ...(next ?? healthyReport), wallMs: Date.now() + 1 };
  }
}

const control = new ChangingAgent();
const log = { warn: () => undefined, error: () => undefined };
const credentials = { pid: process.pid, uid: 0, gid: 0 };
const server = createStatusServer({ socketPath, control, clientCredentials: () => credentials, log });
await server.listen();
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

const [node1] = healthyReport.nodes;
const [web] = healthyReport.services;
if (node1 === undefined || web === undefined) throw new Error('the report lacks a node or a resource');
const maintained: NodeStatus = {
  ...{ ...node1, name: 'node2', services: 0 },
  ...{ state: 'maintenance', maintenance: true, mode: 'maintenance', empty: true, quorumLeft: 'spare' },
};
const empty: StatusReport = { ...healthyReport, nodes: [node1, maintained] };
const moving: StatusReport = {
  ...{ ...empty, nodes: [node1, { ...maintained, empty: false }] },
  services: [{ ...web, node: 'node2', state: 'migrate', target: 'node1', detail: '40 %' }],
};
const db = { sid: 'ocf:db', reason: 'rule r allows only node2', remedy: 'change the rule' };
const stuck: StatusReport = { ...empty, nodes: [node1, { ...maintained, empty: false, staying: [db] }] };

async function ask(reports: readonly StatusReport[], more: { readonly json?: boolean; readonly waitMs?: number } = {}) {
  control.statuses = [...reports];
  const before = { ...output };
  const text = { stdout: '', stderr: '' };
  const capture = (name: keyof typeof text) => ({
    write(part: string, done?: (error?: Error | null) => void) {
      text[name] += part;
      done?.();
      return true;
    },
  });
  Object.assign(output, { stdout: capture('stdout'), stderr: capture('stderr') });
  const change = { path: '/v1/nodes/node2/maintenance', body: { enabled: true }, done: () => '' };
  const options = { socket: socketPath, json: false, timeoutMs: 5_000, dryRun: false, waitMs: 5_000, lookMs: 5 };
  try {
    return { exitCode: await emptyAndWait('node2', change, { ...options, ...more }), ...text };
  } finally {
    Object.assign(output, before);
  }
}

t.test('it shows what is moving and what has left, and then that the node is safe to power off', async (t) => {
  t.same(await ask([moving, moving, empty]), {
    exitCode: 0,
    stdout: [
      'node2 is entering maintenance mode: Ctrl-C ends only the wait',
      'ocf:web is moving to node1 (40 %)',
      'node2 is empty: you can power it off now',
      '',
    ].join('\n'),
    stderr: '',
  });
  t.match(control.mutations.at(-1), { path: '/v1/nodes/{node}/maintenance', name: 'node2', body: { enabled: true } });
});

t.test('it ends early if something cannot leave, but not because of a single report', async (t) => {
  t.match(await ask([stuck, empty]), { exitCode: 0 });
  const end = /\ndo not power off node2: ocf:db cannot leave it, because rule r allows only node2: change the rule\n$/;
  t.match(await ask([stuck]), { exitCode: 1, stdout: end });
});

t.test('a node that is already in maintenance gets an answer, as one JSON value', async (t) => {
  control.refusal = new HoldfastError('HF_EXISTS', 'node2 is already in maintenance: nothing was changed');
  t.teardown(() => {
    control.refusal = null;
  });
  const { exitCode, stdout } = await ask([moving, empty], { json: true });
  t.match([exitCode, JSON.parse(stdout)], [0, { node: 'node2', maySwitchOff: true, remaining: [], staying: [] }]);
  control.refusal = new HoldfastError('HF_NOT_FOUND', 'there is no node node2');
  await t.rejects(ask([empty]), { code: 'HF_NOT_FOUND' });
});

t.test('a repeated wait fails too while a resource that has moved is in error', async (t) => {
  const services = [{ ...web, node: 'node1', origin: 'node2', state: 'error', running: false }];
  const { exitCode, stdout } = await ask([{ ...empty, services }]);
  t.match([exitCode, stdout], [1, `node2 is no longer needed, but ${web.sid} did not become ready`]);
});

t.test('a change that was refused for lack of a leader is retried', async (t) => {
  control.refusal = new HoldfastError('HF_NO_QUORUM', 'nothing was changed: the leader is not ready, try again');
  setTimeout(() => {
    control.refusal = null;
  }, 100);
  t.match(await ask([empty]), { exitCode: 0 });
});

t.test('on a timeout or an interrupt, the answer is no, and maintenance mode stays on', async (t) => {
  const late =
    /\ndo not power off node2 yet, because ocf:web is still on node2; the wait timed out, but maintenance mode /;
  t.match(await ask([moving], { waitMs: 50 }), { exitCode: 1, stdout: late });
  const before = control.mutations.length;
  const listeners = process.listenerCount('SIGINT');
  const asking = ask(Array(5).fill(moving), { json: true });
  // The wait has begun when it has read the status a few times.
  while (control.statuses.length > 1) await sleep(5);
  process.emit('SIGINT');
  const asked = await asking;
  t.match([asked.exitCode, JSON.parse(asked.stdout)], [130, { maySwitchOff: false, answer: /was interrupted/ }]);
  t.equal(control.mutations.length, before + 1, 'nothing ends the maintenance');
  t.equal(process.listenerCount('SIGINT'), listeners);
});

t.test('the command has the options', async (t) => {
  control.statuses = [empty];
  const asked = ['--socket', socketPath, 'maintenance', 'enable', 'node2', '--wait'];
  t.match(await runHoldfast([...asked, '--wait-timeout', '5']), {
    exitCode: 0,
    stdout: /you can power it off now\n$/,
  });
  t.match(await runHoldfast([...asked, '--wait-timeout', '0']), { exitCode: 2, stderr: /must be an integer from 1/ });
  t.match(await runHoldfast([...asked, '--dry-run']), { exitCode: 0, stdout: /nothing was changed \(dry run\)/ });
});

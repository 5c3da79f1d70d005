import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { terminal } from '../../../src/cli/kit/question.js';
import { FakeAgentControl } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-force-'));
const socketPath = join(directory, 'holdfast.sock');
const control = new FakeAgentControl();
const log = { warn: () => undefined, error: () => undefined };
const server = createStatusServer({ socketPath, control, clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }), log });
await server.listen();
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

/** @param answer what is typed at the terminal; null if there is no terminal */
function forceQuorum(answer: string | null, ...args: string[]) {
  terminal.input = Object.assign(Readable.from([`${answer}\n`]), { isTTY: answer !== null });
  return runHoldfast(['--socket', socketPath, 'force-quorum', ...args]);
}

t.test('nothing is forced without a confirmation, and the risk is explained first', async (t) => {
  t.match(await forceQuorum(null), { exitCode: 2, stderr: /run twice.*node2 and node3 are powered off.*--yes/s });
  t.match(await forceQuorum('n'), { exitCode: 2, stderr: /run twice.*Have you checked/s });
  t.match(await forceQuorum('y', '--dry-run'), { exitCode: 0, stdout: /node1 would continue without node2 and node3/ });
  t.strictSame(JSON.parse((await forceQuorum('y', '--dry-run', '--json')).stdout), control.forcedQuorumPlan());
  t.strictSame(control.mutations, []);
});

t.test('the request names the nodes that were confirmed', async (t) => {
  t.match(await forceQuorum('y'), { exitCode: 0, stdout: /quorum is forced/ });
  t.match(await forceQuorum(null, '--yes'), { exitCode: 0, stderr: /run twice/ });
  const mutation = { path: '/v1/force-quorum', name: '', body: { off: ['node2', 'node3'] } };
  t.strictSame(control.mutations, [mutation, mutation]);
});

t.test('the log is described, and only --empty-store accepts that there is none', async (t) => {
  const plan = control.forcedQuorumPlan();
  control.forcedQuorumPlan = () => ({
    ...plan,
    log: { resources: 7, writtenMs: Date.now() - 3 * 3_600_000, newerOn: [] },
  });
  t.match((await forceQuorum('n')).stderr, /7 resources, and its last entry is 3 h old.*Have you checked/s);
  control.forcedQuorumPlan = () => ({ ...plan, log: null });
  for (const flags of [[], ['--empty-store']]) {
    await forceQuorum(null, '--yes', ...flags);
    t.has(control.mutations.at(-1), { body: { emptyStore: flags.length > 0 } });
  }
});

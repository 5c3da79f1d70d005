import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { terminal } from '../../../src/cli/kit/question.js';
import { type ErrorCode, HoldfastError } from '../../../src/core/errors.js';
import { FakeAgentControl } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';

class Refusing extends FakeAgentControl {
  refusals: ErrorCode[] = [];

  override async fenceDrbdPeer(name: string): Promise<string> {
    const code = this.refusals.shift();
    if (code !== undefined) throw new HoldfastError(code, 'not now');
    return super.fenceDrbdPeer(name);
  }
}

const directory = mkdtempSync(join(tmpdir(), 'holdfast-drbd-'));
const socketPath = join(directory, 'holdfast.sock');
const control = new Refusing();
const log = { warn: () => undefined, error: () => undefined };
const server = createStatusServer({ socketPath, control, clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }), log });
await server.listen();
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});

const drbd = (...args: string[]) => runHoldfast(['--socket', socketPath, 'drbd', ...args]);

t.test('a replica is accepted only after a confirmation', async (t) => {
  const accept = (answer: string | null, ...args: string[]) => {
    terminal.input = Object.assign(Readable.from([`${answer}\n`]), { isTTY: answer !== null });
    return drbd('accept', 'ocf:web', 'node2', ...args);
  };
  await runHoldfast(['--socket', socketPath, 'add', 'ocf:web', '--agent', 'Dummy']);
  control.mutations.length = 0;
  t.match(await accept(null), { exitCode: 2, stderr: /data may be lost: add --yes/ });
  t.match(await accept('n'), { exitCode: 2 });
  t.strictSame(control.mutations, []);
  t.match([await accept('y'), await accept(null, '--yes')], [{ exitCode: 0 }, { exitCode: 0 }]);
  const body = { node: 'node2', confirmed: true };
  const mutation = { path: '/v1/resources/{sid}/accept-replica', name: 'ocf:web', body };
  t.strictSame(control.mutations, [mutation, mutation]);
});

t.test('fence-peer retries through an election, and not after a refusal', async (t) => {
  control.refusals = ['HF_NO_QUORUM', 'HF_OUTCOME_UNKNOWN'];
  t.match(await drbd('fence-peer', 'r0', '--json'), { exitCode: 0, stdout: /"sid": ?"drbd:r0"/ });
  control.refusals = ['HF_CONFLICT'];
  t.match(await drbd('fence-peer', 'r0'), { exitCode: 3 });
});

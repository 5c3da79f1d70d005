import { join } from 'node:path';
import t, { type Test } from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { setDisk } from '../../../src/cli/heartbeat-disk/set.js';
import type { NodeHeartbeatDisk } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { changeLeaderAt } from '../../fixtures/agent/leader-change.js';
import { withOutput } from '../../fixtures/agent/run-holdfast.js';
import { diskDirectory } from '../../fixtures/host/heartbeat-disks.js';

const ok = (node: string): NodeHeartbeatDisk => ({
  node,
  state: 'ok',
  path: '/new',
  id: 'a',
  tookMs: 1,
  problem: null,
});
const failed = (node: string): NodeHeartbeatDisk => ({ ...ok(node), state: 'failed', problem: 'is missing' });

/** The nodes report this once the option is set. Returns the command, and the option after it. */
async function run(
  t: Test,
  nodes: readonly NodeHeartbeatDisk[],
  isReachedByMajority: boolean,
  warnings: string[] = [],
  failingReads = 0,
) {
  const control = new FakeAgentControl();
  const socket = join(diskDirectory(t), 'socket');
  const log = { warn: () => undefined, error: () => undefined };
  const server = createStatusServer({
    socketPath: socket,
    control,
    clientCredentials: () => ({ pid: 1, uid: 0, gid: 0 }),
    log,
  });
  await server.listen();
  t.teardown(() => server.close());
  await control.changes.mutate({ path: '/v1/options', name: '', body: { heartbeatDisk: '/old' } });
  if (!isReachedByMajority) changeLeaderAt(t, control, () => control.options().heartbeatDisk === '/new');
  control.report = { ...healthyReport, pulseDisk: { nodes, isReachedByMajority } };
  control.told = { ...control.told, warnings };
  const read = control.status.bind(control);
  let left = 0;
  control.status = () => {
    if (left-- > 0) throw new Error('the agent is overloaded');
    return read();
  };
  const prepare = async () => {
    left = failingReads;
    return { warnings: [] };
  };
  const steps = { prepare, waitMs: failingReads > 0 ? 30_000 : 20, pollMs: 5 };
  const ended = await withOutput(() =>
    setDisk('/new', { socket, json: false, dryRun: false, timeoutMs: 30_000 }, steps),
  ).catch((error: Error) => error);
  return { ended, option: control.options().heartbeatDisk };
}

t.test('it succeeds only if every node uses the disk', async (t) => {
  t.match(await run(t, ['node1', 'node2', 'node3'].map(ok), true), {
    option: '/new',
    ended: { exitCode: 0, stdout: /node3: \/new OK/ },
  });
  t.match(await run(t, [ok('node1'), ok('node2'), failed('node3')], true), {
    option: '/new',
    ended: { exitCode: 1, stdout: /node3: \/new FAILED/ },
  });
});

t.test('a disk that protects no node does not replace the previous one', async (t) => {
  t.match(await run(t, [ok('node1'), failed('node2'), failed('node3')], false), {
    option: '/old',
    ended: { code: 'HF_CONFLICT', message: /on node2 and node3, \/new is missing/ },
  });
});

t.test("it passes on the agent's warnings", async (t) => {
  t.match(await run(t, [ok('node1')], true, ['the bound is short']), { ended: { stderr: /the bound is short/ } });
});

t.test('it names the nodes whose holdfast.conf overrides the option', async (t) => {
  const nodes = [ok('node1'), { ...ok('node2'), path: '/own', state: 'other' }, ok('node3')] as const;
  t.match(await run(t, nodes, true), { ended: { exitCode: 1, stderr: /overrides this on node2/ } });
});

t.test('a poll that fails does not end the wait', async (t) => {
  const { ended } = await run(t, ['node1', 'node2', 'node3'].map(ok), true, [], 3);
  t.match(ended, { stdout: /the heartbeat disk is \/new/ });
});

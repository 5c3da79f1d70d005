import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { upgradeSentence } from '../../../src/cli/cluster/upgrade.js';
import type { StatusReport, VersionStatus } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';

const finished: VersionStatus = { protocol: 3, cluster: 3, downgradeTo: null, finishesInMs: null, leftOut: [] };

class Cluster extends FakeAgentControl {
  versions = finished;

  override status(): StatusReport {
    const nodes = healthyReport.nodes.map((node) => ({ ...node, protocol: 2 }));
    return { ...healthyReport, nodes, versions: this.versions };
  }
}

const directory = mkdtempSync(join(tmpdir(), 'holdfast-upgrade-'));
const socket = join(directory, 'holdfast.sock');
const control = new Cluster();
const log = { warn: () => undefined, error: () => undefined };
const credentials = { pid: process.pid, uid: 0, gid: 0 };
const server = createStatusServer({ socketPath: socket, control, clientCredentials: () => credentials, log });
await server.listen();
t.teardown(async () => {
  await server.close();
  rmSync(directory, { recursive: true });
});
const holdfast = (...args: string[]) => runHoldfast(['--socket', socket, ...args]);

t.test('an excluded node is named, and the exit status reflects it', async (t) => {
  t.match(await holdfast('upgrade'), { exitCode: 0, stdout: /node1: 0\.1\.0, protocol 2\n/ });
  control.versions = { ...finished, leftOut: ['node1'] };
  t.match(await holdfast('upgrade'), { exitCode: 1, stdout: /node1: .*EXCLUDED/ });
  t.match(await holdfast('status'), { stdout: /lrm node1 \(.*excluded until it is upgraded/ });
  const { stdout } = await holdfast('upgrade', 'status', '--json');
  t.match(JSON.parse(stdout), { cluster: 3, leftOut: ['node1'], nodes: [{ name: 'node1', protocol: 2 }] });
});

t.test('finishing an upgrade leaves unreachable nodes behind only with --force', async (t) => {
  t.match(await holdfast('upgrade', 'finish'), { exitCode: 0 });
  t.match(await holdfast('upgrade', 'finish', '--force'), { exitCode: 0 });
  t.strictSame(control.mutations, [
    { path: '/v1/upgrade/finish', name: '', body: { force: false } },
    { path: '/v1/upgrade/finish', name: '', body: { force: true } },
  ]);
});

t.test('the output says whether a downgrade is possible, and for how long', async (t) => {
  const pending = { ...finished, cluster: 2, downgradeTo: 'Holdfast 0.1.0' };
  t.match(upgradeSentence(finished), /no downgrade/);
  t.match(upgradeSentence(pending), /downgraded to Holdfast 0\.1\.0, until an hour after the last node/);
  t.match(upgradeSentence({ ...pending, finishesInMs: 61_000 }), /for about 2 min/);
  t.match(upgradeSentence({ ...pending, finishesInMs: 0 }), /until all nodes are reachable/);
});

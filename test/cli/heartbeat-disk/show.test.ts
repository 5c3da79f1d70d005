import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { renderDisks } from '../../../src/cli/heartbeat-disk/show.js';
import { plain } from '../../../src/cli/kit/output.js';
import { renderStatus } from '../../../src/cli/status/render.js';
import type { DiskReport, HeartbeatDiskStatus, NodeHeartbeatDisk } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast as run } from '../../fixtures/agent/run-holdfast.js';

const ok: NodeHeartbeatDisk = { node: 'node1', state: 'ok', path: '/mnt/ha', id: 'a1', tookMs: 1.2, problem: null };
const failed: NodeHeartbeatDisk = {
  ...ok,
  node: 'node3',
  state: 'failed',
  problem: 'does not answer: check its storage',
};
const unknown: NodeHeartbeatDisk = { ...ok, node: 'node3', state: 'unknown' };
const disk = (...nodes: readonly NodeHeartbeatDisk[]): HeartbeatDiskStatus => ({ isReachedByMajority: true, nodes });
const free = { id: 'nas:/ha', path: '/mnt/ha', missingOn: [], against: [] };

t.test('the status has one line about the heartbeat disk, and none without one', async (t) => {
  const lines = (pulseDisk: HeartbeatDiskStatus | null) =>
    renderStatus({ ...healthyReport, pulseDisk }, plain, false).filter((line) => line.includes('heartbeat disk'));
  t.strictSame(lines(null), []);
  t.strictSame(lines(disk(ok, ok, { ...ok, tookMs: 0.3 })), ['heartbeat disk OK (3 of 3 nodes, 2 ms)']);
  t.strictSame(lines(disk(ok, ok, failed)), ['heartbeat disk INCOMPLETE (2 of 3 nodes, 2 ms)']);
  t.strictSame(lines(disk(ok, ok, unknown)), ['heartbeat disk UNKNOWN (2 of 3 nodes, 2 ms)']);
  const down = { ...unknown, isUnreachable: true } as const;
  t.strictSame(lines(disk(ok, ok, down)), ['heartbeat disk OK (2 of 3 nodes, 2 ms; node3 is unreachable)']);
  t.match(lines({ nodes: [ok, ok, down, down], isReachedByMajority: false }), [/UNKNOWN/]);
  t.strictSame(lines({ nodes: [ok, failed, failed], isReachedByMajority: false }), [
    'heartbeat disk USELESS (1 of 3 nodes, 2 ms)',
  ]);
});

t.test('the list names the next commands for the first suitable storage', async (t) => {
  const problems = ['/mnt/slow does not answer: check the storage'];
  const candidates = [
    { ...free, id: 'nas:/slow', path: '/mnt/slow', problems, writeMs: null },
    { ...free, problems: [], writeMs: 2.1 },
    { ...free, id: 'lun', path: '/dev/lun', problems: [], writeMs: null },
    {
      ...free,
      id: 'x',
      path: '/dev/x',
      missingOn: ['node3'],
      against: ['it has partitions'],
      problems: [],
      writeMs: null,
    },
  ];
  t.strictSame(renderDisks({ pulseDisk: null, candidates }, plain), [
    'no node has a heartbeat disk',
    'storage that all nodes share',
    '\t/mnt/slow (nas:/slow)',
    '\t\tWARNING: /mnt/slow does not answer: check the storage',
    '\t/mnt/ha (nas:/ha, a write takes 3 ms)',
    "\t/dev/lun (may be in use: only 'holdfast disk set' checks its content)",
    'storage that is currently unsuitable as the heartbeat disk',
    '\t/dev/x: it has partitions; it is missing on node3',
    'to use the first suitable one, run: holdfast disk set /mnt/ha',
  ]);
});

t.test('holdfast disk', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-disk-'));
  const socketPath = join(directory, 'holdfast.sock');
  const control = new FakeAgentControl();
  const log = { warn: () => undefined, error: () => undefined };
  const server = createStatusServer({
    socketPath,
    control,
    clientCredentials: () => ({ pid: process.pid, uid: 0, gid: 0 }),
    log,
  });
  await server.listen();
  t.teardown(async () => {
    await server.close();
    rmSync(directory, { recursive: true });
  });
  const ask = (...args: readonly string[]) => run(['--socket', socketPath, 'disk', ...args]);
  t.match(await ask(), { exitCode: 0, stdout: /^no node has a heartbeat disk\nno suitable storage was found/ });

  // The directory is on a local disk, and is writable.
  control.knownDisks = { pulseDisk: disk(ok, failed), candidates: [{ ...free, path: directory }] };
  const { exitCode, stdout } = await ask('list', '--json');
  const report = JSON.parse(stdout) as DiskReport & { readonly candidates: readonly { readonly writeMs: number }[] };
  t.equal(exitCode, 1, 'a node does not reach the disk');
  t.strictSame(report.pulseDisk, control.knownDisks.pulseDisk);
  t.ok((report.candidates[0]?.writeMs ?? 0) > 0);
  t.match((await ask()).stdout, /node3: \/mnt\/ha FAILED: it does not answer: check its storage\n/);
  control.knownDisks = { pulseDisk: disk(ok, ok, unknown), candidates: [] };
  t.match(await ask(), { exitCode: 1, stdout: /node3: \/mnt\/ha UNKNOWN: / }, 'unknown is not healthy');
  t.match(await ask('nonsense'), { exitCode: 2 });
});

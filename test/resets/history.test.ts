/** The reset history on disk: each reset is found once and kept, whatever happens to the files. */

import { mkdir, mkdtemp, readdir, readFile, rename, rm, rmdir, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { textsOf } from '../../src/core/problem.js';
import { type Validation, ValidationFiles } from '../../src/host/watchdog/validation-record.js';
import type { Machine } from '../../src/resets/evidence.js';
import { ResetFiles, ResetHistory } from '../../src/resets/history.js';
import { resetLimits, resetWarnings } from '../../src/resets/report.js';
import { world } from '../fixtures/agent/fake-ports.js';
import { rewriteLog } from '../fixtures/agent/rewrite-log.js';
import { aliveMs, bootedMs, noQuorum, selfFenced, wellNotes } from '../fixtures/watchdog/reset-samples.js';

const base = await mkdtemp(join(tmpdir(), 'holdfast-resets-'));
t.teardown(() => rm(base, { recursive: true, force: true }));

interface Node {
  readonly stateDir: string;
  readonly files: ResetFiles;
  readonly historyPath: string;
  /** Boots that have something in the journal. */
  readonly journal: string[];
  /** Starts an agent in this boot, which then writes its own notes. */
  boot(bootId: string, notes?: Partial<typeof wellNotes>): Promise<ResetHistory>;
}

async function newNode(): Promise<Node> {
  const stateDir = await mkdtemp(join(base, 'state-'));
  const files = new ResetFiles(stateDir);
  const journal: string[] = [];
  const run: Machine['run'] = async ({ args }) => {
    const asked = args[0] === '--boot=-1' ? journal.at(-1) : journal.find((id) => args[0] === `--boot=${id}`);
    const entry = {
      _BOOT_ID: asked,
      __REALTIME_TIMESTAMP: `${aliveMs}000`,
      SYSLOG_IDENTIFIER: 'kernel',
      MESSAGE: 'a line',
    };
    return { kind: 'exit', status: 0, stdout: JSON.stringify(entry), stderr: '', truncated: false };
  };
  const boot: Node['boot'] = async (bootId, notes = {}) => {
    const history = await ResetHistory.open(files);
    const facts = { bootId, bootedMs, watchdogs: [] };
    await history.examine(await files.loadNotes(), facts, { root: stateDir, run });
    await files.saveNotes({ ...wellNotes, bootId, ...notes }).catch(() => undefined);
    return history;
  };
  return { stateDir, files, historyPath: join(stateDir, 'resets', 'history.json'), journal, boot };
}

t.test('a reset is found once, and kept', async (t) => {
  const node = await newNode();
  const first = await node.boot('one');
  t.strictSame(first.report(), { resets: [], problem: null, examining: false }, 'the first start of an agent');
  t.strictSame((await node.boot('one', { trouble: noQuorum })).report().resets, [], 'a restart of the agent alone');
  const history = await node.boot('two');
  const fenced = { cause: 'self-fenced', endedBootId: 'one', bootId: 'two', lastSeenMs: aliveMs, bootedMs };
  t.match(history.report().resets, [fenced]);
  t.strictSame((await node.boot('two')).report(), history.report());
  t.match((await node.boot('three')).report().resets, [{ endedBootId: 'two' }, fenced]);
  t.strictSame((await readdir(join(node.stateDir, 'resets'))).sort(), ['boot.json', 'history.json']);
});

t.test('the survivors explain a reset that has left no trace, whenever their incident arrives', async (t) => {
  const node = await newNode();
  await node.boot('one');
  const history = await node.boot('two');
  let known: { fact: string; cause: string } | null = null;
  history.learnFrom((bootId) => (bootId === 'one' ? known : null));
  t.match(history.report().resets, [{ cause: 'unknown', summary: /power loss/ }]);
  known = { fact: 'it was still running', cause: 'a pause' };
  history.report();
  const [reset] = history.report().resets;
  t.match(reset, { cause: 'self-fenced', summary: /declared it fenced; it was still running$/ });
  t.strictSame(
    reset?.evidence.filter(({ source }) => source === 'peers'),
    [{ source: 'peers', text: 'it was still running; a pause' }],
  );
  await history.acknowledge(bootedMs);
  t.match((await node.boot('two')).report().resets, [{ cause: 'self-fenced' }], 'it is stored');
});

t.test('the report shows that the last reset is still being examined', async (t) => {
  const { files } = await newNode();
  t.equal((await ResetHistory.open(files)).report().examining, true);
});

t.test('a reset without notes is examined with the journal of the last boot', async (t) => {
  const node = await newNode();
  const id = '2'.repeat(32);
  node.journal.push(id);
  await node.boot('one');
  await node.boot('two');
  await writeFile(join(node.stateDir, 'resets', 'boot.json'), '{');
  const endedBootId = '22222222-2222-2222-2222-222222222222';
  t.match((await node.boot('three')).report().resets, [{ endedBootId, lastLines: [{ text: 'kernel: a line' }] }, {}]);
});

t.test('notes about a known reset say nothing about a later one', async (t) => {
  const node = await newNode();
  await node.boot('one', { trouble: noQuorum });
  await node.boot('two');
  await node.files.saveNotes({ ...wellNotes, bootId: 'one', trouble: noQuorum });
  t.match((await node.boot('three')).report().resets, [
    { cause: 'unknown', endedBootId: null },
    { endedBootId: 'one' },
  ]);
});

t.test('a validation explains the reset of the boot in which it began', async (t) => {
  const node = await newNode();
  const validation: Validation = {
    ...{ run: '0123456789abcdef', device: '/dev/watchdog0', driver: null, kind: 'hardware', identity: 'x', board: 'x' },
    ...{ when: '2026-11-22T20:00:00.000Z', bootBefore: 'one', bootAfter: 'two', timeoutAskedS: 10, timeoutS: 10 },
    ...{ verdict: 'resets', kappa: 1, measuredMs: 10_000, uncertaintyMs: 500, sentence: 'it resets', evidence: [] },
    ...{ rounding: [], timeLeftS: null, pets: null, machine: null, firmware: null },
  };
  await new ValidationFiles(node.stateDir).writeResult(validation);
  await node.boot('one');
  const history = await node.boot('two');
  t.match(history.report().resets, [{ cause: 'validation' }]);
  t.strictSame(history.unexplained(), []);
  t.match((await node.boot('three')).report().resets, [{ cause: 'unknown' }, { cause: 'validation' }]);

  const bootBefore = '0123456789abcdef.33333333-3333-3333-3333-333333333333';
  await new ValidationFiles(node.stateDir).writeResult({ ...validation, bootBefore });
  node.journal.push('3'.repeat(32));
  await rm(join(node.stateDir, 'resets', 'boot.json'));
  t.equal((await node.boot('four')).report().resets[0]?.cause, 'validation', 'also if that boot has left no notes');
});

t.test('resets are acknowledged durably; a shutdown needs none', async (t) => {
  const node = await newNode();
  await node.boot('one', { ended: 'reboot' });
  t.strictSame((await node.boot('two')).unexplained(), []);
  await node.boot('three');
  const history = await node.boot('four');
  t.match(textsOf(resetWarnings(history.unexplained())), [
    /^this node was reset after 2026-11-22 20:00:00 UTC \(and 1 more before that\): the node stopped without a trace/,
  ]);
  t.equal(await history.acknowledge(5), 2);
  t.equal(await history.acknowledge(6), 0);
  t.strictSame(resetWarnings(history.unexplained()), []);
  const acknowledged = { acknowledgedMs: 5 };
  t.match((await node.boot('four')).report().resets, [acknowledged, acknowledged, acknowledged]);
});

t.test('the other nodes are asked once this node knows what they decided', async (t) => {
  const node = await newNode();
  const { agent, settle } = world();
  await node.boot('b0');
  const history = await node.boot('b1');
  t.equal(history.addPeers(agent.node), false);
  await settle();
  t.equal(history.addPeers(agent.node), true);
  t.equal(history.addPeers(agent.node), true);
  await history.acknowledge(5);
  const stored = (await node.boot('b1')).report().resets[0]?.evidence;
  t.match(
    stored?.filter(({ source }) => source === 'peers'),
    [{ text: /come back/ }],
    'once',
  );
});

t.test('a clean shutdown is not reported as a fencing', async (t) => {
  const { agent, settle } = world();
  await settle();
  const peersAfter = async (ended: 'reboot' | null, proof: 'reboot' | 'takeover') => {
    const node = await newNode();
    await node.boot('b0', { ended });
    const history = await node.boot('b1');
    const boot = { nodeId: 1, bootId: 'b0' };
    rewriteLog(agent.node, [
      { type: 'node-released', ...boot },
      { type: 'node-fenced', ...boot, proof },
    ]);
    history.addPeers(agent.node);
    await history.acknowledge(5);
    return history.report().resets[0]?.evidence.flatMap(({ source, text }) => (source === 'peers' ? text : []));
  };
  t.match(await peersAfter('reboot', 'reboot'), [/was shutting down/, /come back at/]);
  t.match(await peersAfter('reboot', 'takeover'), [/was shutting down/, /to be off/, /come back at/]);
  t.match(await peersAfter(null, 'reboot'), [/no longer ran/, /fenced/, /come back at/]);
});

t.test('the history is bounded, and the newest resets stay', async (t) => {
  const node = await newNode();
  const resets = Array.from({ length: resetLimits.resets }, (_, i) => ({ ...selfFenced, bootId: `boot${i}` }));
  await node.files.saveHistory(resets);
  const known = (await node.boot('newest')).report().resets;
  t.equal(known.length, resetLimits.resets);
  t.equal(known[0]?.bootId, 'newest');
});

t.test('a history that cannot be read for a while is kept', async (t) => {
  const node = await newNode();
  await node.boot('one');
  await node.boot('two');
  const before = await readFile(node.historyPath, 'utf8');
  // A directory in its place cannot be read as a file (EISDIR).
  await rename(node.historyPath, `${node.historyPath}.away`);
  await mkdir(node.historyPath);
  const history = await node.boot('three');
  t.match(history.report().problem, /cannot read .*history\.json: EISDIR/);
  t.ok((await stat(node.historyPath)).isDirectory(), 'it stays where it is');
  await rmdir(node.historyPath);
  await rename(`${node.historyPath}.away`, node.historyPath);
  await history.acknowledge(5);
  t.match(history.report(), { resets: [{ bootId: 'three' }, { bootId: 'two' }], problem: null });
  t.match(JSON.parse(await readFile(node.historyPath, 'utf8')), [{ bootId: 'three' }, ...JSON.parse(before)]);
});

t.test('a damaged history is set aside', async (t) => {
  for (const damage of ['', '{', 'null', '[{}]']) {
    const node = await newNode();
    await node.boot('one');
    await writeFile(node.historyPath, damage);
    const history = await node.boot('two');
    const problem = /^earlier resets cannot be read: .*history.json is damaged/;
    t.match(history.report(), { resets: [{ endedBootId: 'one' }], problem });
    t.equal(await readFile(`${node.historyPath}.damaged`, 'utf8'), damage);
    await history.acknowledge(5);
    t.equal(history.report().problem, null);
    t.match((await node.boot('two')).report(), { resets: [{ acknowledgedMs: 5 }], problem: null });
  }
});

t.test('a full disk: resets are still reported, and an acknowledgement fails', async (t) => {
  const node = await newNode();
  await node.boot('one');
  const fillDisk = () => symlink('/dev/full', `${node.historyPath}.new`);
  await fillDisk();
  const history = await node.boot('two');
  const problem = /^the reset history cannot be stored: .*ENOSPC: free up space/;
  t.match(history.report(), { resets: [{ endedBootId: 'one' }], problem });
  await fillDisk();
  await t.rejects(history.acknowledge(5), { code: 'HF_STORE', message: problem });
  t.equal(await history.acknowledge(6), 0);
  t.match((await node.boot('two')).report(), { resets: [{ acknowledgedMs: 5 }], problem: null });
});

t.test('a reset is acknowledged together with its incident', async (t) => {
  const node = await newNode();
  await node.boot('one', { trouble: noQuorum });
  const history = await node.boot('two');
  let acknowledged: { readonly atMs: number } | null = null;
  history.linkTo((bootId) => (bootId === 'one' ? { id: '25', acknowledged } : null));
  t.match(resetWarnings(history.unexplained()), [{ incidentId: '25', text: /'holdfast incidents --ack'/ }]);
  t.strictSame(history.forIncidents(), [{ bootId: 'one', cause: 'it had no quorum', aliveMs }]);
  acknowledged = { atMs: bootedMs + 1 };
  t.strictSame(history.unexplained(), []);
  await history.acknowledge(bootedMs + 2);
  t.match(await node.files.loadHistory(), [{ acknowledgedMs: bootedMs + 1 }]);
});

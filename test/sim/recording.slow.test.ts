/** Recordings of the simulator give the same run whenever and however they are played. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { cutAt, newRecording, parseRecording, RecordedRun, type Recording } from '../../src/sim/recording.js';

/** Plays a recording in slices of time, and returns its log. */
async function play(recording: Recording, untilMs: number, sliceMs: number): Promise<string[]> {
  const log: string[] = [];
  const run = new RecordedRun(recording, { log: ({ atMs, node, text }) => log.push(`${atMs} ${node} ${text}`) });
  while (run.nowMs < untilMs) await run.runTo(Math.min(untilMs, run.nowMs + sliceMs));
  return log;
}

/** Node 3 loses its network, is fenced, and comes back. */
async function recorded(): Promise<{ recording: Recording; log: string[] }> {
  const log: string[] = [];
  const run = new RecordedRun(newRecording(7), { log: ({ atMs, node, text }) => log.push(`${atMs} ${node} ${text}`) });
  await run.runTo(30_000.5);
  void run.act({ kind: 'cable', node: 3, plugged: false });
  await run.runTo(130_000);
  void run.act({ kind: 'cable', node: 3, plugged: true });
  void run.act({ kind: 'power-on', nodes: [3] });
  await run.runTo(160_000);
  return { recording: run.recording, log };
}

t.test('a saved recording gives the same run, however time is sliced', async (t) => {
  const { recording, log } = await recorded();
  t.ok(log.some((line) => line.includes('node3 is fenced')));
  const read = parseRecording(JSON.stringify(recording));
  t.strictSame(read, recording);
  for (const sliceMs of [77, 160_000]) t.strictSame(await play(read, 160_000, sliceMs), log, `slices of ${sliceMs} ms`);
});

t.test('a recording of the first version opens, and ends as it did', async (t) => {
  const recording = parseRecording(readFileSync(join(root, 'test/fixtures/old-recording.json'), 'utf8'));
  const run = new RecordedRun(recording);
  await run.runTo(recording.endMs);
  const services = Object.values(run.world.state.services).map(({ sid, state, nodeId }) => [sid, state, nodeId]);
  t.strictSame(services, [
    ['vm:101', 'started', 1],
    ['vm:102', 'started', 2],
    ['vm:103', 'started', 1],
  ]);
  t.same(run.world.violations, []);
});

t.test('a heartbeat disk that is shared and taken away belongs to the recording', async (t) => {
  const run = new RecordedRun(newRecording(7));
  await run.runTo(30_000);
  void run.act({ kind: 'share-disk', shared: true });
  await run.runTo(40_000);
  void run.act({ kind: 'switch', works: false });
  await run.runTo(140_000);
  t.strictSame(run.world.resets, [], 'all nodes live on without any network');
  void run.act({ kind: 'pulse-disk', node: 3, how: 'hangs' });
  await run.runTo(200_000);
  t.strictSame(
    run.world.resets.map(({ nodeId }) => nodeId),
    [3],
    'but not the one whose disk hangs',
  );
  void run.act({ kind: 'share-disk', shared: false });
  await run.runTo(260_000);
  t.equal(run.world.resets.length, 3, 'nor any once the disk is gone');
  t.same(run.world.violations, []);

  const again = new RecordedRun(parseRecording(JSON.stringify(run.recording)));
  await again.runTo(260_000);
  t.strictSame(again.world.resets, run.world.resets);
});

t.test('BMCs that are given and taken away belong to the recording', async (t) => {
  const shots: string[] = [];
  const run = new RecordedRun(newRecording(7), { observer: { shot: ({ target }) => shots.push(target) } });
  await run.runTo(30_000);
  const cut = async (node: number, untilMs: number): Promise<boolean> => {
    void run.act({ kind: 'cable', node, plugged: false });
    await run.runTo(run.nowMs + 10_000);
    const isElsewhere = ['vm:103', 'vm:106'].every((sid) => run.world.where(sid).some(({ nodeId }) => nodeId !== node));
    void run.act({ kind: 'cable', node, plugged: true });
    await run.runTo(untilMs);
    return isElsewhere;
  };
  // There is no leader then, so the cluster learns of them later.
  void run.act({ kind: 'switch', works: false });
  await run.runTo(35_000);
  void run.act({ kind: 'give-bmcs', given: true });
  await run.runTo(36_000);
  void run.act({ kind: 'switch', works: true });
  await run.runTo(50_000);
  t.equal(await cut(3, 100_000), true, 'its resources run elsewhere after 10 s');
  t.equal(run.world.node(3).boots, 2, 'it was powered on again');
  t.strictSame(shots, ['node3']);

  void run.act({ kind: 'bmc', node: 2, how: 'silent' });
  await cut(2, 150_000);
  void run.act({ kind: 'give-bmcs', given: false });
  // The BMC of node2 is needed as long as it may still power off its node, which is a minute.
  await run.runTo(190_000);
  t.equal(run.world.state.fenceDevices, undefined);
  await cut(1, 240_000);
  t.strictSame(shots, ['node3'], 'neither a silent BMC nor one that is gone switches anything');
  t.same(run.world.violations, []);

  const again = new RecordedRun(parseRecording(JSON.stringify(run.recording)));
  await again.runTo(240_000);
  t.strictSame(again.world.trueLog, run.world.trueLog);
});

t.test('something that is done in the middle of a recording replaces the rest of it', async (t) => {
  const { recording } = await recorded();
  const run = new RecordedRun(recording);
  await run.runTo(60_000);
  void run.act({ kind: 'resource-dies', sid: 'vm:101' });
  const { actions } = run.recording;
  t.strictSame(actions.slice(0, -1), recording.actions.slice(0, 7));
  t.match(actions.at(-1), { atMs: 60_000, fault: { kind: 'resource-dies' } });
  t.equal(cutAt(recording, 50_000).actions.length, 7);
});

t.test('a file that is not a recording is refused with its first error', async (t) => {
  const good = newRecording(1);
  const refused = (change: object, message: RegExp) =>
    t.throws(() => parseRecording(JSON.stringify({ ...good, ...change })), { code: 'HF_ARGUMENT', message });
  t.same(parseRecording(JSON.stringify(good, null, 1).replaceAll('\n', '\r\n')), good, 'saved on Windows');
  const wide = Buffer.from(JSON.stringify(good), 'utf16le').toString('utf8');
  t.throws(() => parseRecording(wide), { code: 'HF_ARGUMENT', message: /it is not UTF-8 text: save it as UTF-8$/ });
  t.throws(() => parseRecording('{'), { code: 'HF_ARGUMENT', message: /it is not JSON/ });
  refused({ holdfastRecording: 0 }, /holdfastRecording is invalid/);
  refused({ holdfastRecording: 3 }, /has format 3, which is newer/);
  refused({ nodes: ['a', 'a'] }, /two nodes have the same name/);
  refused({ actions: [{ atMs: 5, fault: { kind: 'explode', node: 1 } }] }, /actions\.0\.fault\.kind is invalid/);
  refused(
    { actions: [{ atMs: 5, fault: { kind: 'power-off', nodes: [4] } }] },
    /refers to node 4, which does not exist/,
  );
  const late = { atMs: 9, fault: { kind: 'power-off', nodes: [1] } };
  refused({ actions: [late, { ...late, atMs: 8 }] }, /actions\.1 is out of chronological order/);
});

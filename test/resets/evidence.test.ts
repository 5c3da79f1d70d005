/** Reading the evidence of a reset: the journal, pstore and the replicated log. */

import { mkdir, mkdtemp, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import t from 'tap';
import type { Command } from '../../src/core/state/cluster-state.js';
import type { ProcessRequest } from '../../src/host/os/process.js';
import { findPanic, type Machine, peersEvidence, powerFencingIn, readLog } from '../../src/resets/evidence.js';
import { resetLimits } from '../../src/resets/report.js';
import { world } from '../fixtures/agent/fake-ports.js';
import { rewriteLog } from '../fixtures/agent/rewrite-log.js';

const base = await mkdtemp(join(tmpdir(), 'holdfast-evidence-'));
t.teardown(() => rm(base, { recursive: true, force: true }));

// ---- the journal

const bootId = '11111111-1111-1111-1111-111111111111';

function entry(fields: object, atS = 1_700_000_000): string {
  return JSON.stringify({
    _BOOT_ID: bootId.replaceAll('-', ''),
    __REALTIME_TIMESTAMP: `${atS}000000`,
    _TRANSPORT: 'syslog',
    SYSLOG_IDENTIFIER: 'cron',
    MESSAGE: 'a line',
    ...fields,
  });
}

/** A host whose journalctl prints these lines. */
function printing(...lines: readonly string[]): Machine & { readonly asked: ProcessRequest[] } {
  const asked: ProcessRequest[] = [];
  const run: Machine['run'] = async (request) => {
    asked.push(request);
    return { kind: 'exit', status: 0, stdout: lines.join('\n'), stderr: '', truncated: false };
  };
  return { root: '/', run, asked };
}

const journalStop = { MESSAGE_ID: 'd93fb3c9c24d451a97cea615ce59c00b', _TRANSPORT: 'driver' };
const journalStart = { MESSAGE_ID: 'f77379a8490b408bbe5f6940505a777b', _TRANSPORT: 'driver' };

// The expected times are in this zone.
process.env.TZ = 'UTC';

t.test('the journal gives the last lines of a boot', async (t) => {
  const machine = printing(entry({}), entry({ MESSAGE: 'the last' }, 1_700_000_060));
  t.strictSame(await readLog(machine, bootId), {
    bootId,
    lines: [
      { atMs: 1_700_000_000_000, text: 'cron: a line' },
      { atMs: 1_700_000_060_000, text: 'cron: the last' },
    ],
    lastMs: 1_700_000_060_000,
    orderly: false,
    panic: null,
  });
  await readLog(machine, null);
  // The agent's notes have it in this form.
  await readLog(machine, `0123456789abcdef.${bootId}`);
  const boots = machine.asked.map(({ args }) => args.find((arg) => arg.startsWith('--boot')));
  t.strictSame(boots, [
    '--boot=11111111111111111111111111111111',
    '--boot=-1',
    '--boot=11111111111111111111111111111111',
  ]);
  t.equal(await readLog(printing(), bootId), null);
});

t.test('the journal shows a clean shutdown, which programs cannot forge', async (t) => {
  const isOrderly = async (...entries: readonly object[]) =>
    (await readLog(printing(...entries.map((fields) => entry(fields))), bootId))?.orderly;
  const target = (MESSAGE: string) => ({ _PID: '1', MESSAGE });
  const reboot = target('Reached target reboot.target - System Reboot.');
  t.equal(await isOrderly({}, journalStop), true);
  t.equal(await isOrderly(reboot, {}), true);
  t.equal(await isOrderly(target('Reached target Power-Off.')), true);
  t.equal(await isOrderly(target('Reached target multi-user.target - Multi-User System.')), false);
  t.equal(await isOrderly({ ...reboot, _PID: '4711' }), false);
  t.equal(await isOrderly({ ...journalStop, _TRANSPORT: 'journal' }), false);
  t.equal(await isOrderly(reboot, journalStop, journalStart), false, 'only user space was restarted');
});

t.test('the journal shows a kernel panic, which programs cannot forge', async (t) => {
  const MESSAGE = 'Kernel panic - not syncing: VFS';
  t.equal((await readLog(printing(entry({ MESSAGE, _TRANSPORT: 'kernel' }), entry({})), bootId))?.panic, MESSAGE);
  t.equal((await readLog(printing(entry({ MESSAGE })), bootId))?.panic, null);
});

t.test('a journal entry without an identifier is attributed to its program', async (t) => {
  const log = await readLog(printing(entry({ SYSLOG_IDENTIFIER: undefined, _COMM: 'libvirtd' })), bootId);
  t.equal(log?.lines[0]?.text, 'libvirtd: a line');
});

t.test('damaged and hostile journal entries', async (t) => {
  const damaged = ['GE": "the rest of a line"}', 'null', '[]', '{}', entry({ _BOOT_ID: 'short' })];
  t.equal(await readLog(printing(...damaged), bootId), null);
  const hostile = [
    entry({ MESSAGE: [104, 105], SYSLOG_IDENTIFIER: null }),
    entry({ MESSAGE: `\u001b[2J\n${'long '.repeat(10_000)}` }),
  ];
  const log = await readLog(printing(...damaged, ...hostile), bootId);
  t.equal(log?.lines[0]?.text, 'unknown: (not text)');
  for (const { text } of log?.lines ?? []) t.ok(text.length <= resetLimits.textCharacters && !/\p{C}/u.test(text));
  const many = await readLog(printing(...Array.from({ length: 100 }, () => entry({}))), bootId);
  t.equal(many?.lines.length, resetLimits.logLines);
});

// ---- pstore

t.test('a kernel panic in pstore, and where systemd moves it to', async (t) => {
  const panicMs = 1_700_000_000_000;
  const dump = 'Panic#1 Part1\n<6>[   11.1] sysrq: Trigger a crash\n<0>[   12.3] Kernel panic - not syncing: crash\n';
  for (const path of ['/sys/fs/pstore/dmesg-efi-1', '/var/lib/systemd/pstore/1700000000/dmesg.txt']) {
    const root = await mkdtemp(join(base, 'root-'));
    const machine = { ...printing(), root };
    t.equal(await findPanic(machine, panicMs), null);
    await mkdir(dirname(join(root, path)), { recursive: true });
    await writeFile(join(root, path), dump);
    await utimes(join(root, path), panicMs / 1_000, panicMs / 1_000);
    t.strictSame(await findPanic(machine, panicMs), { place: path, message: 'Kernel panic - not syncing: crash' });
    t.equal(await findPanic(machine, panicMs + 10_001), null, 'the node survived it');
    t.equal(await findPanic(machine, null), null, 'it may belong to any boot');
    await writeFile(join(root, path), 'Oops#1 Part1\n<1>[    9.0] BUG: kernel NULL pointer dereference\n');
    t.equal(await findPanic(machine, panicMs), null, 'the node survived an oops');
  }
});

// ---- the other nodes

t.test('the replicated log shows what the other nodes decided', async (t) => {
  const { agent, settle } = world();
  t.equal(peersEvidence(agent.node, 'b0', false), null, 'before this node has caught up');
  await settle();
  const said = () => peersEvidence(agent.node, 'b0', false)?.map(({ text }) => text);
  t.match(said(), [/they saw this node come back/]);
  rewriteLog(agent.node, [
    { type: 'node-state', nodeId: 1, state: 'unknown' },
    { type: 'node-up', nodeId: 1, name: 'node1', bootId: 'b0', fenceBoundMs: 60_000 },
    { type: 'node-state', nodeId: 2, state: 'unknown' },
    { type: 'node-state', nodeId: 1, state: 'unknown' },
    { type: 'node-fenced', nodeId: 1, bootId: 'b0', proof: 'takeover' },
  ]);
  t.strictSame(said(), [
    'they lost contact with this node at 1970-01-01 00:00:03 UTC',
    'they declared this node fenced at 1970-01-01 00:00:04 UTC, because its takeover time had passed',
    'they saw this node come back at 1970-01-01 00:00:05 UTC',
  ]);
  const { log } = agent.node;
  log.record = { ...log.record, commitIndex: 4 };
  t.equal(said()?.length, 1, 'only what is committed is decided');
  rewriteLog(agent.node, [{ type: 'node-released', nodeId: 1, bootId: 'b0' }]);
  t.match(said(), [/that it no longer ran any resources/, /come back/], 'it may have been isolated');
  log.record = { ...log.record, entries: [] };
  t.strictSame(said(), ['the replicated log does not go back to this reset']);
});

t.test('a request to power the node off is not taken for its success', async (t) => {
  const { agent, settle } = world();
  await settle();
  const causeAfter = (...commands: readonly Command[]) => {
    rewriteLog(agent.node, commands);
    return powerFencingIn(agent.node, 'b0');
  };
  const off = { type: 'node-power', nodeId: 1, bootId: 'b0', phase: 'off', testedLevel: null } as const;
  const fenced = { type: 'node-fenced', nodeId: 1, bootId: 'b0', proof: 'takeover' } as const;
  const lost = { type: 'node-state', nodeId: 1, state: 'unknown' } as const;
  t.match(causeAfter(lost, off, fenced), { cause: 'unknown', summary: /did not confirm a power-off/ });
  t.match(causeAfter(lost, off, { ...fenced, proof: 'device' }), { cause: 'switched-off' });
  const test = { ...off, testedLevel: 1 };
  t.match(causeAfter(test, lost), { cause: 'validation' });
  t.equal(causeAfter(test, { ...test, phase: 'done' }, lost, fenced), null, 'the validation had failed earlier');
});

t.test("the log is also read for a boot of which only the kernel's id is known", async (t) => {
  const { agent, settle } = world();
  await settle();
  const boot = { nodeId: 1, bootId: `0123456789abcdef.${bootId}` };
  rewriteLog(agent.node, [
    { type: 'node-state', nodeId: 1, state: 'unknown' },
    { type: 'node-up', ...boot, name: 'node1', fenceBoundMs: 60_000 },
    { type: 'node-fenced', ...boot, proof: 'device' },
  ]);
  t.match(peersEvidence(agent.node, bootId, false), { length: 2, 0: { text: /fence devices had powered it off/ } });
  t.match(powerFencingIn(agent.node, bootId), { cause: 'switched-off' });
});

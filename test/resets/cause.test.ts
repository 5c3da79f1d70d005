/** The rules that give the cause of a reset, and the sentences about its evidence. */

import t from 'tap';
import { causeOf, sentencesOf } from '../../src/resets/cause.js';
import type { ResetEvidence } from '../../src/resets/evidence.js';
import type { BootNotes } from '../../src/resets/notes.js';
import type { ResetCause } from '../../src/resets/report.js';
import { aliveMs, noQuorum, plainEvidence, shortLog, wellNotes } from '../fixtures/watchdog/reset-samples.js';

const panic = { place: '/sys/fs/pstore/dmesg-1', message: 'Kernel panic - not syncing: VFS' };
const fired = [{ device: '/dev/watchdog0', bootStatus: 0x20 }];
const validation = { device: '/dev/watchdog0', verdict: 'resets' } as const;
const orderlyLog = { ...shortLog, orderly: true };

function withNotes(changes: Partial<BootNotes>): ResetEvidence {
  return { ...plainEvidence, notes: { ...wellNotes, ...changes } };
}

function logUntil(lastMs: number): Pick<ResetEvidence, 'log'> {
  return { log: { ...shortLog, lastMs } };
}

const fenced = withNotes({ trouble: noQuorum });

const table: readonly (readonly [string, ResetEvidence, ResetCause, RegExp])[] = [
  ['a kernel panic', { ...plainEvidence, panic }, 'kernel-panic', /crashed: Kernel panic/],
  ['a panic while the lease ran out', { ...fenced, panic, watchdogs: fired }, 'kernel-panic', /crashed/],
  ['a validation', { ...plainEvidence, validation, watchdogs: fired }, 'validation', /on purpose/],
  [
    'an unfinished validation',
    { ...withNotes({ armed: false }), validation: { ...validation, verdict: 'unfinished' }, watchdogs: fired },
    'watchdog-fired',
    /another program had armed it/,
  ],

  ['a reboot noted by the agent', withNotes({ ended: 'reboot' }), 'shutdown', /cleanly/],
  ['a power-off noted by the agent', withNotes({ ended: 'poweroff' }), 'shutdown', /cleanly/],
  ['a reboot that only the journal shows', { ...plainEvidence, log: orderlyLog }, 'shutdown', /cleanly/],
  ['a lease that ran out during a shutdown', { ...fenced, log: orderlyLog }, 'shutdown', /cleanly/],

  ['a lease that ran out', fenced, 'self-fenced', /because it had no quorum/],
  ['the same, and the watchdog fired too', { ...fenced, watchdogs: fired }, 'self-fenced', /no quorum/],
  [
    'a watchdog that refused pets',
    withNotes({ trouble: { ...noQuorum, cause: 'watchdog-fired', reason: 'the device refused pets' } }),
    'watchdog-fired',
    /because the device refused pets/,
  ],
  [
    'a node that stopped long before its lease had run out',
    withNotes({ trouble: { ...noQuorum, dueMs: aliveMs + 10_001 } }),
    'unknown',
    /without a trace, as after a power loss or a hardware reset/,
  ],
  ['a node that outlived its lease', { ...fenced, ...logUntil(aliveMs + 3_600_000) }, 'unknown', /without a trace/],

  [
    'an agent stopped while resources were running',
    withNotes({ ended: 'agent' }),
    'watchdog-fired',
    /had been stopped/,
  ],
  ['the same, and no other source', { ...withNotes({ ended: 'agent' }), log: null }, 'unknown', /there is no record/],
  [
    'an agent stopped long before the end',
    { ...withNotes({ ended: 'agent' }), ...logUntil(aliveMs + 60_001) },
    'unknown',
    /without a trace/,
  ],

  ['a watchdog that fired', { ...plainEvidence, watchdogs: fired }, 'watchdog-fired', /agent or the kernel/],
  [
    'a watchdog that fired over an unknown agent',
    { ...plainEvidence, notes: null, watchdogs: fired },
    'watchdog-fired',
    /agent or the kernel/,
  ],

  [
    'an agent that hung',
    { ...plainEvidence, ...logUntil(aliveMs + 40_001) },
    'self-fenced',
    /because the agent had hung/,
  ],
  ['an agent that was just about to write', { ...plainEvidence, ...logUntil(aliveMs + 40_000) }, 'unknown', /trace/],
  ['an agent that could not write', { ...plainEvidence, ...logUntil(aliveMs + 100_001) }, 'unknown', /trace/],
  [
    'an agent that hung without an armed watchdog',
    { ...withNotes({ armed: false }), ...logUntil(aliveMs + 40_001) },
    'unknown',
    /trace/,
  ],

  ['an agent that was well, and no journal', { ...plainEvidence, log: null }, 'unknown', /trace/],
  ['a journal alone', { ...plainEvidence, notes: null }, 'unknown', /trace/],
  ['nothing at all', { ...plainEvidence, notes: null, log: null }, 'unknown', /there is no record/],
  [
    'an agent that had been stopped, and no journal',
    { ...withNotes({ armed: false, ended: 'agent' }), log: null },
    'unknown',
    /there is no record/,
  ],
];

t.test('the cause of a reset', async (t) => {
  for (const [name, evidence, cause, summary] of table) t.match(causeOf(evidence), { cause, summary }, name);
});

t.test('the evidence in sentences', async (t) => {
  const said = (evidence: ResetEvidence) => sentencesOf(evidence).map(({ source, text }) => `${source}: ${text}`);
  t.strictSame(said(fenced), [
    'agent: it last wrote its notes at 2026-11-22 20:00:00 UTC, and a watchdog was armed',
    'agent: from 2026-11-22 19:59:25 UTC it expected a reset at 2026-11-22 20:00:01 UTC, because it had no quorum',
    'watchdog: /dev/watchdog0 does not report that it caused the last reset; many drivers never do',
    'kernel: no kernel panic was found',
    'journal: it ends at 2026-11-22 20:00:01 UTC without a shutdown',
  ]);
  const others = { notes: null, watchdogs: fired, validation, panic, log: orderlyLog };
  t.strictSame(said(others), [
    'agent: it left no readable notes',
    'watchdog: /dev/watchdog0 reports that it caused the last reset; some hardware repeats this until its power is cut',
    'watchdog: a validation of /dev/watchdog0 reset the node',
    "kernel: /sys/fs/pstore/dmesg-1 contains 'Kernel panic - not syncing: VFS'",
    'journal: it ends at 2026-11-22 20:00:01 UTC with a clean shutdown',
  ]);
  t.match(said({ ...withNotes({ ended: 'agent', armed: false }), watchdogs: [], log: null }), [
    'agent: it was stopped at 2026-11-22 20:00:00 UTC, and no watchdog was armed',
    'watchdog: there is none that could report a reset',
    'kernel: no kernel panic was found',
    'journal: it has nothing from that boot',
  ]);
});

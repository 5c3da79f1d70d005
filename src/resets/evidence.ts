/** Reads what a node and its cluster still know about the end of a boot. */

import { readdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { z } from 'zod';
import { proofWords } from '../core/fencing/proofs.js';
import type { LocalNode } from '../core/node/local-node.js';
import type { FencingProof } from '../core/state/cluster-state.js';
import { isSameBoot, kernelPartOf } from '../host/os/boot-id.js';
import { readPart } from '../host/os/files.js';
import { localTime } from '../host/os/local-time.js';
import type { ProcessEnd, ProcessOutput, ProcessRequest } from '../host/os/process.js';
import { runProgram } from '../host/os/programs.js';
import type { Validation } from '../host/watchdog/validation-record.js';
import type { WatchdogInfo } from '../ports/watchdog.js';
import type { BootNotes } from './notes.js';
import { type Evidence, type LogLine, oneLine, type ResetReport, resetLimits } from './report.js';

export interface ResetEvidence {
  /** The notes of the last agent of that boot; null if there are no readable ones. */
  readonly notes: BootNotes | null;
  /** The watchdogs as they were after the reset, before anything armed them. */
  readonly watchdogs: readonly WatchdogWord[];
  /** A watchdog validation that ended that boot, or may have; null if there was none. */
  readonly validation: Pick<Validation, 'device' | 'verdict'> | null;
  /** The end of that boot in the journal; null if the journal has nothing. */
  readonly log: LogTail | null;
  readonly panic: Panic | null;
}

export type WatchdogWord = Pick<WatchdogInfo, 'device' | 'bootStatus'>;

export interface LogTail {
  /** Only the kernel's part. */
  readonly bootId: string;
  readonly lines: readonly LogLine[];
  readonly lastMs: number | null;
  /** The log ends in a reboot or a power-off. */
  readonly orderly: boolean;
  /** The kernel's panic message, or null. */
  readonly panic: string | null;
}

export interface Panic {
  /** The file or log that has the kernel's message. */
  readonly place: string;
  readonly message: string;
}

/** The host that is examined. Tests use directories that imitate one. */
export interface Machine {
  /** Prefix of /sys and /var. */
  readonly root: string;
  readonly run: (request: ProcessRequest) => Promise<ProcessEnd & ProcessOutput>;
}

const panicWords = 'Kernel panic - not syncing';

// ---- the journal

const journalLimits = { lines: 100, bytes: 256 * 1024, answerMs: 20_000 } as const;

/** SD_MESSAGE_JOURNAL_START and SD_MESSAGE_JOURNAL_STOP of sd-messages.h. */
const journalStart = 'f77379a8490b408bbe5f6940505a777b';
const journalStop = 'd93fb3c9c24d451a97cea615ce59c00b';
const shutdownTarget = /^Reached target .*(shutdown|reboot|power.?off|halt|kexec)/i;

/** Journald itself writes the fields that begin with an underscore, so no program can forge them. */
const entrySchema = z.object({
  /** Binary messages are arrays of bytes. */
  MESSAGE: z.string().catch('(not text)'),
  MESSAGE_ID: z.string().catch(''),
  SYSLOG_IDENTIFIER: z.string().catch(''),
  _COMM: z.string().catch('unknown'),
  __REALTIME_TIMESTAMP: z.string().regex(/^\d{1,17}$/),
  _BOOT_ID: z.string().regex(/^[0-9a-f]{32}$/),
  _TRANSPORT: z.string().catch(''),
  _PID: z.string().catch(''),
});

type JournalEntry = z.infer<typeof entrySchema>;

/** @param bootId null for the boot before this one */
export async function readLog({ run }: Machine, bootId: string | null): Promise<LogTail | null> {
  const boot = bootId === null ? '-1' : kernelPartOf(bootId).replaceAll('-', '');
  const { stdout } = await runProgram(
    {
      file: 'journalctl',
      args: [`--boot=${boot}`, `--lines=${journalLimits.lines}`, '--output=json', '--quiet', '--no-pager'],
      timeoutMs: journalLimits.answerMs,
      keepBytes: journalLimits.bytes,
    },
    (_, request) => run(request),
  );
  const entries = stdout.split('\n').flatMap(entryOf);
  const last = entries.at(-1);
  if (last === undefined) return null;
  const lines = entries.map(lineOf);
  const panic = entries.find(({ _TRANSPORT, MESSAGE }) => _TRANSPORT === 'kernel' && MESSAGE.includes(panicWords));
  return {
    bootId: last._BOOT_ID.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
    lines: lines.slice(-resetLimits.logLines),
    lastMs: lines.at(-1)?.atMs ?? null,
    orderly: isOrderly(entries),
    panic: panic === undefined ? null : oneLine(panic.MESSAGE),
  };
}

/** Returns nothing for a line that is not an entry, such as a truncated one. */
function entryOf(line: string): readonly JournalEntry[] {
  try {
    const { data } = entrySchema.safeParse(JSON.parse(line));
    return data === undefined ? [] : [data];
  } catch {
    return [];
  }
}

function lineOf({ SYSLOG_IDENTIFIER, _COMM, MESSAGE, __REALTIME_TIMESTAMP }: JournalEntry): LogLine {
  return {
    atMs: Math.floor(Number(__REALTIME_TIMESTAMP) / 1_000),
    text: oneLine(`${SYSLOG_IDENTIFIER || _COMM}: ${MESSAGE}`),
  };
}

function isOrderly(entries: readonly JournalEntry[]): boolean {
  const isJournald = ({ _TRANSPORT, MESSAGE_ID }: JournalEntry, id: string) =>
    _TRANSPORT === 'driver' && MESSAGE_ID === id;
  // Whatever precedes a start of journald did not end the boot.
  const end = entries.slice(entries.findLastIndex((entry) => isJournald(entry, journalStart)) + 1);
  return end.some(
    (entry) => isJournald(entry, journalStop) || (entry._PID === '1' && shutdownTarget.test(entry.MESSAGE)),
  );
}

// ---- pstore

/** Systemd moves the dumps from the first directory to the second one. */
const dumpDirectories = ['/sys/fs/pstore', '/var/lib/systemd/pstore'] as const;
const dumpLimits = { files: 64, bytes: 64 * 1024 } as const;
/** Allowance for dump timestamps, which are in whole seconds, and for clock corrections. */
const slackMs = 10_000;

/** Finds a kernel panic that was dumped after the last sign of life. Older dumps belong to other boots. */
export async function findPanic({ root }: Machine, lastSeenMs: number | null): Promise<Panic | null> {
  if (lastSeenMs === null) return null;
  for (const directory of dumpDirectories) {
    const names = await readdir(join(root, directory), { recursive: true }).catch(() => []);
    for (const name of names.filter((each) => basename(each).startsWith('dmesg')).slice(-dumpLimits.files)) {
      const dump = await readPart(join(root, directory, name), 'tail', dumpLimits.bytes).catch(() => null);
      const line = dump?.text.split('\n').find((each) => each.includes(panicWords));
      if (dump === null || line === undefined || dump.modifiedMs < lastSeenMs - slackMs) continue;
      // The message without its level and time.
      return { place: join(directory, name), message: oneLine(line.slice(line.indexOf(panicWords))) };
    }
  }
  return null;
}

// ---- the cluster

/**
 * Describes what the other nodes decided about this node's boot `bootId`, according to the replicated log. Times are by
 * the leader's clock. Null until this node has caught up with the log.
 * @param wasClean the node was shut down or rebooted cleanly
 */
export function peersEvidence(
  { cluster, log, options }: LocalNode,
  bootId: string,
  wasClean: boolean,
): readonly Evidence[] | null {
  const own = cluster === null ? undefined : log.committed.nodes[cluster.selfId];
  if (own === undefined || cluster?.acting.hasKnownAll !== true || own.bootId !== options.bootId) return null;
  let said: string[] = [];
  for (const { command, wallMs, index } of log.record.entries) {
    if (index > log.record.commitIndex || !('nodeId' in command) || command.nodeId !== cluster.selfId) continue;
    const at = localTime(wallMs);
    if (command.type === 'node-up' && command.bootId === options.bootId) {
      said.push(`they saw this node come back at ${at}`);
      break;
    }
    // Whatever came before this belongs to another boot, or to a brief absence.
    if (command.type === 'node-up') said = [];
    else if (command.type === 'node-state' && command.state === 'unknown')
      said.push(`they lost contact with this node at ${at}`);
    else if (!('bootId' in command) || !isSameBoot(command.bootId, bootId)) continue;
    else if (command.type === 'node-power' && command.phase === 'off')
      said.push(`they asked its fence devices to power this node off at ${at}`);
    // An isolated node reports this too, over the heartbeat disk.
    else if (command.type === 'node-released')
      said.push(
        `this node reported at ${at} that it ${wasClean ? 'was shutting down and ' : ''}no longer ran any resources`,
      );
    else if (command.type === 'node-fenced') said.push(...fencingOf(command.proof, at, wasClean));
  }
  if (said.length === 0) said.push('the replicated log does not go back to this reset');
  return said.map((text) => ({ source: 'peers', text }));
}

/** The log closes every boot with a fencing, even one that ended cleanly. Nothing was done to the node then. */
function fencingOf(proof: FencingProof, at: string, wasClean: boolean): readonly string[] {
  if (wasClean && proof === 'reboot') return [];
  if (wasClean && proof === 'takeover') return [`they considered this node to be off from ${at}`];
  return [`they declared this node fenced at ${at}, because ${proofWords[proof].evidence}`];
}

/**
 * Returns what fence devices have to do with the end of that boot; null if nothing, or if the log does not show it. A
 * request to power the node off proves nothing: its BMC may have lost power with it.
 */
export function powerFencingIn(
  { log }: LocalNode,
  bootId: string,
): Pick<ResetReport, 'cause' | 'summary' | 'reason'> | null {
  const commands = log.record.entries
    .filter(({ index }) => index <= log.record.commitIndex)
    .map((each) => each.command);
  let isAsked = false;
  let testedNodeId: number | null = null;
  for (const command of commands) {
    if (command.type === 'node-power' && isSameBoot(command.bootId, bootId)) {
      isAsked ||= command.phase === 'off' && command.testedLevel === null;
      testedNodeId = command.testedLevel === null || command.phase === 'done' ? null : command.nodeId;
    } else if (command.type === 'node-state' && command.nodeId === testedNodeId) {
      return { cause: 'validation', summary: "'holdfast fence validate' powered the node off on purpose" };
    } else if (command.type === 'node-up' && isSameBoot(command.bootId, bootId)) isAsked = false;
    else if (command.type === 'node-fenced' && isSameBoot(command.bootId, bootId) && command.proof === 'device') {
      const summary = 'the other nodes had lost the node, and its fence devices powered it off';
      return { cause: 'switched-off', summary: `${summary}, unless it had already lost power` };
    } else if (command.type === 'node-fenced' && isSameBoot(command.bootId, bootId) && command.proof === 'found-off') {
      return {
        cause: 'switched-off',
        summary: 'the other nodes had lost the node, and its fence devices found it powered off',
      };
    }
  }
  if (!isAsked) return null;
  const reason = 'the node stopped without a trace';
  const summary = `${reason} and its fence devices did not confirm a power-off, as when its BMC loses power too`;
  return { cause: 'unknown', summary, reason };
}

/** Determines from the evidence why a node was reset, and describes the evidence in sentences. */

import { localTime } from '../host/os/local-time.js';
import { cardReset } from '../host/watchdog/devices.js';
import type { ResetEvidence, WatchdogWord } from './evidence.js';
import { type BootNotes, notesIntervalMs } from './notes.js';
import type { Evidence, ResetReport } from './report.js';

/** Allowance for a disk that stores the notes slowly. */
const slackMs = 10_000;

/** The first matching rule gives the cause. If none matches, the cause is unknown. */
export function causeOf(evidence: ResetEvidence): Pick<ResetReport, 'cause' | 'summary' | 'reason'> {
  const { notes, watchdogs, validation, log, panic } = evidence;

  // The kernel writes this only as it dies, and a panic stops the agent and its pets as well.
  if (panic !== null) return { cause: 'kernel-panic', summary: `the kernel crashed: ${panic.message}` };

  // In a validation the watchdog fires too, but on request.
  if (validation?.verdict === 'resets')
    return { cause: 'validation', summary: `'holdfast watchdog validate' reset the node on purpose` };

  // A node that shuts down leaves the cluster and loses its lease, so this takes precedence over a fault in the agent's
  // notes.
  if (notes?.ended === 'reboot' || notes?.ended === 'poweroff' || log?.orderly === true)
    return { cause: 'shutdown', summary: 'the node was shut down or rebooted cleanly' };

  // The agent saw this reset coming. It asks the kernel for it, so the watchdog itself often has nothing to report.
  const fault = notes?.trouble ?? null;
  if (notes !== null && fault !== null && endedAt(fault.dueMs, notes, evidence)) {
    const who = fault.cause === 'self-fenced' ? 'the node fenced itself' : 'the watchdog reset the node';
    return {
      cause: fault.cause,
      summary: `${who} because ${fault.reason}`,
      ...(fault.cause === 'self-fenced' && { reason: fault.reason }),
    };
  }

  // Nothing petted the watchdog after the agent had been stopped. A reboot without systemd stops the agent in the same
  // way, so another source has to rule that out.
  const isNoReboot = log !== null || watchdogs.some(hasFired);
  if (notes?.ended === 'agent' && notes.armed && isNoReboot && endedAt(notes.aliveMs, notes, evidence)) {
    const reason = 'the agent had been stopped while resources were running, and was not restarted';
    return { cause: 'watchdog-fired', summary: `the watchdog reset the node because ${reason}` };
  }

  // The agent expected no reset. Some hardware keeps reporting an old one, so the agent's own notes take precedence.
  if (watchdogs.some(hasFired)) {
    const reason =
      notes?.armed === false ? 'another program had armed it' : 'the agent or the kernel had stopped working';
    return { cause: 'watchdog-fired', summary: `the watchdog reset the node because ${reason}` };
  }

  // The lease of a hung agent expires without a note, and the resulting reset leaves no trace in the watchdog.
  if (fellSilent(evidence))
    return {
      cause: 'self-fenced',
      summary: 'the node fenced itself because the agent had hung',
      reason: 'the agent had hung',
    };

  // A running agent would have recorded a shutdown, and so would the journal.
  const isWatched = (notes !== null && notes.ended === null) || log !== null;
  const trace = 'the node stopped without a trace, as after a power loss or a hardware reset';
  return { cause: 'unknown', summary: isWatched ? trace : 'there is no record of how the node stopped' };
}

/** Adds what the survivors know about a boot that has outlived its fencing. A cause that the node has found itself stays. */
export function afterOutliving(reset: ResetReport, { fact, cause }: { fact: string; cause: string }): ResetReport {
  const evidence = [...reset.evidence, { source: 'peers', text: `${fact}; ${cause}` } as const];
  const known = { ...reset, evidence, hasOutlivedFencing: true } as const;
  // Some watchdogs also report a reset that the agent has asked the kernel for.
  if (!['unknown', 'switched-off', 'watchdog-fired'].includes(reset.cause))
    return { ...known, summary: `${reset.summary}; before that, ${fact}` };
  const reason = 'the other nodes had declared it fenced';
  return { ...known, cause: 'self-fenced', reason, summary: `the node fenced itself because ${reason}; ${fact}` };
}

/** Whether the node stopped at about `dueMs`: its agent was alive until then, and its log ends soon after. */
function endedAt(dueMs: number, notes: BootNotes, { log }: ResetEvidence): boolean {
  return notes.aliveMs >= dueMs - slackMs && (log?.lastMs ?? 0) <= dueMs + notes.fenceBoundMs;
}

/** Whether the log continues after the agent's last notes, but only for as long as a node can outlive its agent. */
function fellSilent({ notes, log }: ResetEvidence): boolean {
  if (notes === null || !notes.armed || notes.ended !== null) return false;
  const silentMs = (log?.lastMs ?? 0) - notes.aliveMs - notesIntervalMs;
  return silentMs > slackMs && silentMs <= slackMs + notes.fenceBoundMs;
}

function hasFired({ bootStatus }: WatchdogWord): boolean {
  return (bootStatus & cardReset) !== 0;
}

/** The evidence in sentences, so that operators can draw their own conclusions. */
export function sentencesOf({ notes, watchdogs, validation, log, panic }: ResetEvidence): readonly Evidence[] {
  const sentences: Evidence[] = [];
  const say = (source: Evidence['source'], text: string) => sentences.push({ source, text });

  if (notes === null) say('agent', 'it left no readable notes');
  else {
    const watch = notes.armed ? 'a watchdog was armed' : 'no watchdog was armed';
    say('agent', `${endings[notes.ended ?? 'not']} at ${localTime(notes.aliveMs)}, and ${watch}`);
    const { trouble: fault } = notes;
    if (fault !== null) {
      const since = localTime(fault.sinceMs);
      say('agent', `from ${since} it expected a reset at ${localTime(fault.dueMs)}, because ${fault.reason}`);
    }
  }

  if (watchdogs.length === 0) say('watchdog', 'there is none that could report a reset');
  for (const word of watchdogs) {
    const fired = 'reports that it caused the last reset; some hardware repeats this until its power is cut';
    const silent = 'does not report that it caused the last reset; many drivers never do';
    say('watchdog', `${word.device} ${hasFired(word) ? fired : silent}`);
  }
  if (validation !== null) {
    const end = validation.verdict === 'resets' ? 'reset the node' : 'did not finish, and may have left it armed';
    say('watchdog', `a validation of ${validation.device} ${end}`);
  }

  say('kernel', panic === null ? 'no kernel panic was found' : `${panic.place} contains '${panic.message}'`);

  const how = log?.orderly === true ? 'with a clean shutdown' : 'without a shutdown';
  const end = log?.lastMs == null ? 'has nothing from that boot' : `ends at ${localTime(log.lastMs)} ${how}`;
  say('journal', `it ${end}`);
  return sentences;
}

const endings = {
  not: 'it last wrote its notes',
  agent: 'it was stopped',
  reboot: 'it exited for a reboot',
  poweroff: 'it exited for a power-off',
} as const;

/** Decides from the evidence why a machine was reset, and puts the evidence into sentences. */

import { localTime } from '../host/os/local-time.js';
import { cardReset } from '../host/watchdog/devices.js';
import type { ResetEvidence, WatchdogWord } from './evidence.js';
import { type BootNotes, notesIntervalMs } from './notes.js';
import type { Evidence, ResetReport } from './report.js';

/** Allowance for a disk that stores the notes slowly. */
const slackMs = 10_000;

/** The first rule that fits gives the cause. What does not fit any of them is called unknown. */
export function causeOf(evidence: ResetEvidence): Pick<ResetReport, 'cause' | 'summary' | 'reason'> {
  const { notes, watchdogs, validation, log, panic } = evidence;

  // The kernel writes this only as it dies, and a panic stops the agent and its pets as well.
  if (panic !== null) return { cause: 'kernel-panic', summary: `the kernel crashed: ${panic.message}` };

  // In a validation the watchdog fires too, but somebody asked for it.
  if (validation?.verdict === 'resets')
    return { cause: 'validation', summary: `'holdfast watchdog validate' reset the machine on purpose` };

  // A node that shuts down leaves the cluster and loses its lease, so this comes before the agent's notes of trouble.
  if (notes?.ended === 'reboot' || notes?.ended === 'poweroff' || log?.orderly === true)
    return { cause: 'shutdown', summary: 'the machine was shut down or rebooted normally' };

  // The agent saw this reset coming. It asks the kernel for it, so the watchdog itself often has nothing to report.
  const trouble = notes?.trouble ?? null;
  if (notes !== null && trouble !== null && endedAt(trouble.dueMs, notes, evidence)) {
    const who = trouble.cause === 'self-fenced' ? 'the node fenced itself' : 'the watchdog reset the machine';
    return {
      cause: trouble.cause,
      summary: `${who} because ${trouble.reason}`,
      ...(trouble.cause === 'self-fenced' && { reason: trouble.reason }),
    };
  }

  // Nothing petted the watchdog after the agent had been stopped. A reboot without systemd stops the agent in the same
  // way, so another source has to rule that out.
  const isNoReboot = log !== null || watchdogs.some(hasFired);
  if (notes?.ended === 'agent' && notes.armed && isNoReboot && endedAt(notes.aliveMs, notes, evidence)) {
    const reason = 'the agent had been stopped while services were running, and was not started again';
    return { cause: 'watchdog-fired', summary: `the watchdog reset the machine because ${reason}` };
  }

  // The agent expected no reset. Some hardware reports an old one again, so the agent's own notes come first.
  if (watchdogs.some(hasFired)) {
    const reason =
      notes?.armed === false ? 'another program had armed it' : 'the agent or the kernel had stopped working';
    return { cause: 'watchdog-fired', summary: `the watchdog reset the machine because ${reason}` };
  }

  // The lease of an agent that hangs runs out without a note, and the reset at its end leaves no trace in the watchdog.
  if (fellSilent(evidence))
    return {
      cause: 'self-fenced',
      summary: 'the node fenced itself because the agent had hung',
      reason: 'the agent had hung',
    };

  // An agent that was running would have noted a shutdown, and so would the journal.
  const isWatched = (notes !== null && notes.ended === null) || log !== null;
  const trace = 'the machine stopped without a trace: power loss, or a reset by hardware';
  return { cause: 'unknown', summary: isWatched ? trace : 'nothing recorded how the machine stopped' };
}

/** Whether the machine stopped at about `dueMs`: its agent lived until then, and its log ends soon after. */
function endedAt(dueMs: number, notes: BootNotes, { log }: ResetEvidence): boolean {
  return notes.aliveMs >= dueMs - slackMs && (log?.lastMs ?? 0) <= dueMs + notes.fenceBoundMs;
}

/** Whether the log goes on after the agent's last notes, but only for as long as a machine can outlive its agent. */
function fellSilent({ notes, log }: ResetEvidence): boolean {
  if (notes === null || !notes.armed || notes.ended !== null) return false;
  const silentMs = (log?.lastMs ?? 0) - notes.aliveMs - notesIntervalMs;
  return silentMs > slackMs && silentMs <= slackMs + notes.fenceBoundMs;
}

function hasFired({ bootStatus }: WatchdogWord): boolean {
  return (bootStatus & cardReset) !== 0;
}

/** The evidence in sentences, so that operators can judge for themselves. */
export function sentencesOf({ notes, watchdogs, validation, log, panic }: ResetEvidence): readonly Evidence[] {
  const sentences: Evidence[] = [];
  const say = (source: Evidence['source'], text: string) => sentences.push({ source, text });

  if (notes === null) say('agent', 'it left no notes that can be read');
  else {
    const watch = notes.armed ? 'a watchdog was armed' : 'no watchdog was armed';
    say('agent', `${endings[notes.ended ?? 'not']} at ${localTime(notes.aliveMs)}, and ${watch}`);
    const { trouble } = notes;
    if (trouble !== null) {
      const since = localTime(trouble.sinceMs);
      say('agent', `since ${since} it expected a reset at ${localTime(trouble.dueMs)}, because ${trouble.reason}`);
    }
  }

  if (watchdogs.length === 0) say('watchdog', 'there is none that could report a reset');
  for (const word of watchdogs) {
    const fired = 'reports that it caused the last reset; some hardware repeats this until its power is cut';
    const silent = 'does not report that it caused the last reset; many drivers never do';
    say('watchdog', `${word.device} ${hasFired(word) ? fired : silent}`);
  }
  if (validation !== null) {
    const end = validation.verdict === 'resets' ? 'reset the machine' : 'did not finish, and may have left it armed';
    say('watchdog', `a validation of ${validation.device} ${end}`);
  }

  say('kernel', panic === null ? 'no kernel panic was found' : `${panic.place} has '${panic.message}'`);

  const how = log?.orderly === true ? 'with a normal shutdown' : 'without a shutdown';
  const end = log?.lastMs == null ? 'has nothing from that boot' : `ends at ${localTime(log.lastMs)} ${how}`;
  say('journal', `it ${end}`);
  return sentences;
}

const endings = {
  not: 'it last wrote',
  agent: 'it was stopped',
  reboot: 'it ended for a reboot',
  poweroff: 'it ended for a power-off',
} as const;

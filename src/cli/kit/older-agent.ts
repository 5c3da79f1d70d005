/**
 * Copes with a running agent that is older than this command, as it is between a package upgrade and the agent's restart.
 * Its answers are completed where that is possible. Everything else ends in one error that says to restart the agent.
 */

import type { Reads } from '../../api/answers.js';
import { packageVersion } from '../../api/version.js';
import { HoldfastError } from '../../core/errors.js';
import type { Problem } from '../../core/problem.js';
import { problem } from '../../core/problem.js';
import { oldestVersion } from '../../core/versions.js';
import { interpreted } from '../../status/interpretation.js';
import type { Warning } from '../../status/report.js';

/** The first release of `oldestVersion`. Today's agent cannot take over from an older one while resources are running. */
const oldestRelease = '0.5.0';

/**
 * Returns true if the agent is older than this command.
 * @param announced the value of the version header
 */
export function noteVersion(announced: unknown): boolean {
  // The first comparison by locale takes 10 ms.
  if (announced === packageVersion) return false;
  const isBefore = (release: string): boolean =>
    typeof announced !== 'string' || announced.localeCompare(release, 'en', { numeric: true }) < 0;
  olderAgentContact.isRestartSafe = !isBefore(oldestRelease);
  return isBefore(packageVersion);
}

/** @param consequence continues the sentence after "and" */
function olderAgentProblem(consequence: string): Problem {
  return problem(
    `the running agent is older than this command, and ${consequence}`,
    olderAgentContact.isRestartSafe
      ? "restart it with 'systemctl restart holdfast'"
      : 'do not restart it before you have read holdfast-upgrade(7)',
  );
}

function olderAgentSentence(consequence: string): string {
  return olderAgentProblem(consequence).text;
}

export function unsupportedByAgent(): HoldfastError {
  return new HoldfastError('HF_CONFLICT', olderAgentSentence('does not support this'));
}

/** An older agent rejects a field that it does not know in the same way as a wrong value, so both causes are named. */
export function rejectedByAgent({ code, message }: HoldfastError): HoldfastError {
  return new HoldfastError(code, `${message}; ${olderAgentSentence('may not support this')}`);
}

/** What the current command has done with an older agent. One process runs one command at a time. */
export const olderAgentContact = { hasAnswered: false, hasCommitted: false, isRestartSafe: true };

/** Returns the error to report instead of a crash that followed an answer of an older agent; otherwise null. */
export function crashFromOlderAgent(): HoldfastError | null {
  if (!olderAgentContact.hasAnswered) return null;
  if (!olderAgentContact.hasCommitted) return unsupportedByAgent();
  const consequence = 'the change may have been made only in part, so check before you retry';
  return new HoldfastError('HF_OUTCOME_UNKNOWN', olderAgentSentence(consequence));
}

type Completions<Answers> = { readonly [Path in keyof Answers]?: (answer: Answers[Path]) => Answers[Path] };

/** A field that is added to an answer needs a default here, unless its readers cope with its absence. */
export const readCompletions: Completions<Reads> = {
  '/v1/status': (report) => {
    const isSupported = olderAgentContact.isRestartSafe;
    // An unfinished upgrade may have left agents that today's cannot work with.
    if (isSupported && report.commitIndex > 0 && report.versions.cluster < oldestVersion)
      olderAgentContact.isRestartSafe = false;
    const restart = olderAgentProblem('may report less');
    const title = 'The agent has to be restarted';
    const warning: Warning = { code: 'unknown', title, subjects: [], about: 'agent', level: 'warning', ...restart };
    const warned = { ...report, warnings: [...report.warnings, warning] };
    return isSupported ? interpreted(warned, {}) : warned;
  },
};

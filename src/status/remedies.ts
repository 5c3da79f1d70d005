/** Finds the parts of the sentences that other agents send as plain text, for display. Nothing else may be parsed. */

import { type Problem, problem } from '../core/problem.js';
import type { Obstacle } from '../core/protocol/messages.js';

/**
 * For display only, and only for sources whose sentences end with a remedy after a colon. A colon in parentheses belongs
 * to a quoted error.
 */
export function withMarkedRemedy(sentence: string): Problem {
  let depth = 0;
  for (let at = sentence.length - 1; at > 0; at--) {
    if (sentence[at] === ')') depth++;
    if (sentence[at] === '(') depth--;
    if (depth === 0 && sentence.startsWith(': ', at)) return problem(sentence.slice(0, at), sentence.slice(at + 2));
  }
  return problem(sentence);
}

export function problemIn({ text, remedyAt }: Obstacle): Problem {
  return remedyAt ? { text, remedy: text.slice(remedyAt) } : withMarkedRemedy(text);
}

/** Returns what a program has reported, from the log's reason for a failed move. Any other reason stays as it is. */
export function errorInReason(reason: string): string {
  return reason.replace(/^its move to \S+ failed: /, '');
}

/** For a node that may run resources without an armed watchdog. */
export function remedyForUnfenceable(name: string): string {
  return `start its agent; if you cannot, make sure that it is powered off, and run 'holdfast confirm-off ${name}'`;
}

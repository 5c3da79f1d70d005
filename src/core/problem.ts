/**
 * A problem for an operator: a warning, a finding or an error message. Code never parses a sentence, so any of them can
 * be reworded. What code needs to know about a problem is a field of its own.
 */

export interface Problem {
  /** The whole sentence, as it is shown. It ends with the remedy, if there is one. */
  readonly text: string;
  /** What the operator can do. Absent if nothing is known, or if the sentence comes from a source that does not mark it. */
  readonly remedy?: string;
}

const separator = ': ';

export function problem(cause: string, remedy?: string): Problem {
  return remedy === undefined ? { text: cause } : { text: cause + separator + remedy, remedy };
}

/** Returns the sentence without its remedy. */
export function withoutRemedy({ text, remedy }: Problem): string {
  return remedy === undefined ? text : text.slice(0, -(separator.length + remedy.length));
}

/** Returns the problem with these words in front of it. */
export function prefixed(words: string, inner: Problem): Problem {
  return problem(words + withoutRemedy(inner), inner.remedy);
}

export function textsOf(problems: readonly Problem[]): string[] {
  return problems.map(({ text }) => text);
}

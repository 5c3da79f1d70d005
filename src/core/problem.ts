/**
 * A problem for an operator: a warning, a finding or an error message. Code never parses a sentence, so any of them can
 * be reworded. What code needs to know about a problem is a field of its own.
 */

export interface Problem {
  /** The whole sentence, as it is shown. It ends with the remedy, if there is one. */
  readonly text: string;
  /** What the operator can do. Absent if nothing is known, or if the sentence comes from a source that does not mark it. */
  readonly remedy?: string;
  /** What a program or the kernel has reported. `text` has it as `aside` writes it. */
  readonly error?: string;
  /** What happens next and when, as a sentence. In `text`, it precedes the remedy, and may be all there is. */
  readonly next?: string;
}

const separator = ': ';

/** @param cause if there is an error, it contains `aside(error)` */
export function problem(cause: string, remedy?: string, error?: string): Problem {
  const parts = error === undefined ? {} : { error };
  return remedy === undefined ? { text: cause, ...parts } : { text: cause + separator + remedy, remedy, ...parts };
}

/** Puts text from elsewhere in parentheses, after a space. Its own become brackets, so that none are nested. */
export function aside(text: string): string {
  return text === '' ? '' : ` (${text.replaceAll('(', '[').replaceAll(')', ']')})`;
}

/** Adds what happens next. */
export function withNext(inner: Problem, next: string): Problem {
  return { ...inner, ...problem(`${withoutRemedy(inner)}. ${next}`, inner.remedy), next };
}

/** Returns the sentence without its remedy. */
export function withoutRemedy({ text, remedy }: Problem): string {
  return remedy === undefined ? text : text.slice(0, -(separator.length + remedy.length));
}

/** Returns the sentence without the parts that have a field of their own. */
export function causeOf(whole: Problem): string {
  const { error, next } = whole;
  const cause = next === undefined ? withoutRemedy(whole) : withoutRemedy(whole).replace(`. ${next}`, '');
  return error === undefined ? cause : cause.replace(aside(error), '');
}

/** Returns the problem with these words in front of it. */
export function prefixed(words: string, inner: Problem): Problem {
  const { error, next } = inner;
  return { ...problem(words + withoutRemedy(inner), inner.remedy, error), ...(next !== undefined && { next }) };
}

export function textsOf(problems: readonly Problem[]): string[] {
  return problems.map(({ text }) => text);
}

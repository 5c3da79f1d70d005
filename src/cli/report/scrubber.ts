/**
 * Removes secrets from text: the values that are known to be secrets, in the forms in which programs print them, and
 * whatever looks like one. The second catches secrets that have been changed since, and those of other programs.
 */

import { isSecretName } from '../../core/secrets.js';
import { secretsIn } from '../../host/os/program-message.js';
import { printable } from '../kit/output.js';

export const redacted = '[redacted]';

/** The values of switches such as `use_key`. Removing them everywhere would only make the text unreadable. */
const notSecret = /^(.{0,2}|true|false|yes|off|none|null|auto)$/is;
/** A shorter secret is removed only where it is a whole word. */
const longCharacters = 6;
const maxNameCharacters = 128;

const forms: readonly (readonly [RegExp, string])[] = [
  // A join token, which contains corosync's key.
  [/holdfast-eN[\w-]{20,}/g, redacted],
  [/-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]*/g, redacted],
  [/(:\/\/[^\s/@:]*:)(?!\$\{secret:)[^\s@]+@/g, `$1${redacted}@`],
  [/(:\/\/[^\s?"']{1,2000}\?)(?!\$\{secret:)[^\s"']+/g, `$1${redacted}`],
  [/\b(Bearer|Basic) [\w+/=.~-]{8,}/g, `$1 ${redacted}`],
];

/** `name=value` or `--name value`. The value is only looked at, because it may contain another assignment. */
const assignments = /(?<![\w.-])(?:[\w.-]{1,64}(?: ?= ?)|--[\w-]{1,64} (?!-))(?=(\\?"[^"\n]*"|'[^'\n]*'|[^\s,;]+))/g;

export class Scrubber {
  /** By their first characters, so that thousands of secrets cost little more than one. Longest first. */
  readonly #known = new Map<string, string[]>();
  readonly #names: ReadonlySet<string>;

  /** @param names of nodes, resources and agents. They are public, and stay even if a parameter repeats a part of one. */
  constructor(secrets: Iterable<string>, names: Iterable<string> = []) {
    this.#names = new Set(names);
    const parts = [...secrets].flatMap((secret) => [secret, ...secretsIn(secret)]);
    const all = new Set(parts.filter((part) => !notSecret.test(part)).flatMap(spellingsOf));
    for (const secret of [...all].sort((a, b) => b.length - a.length)) {
      const start = secret.slice(0, 3);
      const others = this.#known.get(start);
      if (others === undefined) this.#known.set(start, [secret]);
      else others.push(secret);
    }
  }

  text(text: string): string {
    const rest = withoutAssigned(this.#withoutKnown(text));
    return forms.reduce((each, [form, replacement]) => each.replace(form, replacement), rest);
  }

  /** Scrubs each string, so that the result is still valid. */
  value<Value>(value: Value): Value {
    return JSON.parse(JSON.stringify(value), (_key, each) => (typeof each === 'string' ? this.text(each) : each));
  }

  #withoutKnown(text: string): string {
    const ranges: Range[] = [];
    for (let at = 0; at < text.length && this.#known.size > 0; at++) {
      const found = this.#known.get(text.slice(at, at + 3))?.find((secret) => isAt(text, at, secret));
      if (found !== undefined && !this.#isInName(text, at, at + found.length)) ranges.push([at, at + found.length]);
    }
    return without(text, ranges);
  }

  #isInName(text: string, start: number, end: number): boolean {
    const before = /[\w.:@-]*$/.exec(text.slice(Math.max(0, start - maxNameCharacters), start))?.[0] ?? '';
    const after = /^[\w.:@-]*/.exec(text.slice(end, end + maxNameCharacters))?.[0] ?? '';
    // A name may be followed by the punctuation of its sentence.
    return this.#names.has(before + text.slice(start, end) + after.replace(/[.:]+$/, ''));
  }
}

type Range = readonly [start: number, end: number];

/** @param ranges in the order of their starts. They may overlap. */
function without(text: string, ranges: readonly Range[]): string {
  const parts: string[] = [];
  let done = 0;
  for (const [start, end] of ranges) {
    if (start >= done) parts.push(text.slice(done, start), redacted);
    done = Math.max(done, end);
  }
  return parts.join('') + text.slice(done);
}

function isAt(text: string, at: number, secret: string): boolean {
  if (!text.startsWith(secret, at)) return false;
  return secret.length >= longCharacters || !/\w/.test(text.charAt(at - 1) + text.charAt(at + secret.length));
}

function withoutAssigned(text: string): string {
  const ranges = [...text.matchAll(assignments)].flatMap(({ 0: name, 1: value = '', index }): Range[] => {
    const isKept = notSecret.test(value) || /^\\?["']?\$\{secret:/.test(value);
    const start = index + name.length;
    return !isKept && isSecretName(name.replace(/^-+|[ =]+$/g, '')) ? [[start, start + value.length]] : [];
  });
  return without(text, ranges);
}

function spellingsOf(secret: string): string[] {
  const quoted = (text: string): string => JSON.stringify(text).slice(1, -1);
  const bytes = Buffer.from(secret);
  const base64 = bytes.toString('base64').replace(/=+$/, '');
  const inXml = secret.replaceAll('&amp;', '&');
  const printed = [quoted(secret), quoted(quoted(secret)), printable(secret), encodeURIComponent(bytes.toString())];
  return [secret, ...printed, ...(inXml.length < 3 ? [] : [inXml]), base64];
}

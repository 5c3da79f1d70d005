/** Parses what `drbdadm dump` and `drbdsetup show` print. Both have the syntax of drbd.conf(5). */

import { HoldfastError } from '../../core/errors.js';

export interface Section {
  /** The words before its brace, such as `resource` and `r0`. */
  readonly words: readonly string[];
  /** The words of each option. */
  readonly options: readonly (readonly string[])[];
  readonly sections: readonly Section[];
}

/** A guess could hide a primary, or pass an unsafe setting. */
export function notUnderstood(source: string, what: string): HoldfastError {
  const remedy = 'use DRBD 8.4 or 9 with the drbd-utils of Debian';
  return new HoldfastError('HF_BUSY', `the output of '${source}' is not understood (${what.slice(0, 80)}): ${remedy}`);
}

const token = /"((?:\\.|[^"\\])*)"|#.*|([{};"])|([^\s{};"#]+)/g;

/** Returns a section without words that holds all others. Throws a HoldfastError unless the text is complete. */
export function parseSections(text: string, source: string): Section {
  const tokens = text.matchAll(token);
  const read = (words: readonly string[]): Section => {
    const options: string[][] = [];
    const sections: Section[] = [];
    let pending: string[] = [];
    for (let next = tokens.next(); ; next = tokens.next()) {
      const [, quoted, mark, word = quoted] = next.value ?? [];
      if (word !== undefined) pending.push(word);
      if (mark === undefined && !next.done) continue;
      const isEnd = words.length === 0 ? next.done : mark === '}';
      if (isEnd && pending.length === 0) return { words, options, sections };
      if (mark === '{' && pending.length > 0) sections.push(read(pending));
      else if (mark === ';' && words.length > 0) options.push(pending);
      else throw notUnderstood(source, `at '${[...words, ...pending, mark ?? '...'].join(' ')}'`);
      pending = [];
    }
  };
  return read([]);
}

export function sectionsOf(section: Section | undefined, ...kinds: readonly string[]): Section[] {
  return section?.sections.filter(({ words: [kind = ''] }) => kinds.includes(kind)) ?? [];
}

/** Returns the words after the name of an option; undefined if the section lacks it. */
export function optionOf(section: Section | undefined, name: string): readonly string[] | undefined {
  return section?.options.find(([first]) => first === name)?.slice(1);
}

/**
 * Returns an option of a group such as `net`, from the first of these sections that has it. One without a value is `yes`.
 */
export function settingOf(scopes: readonly (Section | undefined)[], group: string, name: string): string | undefined {
  for (const each of scopes.flatMap((scope) => sectionsOf(scope, group))) {
    const words = optionOf(each, name);
    if (words !== undefined) return words.join(' ') || 'yes';
  }
  return undefined;
}

/** Returns the volumes of a host. A single one may have its options in the host's section. */
export function volumesOf(host: Section): readonly Section[] {
  const volumes = sectionsOf(host, 'volume');
  return volumes.length > 0 || optionOf(host, 'device') === undefined ? volumes : [{ ...host, words: ['volume', '0'] }];
}

/** Throws a HoldfastError if the volume has none. */
export function minorOf(volume: Section, source: string): number {
  const [, minor] = /(?:^| )minor (\d+)$/.exec(optionOf(volume, 'device')?.join(' ') ?? '') ?? [];
  if (minor === undefined) throw notUnderstood(source, `${volume.words.join(' ')} has no minor number`);
  return Number(minor);
}

/** Parses what `drbdadm dump` and `drbdsetup show` print. Both have the syntax of drbd.conf(5). */

export interface Section {
  /** The words before its brace, such as `resource` and `r0`. */
  readonly words: readonly string[];
  /** The words of each option. */
  readonly options: readonly (readonly string[])[];
  readonly sections: readonly Section[];
}

const token = /"((?:\\.|[^"\\])*)"|#.*|([{};])|([^\s{};"#]+)/g;

/** Returns a section without words that holds all others. */
export function parseSections(text: string): Section {
  const tokens = text.matchAll(token);
  const read = (words: readonly string[]): Section => {
    const options: string[][] = [];
    const sections: Section[] = [];
    let pending: string[] = [];
    for (let next = tokens.next(); !next.done && next.value[2] !== '}'; next = tokens.next()) {
      const [, quoted, mark, word = quoted] = next.value;
      if (word !== undefined) pending.push(word);
      if (mark === undefined) continue;
      if (mark === '{') sections.push(read(pending));
      else options.push(pending);
      pending = [];
    }
    return { words, options, sections };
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

/** Returns the volumes of a host. One that names none has a single one, with its options in the host's section. */
export function volumesOf(host: Section): readonly Section[] {
  const volumes = sectionsOf(host, 'volume');
  return volumes.length > 0 ? volumes : [{ ...host, words: ['volume', '0'] }];
}

export function minorOf(volume: Section): number {
  const words = optionOf(volume, 'device') ?? [];
  return Number(words[words.indexOf('minor') + 1]);
}

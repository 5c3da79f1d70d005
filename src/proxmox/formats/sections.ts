/**
 * Reads Proxmox VE's section files: resources.cfg, groups.cfg and rules.cfg. A section begins with a line `type: id`.
 * An indented line `key value` follows for each setting, and then an empty line. Lines that begin with # are comments.
 *
 * A section is imported completely or not at all. A rule without its one unreadable line could allow a resource to run
 * where the file forbids it.
 */

import { isIdentifier, nearestName, sidPattern } from '../../core/names.js';
import { limits, type NodePriority } from '../../core/state/cluster-state.js';
import { allowedValues, parseBoolean, parseValue, type ResourceSetting, splitList } from '../../core/state/settings.js';

/**
 * `changed`: the setting is imported in another form. `ignored`: Holdfast does not have the setting, and nothing else
 * depends on it. `refused`: the section cannot be imported. `skipped`: the same, but nothing in the files is wrong, and
 * it can be imported later.
 */
export type NoteKind = 'changed' | 'ignored' | 'refused' | 'skipped';

/** A remark for the user about a file that was read. */
export interface Note {
  readonly file: string;
  /** 0: the note is about the whole file. */
  readonly line: number;
  readonly kind: NoteKind;
  readonly text: string;
}

/** Collects the notes on one file. */
export class NoteBook {
  readonly notes: Note[] = [];
  readonly #file: string;

  constructor(file: string) {
    this.#file = file;
  }

  add(kind: NoteKind, line: number, text: string): void {
    this.notes.push({ file: this.#file, line, kind, text });
  }
}

/** Reports that a setting is not supported, and suggests the most similar known name. */
export function notSupported(name: string, known: Iterable<string>, otherwise = ''): string {
  const near = nearestName(name, known);
  return `${quoted(name)} is not supported${near === undefined ? otherwise : `: did you mean ${near}?`}`;
}

/** Quotes text from a file, shortened and on one line. */
export function quoted(text: string): string {
  return JSON.stringify(text.length <= 60 ? text : `${text.slice(0, 57)}...`);
}

/** A line of a file, without trailing whitespace. */
export interface Line {
  readonly number: number;
  readonly content: string;
}

/** Returns all lines that are not comments. Files from other systems may have other line endings. */
export function linesOf(text: string): readonly Line[] {
  return text
    .split(/\r\n?|\n/)
    .map((raw, at) => ({ number: at + 1, content: raw.trimEnd() }))
    .filter(({ content }) => !/^\s*#/.test(content));
}

export interface Property {
  readonly key: string;
  /** Empty if the line has only a key. */
  readonly value: string;
  readonly line: number;
}

export interface Section {
  /** In lower case; empty if the heading cannot be read. */
  readonly type: string;
  readonly id: string;
  readonly line: number;
  /** Includes the unreadable lines, so that nothing that they name is overlooked. */
  readonly properties: readonly Property[];
  /** False if a line cannot be read, or if it is not clear which value counts. A note says why. */
  readonly readable: boolean;
}

/** A section that is not imported. */
export interface LostSection {
  readonly line: number;
  /** The names of the resources or groups that it refers to; null if it may refer to any. */
  readonly about: readonly string[] | null;
}

interface OpenSection extends Section {
  readonly properties: Property[];
  readable: boolean;
}

/**
 * Reads all sections. Each line that cannot be read makes its section unreadable, and gets a note.
 * @param nameOf the name that no two sections of this file may share
 */
export function parseSections(text: string, book: NoteBook, nameOf: (section: Section) => string): readonly Section[] {
  const sections: OpenSection[] = [];
  let ended = true;
  for (const line of linesOf(text)) {
    if (line.content !== '') {
      const heading = parseHeading(line);
      if (heading === null) addSetting(sections, ended, line, book);
      else {
        if (!ended) {
          const why = `there is no empty line above the heading ${quoted(line.content)}`;
          book.add('changed', line.number, `${why}: Proxmox VE ignores it, Holdfast reads it`);
        }
        sections.push(heading);
      }
    }
    ended = line.content === '';
  }
  refuseTwins(sections, nameOf, book);
  for (const section of sections) if (section.readable) refuseSecondValues(section, book);
  return sections;
}

function parseHeading({ number, content }: Line): OpenSection | null {
  const [, type, id] = /^([a-z][a-z0-9-]*):\s*(\S+)$/i.exec(content) ?? [];
  if (type === undefined || id === undefined) return null;
  return { type: type.toLowerCase(), id, line: number, properties: [], readable: true };
}

/**
 * Adds a line that is not a heading to the section above it, even if it cannot be read or follows an empty line: it may
 * be a restriction that was meant for that section.
 */
function addSetting(sections: OpenSection[], ended: boolean, { number, content }: Line, book: NoteBook): void {
  const isIndented = /^\s/.test(content);
  const [, key = '', value = ''] = /^\s*(\S+)\s*(.*)$/s.exec(content) ?? [];
  const above = sections.at(-1);
  const section = above ?? { type: '', id: '', line: number, properties: [], readable: false };
  if (above === undefined) sections.push(section);
  section.properties.push({ key, value, line: number });
  if (isIndented && !ended) return;
  section.readable = false;
  const name = section.type === '' ? '' : `${section.type}: ${section.id}: `;
  const problem = isIndented
    ? 'does not follow a heading: write one above it, without an empty line between them'
    : 'is neither a heading "type: name" nor an indented setting: correct or remove it';
  book.add('refused', number, `${name}${quoted(content.trim())} ${problem}`);
}

function refuseTwins(sections: readonly OpenSection[], nameOf: (section: Section) => string, book: NoteBook): void {
  const byName = new Map<string, OpenSection>();
  for (const section of sections.filter(({ type }) => type !== '')) {
    const name = nameOf(section);
    const earlier = byName.get(name);
    byName.set(name, earlier ?? section);
    if (earlier === undefined) continue;
    earlier.readable = false;
    section.readable = false;
    book.add('refused', section.line, `${name} is already on line ${earlier.line}: remove one of the two`);
  }
}

function refuseSecondValues(section: OpenSection, book: NoteBook): void {
  const lineOf = new Map<string, number>();
  for (const { key, line } of section.properties) {
    const earlier = lineOf.get(key);
    lineOf.set(key, earlier ?? line);
    if (earlier === undefined) continue;
    section.readable = false;
    const text = `${quoted(key)} is already on line ${earlier}: remove one of the two`;
    book.add('refused', line, `${section.type}: ${section.id}: ${text}`);
  }
}

/** Reads the settings of one section. An invalid one adds a note and sets `ok` to false. */
export class SectionReader {
  /** The section can be imported. */
  ok: boolean;
  readonly #section: Section;
  readonly #book: NoteBook;
  readonly #read = new Set<string>();

  constructor(section: Section, book: NoteBook) {
    this.#section = section;
    this.#book = book;
    this.ok = section.readable;
  }

  get name(): string {
    return `${this.#section.type}: ${this.#section.id}`;
  }

  boolean(key: string, otherwise: boolean): boolean {
    const property = this.#take(key);
    if (property === null) return otherwise;
    const value = isOn(property.value);
    if (value === null) this.#refuse(property, 'must be 0 or 1');
    return value ?? otherwise;
  }

  /** Reads a setting of a resource. Returns its default if the section does not have it. */
  setting(key: string, row: ResourceSetting): unknown {
    if (row.type === 'text') return this.comment();
    if (row.type === 'boolean') return this.boolean(key, row.default);
    const property = this.#take(key);
    if (property === null) return row.default;
    if (row.type === 'integer' && isAbove(row.max, property.value)) {
      this.changed(key, `${this.name}: ${key} is lowered to ${row.max}, which is the most that Holdfast allows`);
      return row.max;
    }
    const value = parseValue(row, property.value);
    if (value === null) this.#refuse(property, `must be ${allowedValues(row)}`);
    return value;
  }

  /** @param otherwise the default; null: the setting is required */
  word<Word extends string>(key: string, words: readonly Word[], otherwise: Word | null): Word | null {
    const property = this.#take(key);
    if (property === null) {
      if (otherwise === null) this.refuse(this.#section.line, `${this.name} has no ${key}: add it`);
      return otherwise;
    }
    const word = words.find((each) => each === property.value);
    if (word === undefined) this.#refuse(property, `must be one of ${words.join(', ')}`);
    return word ?? otherwise;
  }

  /** @param isEncoded Proxmox VE stores the comments of rules percent-encoded, and all others as they are */
  comment(isEncoded = false): string {
    const property = this.#take('comment');
    if (property === null) return '';
    const comment = isEncoded ? decodeText(property.value).replaceAll('\0', '') : property.value;
    const fitting = new TextEncoder().encodeInto(comment, new Uint8Array(limits.text)).read;
    if (fitting < comment.length) {
      this.#book.add('changed', property.line, `${this.name}: the comment is truncated to ${limits.text} bytes`);
    }
    return comment.slice(0, fitting);
  }

  /** Checks the name of the section itself. */
  identifier(): string {
    const { id, line } = this.#section;
    const rule = 'a name begins with a letter, and has up to 64 letters, digits, "_", "." and "-"';
    if (!isIdentifier(id)) this.refuse(line, `${quoted(id)} cannot be used as a name: ${rule}`);
    return id;
  }

  /** Reads a required list of resources. */
  resources(key: string): readonly string[] {
    const sids = this.names(key).map(lowerType);
    for (const sid of sids.filter((each) => !sidPattern.test(each))) {
      this.refuse(this.lineOf(key), `${this.name}: ${quoted(sid)} is not written like vm:100`);
    }
    return [...new Set(sids)];
  }

  /** Reads a required list of names, without duplicates. */
  names(key: string): readonly string[] {
    const property = this.#take(key);
    const names = [...new Set(splitList(property?.value ?? ''))];
    if (names.length === 0) this.refuse(property?.line ?? this.#section.line, `${this.name} has no ${key}: add them`);
    if (names.length > limits.members) {
      this.refuse(property?.line ?? 0, `${this.name} has more than ${limits.members} ${key}: split it`);
    }
    return names;
  }

  /** Reads a required list of nodes, each written `name` or `name:priority`. */
  nodes(key: string): readonly NodePriority[] {
    const line = this.lineOf(key);
    const byName = new Map<string, NodePriority>();
    for (const item of this.names(key)) {
      const node = parseNodePriority(item);
      if (node === null) {
        this.refuse(line, `${quoted(item)} is not written NODE or NODE:PRIORITY`);
        continue;
      }
      if (byName.has(node.name)) this.changed(key, `${this.name} names ${node.name} twice; the last one wins`);
      byName.set(node.name, node);
    }
    return [...byName.values()];
  }

  lineOf(key: string): number {
    return this.#section.properties.find((property) => property.key === key)?.line ?? this.#section.line;
  }

  changed(key: string, text: string): void {
    this.#book.add('changed', this.lineOf(key), text);
  }

  /** Notes the settings that were not read, and accepts the section without them. */
  ignoreRest(): void {
    for (const { key, line } of this.#section.properties) {
      if (!this.#read.has(key)) this.#book.add('ignored', line, `${this.name}: Holdfast does not know ${quoted(key)}`);
      this.#read.add(key);
    }
  }

  /**
   * Refuses the section if it has a setting that was not read, because that may be a restriction. Call this last. It
   * adds no notes to a section that is already refused.
   */
  finish(): void {
    if (!this.ok) return;
    for (const { key, line } of this.#section.properties) {
      if (this.#read.has(key)) continue;
      this.refuse(line, `${this.name}: ${notSupported(key, this.#read, ', and may be a restriction: remove it')}`);
    }
  }

  refuse(line: number, text: string): void {
    this.ok = false;
    this.#book.add('refused', line, text);
  }

  #refuse(property: Property, rule: string): void {
    this.refuse(property.line, `${this.name}: ${property.key} ${rule}, not ${quoted(property.value)}`);
  }

  #take(key: string): Property | null {
    this.#read.add(key);
    return this.#section.properties.find((property) => property.key === key) ?? null;
  }
}

/** Reads a setting that is on or off. A key without a value means that it is on. Returns null for anything else. */
export function isOn(value: string): boolean | null {
  return value === '' || parseBoolean(value);
}

/** Proxmox VE has no upper limit for its counts. */
export function isAbove(max: number, text: string): boolean {
  return /^\d+$/.test(text) && Number(text) > max;
}

/** Converts the type of a resource to lower case. */
export function lowerType(sid: string): string {
  return sid.replace(/^[^:]*:/, (type) => type.toLowerCase());
}

/** Parses `name` or `name:priority`. Returns null for anything else. */
export function parseNodePriority(text: string): NodePriority | null {
  const [, name, digits = '0'] = /^([A-Za-z0-9](?:[A-Za-z0-9.-]{0,251}[A-Za-z0-9])?)(?::(\d{1,7}))?$/.exec(text) ?? [];
  const priority = Number(digits);
  return name === undefined || priority > limits.nodePriority ? null : { name, priority };
}

function decodeText(encoded: string): string {
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded;
  }
}

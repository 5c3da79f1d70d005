/** Reads the resources, groups and rules in Proxmox VE's resources.cfg, groups.cfg and rules.cfg. */

import { sidPattern } from '../../core/names.js';
import { type Group, limits, type Rule } from '../../core/state/cluster-state.js';
import {
  type CommonSettings,
  type RequestedState,
  type ResourceSetting,
  requestedStates,
  resourceSettings,
  splitList,
} from '../../core/state/settings.js';
import {
  isOn,
  type LostSection,
  lowerType,
  type Note,
  NoteBook,
  parseSections,
  quoted,
  type Section,
  SectionReader,
} from './sections.js';

/** The contents of a section file. */
interface HaFile {
  /** The sections that are not imported. */
  readonly lost: readonly LostSection[];
  readonly notes: readonly Note[];
}

/** A resource in resources.cfg. Settings that Proxmox VE does not have are absent. */
export interface PveResource extends Partial<CommonSettings> {
  readonly sid: string;
  readonly line: number;
  readonly state: RequestedState;
}

export interface ResourcesFile extends HaFile {
  readonly resources: readonly PveResource[];
}

/** How to read a section file. */
interface FileKind<Item> {
  /** The cluster cannot have more of them. */
  readonly most: number;
  /** The name that no two sections may share. */
  readonly nameOf: (section: Section) => string;
  readonly parse: (section: Section, reader: SectionReader) => Item | null;
  /** Returns what a section refers to if it is not imported: see `LostSection`. */
  readonly about: (section: Section) => readonly string[] | null;
}

function parseFile<Item>(
  text: string,
  file: string,
  { most, nameOf, parse, about }: FileKind<Item>,
): HaFile & { readonly taken: readonly Item[] } {
  const book = new NoteBook(file);
  const taken: Item[] = [];
  const lost: LostSection[] = [];
  const sections = parseSections(text, book, nameOf);
  const tooMany = sections[most];
  if (tooMany !== undefined) {
    book.add('refused', tooMany.line, `a cluster cannot have more than ${most} of these sections: remove some`);
    return { taken, lost: [{ line: tooMany.line, about: null }], notes: book.notes };
  }
  for (const section of sections) {
    const reader = new SectionReader(section, book);
    const item = section.type === '' ? null : parse(section, reader);
    reader.finish();
    if (item !== null && reader.ok) taken.push(item);
    else lost.push({ line: section.line, about: about(section) });
  }
  return { taken, lost, notes: book.notes };
}

/** All words in the settings of a section. */
function wordsIn({ properties }: Section): readonly string[] {
  return properties.flatMap(({ key, value }) => [key, ...splitList(value)]);
}

// ---- resources.cfg ----

/**
 * @param file name of the file for the notes
 * @param onUnknown Proxmox VE's updates add properties, and its users' requests must still be followed
 */
export function parseResources(text: string, file: string, onUnknown: 'refuse' | 'ignore' = 'refuse'): ResourcesFile {
  const { taken, ...rest } = parseFile(text, file, {
    most: limits.services,
    nameOf: sidOf,
    parse: (section, reader) => {
      const resource = parseResource(section, reader);
      if (onUnknown === 'ignore') reader.ignoreRest();
      return resource;
    },
    about: (section) => (section.type === '' ? null : [sidOf(section), ...guestsNamedBy(section)]),
  });
  return { resources: taken, ...rest };
}

function sidOf({ type, id }: Section): string {
  return `${type}:${id}`;
}

/** A line that cannot be read may be the heading of another guest, such as `vm 101`. */
function guestsNamedBy(section: Section): readonly string[] {
  const ids = section.readable ? [] : wordsIn(section).flatMap((word) => word.match(/\d{3,9}/g) ?? []);
  return ids.flatMap((id) => [`vm:${id}`, `ct:${id}`]);
}

function parseResource(section: Section, reader: SectionReader): PveResource {
  const sid = sidOf(section);
  if (!isSid(sid)) reader.refuse(section.line, `${quoted(sid)} is not a valid resource name: write it like vm: 100`);
  const state = parseState(reader);
  const settings = Object.entries<ResourceSetting>(resourceSettings).flatMap(([name, row]) =>
    row.pveName === undefined ? [] : [[name, reader.setting(row.pveName, row)]],
  );
  return { sid, line: section.line, state, ...Object.fromEntries(settings) };
}

function parseState(reader: SectionReader): RequestedState {
  const word = reader.word('state', [...requestedStates, 'enabled'], 'started') ?? 'started';
  if (word !== 'enabled') return word;
  reader.changed('state', `${reader.name}: state "enabled" becomes "started", which is the same`);
  return 'started';
}

// ---- groups.cfg ----

export interface GroupsFile extends HaFile {
  readonly groups: readonly { readonly group: Group; readonly line: number }[];
}

/** @param file name of the file for the notes */
export function parseGroups(text: string, file: string): GroupsFile {
  const { taken, ...rest } = parseFile(text, file, {
    most: limits.groups,
    nameOf: ({ id }) => id,
    parse: parseGroup,
    // A line that cannot be read may be the heading of another group.
    about: (section) => (section.type === '' ? null : [section.id, ...(section.readable ? [] : wordsIn(section))]),
  });
  return { groups: taken, ...rest };
}

function parseGroup(section: Section, reader: SectionReader): GroupsFile['groups'][number] | null {
  if (section.type !== 'group') {
    reader.refuse(section.line, `a section of type ${section.type} does not belong in a groups file: remove it`);
    return null;
  }
  const group: Group = {
    name: reader.identifier(),
    nodes: reader.nodes('nodes'),
    restricted: reader.boolean('restricted', false),
    nofailback: reader.boolean('nofailback', false),
    comment: reader.comment(),
  };
  return { group, line: section.line };
}

// ---- rules.cfg ----

export interface RulesFile extends HaFile {
  readonly rules: readonly { readonly rule: Rule; readonly line: number }[];
}

/** @param file name of the file for the notes */
export function parseRules(text: string, file: string): RulesFile {
  const { taken, ...rest } = parseFile(text, file, {
    most: limits.rules,
    nameOf: ({ id }) => id,
    parse: parseRule,
    about: resourcesNamedBy,
  });
  return { rules: taken, ...rest };
}

/** Returns the resources that a rule may restrict; null if that cannot be determined. */
function resourcesNamedBy(section: Section): readonly string[] | null {
  const { properties, readable } = section;
  const disable = properties.find(({ key }) => key === 'disable');
  if (readable && disable !== undefined && isOn(disable.value)) return [];
  const listed = properties.filter(({ key }) => key === 'resources').flatMap(({ value }) => splitList(value));
  if (listed.length === 0 || !listed.every(isSid)) return null;
  // A line that cannot be read may continue the list.
  return wordsIn(section).filter(isSid).map(lowerType);
}

function isSid(text: string): boolean {
  return sidPattern.test(lowerType(text));
}

const affinities = ['positive', 'negative'] as const;

function parseRule(section: Section, reader: SectionReader): RulesFile['rules'][number] | null {
  const common = {
    id: reader.identifier(),
    resources: reader.resources('resources'),
    disabled: reader.boolean('disable', false),
    comment: reader.comment(true),
  };
  const { type, line } = section;
  if (type === 'node-affinity') {
    const affinity = reader.word('affinity', affinities, 'positive') ?? 'positive';
    const strict = reader.boolean('strict', false);
    return { rule: { ...common, type, nodes: reader.nodes('nodes'), strict, affinity }, line };
  }
  if (type === 'resource-affinity') {
    const affinity = reader.word('affinity', affinities, null);
    return affinity === null ? null : { rule: { ...common, type, affinity }, line };
  }
  reader.refuse(line, `there are no rules of type ${type}: use node-affinity or resource-affinity`);
  return null;
}

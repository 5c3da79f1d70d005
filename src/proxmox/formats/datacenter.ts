/**
 * Reads the HA options in Proxmox VE's datacenter.cfg. In a cluster the file has lines such as `crs: ha=static` and
 * `ha: shutdown_policy=migrate`. In Proxmox VE's simulator it is a JSON object.
 */

import {
  allowedValues,
  type ClusterOption,
  type ClusterOptions,
  clusterOptions,
  parseValue,
  showOption,
} from '../../core/state/settings.js';
import { isAbove, linesOf, type Note, NoteBook, notSupported, quoted } from './sections.js';

export interface DatacenterFile {
  /** The options that the file sets. */
  readonly options: Partial<ClusterOptions>;
  readonly notes: readonly Note[];
}

/** A setting of the file: a line, or a value of the JSON object. */
interface Setting {
  readonly name: string;
  readonly value: unknown;
  /** 0 in JSON. */
  readonly line: number;
}

/** The settings that are tables of options, and the options that belong to each. */
const tables: ReadonlyMap<string, RegExp> = new Map([
  ['crs', /^ha(-|$)/],
  ['ha', /^(shutdown_policy|freeze-limit)$/],
  ['max_workers', /^max_workers$/],
]);
/** The options whose value may stand alone in their table. */
const bareOptions: ReadonlyMap<string, string> = new Map([
  ['crs', 'ha'],
  ['max_workers', 'max_workers'],
]);

/**
 * Reads the tables of options, and notes what happens to all other settings. A table with an error is omitted as a
 * whole: balancing, for instance, must not start without the threshold that was meant for it.
 * @param file name of the file for the notes
 */
export function parseDatacenter(text: string, file: string): DatacenterFile {
  const book = new NoteBook(file);
  const settings = /^\s*\{/.test(text) ? settingsOfJson(text, book) : settingsOfLines(text, book);
  let options: Partial<ClusterOptions> = {};
  for (const setting of settings) {
    const known = tables.get(setting.name);
    if (known !== undefined) options = { ...options, ...parseTable(setting, known, book) };
  }
  noteOthers(
    settings.filter(({ name }) => !tables.has(name)),
    book,
  );
  return { options, notes: book.notes };
}

/** Returns no options if one of them cannot be read. */
function parseTable({ name: table, value, line }: Setting, known: RegExp, book: NoteBook): Partial<ClusterOptions> {
  const { entries, problems } = entriesOf(table, value);
  let changes: Partial<ClusterOptions> = {};
  for (const [key, text] of entries) {
    const parsed = known.test(key) ? parseOption(key, text, 'file') : null;
    if (parsed === null) {
      const names = optionNames.filter((each) => known.test(each));
      book.add('ignored', line, `${table}: ${notSupported(key, names)}`);
    } else if ('problem' in parsed) problems.push(parsed.problem);
    else {
      changes = { ...changes, ...parsed.changes };
      if (parsed.note !== null) book.add('changed', line, `${table}: ${parsed.note}`);
    }
  }
  for (const problem of problems) book.add('refused', line, `${table}: ${problem}`);
  return problems.length === 0 ? changes : {};
}

interface Entries {
  readonly entries: ReadonlyMap<string, string>;
  readonly problems: string[];
}

/** Reads a table: `key=value,key=value`, or an object in JSON. The first value may lack its key, see `bareOptions`. */
function entriesOf(table: string, value: unknown): Entries {
  const entries = new Map<string, string>();
  const problems: string[] = [];
  if (isObject(value)) {
    for (const [key, each] of Object.entries(value)) {
      if (typeof each === 'object') problems.push(`${quoted(key)} must be a string, a number, true or false`);
      else entries.set(key, String(each));
    }
    return { entries, problems };
  }
  if (typeof value !== 'string' && typeof value !== 'number') {
    return { entries, problems: ['it must be an object or a string'] };
  }
  const bare = bareOptions.get(table);
  for (const [at, part] of String(value).split(',').entries()) {
    const text = part.trim();
    if (text === '') continue;
    const isBare = at === 0 && bare !== undefined && !text.includes('=');
    const [, key, given = ''] = /^([^=]+)=(.*)$/s.exec(isBare ? `${bare}=${text}` : text) ?? [];
    if (key === undefined) problems.push(`${quoted(text)} is not of the form NAME=VALUE`);
    else if (entries.has(key.trim())) problems.push(`${quoted(key.trim())} is given twice: remove one of the two`);
    else entries.set(key.trim(), given.trim());
  }
  return { entries, problems };
}

function settingsOfLines(text: string, book: NoteBook): readonly Setting[] {
  const lineOf = new Map<string, number>();
  const twice = new Set<string>();
  const settings = linesOf(text).flatMap(({ number: line, content }): Setting[] => {
    if (content === '') return [];
    const [, name, value = ''] = /^\s*([a-z0-9_-]+):\s*(.*)$/is.exec(content) ?? [];
    if (name === undefined) {
      book.add('refused', line, `${quoted(content.trim())} is not of the form NAME: VALUE: correct or remove it`);
      return [];
    }
    const earlier = lineOf.get(name);
    lineOf.set(name, earlier ?? line);
    if (earlier !== undefined && tables.has(name)) {
      twice.add(name);
      book.add('refused', line, `${name} is already on line ${earlier}: remove one of the two`);
    }
    return [{ name, value, line }];
  });
  return settings.filter(({ name }) => !twice.has(name));
}

function settingsOfJson(text: string, book: NoteBook): readonly Setting[] {
  try {
    return Object.entries(JSON.parse(text)).map(([name, value]) => ({ name, value, line: 0 }));
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error);
    book.add('refused', 0, `the file begins with { but is not valid JSON (${quoted(reason)}): correct it`);
    return [];
  }
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

// ---- the settings that are not imported ----

/** Follows the name of something that configures fence devices. */
export const aboutFenceDevices =
  "fence devices are not imported: add them with 'holdfast fence add'; until then, a failed node is reset by its own watchdog";

const moves = "VMs migrate according to the options 'migrate-uri', 'migration-network' and 'migration-bandwidth'";

/** What it means for the user that Holdfast does not have a setting. */
const meanings: ReadonlyMap<string, string> = new Map([
  ['fencing', aboutFenceDevices],
  ['notify', "Holdfast sends its own notifications: set a command or a webhook with 'holdfast notify set'"],
  ['bwlimit', moves],
  ['migration', moves],
  ['migration_unsecure', moves],
  ['replication', 'disks are not replicated: keep them on shared storage'],
]);

/** Settings of Proxmox VE that have nothing to do with high availability. */
const unrelated: ReadonlySet<string> = new Set(
  (
    'consent-text console description digest email_from http_proxy keyboard language location mac_prefix next-id ' +
    'registered-tags tag-style u2f user-tag-access webauthn'
  ).split(' '),
);

function noteOthers(settings: readonly Setting[], book: NoteBook): void {
  const names = [...new Set(settings.map(({ name }) => name))];
  const harmless = names.filter((name) => unrelated.has(name));
  if (harmless.length > 0) book.add('ignored', 0, `unrelated to high availability: ${harmless.join(', ')}`);
  for (const { name, line } of settings) {
    if (unrelated.has(name)) continue;
    const meaning = meanings.get(name);
    const known = [...tables.keys(), ...meanings.keys(), ...unrelated];
    book.add('ignored', line, meaning === undefined ? notSupported(name, known) : `${name}: ${meaning}`);
  }
}

// ---- the options, each as it is written in datacenter.cfg ----

const options = Object.entries<ClusterOption>(clusterOptions);

export const optionNames: readonly string[] = options.map(([, { pveName }]) => pveName);

export type ParsedOption =
  /** `note` says how the value was interpreted if that is not obvious. */
  { readonly changes: Partial<ClusterOptions>; readonly note: string | null } | { readonly problem: string };

/**
 * Returns null if there is no option of that name.
 * @param place where the option appears: in a file of Proxmox VE, or in a command
 */
export function parseOption(pveName: string, text: string, place: 'file' | 'command' = 'command'): ParsedOption | null {
  const [name, row] = options.find(([, known]) => known.pveName === pveName || known.formerName === pveName) ?? [];
  if (name === undefined || row === undefined) return null;
  if (name === 'autoRebalanceHoldS') return parseRounds(pveName, text);
  if (row.type === 'number' && row.max === 1) return parseFraction(name, pveName, text, place);
  if (place === 'file' && name === 'maxWorkers' && row.type === 'integer' && isAbove(row.max, text))
    return {
      changes: { [name]: row.max },
      note: `${pveName} is lowered to ${row.max}, which is the most that Holdfast allows`,
    };
  const spellings = Object.entries(row.spellings ?? {});
  const value = parseValue(row, spellings.find(([, typed]) => typed === text)?.[0] ?? text);
  const allowed =
    spellings.length === 0 ? allowedValues(row) : `one of ${spellings.map(([, typed]) => typed).join(', ')}`;
  if (value === null) return { problem: `${pveName} must be ${allowed}, not ${quoted(text)}` };
  return { changes: { [name]: value }, note: null };
}

const roundS = clusterOptions.autoRebalanceHoldS.unit;

function parseRounds(pveName: string, text: string): ParsedOption {
  const seconds = clusterOptions.autoRebalanceHoldS;
  const rounds = { ...seconds, max: seconds.max / roundS };
  const value = parseValue(rounds, text);
  if (value !== null) return { changes: { autoRebalanceHoldS: Number(value) * roundS }, note: null };
  return { problem: `${pveName} must be ${allowedValues(rounds)} (rounds of ${roundS} s), not ${quoted(text)}` };
}

/**
 * Commands take fractions, which is how the options are shown. Proxmox VE writes percent, and wrote fractions for a few
 * weeks before May 2026. An imbalance of less than one percent is no reason to move anything, so such a value in a file is
 * one of those fractions.
 */
function parseFraction(name: string, pveName: string, text: string, place: 'file' | 'command'): ParsedOption {
  const value = /^\d{1,3}(\.\d{1,6})?$|^\.\d{1,6}$/.test(text) ? Number(text) : Number.NaN;
  if (!(value >= 0 && value <= 100)) {
    return { problem: `${pveName} must be a fraction from 0 to 1, or percent up to 100, not ${quoted(text)}` };
  }
  const taken = (fraction: number, note: string | null) => ({ changes: { [name]: fraction }, note });
  if (value > 1) return taken(value / 100, `${text} is more than 1, so it is taken as percent: ${value / 100}`);
  if (place === 'command' || value === 0) return taken(value, null);
  if (value === 1) return taken(0.01, `${pveName}: 1 is taken as percent: 0.01`);
  return taken(value, `${pveName}: ${text} is less than 1, so it is taken as a fraction, not as percent`);
}

/** Returns the options under their names in datacenter.cfg, each as it is written there. */
export function shownOptions(values: ClusterOptions): Readonly<Record<string, string>> {
  const shown: ClusterOptions = { ...values, autoRebalanceHoldS: values.autoRebalanceHoldS / roundS };
  // An older agent lacks the newer options, and their defaults do not describe it.
  const present = options.filter(([name]) => name in values);
  return Object.fromEntries(present.map(([name, row]) => [row.pveName, showOption(row, Reflect.get(shown, name))]));
}

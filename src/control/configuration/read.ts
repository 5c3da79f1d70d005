/** Validates a document without looking at the cluster, and resolves its references. */

import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { sidPattern, sidRule, sortedUnique } from '../../core/names.js';
import { isDeviceSecret, isSecret } from '../../core/secrets.js';
import { type Channels, limits } from '../../core/state/cluster-state.js';
import {
  type ClusterOption,
  type ClusterOptions,
  type CommonSettings,
  clusterOptions,
  type RequestedState,
  type ResourceSetting,
  resourceSettings,
  secretMarksOf,
} from '../../core/state/settings.js';
import { quoted } from '../../core/text.js';
import type { FenceAdd, GroupAdd, RuleAdd } from '../changes/bodies.js';
import * as fields from '../fields.js';
import { remedyForNewName } from '../unusable-names.js';
import { type DocumentErrors, documentFormat, KeyError, type Section } from './document.js';
import { forms, isTable, type Resolve, TableReader } from './table-reader.js';

export interface WantedResource {
  readonly sid: string;
  readonly agent: string;
  readonly parameters: Readonly<Record<string, string>>;
  readonly requested: RequestedState;
  /** Only those that the document has. */
  readonly settings: Partial<CommonSettings>;
  readonly node: string | undefined;
  readonly definition: string | undefined;
  /** The definition with `secretMark` after each secret; undefined if it has none. */
  readonly markedDefinition: string | undefined;
  /** Empty if the document has none. */
  readonly revision: string;
  readonly variables: string | undefined;
}

/** The content of a document. Maps have its order. */
export interface Wanted {
  readonly options: Partial<ClusterOptions>;
  readonly channels: Partial<Channels>;
  readonly devices: ReadonlyMap<string, FenceAdd>;
  readonly groups: ReadonlyMap<string, GroupAdd>;
  readonly rules: ReadonlyMap<string, RuleAdd>;
  readonly resources: ReadonlyMap<string, WantedResource>;
}

const sections = ['options', 'notify', 'fence-devices', 'groups', 'rules', 'resources'] as const;

/** The result is incomplete if there are errors. */
export function readDocument(document: unknown, resolve: Resolve, errors: DocumentErrors): Wanted {
  const top = errors.attempt([], () => topOf(document)) ?? {};
  function items<Item>(section: Section, read: (name: string, table: unknown, resolve: Resolve) => Item) {
    const all = new Map<string, Item>();
    const tables = top[section] ?? {};
    if (!isTable(tables)) {
      const text = `${section} must be a table of named tables: write each heading as [${section}."NAME"]`;
      errors.add([section], new HoldfastError('HF_ARGUMENT', text));
      return all;
    }
    for (const [name, table] of Object.entries(tables)) {
      errors.attempt([section, name], () => all.set(name, read(name, table, resolve)));
    }
    return all;
  }
  return {
    options: errors.attempt(['options'], () => readOptions(top.options ?? {}, resolve)) ?? {},
    channels: errors.attempt(['notify'], () => readChannels(top.notify ?? {}, resolve)) ?? {},
    devices: items('fence-devices', readDevice),
    groups: items('groups', readGroup),
    rules: items('rules', readRule),
    resources: items('resources', readResource),
  };
}

function topOf(document: unknown): Readonly<Record<string, unknown>> {
  if (!isTable(document)) throw new HoldfastError('HF_ARGUMENT', 'the configuration must be a table');
  // This comes first, because a later format has keys that this release does not know.
  if (document.format !== undefined && String(document.format) !== String(documentFormat)) {
    const text = `this release reads only format ${documentFormat}: upgrade Holdfast, or correct the format`;
    throw new KeyError(['format'], 'HF_ARGUMENT', text);
  }
  new TableReader('the configuration', document, ['format', ...sections], String);
  return document;
}

function checkName(what: string, name: string, schema: z.ZodType): void {
  const [issue] = schema.safeParse(name).error?.issues ?? [];
  if (issue === undefined) return;
  const thing = fields.thingNamedIn(issue);
  const remedy = thing === undefined ? '' : `: ${remedyForNewName(thing, name)}`;
  throw new HoldfastError('HF_ARGUMENT', `the ${what} ${quoted(name)} ${issue.message}${remedy}`);
}

/** Returns an object with the entries whose value is present. */
function present<Values extends object>(values: { readonly [Key in keyof Values]: Values[Key] | undefined }): Values {
  return Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined)) as Values;
}

const optionRows = Object.entries<ClusterOption>(clusterOptions);

function readOptions(table: unknown, resolve: Resolve): Partial<ClusterOptions> {
  const keys = optionRows.map(([, { pveName }]) => pveName);
  const reader = new TableReader('[options]', table, keys, resolve);
  const entries = optionRows.map(([name, row]) => [
    name,
    reader.optional(row.pveName, forms[row.type], optionSchema(row)),
  ]);
  return present(Object.fromEntries(entries));
}

/** Takes the value as `holdfast options` shows it, and returns the stored one. */
function optionSchema(row: ClusterOption): z.ZodType {
  const { spellings, unit } = row;
  if (spellings !== undefined) {
    const stored = (typed: string) => Object.keys(spellings).find((word) => spellings[word] === typed);
    return fields.word(Object.values(spellings)).transform(stored);
  }
  if (unit === undefined || row.type !== 'integer') return fields.schemaOf(row);
  const inUnits = fields.schemaOf({ ...row, type: 'number', min: row.min / unit, max: row.max / unit });
  return inUnits.transform((count) => Math.round(Number(count) * unit));
}

function readChannels(table: unknown, resolve: Resolve): Partial<Channels> {
  const reader = new TableReader('[notify]', table, ['command', 'webhook'], resolve);
  return present<Partial<Channels>>({
    command: reader.optional('command', 'text', fields.command),
    webhook: reader.optional('webhook', 'text', fields.webhook),
  });
}

function readDevice(id: string, table: unknown, resolve: Resolve): FenceAdd {
  checkName('fence device', id, fields.pathNames.device.schema);
  const reader = new TableReader(id, table, ['node', 'agent', 'level', 'parameters'], resolve);
  const { values: parameters, referenced } = reader.parameters();
  const shown = referenced.find((name) => parameters[name] && !isDeviceSecret(name, parameters[name]));
  if (shown !== undefined) {
    const text = `${shown} cannot be a secret, because the status shows it to every local user: write its value here`;
    throw new KeyError(['parameters', shown], 'HF_ARGUMENT', text);
  }
  return {
    node: reader.optional('node', 'text', fields.node) ?? id.slice(0, id.lastIndexOf('/')),
    agent: reader.required('agent', 'text', fields.fenceAgent),
    level: reader.optional('level', 'number', fields.level) ?? 1,
    parameters,
  };
}

/** Reads `node1:2` or `[fd77::2]:2` as a node with its priority. */
function withPriorities(nodes: unknown): unknown {
  if (!Array.isArray(nodes)) return nodes;
  return nodes.map((each) => {
    const [, bracketed, plain, priority = 0] = /^(?:\[(.+)\]|([^:]+))(?::(-?\d+))?$/.exec(String(each)) ?? [];
    return { name: bracketed ?? plain ?? each, priority: Number(priority) };
  });
}

function readGroup(name: string, table: unknown, resolve: Resolve): GroupAdd {
  checkName('group', name, fields.groupName);
  const reader = new TableReader(`group ${name}`, table, ['nodes', 'restricted', 'nofailback', 'comment'], resolve);
  return present<GroupAdd>({
    name,
    nodes: reader.required('nodes', 'list', fields.nodes, withPriorities),
    restricted: reader.optional('restricted', 'boolean', fields.boolean),
    nofailback: reader.optional('nofailback', 'boolean', fields.boolean),
    comment: reader.optional('comment', 'text', fields.text),
  });
}

/** A name without its type could come to mean another resource. */
const fullSid = z.string({ error: sidRule }).refine((sid) => sidPattern.test(sid), fields.naming('resource', sidRule));

// Building a schema takes longer than reading a rule with it.
const ruleType = fields.word(['node-affinity', 'resource-affinity']);
const affinity = fields.word(['positive', 'negative']);
const members = fields.list(fullSid, limits.members);

function readRule(id: string, table: unknown, resolve: Resolve): RuleAdd {
  checkName('rule', id, fields.ruleName);
  const keys = ['type', 'affinity', 'resources', 'nodes', 'strict', 'disabled', 'comment'];
  const reader = new TableReader(`rule ${id}`, table, keys, resolve);
  const type = reader.required('type', 'text', ruleType);
  const neededBy = (kind: typeof type) => (type === kind ? 'required' : 'optional');
  return present<RuleAdd>({
    id,
    type,
    affinity: reader[neededBy('resource-affinity')]('affinity', 'text', affinity),
    resources: reader.required('resources', 'list', members),
    nodes: reader[neededBy('node-affinity')]('nodes', 'list', fields.nodes, withPriorities),
    strict: reader.optional('strict', 'boolean', fields.boolean),
    disabled: reader.optional('disabled', 'boolean', fields.boolean),
    comment: reader.optional('comment', 'text', fields.text),
  });
}

const settingRows = Object.entries<ResourceSetting>(resourceSettings).map(([name, row]) => ({
  name,
  key: row.flag,
  form: forms[row.type],
  schema:
    row.type === 'resources'
      ? fields.list(fullSid, limits.dependencies).transform((sids) => [...new Set(sids)])
      : fields.schemaOf(row),
}));
const resourceKeys = [
  'agent',
  'state',
  'node',
  'parameters',
  'definition',
  'revision',
  'uefi-variables',
  ...settingRows.map(({ key }) => key),
];
/** The stored form has no indentation, and is checked against its own limit. */
const longText = z.string({ error: 'must be a string' }).max(4 * limits.definition, { error: 'is too long' });

const revision = z.string().regex(/^[\w-]{1,64}$/, { error: "must be as 'holdfast export' wrote it" });
/** A character for private use, which is valid in XML. */
export const secretMark = '\ue067';

function readResource(sid: string, table: unknown, resolve: Resolve): WantedResource {
  checkName('resource', sid, fullSid);
  const reader = new TableReader(sid, table, resourceKeys, resolve);
  const given = settingRows.filter(({ key }) => reader.has(key));
  const settings: Partial<CommonSettings> = Object.fromEntries(
    given.map(({ name, key, form, schema }) => [name, reader.optional(key, form, schema)]),
  );
  const { values: parameters, referenced } = reader.parameters();
  // What was a secret in this document must not appear in the next export.
  const marks = secretMarksOf(sid, settings);
  const unmarked = sortedUnique(
    referenced.filter((name) => parameters[name] && !isSecret(name, parameters[name], marks)),
  );
  return {
    sid,
    agent: reader.optional('agent', 'text', fields.agent) ?? '',
    parameters,
    requested: reader.optional('state', 'text', fields.state) ?? 'started',
    settings: { ...settings, secretParameters: [...marks.secret, ...unmarked].join(',') },
    node: reader.optional('node', 'text', fields.node),
    definition: reader.optional('definition', 'text', longText),
    markedDefinition: reader.marked('definition', secretMark),
    revision: reader.optional('revision', 'text', revision) ?? '',
    variables: reader.optional('uefi-variables', 'text', longText),
  };
}

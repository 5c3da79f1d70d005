/**
 * The bodies of all requests that change something: what they may contain, and the mutation that each one asks for.
 * The parsers throw only HF_ARGUMENT, with one sentence about the first thing that is wrong.
 */

import { z } from 'zod';
import type { CheckRequest, Mutation, Rehearsal } from '../control/control.js';
import { newSid, settingOf } from '../control/known-names.js';
import { HoldfastError } from '../core/errors.js';
import {
  bareNamePattern,
  identifierRule,
  isIdentifier,
  nearestName,
  nodeNamePattern,
  parameterNamePattern,
  sidPattern,
  sidRule,
} from '../core/names.js';
import { limits } from '../core/state/cluster-state.js';
import {
  allowedValues,
  clusterOptions,
  parseValue,
  requestedStates,
  resourceSettings,
  type Setting,
  type ValuesOf,
} from '../core/state/settings.js';
import type { Changes } from './agent-access.js';

// ---- values: the text of each error follows the name of the field ----

/** The part in front may be left out if it is clear. */
const agentPattern = /^(?:ocf:[A-Za-z0-9][A-Za-z0-9_.-]{0,63}:)?[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;
const loneSurrogate = /\p{Surrogate}/u;

const parameterRule = 'must consist of up to 64 letters, digits, "_" and "-", and begin with a letter or "_"';
const nodeRule = 'must consist of printable characters, without blanks, "/" and braces';
const agentRule = 'must be written ocf:PROVIDER:TYPE, such as ocf:heartbeat:IPaddr2';

/** Text that can be stored, and passed to a process: no NUL, and no half characters. */
const text = z
  .string({ error: 'must be a string' })
  .refine((value) => Buffer.byteLength(value) <= limits.text, { error: `must be at most ${limits.text} bytes long` })
  .refine((value) => !value.includes('\0') && !loneSurrogate.test(value), {
    error: 'must not contain NUL characters or unpaired surrogates',
  });

const boolean = z.boolean({ error: 'must be true or false' });

function word<const Words extends readonly string[]>(words: Words) {
  return z.enum(words, { error: `must be one of ${words.map((each) => JSON.stringify(each)).join(', ')}` });
}

function integer(lowest: number, highest: number) {
  const error = `must be an integer from ${lowest} to ${highest}`;
  return z.int({ error }).min(lowest, { error }).max(highest, { error });
}

function number(lowest: number, highest: number) {
  const error = `must be a number from ${lowest} to ${highest}`;
  return z.number({ error }).min(lowest, { error }).max(highest, { error });
}

function list<Item extends z.ZodType>(item: Item, most: number) {
  return z.array(item, { error: 'must be a list' }).max(most, { error: `must have at most ${most} items` });
}

/** A resource. The agent finds out what a name without a type means, such as web or 100. */
const sid = z
  .string({ error: sidRule })
  .refine((value) => sidPattern.test(value) || bareNamePattern.test(value), { error: sidRule });
const identifier = z.string({ error: identifierRule }).refine(isIdentifier, { error: identifierRule });
const node = z.string({ error: nodeRule }).regex(nodeNamePattern, { error: nodeRule });
const agent = z.string({ error: agentRule }).regex(agentPattern, { error: agentRule });
const parameterName = z.string({ error: parameterRule }).regex(parameterNamePattern, { error: parameterRule });

const parameters = z
  .record(parameterName, text, {
    error: (issue) => (issue.code === 'invalid_key' ? parameterRule : 'must be an object with strings as values'),
  })
  .refine((value) => Object.keys(value).length <= limits.parameters, {
    error: `must have at most ${limits.parameters} items`,
  });

const nodes = list(
  z.strictObject(
    { name: node, priority: integer(0, limits.nodePriority).default(0) },
    { error: 'must be an object with "name" and "priority"' },
  ),
  limits.members,
).superRefine((all, context) => {
  const names = all.map((each) => each.name);
  const twice = names.find((name, at) => names.indexOf(name) !== at);
  if (twice !== undefined) context.addIssue({ code: 'custom', message: `must not contain ${twice} twice` });
});

/** Proxmox VE also says `enabled` for `started`. */
const state = word([...requestedStates, 'enabled']).transform((value) => (value === 'enabled' ? 'started' : value));

/** Returns one optional field per row of a table of settings. */
function optionalShapeOf<Table extends Readonly<Record<string, Setting>>>(table: Table) {
  type Shape = { [Name in keyof Table]: z.ZodExactOptional<z.ZodType<ValuesOf<Table>[Name]>> };
  return Object.fromEntries(
    Object.entries(table).map(([field, row]) => [field, z.exactOptional(schemaOf(row))]),
  ) as Shape;
}

function schemaOf(row: Setting): z.ZodType {
  switch (row.type) {
    case 'integer':
      return integer(row.min, row.max);
    case 'number':
      return number(row.min, row.max);
    case 'boolean':
      return boolean;
    case 'choice':
      return word(row.words);
    case 'text':
      return text;
    case 'probe':
      return text.refine((value) => parseValue(row, value) !== null, { error: `must be ${allowedValues(row)}` });
    case 'group':
      return identifier;
    case 'resources':
      return list(sid, limits.dependencies);
  }
}

// ---- resources ----

const resourceFields = {
  ...optionalShapeOf(resourceSettings),
  agent: z.exactOptional(agent),
  parameters: z.exactOptional(parameters),
  state: z.exactOptional(state),
};
const addSchema = z.strictObject({
  ...resourceFields,
  sid,
  node: z.exactOptional(node),
  fix: z.exactOptional(boolean),
});
const checkSchema = z.strictObject({
  sid,
  agent: resourceFields.agent,
  parameters: resourceFields.parameters,
  fix: z.exactOptional(boolean),
});
const setSchema = z.strictObject({
  ...resourceFields,
  unset: z.exactOptional(list(parameterName, limits.parameters + Object.keys(resourceFields).length)),
});

export function parseAdd(_name: string, body: unknown): Mutation {
  const { sid: name, node, fix, ...options } = parse(addSchema, body);
  const sid = newSid(name, options.agent ?? '');
  return { type: 'add', sid, options, ...(fix ? { fix } : {}), ...(node === undefined ? {} : { node }) };
}

export function parseCheck(body: unknown): CheckRequest {
  return parse(checkSchema, body);
}

export function parseSet(sid: string, body: unknown): Mutation {
  const { unset = [], ...options } = parse(setSchema, body);
  refuseNoChange(sid, { ...options, ...options.parameters }, unset);
  return { type: 'set', sid, options, unset: [...new Set(unset)] };
}

export function parseRequested(state: 'started' | 'disabled'): (sid: string, body: unknown) => Mutation {
  return (sid, body) => {
    parseNothing(body);
    return { type: 'set', sid, options: { state }, unset: [] };
  };
}

const removeSchema = z.strictObject({ purge: z.exactOptional(boolean) });

export function parseRemove(sid: string, body: unknown): Mutation {
  const { purge = false } = parse(removeSchema, body);
  return { type: 'remove', sid, purge };
}

const stopSchema = z.strictObject({ timeoutS: z.exactOptional(integer(0, 86_400)) });

export function parseStop(sid: string, body: unknown): Mutation {
  const { timeoutS = null } = parse(stopSchema, body);
  return { type: 'stop', sid, timeoutS };
}

const moveSchema = z.strictObject({ node });

export function parseMove(kind: 'migrate' | 'relocate'): (sid: string, body: unknown) => Mutation {
  return (sid, body) => ({ type: 'move', sid, kind, node: parse(moveSchema, body).node });
}

export function parseRetry(sid: string, body: unknown): Mutation {
  parseNothing(body);
  return { type: 'retry', sid };
}

export function parseCancel(sid: string, body: unknown): Mutation {
  parseNothing(body);
  return { type: 'cancel', sid };
}

// ---- groups and rules ----

const unset = z.exactOptional(list(parameterName, 16));

const groupFields = {
  nodes: z.exactOptional(nodes),
  restricted: z.exactOptional(boolean),
  nofailback: z.exactOptional(boolean),
  comment: z.exactOptional(text),
};
const groupAddSchema = z.strictObject({ ...groupFields, name: identifier });
const groupSetSchema = z.strictObject({ ...groupFields, unset });

export function parseGroupAdd(_name: string, body: unknown): Mutation {
  const { name, ...options } = parse(groupAddSchema, body);
  return { type: 'group-add', name, options };
}

export function parseGroupSet(name: string, body: unknown): Mutation {
  const { unset = [], ...options } = parse(groupSetSchema, body);
  refuseNoChange(`group ${name}`, options, unset);
  return { type: 'group-set', name, options, unset };
}

export function parseGroupRemove(name: string, body: unknown): Mutation {
  parseNothing(body);
  return { type: 'group-remove', name };
}

const ruleType = word(['node-affinity', 'resource-affinity']);
const ruleFields = {
  resources: z.exactOptional(list(sid, limits.members)),
  nodes: z.exactOptional(nodes),
  strict: z.exactOptional(boolean),
  affinity: z.exactOptional(word(['positive', 'negative'])),
  disabled: z.exactOptional(boolean),
  comment: z.exactOptional(text),
  force: z.exactOptional(boolean),
};
const ruleAddSchema = z.strictObject({ ...ruleFields, id: identifier, type: ruleType });
const ruleSetSchema = z.strictObject({ ...ruleFields, type: z.exactOptional(ruleType), unset });

export function parseRuleAdd(_name: string, body: unknown): Mutation {
  const { id, type: ruleType, force = false, ...options } = parse(ruleAddSchema, body);
  return { type: 'rule-add', id, ruleType, options, force };
}

export function parseRuleSet(id: string, body: unknown): Mutation {
  const { type: ruleType, force = false, unset = [], ...options } = parse(ruleSetSchema, body);
  refuseNoChange(`rule ${id}`, options, unset);
  return { type: 'rule-set', id, ...(ruleType === undefined ? {} : { ruleType }), options, unset, force };
}

export function parseRuleRemove(id: string, body: unknown): Mutation {
  parseNothing(body);
  return { type: 'rule-remove', id };
}

// ---- nodes and the cluster ----

const optionsSchema = z.strictObject(optionalShapeOf(clusterOptions));

export function parseOptions(_name: string, body: unknown): Mutation {
  const changes = parse(optionsSchema, body);
  refuseNoChange('the cluster options', changes, []);
  return { type: 'options', changes };
}

const maintenanceSchema = z.strictObject({ enabled: boolean });

export function parseMaintenance(node: string, body: unknown): Mutation {
  return { type: 'maintenance', node, enabled: parse(maintenanceSchema, body).enabled };
}

const confirmSchema = z.strictObject({ confirmed: z.exactOptional(boolean) });

export function parseConfirmOff(node: string, body: unknown): Mutation {
  if (parse(confirmSchema, body).confirmed === true) return { type: 'confirm-off', node };
  throw new HoldfastError(
    'HF_ARGUMENT',
    `if ${node} is still running, its services will run twice and damage their data: check that its machine is off, then send "confirmed": true`,
  );
}

const forceSchema = z.strictObject({ off: z.array(z.string().max(256)).max(1_024) });

export function parseForceQuorum(_name: string, body: unknown): Mutation {
  return { type: 'force-quorum', off: parse(forceSchema, body).off };
}

const disarmSchema = z.strictObject({ mode: word(['freeze', 'ignore']) });

export function parseDisarm(_name: string, body: unknown): Mutation {
  return { type: 'disarm', mode: parse(disarmSchema, body).mode };
}

export function parseArm(_name: string, body: unknown): Mutation {
  parseNothing(body);
  return { type: 'arm' };
}

const upgradeSchema = z.strictObject({ force: z.exactOptional(boolean) });

export function parseUpgradeFinish(_name: string, body: unknown): Mutation {
  return { type: 'upgrade-finish', force: parse(upgradeSchema, body).force === true };
}

const balanceSchema = z.strictObject({ interrupt: z.exactOptional(boolean) });

/** Returns true if services may be stopped for a move. */
export function parseBalance(body: unknown): boolean {
  return parse(balanceSchema, body).interrupt === true;
}

const shutdownSchema = z.strictObject({ kind: word(['reboot', 'poweroff']) });

export function parseShutdown(body: unknown): 'reboot' | 'poweroff' {
  return parse(shutdownSchema, body).kind;
}

const deviceRule = 'must be the name of a node, a slash and a number, such as node3/1';
const device = z.string({ error: deviceRule }).regex(/^[^/]+\/\d{1,6}$/, { error: deviceRule });
const fenceAgentRule = 'must be the name of a fence agent, such as fence_ipmilan';
const fenceAgent = z.string({ error: fenceAgentRule }).regex(/^fence_\w{1,56}$/, { error: fenceAgentRule });
const level = integer(1, limits.fenceLevel);
const fenceAddSchema = z.strictObject({ node, level: level.default(1), agent: fenceAgent, parameters });
const fenceSetSchema = z.strictObject({
  level: z.exactOptional(level),
  parameters: parameters.default({}),
  unset: list(parameterName, limits.parameters).default([]),
});
const fenceValidateSchema = z.strictObject({ level: z.exactOptional(level) });

export function parseFenceAdd(_name: string, body: unknown): Mutation {
  return { type: 'fence-add', ...parse(fenceAddSchema, body) };
}

export function parseFenceSet(id: string, body: unknown): Mutation {
  const { parameters: changed, unset: left, ...options } = parse(fenceSetSchema, body);
  refuseNoChange(id, { ...options, ...changed }, left);
  return { type: 'fence-set', id, parameters: changed, unset: left, ...options };
}

export function parseFenceRemove(id: string, body: unknown): Mutation {
  parseNothing(body);
  return { type: 'fence-remove', id };
}

export function parseFenceValidate(name: string, body: unknown): Mutation {
  return { type: 'fence-validate', node: name, ...parse(fenceValidateSchema, body) };
}

// ---- rehearsals ----

/** The longest body of a rehearsal, in bytes. The settings of a whole cluster fit. */
export const maxRehearsalBytes = 2 * limits.settingsSize;

/** The changes that can be rehearsed, by the path of the request that makes them. */
const rehearsable: Readonly<Record<string, (name: string, body: unknown) => Mutation>> = {
  '/v1/groups': parseGroupAdd,
  '/v1/resources': parseAdd,
  '/v1/rules': parseRuleAdd,
  '/v1/options': parseOptions,
};
const pathRule = `must be one of ${Object.keys(rehearsable).join(', ')}`;
const rehearsalSchema = z.strictObject({
  changes: list(
    z.strictObject({ path: z.string({ error: pathRule }), body: z.unknown() }),
    limits.groups + limits.services + limits.rules,
  ),
});

export function parseChangeList(body: unknown): readonly { readonly path: string; readonly body?: unknown }[] {
  return parse(rehearsalSchema, body).changes;
}

/**
 * Finds out whether the agent would accept a list of changes one after the other. An import asks this first.
 * A malformed change in the list is reported as its refusal.
 */
export async function rehearse(body: unknown, changes: Changes): Promise<Rehearsal> {
  const mutations: Mutation[] = [];
  let malformed: HoldfastError | null = null;
  for (const each of parseChangeList(body)) {
    try {
      mutations.push(rehearsedMutation(each.path, each.body));
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      malformed = error;
      break;
    }
  }
  const rehearsal = await changes.rehearse(mutations);
  if (rehearsal.refusal !== null || malformed === null) return rehearsal;
  return { ...rehearsal, refusal: { code: malformed.code, message: malformed.message } };
}

function rehearsedMutation(path: string, body: unknown): Mutation {
  const parser = Object.hasOwn(rehearsable, path) ? rehearsable[path] : undefined;
  if (parser === undefined) throw new HoldfastError('HF_ARGUMENT', `the path ${quoted(path)} ${pathRule}`);
  return parser('', body);
}

// ---- names in paths ----

export type NameKind = 'sid' | 'group' | 'rule' | 'node' | 'agent' | 'device';

const pathNames: Readonly<
  Record<NameKind, { readonly what: string; readonly rule: string; readonly schema: z.ZodType }>
> = {
  sid: { what: 'resource', rule: sidRule, schema: sid },
  group: { what: 'group', rule: identifierRule, schema: identifier },
  rule: { what: 'rule', rule: identifierRule, schema: identifier },
  node: { what: 'node', rule: nodeRule, schema: node },
  agent: { what: 'resource agent', rule: agentRule, schema: agent },
  device: { what: 'fence device', rule: deviceRule, schema: device },
};

export function parseName(kind: NameKind, value: string): string {
  const { what, rule, schema } = pathNames[kind];
  if (schema.safeParse(value).success) return value;
  throw new HoldfastError('HF_ARGUMENT', `the name of the ${what} ${rule}, not ${quoted(value)}`);
}

// ---- errors ----

const idsSchema = z.strictObject({ ids: z.exactOptional(list(z.string({ error: 'must be a string' }), 1_000)) });

/** Returns null if the body names none, which means all. */
export function parseIds(body: unknown): readonly string[] | null {
  return parse(idsSchema, body).ids ?? null;
}

const nothingSchema = z.strictObject({});

/** Accepts only an empty body. */
export function parseNothing(body: unknown): void {
  parse(nothingSchema, body);
}

function parse<T>(schema: z.ZodObject & z.ZodType<T>, body: unknown): T {
  const result = schema.safeParse(body);
  if (result.success) return result.data;
  const issue = result.error.issues[0];
  const known = Object.keys(schema.shape);
  throw new HoldfastError('HF_ARGUMENT', issue ? sentenceOf(issue, known, body) : 'the body is malformed');
}

function sentenceOf(issue: z.core.$ZodIssue, known: readonly string[], body: unknown): string {
  if (issue.code === 'unrecognized_keys' && issue.path.length === 0) {
    const key = issue.keys[0] ?? '';
    const near = nearestName(key, known);
    const hint = near === undefined ? `the known fields are ${known.join(', ')}` : `did you mean "${near}"?`;
    return `unknown field ${quoted(key)}: ${known.length === 0 ? 'the body must be empty' : hint}`;
  }
  if (issue.path.length === 0) return 'the body must be a JSON object';
  const [first, second, ...rest] = issue.path.map(String);
  if (first === 'parameters' && second !== undefined) {
    return issue.code === 'invalid_key'
      ? `the name of the parameter ${quoted(second)} ${parameterRule}`
      : `the parameter ${quoted(second)} ${issue.message}`;
  }
  const where = second === undefined ? `${first}` : `${first}[${second}]${rest.map((key) => `.${key}`).join('')}`;
  if (issue.code === 'unrecognized_keys') return `${where} has an unknown field ${quoted(issue.keys[0])}`;
  const given = issue.path.reduce<unknown>((value, key) => Reflect.get(Object(value), key), body);
  if (given === undefined) return `${where} is missing: it ${issue.message}`;
  // Lists and objects are too long to repeat.
  return `${where} ${issue.message}${typeof given === 'object' ? '' : `, not ${JSON.stringify(given).slice(0, 80)}`}`;
}

/** Quotes at most 80 characters of a value. */
export function quoted(value: unknown): string {
  return JSON.stringify(String(value).slice(0, 80));
}

/** Refuses a request that sets and unsets the same setting, or that changes nothing. */
function refuseNoChange(what: string, settings: object, unset: readonly string[]): void {
  const given = Object.keys(settings);
  const both = unset.find((each) => given.includes(each) || given.includes(settingOf(each)));
  if (both !== undefined) throw new HoldfastError('HF_ARGUMENT', `"${both}" cannot be both set and unset`);
  if (given.length > 0 || unset.length > 0) return;
  throw new HoldfastError('HF_ARGUMENT', `no change of ${what} was requested: name a setting`);
}

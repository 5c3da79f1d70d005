/** The schemas of the values in requests. Each error text is worded to follow the name of its field (parse-body.ts). */

import * as z from 'zod';
import {
  bareNamePattern,
  identifierRule,
  isIdentifier,
  isWebhook,
  nodeNamePattern,
  parameterNamePattern,
  sidPattern,
  sidRule,
} from '../core/names.js';
import { limits } from '../core/state/cluster-state.js';
import { isHypervisor } from '../core/state/fence-devices.js';
import { allowedValues, parseValue, requestedStates, type Setting, type ValuesOf } from '../core/state/settings.js';
import type { NamedThing } from './unusable-names.js';

/** The prefix may be omitted if the rest is unambiguous. */
const agentPattern = /^(?:ocf:[A-Za-z0-9][A-Za-z0-9_.-]{0,63}:)?[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;
const loneSurrogate = /\p{Surrogate}/u;

export const parameterRule = 'must consist of up to 64 letters, digits, "_" and "-", and begin with a letter or "_"';
const nodeRule = 'must consist of printable characters, without spaces, "/" or braces';
const agentRule = 'must be written ocf:PROVIDER:TYPE, such as ocf:heartbeat:IPaddr2';

/** Text that can be stored, and passed to a process: no NUL, and no unpaired surrogates. */
export const text = z
  .string({ error: 'must be a string' })
  .refine((value) => new TextEncoder().encode(value).length <= limits.text, {
    error: `must be at most ${limits.text} bytes long`,
  })
  .refine((value) => !value.includes('\0') && !loneSurrogate.test(value), {
    error: 'must not contain NUL characters or unpaired surrogates',
  });

export const boolean = z.boolean({ error: 'must be true or false' });

export function word<const Words extends readonly string[]>(words: Words) {
  return z.enum(words, { error: `must be one of ${words.map((each) => JSON.stringify(each)).join(', ')}` });
}

export function integer(lowest: number, highest: number) {
  const error = `must be an integer from ${lowest} to ${highest}`;
  return z.int({ error }).min(lowest, { error }).max(highest, { error });
}

function number(lowest: number, highest: number) {
  const error = `must be a number from ${lowest} to ${highest}`;
  return z.number({ error }).min(lowest, { error }).max(highest, { error });
}

export function list<Item extends z.ZodType>(item: Item, most: number): z.ZodType<readonly z.output<Item>[]> {
  return z.array(item, { error: 'must be a list' }).max(most, { error: `must have at most ${most} items` });
}

/** The options of a check of a name. Its issue says what is named, so that the error can have a remedy. */
export function naming(thing: NamedThing, error: string) {
  return { error, params: { thing } };
}

/** Returns what the invalid name in an issue was meant to name; undefined for any other issue. */
export function thingNamedIn(issue: z.core.$ZodIssue | undefined): NamedThing | undefined {
  return issue?.code === 'custom' ? issue.params?.thing : undefined;
}

/** A resource. The agent resolves a name without a type, such as web or 100. */
export const sid = z
  .string({ error: sidRule })
  .refine((value) => sidPattern.test(value) || bareNamePattern.test(value), naming('resource', sidRule));
export const groupName = z.string({ error: identifierRule }).refine(isIdentifier, naming('group', identifierRule));
export const ruleName = z.string({ error: identifierRule }).refine(isIdentifier, naming('rule', identifierRule));
export const node = z
  .string({ error: nodeRule })
  .refine((value) => nodeNamePattern.test(value), naming('node', nodeRule))
  .meta({ pattern: nodeNamePattern.source });
export const agent = z.string({ error: agentRule }).regex(agentPattern, { error: agentRule });
export const parameterName = z.string({ error: parameterRule }).regex(parameterNamePattern, { error: parameterRule });

export const nameToUnset = z
  .string({ error: parameterRule })
  .regex(new RegExp(`^((setting|param)\\.)?${parameterNamePattern.source.slice(1)}`), { error: parameterRule });

export const parameters = z
  .record(parameterName, text, {
    error: (issue) => (issue.code === 'invalid_key' ? parameterRule : 'must be an object with strings as values'),
  })
  .refine((value) => Object.keys(value).length <= limits.parameters, {
    error: `must have at most ${limits.parameters} items`,
  });

export const nodes = list(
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

/** Proxmox VE also accepts `enabled` for `started`. */
export const state = word([...requestedStates, 'enabled']).transform((value) =>
  value === 'enabled' ? 'started' : value,
);

const commandRule = 'must be a list with the absolute path of a program and its arguments';
export const command = z
  .array(text, { error: commandRule })
  .max(limits.commandWords, { error: `must have at most ${limits.commandWords} items` })
  .refine(([program = '']) => program.startsWith('/'), { error: commandRule })
  .readonly();
export const webhook = text.refine(isWebhook, { error: 'must be a URL that begins with https:// or http://' });

const deviceRule = 'must be the name of a node, a slash and a number, such as node3/1';
const device = z.string({ error: deviceRule }).regex(/^[^/]+\/\d{1,6}$/, { error: deviceRule });
const fenceAgentRule = 'must be the name of a fence agent, such as fence_ipmilan, or libvirt or proxmox-ve';
export const fenceAgent = z
  .string({ error: fenceAgentRule })
  .refine((name) => isHypervisor(name) || /^fence_\w{1,56}$/.test(name), { error: fenceAgentRule });
export const level = integer(1, limits.fenceLevel);

/** Returns one optional field per row of a table of settings. */
export function optionalShapeOf<Table extends Readonly<Record<string, Setting>>>(table: Table) {
  type Shape = { [Name in keyof Table]: z.ZodExactOptional<z.ZodType<ValuesOf<Table>[Name]>> };
  return Object.fromEntries(
    Object.entries(table).map(([field, row]) => [field, z.exactOptional(schemaOf(row))]),
  ) as Shape;
}

export function schemaOf(row: Setting): z.ZodType {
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
    case 'probe':
      return text.refine((value) => parseValue(row, value) !== null, { error: `must be ${allowedValues(row)}` });
    case 'group':
      return groupName;
    case 'resources':
      return list(sid, limits.dependencies);
  }
}

/** The kinds of names that a path can contain, in braces. */
export type NameKind = 'sid' | 'group' | 'rule' | 'node' | 'agent' | 'device';

export const pathNames: Readonly<
  Record<NameKind, { readonly what: string; readonly rule: string; readonly schema: z.ZodType }>
> = {
  sid: { what: 'resource', rule: sidRule, schema: sid },
  group: { what: 'group', rule: identifierRule, schema: groupName },
  rule: { what: 'rule', rule: identifierRule, schema: ruleName },
  node: { what: 'node', rule: nodeRule, schema: node },
  agent: { what: 'resource agent', rule: agentRule, schema: agent },
  device: { what: 'fence device', rule: deviceRule, schema: device },
};

/** Milliseconds since 1970. */
export const instant = integer(0, Date.UTC(9_999, 0));

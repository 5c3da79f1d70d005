/** What each argument and option takes. The help lists the fixed words, and the completion offers everything. */

import type { Argument, Command, Option } from 'commander';
import { serviceStates } from '../../core/state/service-states.js';
import { type ClusterOption, showOption } from '../../core/state/settings.js';
import { pathOf } from '../kit/command-line.js';

export const resourceTypes = ['vm', 'ct', 'unit', 'compose', 'ocf', 'drbd'] as const;
export type ResourceType = (typeof resourceTypes)[number];

/** The kinds that names.ts looks up. */
export type NameKind =
  | 'resource'
  | 'guest'
  | 'type'
  | 'node'
  | 'group'
  | 'rule'
  | 'fence-device'
  | 'incident'
  | 'agent'
  | 'warning'
  | 'option'
  | 'setting'
  | 'stack';

/** Fixed words, names of some kinds, or what the shell finds itself. Free text has none of them. */
export interface Accepted {
  readonly words?: readonly string[];
  readonly names?: readonly NameKind[];
  readonly path?: 'file' | 'directory' | 'program';
}

const names = (...kinds: readonly NameKind[]): Accepted => ({ names: kinds });
const file: Accepted = { path: 'file' };
const text: Accepted = {};
const ruleType: Accepted = { words: ['node-affinity', 'resource-affinity'] };
const groupSetting: Accepted = { words: ['restricted', 'nofailback', 'comment'] };
const ruleSetting: Accepted = { words: ['strict', 'affinity', 'disable', 'comment'] };

/** By the name of an argument, or the placeholder of an option's value. */
const byPlaceholder: Readonly<Record<string, Accepted>> = {
  resource: names('resource'),
  'resource,...': names('resource'),
  node: names('node'),
  'node[:priority],...': names('node'),
  group: names('group'),
  rule: names('rule'),
  agent: names('agent'),
  code: names('warning'),
  file,
  path: file,
  'name=file': file,
  directory: { path: 'directory' },
  program: { path: 'program' },
};

/** Where the placeholder does not tell: by command, and then by flag or by the position of the argument. */
const byCommand: Readonly<Record<string, Readonly<Record<string, Accepted>>>> = {
  status: { 0: names('resource'), '--state': { words: serviceStates } },
  incidents: { 0: names('incident') },
  config: { '--type': { words: resourceTypes } },
  add: { 0: names('guest', 'type'), '--stack': names('stack') },
  set: { 1: names('resource'), '--stack': names('stack'), '--unset': names('setting'), '--delete': names('setting') },
  check: { 0: names('resource', 'guest') },
  migrate: { 1: names('node', 'resource') },
  relocate: { 1: names('node', 'resource') },
  'rules add': { 0: ruleType, 1: text },
  'rules set': { 0: ruleType, '--unset': ruleSetting, '--delete': ruleSetting },
  groupadd: { 0: text },
  groupset: { '--unset': groupSetting, '--delete': groupSetting },
  'fence set': { 0: names('fence-device') },
  'fence remove': { 0: names('fence-device') },
  mute: { 1: names('node', 'resource', 'fence-device') },
  unmute: { 1: names('node', 'resource', 'fence-device') },
  options: { 0: names('option') },
  'watchdog validate': { 0: file },
  'sign-off': { 0: file },
  simulate: { 0: file },
};

export function acceptedByArgument(command: Command, argument: Argument): Accepted {
  if (argument.argChoices !== undefined) return { words: argument.argChoices };
  const position = command.registeredArguments.indexOf(argument);
  return byCommand[pathOf(command)]?.[position] ?? byPlaceholder[argument.name()] ?? text;
}

export function acceptedByOption(command: Command, option: Option): Accepted {
  if (option.argChoices !== undefined) return { words: option.argChoices };
  const [, placeholder = ''] = / [<[](.*)[>\]]$/.exec(option.flags) ?? [];
  return byCommand[pathOf(command)]?.[option.long ?? ''] ?? byPlaceholder[placeholder] ?? text;
}

/** Returns the values of a cluster option as they are typed, or none if it takes a number or text. */
export function optionWords(row: ClusterOption): readonly string[] {
  if (row.type === 'boolean') return ['0', '1'];
  return row.type === 'choice' ? row.words.map((word) => showOption(row, word)) : [];
}

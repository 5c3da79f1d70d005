/**
 * What a change was planned on, and what each command changes, both as keys that name parts of the state. The leader
 * compares the two (log/recent-changes.ts). Planners say what they have read in control/changes/reads.ts.
 */

import { type Command, partsOf, type SingleCommand } from './cluster-state.js';

/** A plan that has read more counts as having read everything. */
export const maxReads = 2_000;
export const longestHoldMs = 20_000;

export const keys = {
  /** Every change writes it, so a plan that reads it has read everything. */
  any: 'any',
  /** Every plan reads it, so a command that writes it has changed everything. */
  cluster: 'cluster',
  /** Where resources may run, and whether they fit there. */
  placement: 'placement',
  mutes: 'mutes',
  channels: 'channels',
  devices: 'devices',
  /** Also written by a rule that comes to name it. */
  resource: (sid: string) => `resource ${sid}`,
  /** Written by a resource that comes to depend on it. So those with a common requirement stay unrelated. */
  dependants: (sid: string) => `dependants ${sid}`,
  stack: (name: string) => `stack ${name}`,
  group: (name: string) => `group ${name}`,
  rule: (id: string) => `rule ${id}`,
} as const;

/** Agents request these by themselves as resources run. Like the manager's commands, they then outdate no plan. */
const routineTypes: ReadonlySet<Command['type']> = new Set<Command['type']>([
  'service-claims-changed',
  'service-disks-located',
  'service-drbd-changed',
  'service-found',
  'service-observed',
  'service-tpm-changed',
  'service-unstored',
  'fence-devices-check',
]);

/** Returns what a requested command changes. A link that it removes is covered by the key of the record that had it. */
export function writesOf(command: Command): string[] {
  if (command.basis === undefined && routineTypes.has(command.type)) return [];
  const writes = partsOf(command).flatMap((part) => [...ownKeysOf(part), ...(places(part) ? [keys.placement] : [])]);
  return writes.length === 0 ? [] : [keys.any, ...writes];
}

/** True if the command may move resources that run, or change the room that is left for them. */
export function places(command: Command): boolean {
  if (command.type !== 'resource-set') return ['resource-move', 'rule-set', 'group-set'].includes(command.type);
  const { requires, after, stack, group, failback } = command.changes;
  return [requires, after, stack, group, failback].some((each) => each !== undefined);
}

function ownKeysOf(command: SingleCommand): string[] {
  switch (command.type) {
    case 'resource-add':
    case 'resource-set': {
      const { requires = [], after = [], stack } = command.type === 'resource-add' ? command : command.changes;
      const links = [...requires, ...after].map(keys.dependants);
      return [keys.resource(command.sid), ...links, ...(stack ? [keys.stack(stack)] : [])];
    }
    case 'rule-set':
      return [keys.rule(command.rule.id), ...command.rule.resources.map(keys.resource)];
    case 'rule-remove':
      return [keys.rule(command.id)];
    case 'group-set':
      return [keys.group(command.group.name)];
    case 'group-remove':
      return [keys.group(command.name)];
    case 'options-set':
      return Object.keys(command.changes).map((name) => (name === 'mutedWarnings' ? keys.mutes : keys.cluster));
    case 'channels-set':
      return [keys.channels];
    case 'fence-device-set':
    case 'fence-device-remove':
      return [keys.devices];
    default:
      return ['sid' in command ? keys.resource(command.sid) : keys.cluster];
  }
}

/**
 * What the plan of a change depends on, as the keys of core/state/basis.ts. It covers the planner, the review and the
 * forecast, but only what users can change: where resources run is never exact, and the commit checks what matters of it.
 */

import { keys, maxReads, places } from '../../core/state/basis.js';
import type { ClusterState, Command } from '../../core/state/cluster-state.js';
import { dependantsOf, rulesNaming } from '../../core/state/references.js';
import { changesIdentity } from '../review/scene.js';
import type { ChangePath } from './table.js';

export const everything: readonly string[] = [keys.any];

type Reader = (state: ClusterState, command: Command) => Iterable<string>;

/** A change without a row has read everything. That is always right, but such changes are made one at a time. */
const readers: Readonly<Partial<Record<ChangePath, Reader>>> = {
  '/v1/resources': ofResource,
  '/v1/resources/{sid}': ofResource,
  '/v1/resources/{sid}/remove': ofResource,
  '/v1/resources/{sid}/enable': ofResource,
  '/v1/resources/{sid}/disable': ofResource,
  '/v1/resources/{sid}/retry': ofResource,
  '/v1/resources/{sid}/stop': ofResource,
  '/v1/resources/{sid}/restart': ofResource,
  '/v1/resources/{sid}/pause-probe': ofResource,
  '/v1/resources/{sid}/resume-probe': ofResource,
  '/v1/resources/{sid}/migrate': ofResource,
  '/v1/resources/{sid}/cancel': ofResource,
  '/v1/resources/{sid}/relocate': ofResource,
  '/v1/rules': ofRule,
  '/v1/rules/{rule}': ofRule,
  '/v1/notifications': () => [keys.channels],
  '/v1/warnings/mute': () => [keys.mutes],
  '/v1/warnings/unmute': () => [keys.mutes],
};

/** @param state the one that the command was planned on */
export function readsOf(path: ChangePath, state: ClusterState, command: Command): readonly string[] {
  return joined(readers[path]?.(state, command) ?? everything, places(command) ? [keys.placement] : []);
}

export function joined(...all: readonly Iterable<string>[]): readonly string[] {
  const reads = new Set<string>([keys.cluster]);
  for (const some of all)
    for (const key of some) if (key === keys.any || reads.add(key).size > maxReads) return everything;
  return [...reads];
}

function* ofResource(state: ClusterState, command: Command): Iterable<string> {
  if (!('sid' in command)) return yield* everything;
  const { sid } = command;
  if (concernsOnlyItself(command)) return yield keys.resource(sid);
  const settings = command.type === 'resource-add' ? command : command.type === 'resource-set' ? command.changes : {};
  const { requires = [], after = [], stack, group } = settings;
  if (stack) yield keys.stack(stack);
  if (group) yield keys.group(group);
  yield keys.dependants(sid);
  if (command.type === 'resource-remove') {
    for (const dependant of dependantsOf(state, sid)) yield keys.resource(dependant.sid);
    // A rule goes with its last resource.
    for (const { resources } of command.purge ? rulesNaming(state, sid) : []) yield* resources.map(keys.resource);
  }
  yield* around(state, [sid, ...requires, ...after]);
}

function concernsOnlyItself(command: Command): boolean {
  if (command.type === 'resource-set') return !places(command) && !changesIdentity(command);
  return command.type === 'resource-stop' || command.type === 'resource-pause-probe';
}

function* ofRule(state: ClusterState, command: Command): Iterable<string> {
  if (command.type !== 'rule-set') return yield* everything;
  const { id, resources } = command.rule;
  yield keys.rule(id);
  yield* around(state, [...resources, ...(state.rules[id]?.resources ?? [])]);
}

/** Yields these resources, all that they depend on or that rules tie them to, and the rules, groups and stacks of each. */
function* around(state: ClusterState, sids: readonly string[]): Iterable<string> {
  const [found, ruleIds] = [new Set(sids), new Set<string>()];
  // The loop also visits what it adds to the set.
  for (const sid of found) {
    yield keys.resource(sid);
    const { requires = [], after = [], stack, group } = state.services[sid] ?? {};
    if (stack) yield keys.stack(stack);
    if (group) yield keys.group(group);
    for (const other of [...requires, ...after]) found.add(other);
    for (const { id, type, resources } of rulesNaming(state, sid)) {
      if (ruleIds.has(id)) continue;
      ruleIds.add(id);
      yield keys.rule(id);
      if (type === 'resource-affinity') for (const other of resources) found.add(other);
    }
  }
}

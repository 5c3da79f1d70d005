/** The part of a state that operators have set, as opposed to where resources run, and how two states differ in it. */

import { type ClusterState, type Command, configuredState, partsOf, type ServiceRecord } from './cluster-state.js';
import { hashOf } from './digest.js';
import { asConfigured } from './pending-change.js';
import { activeReboot } from './rolling-reboot.js';
import { type ClusterOption, clusterOptions, type ResourceSetting, resourceSettings } from './settings.js';

/** What a replaced state has that its successor lacks, or has differently. */
export interface Loss {
  readonly count: number;
  /** Clauses about the first of them. They name keys and never values, which may be secrets. */
  readonly changes: readonly string[];
  /** Covers the values too, so it is equal only if the same was lost. */
  readonly digest: number;
}

/** An incident has to fit into a heartbeat. */
const maxListed = 50;
const maxCharacters = 300;

const settingRows = Object.entries<ResourceSetting>(resourceSettings);

function configurationOf(resource: ServiceRecord): object {
  const { agent, parameters, definition } = asConfigured(resource);
  const state = configuredState(resource);
  const values: Record<string, unknown> = { agent, state, parameters, definition };
  for (const [name, { flag }] of settingRows) values[flag] = Reflect.get(resource, name);
  return values;
}

export function configuredResources({ services }: ClusterState): ServiceRecord[] {
  return Object.values(services).filter(({ removing }) => !removing);
}

/** Returns all that an export has besides the resources, by name. */
function policiesOf({ options, channels, groups, rules, fenceDevices = {} }: ClusterState): Map<string, object> {
  const rows = Object.entries<ClusterOption>(clusterOptions);
  const items = new Map<string, object>();
  items.set('options', Object.fromEntries(rows.map(([name, row]) => [row.pveName, Reflect.get(options, name)])));
  if (channels !== undefined) items.set('notification channels', channels);
  for (const group of Object.values(groups)) items.set(`group ${group.name}`, group);
  for (const rule of Object.values(rules)) items.set(`rule ${rule.id}`, rule);
  for (const { id, level, agent, parameters } of Object.values(fenceDevices))
    items.set(`fence device ${id}`, { level, agent, parameters });
  return items;
}

function itemsOf(state: ClusterState): Map<string, object> {
  const items = policiesOf(state);
  if (state.disarm !== null) items.set('disarm', { mode: state.disarm.mode });
  if (state.shutdown !== undefined) items.set('cluster shutdown', {});
  if (activeReboot(state) !== undefined) items.set('rolling reboot', {});
  for (const { name, maintenance } of Object.values(state.nodes))
    if (maintenance) items.set(`maintenance of ${name}`, {});
  return items;
}

/**
 * Yields after each resource.
 * @param isRelated the states are of one cluster, so what only the successor has may have been removed in the other
 */
export function* lossSteps(
  replaced: ClusterState,
  successor: ClusterState,
  isRelated: boolean,
  unapplied: readonly Command[] = [],
): Generator<undefined, Loss> {
  const changes: string[] = [];
  let digest = 0;
  const note = (change: string, values: object): void => {
    changes.push(change.slice(0, maxCharacters));
    digest = (digest + hashOf(values, hashOf(change))) | 0;
  };
  const compare = (name: string, was: object | undefined, is: object | undefined): void => {
    if (was !== undefined && is !== undefined) {
      const keys = Object.keys({ ...was, ...is }).filter((key) => differ(Reflect.get(was, key), Reflect.get(is, key)));
      if (keys.length > 0)
        note(
          `${name}: different ${keys.join(', ')}`,
          keys.map((key) => Reflect.get(was, key)),
        );
    } else if (was !== undefined) note(`${name}: only in the archive`, was);
    else if (is !== undefined && isRelated) note(`${name}: not in the archive`, {});
  };
  for (const command of unapplied.flatMap(partsOf)) note(`${labelOf(command)}: could not be applied`, command);
  const [before, after] = [itemsOf(replaced), itemsOf(successor)];
  for (const name of new Set([...before.keys(), ...after.keys()])) compare(name, before.get(name), after.get(name));
  for (const sid of new Set([...Object.keys(replaced.services), ...Object.keys(successor.services)])) {
    const [was, is] = [replaced.services[sid], successor.services[sid]].map((resource) =>
      resource === undefined || resource.removing ? undefined : configurationOf(resource),
    );
    compare(sid, was, is);
    yield;
  }
  return { count: changes.length, changes: changes.slice(0, maxListed), digest };
}

/** Names a command without its values. */
export function labelOf(command: Command): string {
  const subject = subjectOf(command);
  return subject === null ? command.type : `${command.type} ${subject}`;
}

function subjectOf(command: Command): string | null {
  switch (command.type) {
    case 'rule-set':
      return command.rule.id;
    case 'rule-remove':
      return command.id;
    case 'group-set':
      return command.group.name;
    case 'group-remove':
      return command.name;
    default:
      return 'sid' in command ? command.sid : null;
  }
}

export function lossOf(...compared: Parameters<typeof lossSteps>): Loss {
  const steps = lossSteps(...compared);
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

function differ(a: unknown, b: unknown): boolean {
  return a !== b && (typeof a !== 'object' || hashOf(a) !== hashOf(b));
}

/** Records never change, so each is hashed once. */
const hashes = new WeakMap<ServiceRecord, number>();

/** Returns a checksum of the configuration, which stays the same when resources move. Yields after each new record. */
export function* fingerprintSteps(state: ClusterState): Generator<undefined, number> {
  let sum = hashOf(Object.fromEntries(policiesOf(state)), hashOf(state.clusterId));
  for (const resource of configuredResources(state)) {
    let hash = hashes.get(resource);
    if (hash === undefined) {
      hash = hashOf(configurationOf(resource), hashOf(resource.sid));
      hashes.set(resource, hash);
      yield;
    }
    sum = (sum + hash) | 0;
  }
  return sum;
}

/** Finds resources, nodes, groups and rules by name. If none has that name, the error suggests the most similar one. */

import { AssertionError, HoldfastError } from '../core/errors.js';
import { nearestName } from '../core/names.js';
import type { ClusterState, Group, NodeRecord, Rule, ServiceRecord } from '../core/state/cluster-state.js';
import { type ResourceSetting, resourceSettings } from '../core/state/settings.js';
import { remedyForReference } from './unusable-names.js';

/** Accepts the name without its type if only one resource has it: `web` for `ocf:web`, `100` for `vm:100`. */
export function serviceNamed(state: ClusterState, name: string): ServiceRecord {
  const found = Object.hasOwn(state.services, name) ? state.services[name] : undefined;
  const service = found ?? state.services[sidNamed(Object.keys(state.services), name)];
  if (service === undefined) throw new AssertionError(`${name} was found and is missing`);
  return service;
}

/**
 * Returns the full name of a resource, which may be given without its type.
 * @throws HF_NOT_FOUND with the most similar name; HF_ARGUMENT if several resources have the name
 */
export function sidNamed(known: readonly string[], name: string): string {
  if (known.includes(name)) return name;
  const bare = (sid: string): string => sid.slice(sid.indexOf(':') + 1);
  if (!name.includes(':')) {
    const sameName = known.filter((each) => bare(each) === name).sort();
    const [only] = sameName;
    if (only !== undefined && sameName.length === 1) return only;
    if (sameName.length > 1) {
      throw new HoldfastError('HF_ARGUMENT', `${name} could mean ${sameName.join(' or ')}: use the full name`);
    }
    if (/^\d+$/.test(name)) {
      throw new HoldfastError(
        'HF_NOT_FOUND',
        `there is no resource vm:${name} or ct:${name}: 'holdfast config' lists all resources`,
      );
    }
    const near = nearestName(name, known.map(bare));
    const meant = known.find((each) => bare(each) === near);
    if (meant !== undefined) throw notFound('resource', name, [meant], '', meant);
  }
  throw notFound('resource', name, known, remedyForReference('resource'));
}

/**
 * Returns the full name of a resource that is being added. A number is a VM, and only OCF resources have an agent.
 * @throws HF_ARGUMENT if the type is ambiguous
 */
export function newSid(name: string, agent: string): string {
  if (name.includes(':')) return name;
  if (/^\d+$/.test(name)) return `vm:${name}`;
  if (agent !== '') return `ocf:${name}`;
  const text = `${name} could mean vm:${name}, ct:${name}, compose:${name} or unit:${name}: use the full name, or name its --agent`;
  throw new HoldfastError('HF_ARGUMENT', text);
}

export function nodeNamed(state: ClusterState, name: string): NodeRecord {
  const nodes = Object.values(state.nodes);
  const found = nodes.find((node) => node.name === name);
  if (found !== undefined) return found;
  throw notFound(
    'node',
    name,
    nodes.map((node) => node.name),
    remedyForReference('node'),
  );
}

export function groupNamed(state: ClusterState, name: string): Group {
  const found = Object.hasOwn(state.groups, name) ? state.groups[name] : undefined;
  if (found !== undefined) return found;
  throw notFound('group', name, Object.keys(state.groups), remedyForReference('group'));
}

export function ruleNamed(state: ClusterState, id: string): Rule {
  const found = Object.hasOwn(state.rules, id) ? state.rules[id] : undefined;
  if (found !== undefined) return found;
  throw notFound('rule', id, Object.keys(state.rules), remedyForReference('rule'));
}

function notFound(
  kind: string,
  name: string,
  known: readonly string[],
  where: string,
  near = nearestName(name, known),
): HoldfastError {
  const hint = near === undefined ? where : `did you mean ${near}?`;
  return new HoldfastError('HF_NOT_FOUND', `there is no ${kind} ${name}: ${hint}`);
}

// ---- settings by the names that users type, such as `max-restart` for `maxRestart` ----

const rows: Readonly<Record<string, ResourceSetting>> = resourceSettings;

/** Returns the setting that is typed like this, here or in Proxmox VE; any other name as it is. */
export function settingOf(typed: string): string {
  if (typed === 'disable') return 'disabled';
  return Object.keys(rows).find((name) => [rows[name]?.flag, rows[name]?.pveName].includes(typed)) ?? typed;
}

/** Returns how a setting is typed: `max-restart` for `maxRestart`. */
export function typedName(setting: string): string {
  if (setting === 'disabled') return 'disable';
  return Object.hasOwn(rows, setting) ? (rows[setting]?.flag ?? setting) : setting;
}

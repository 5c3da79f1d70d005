/**
 * Compares Proxmox VE's HA configuration with the log, and returns the commands that make the log follow. It remembers
 * nothing, so a new leader continues where the last one stopped.
 *
 * No mistake in a file stops a guest: one that is no longer listed is left running, and a section with an error changes
 * nothing about what it may concern.
 */

import { isDeepStrictEqual } from 'node:util';
import { loggedNodeName } from '../../core/names.js';
import { type Problem, problem } from '../../core/problem.js';
import {
  type ClusterState,
  type Command,
  type NodePriority,
  type Rule,
  type ServiceRecord,
  unmanagedIsGone,
} from '../../core/state/cluster-state.js';
import { proxmoxDefaults } from '../../core/state/defaults.js';
import { defaultOptions, type RequestedState, resourceSettings, settingDefaults } from '../../core/state/settings.js';
import { type ClusterView, guestsIn, hostOf, isManaging } from '../cluster-view.js';
import type { Guest, Snapshot } from '../files/snapshot.js';
import { isGuest } from '../formats/guests.js';
import type { PveResource } from '../formats/ha-files.js';
import type { LostSection } from '../formats/sections.js';
import { isProxmoxRule, proxmoxOptions } from './ownership.js';

export interface ConfigurationPlan {
  /** Rules and groups precede the guests that they restrict. */
  readonly commands: readonly Command[];
  /** The guests that Holdfast cannot manage now, although the files ask for that. */
  readonly problems: readonly Problem[];
}

export function planConfiguration(view: ClusterView, files: Snapshot): ConfigurationPlan {
  const { state } = view;
  const listed = files.resources.resources.filter(({ sid }) => isGuest(sid));
  const steps = listed.map((resource) => planGuest(view, files, resource));
  const sids = new Set(listed.map(({ sid }) => sid));
  const unlisted = guestsIn(state).filter(({ sid }) => !sids.has(sid) && !mayConcern(files.resources.lost, sid));
  return {
    commands: [
      ...setPolicies(state, files),
      ...steps.flatMap((step) => (step !== null && 'type' in step ? [step] : [])),
      // These come first, because the removal of a guest also removes a rule that names no other.
      ...removePolicies(state, files),
      ...releaseAll(state, unlisted),
    ],
    problems: steps.flatMap((step) => (step !== null && 'text' in step ? [step] : [])),
  };
}

/** Returns the errors in the files. Each keeps a section from being applied. */
export function fileErrors({ resources, groups, rules, datacenter }: Snapshot): Problem[] {
  return [resources, groups, rules, datacenter]
    .flatMap(({ notes }) => notes.filter(({ kind }) => kind === 'refused'))
    .map(({ file, line, text }) => problem(`/etc/pve/${file}:${line} is not applied: ${text}`));
}

/** Returns what the files ask for, and what is not in force although they have no error. */
export function fileWarnings({ resources, rules, droppedRules }: Snapshot): Problem[] {
  const unknown = resources.notes.filter(({ kind }) => kind === 'ignored');
  const dropped = rules.rules.filter(({ rule }) => !rule.disabled && Object.hasOwn(droppedRules ?? {}, rule.id));
  return [
    ...unknown.map(({ file, line, text }) =>
      problem(`/etc/pve/${file}:${line} has no effect: ${text}`, 'upgrade Holdfast'),
    ),
    ...dropped.map(({ rule: { id } }) =>
      problem(
        `rule ${id} is not in force, because Proxmox VE drops it (${droppedRules?.[id]})`,
        "correct it with 'ha-manager rules'",
      ),
    ),
  ];
}

/**
 * Returns the next commands that take these guests out of the log without stopping anything. The manager stops a resource
 * whose requirement is ignored, so a guest is let go only when nothing requires it any more.
 */
export function releaseAll({ services }: ClusterState, guests: readonly ServiceRecord[]): Command[] {
  const leaving = new Set(guests.map(({ sid }) => sid));
  const dependants = Object.values(services).filter(({ requires }) => requires.some((sid) => leaving.has(sid)));
  const required = new Set(dependants.flatMap(({ requires }) => requires));
  const detach = ({ sid, requires }: ServiceRecord): Command => ({
    type: 'resource-set',
    sid,
    changes: { requires: requires.filter((each) => !leaving.has(each)) },
    unset: [],
  });
  return [...dependants.map(detach), ...guests.filter(({ sid }) => !required.has(sid)).flatMap(release)];
}

/** Returns the next command that takes a guest out of the log without stopping it. */
function release({ sid, state, requested, removing }: ServiceRecord): Command[] {
  if (requested !== 'ignored') return [{ type: 'resource-set', sid, changes: { requested: 'ignored' }, unset: [] }];
  // In any other state, a removal would stop it.
  return state === 'ignored' && !removing ? [{ type: 'resource-remove', sid, purge: true }] : [];
}

/** Returns the state that resources.cfg requests for a guest; null if an error in the file hides it. */
export function requestedIn({ resources }: Snapshot, sid: string): RequestedState | null {
  const listed = resources.resources.find((each) => each.sid === sid);
  return listed?.state ?? (mayConcern(resources.lost, sid) ? null : 'ignored');
}

function mayConcern(lost: readonly LostSection[], name: string): boolean {
  return lost.some(({ about }) => about === null || about.includes(name));
}

// ---- guests ----

function planGuest(view: ClusterView, files: Snapshot, resource: PveResource): Command | Problem | null {
  const { sid, line: _, state: requested, group: named = null, ...given } = resource;
  const service = view.state.services[sid];
  const guest = files.guests.get(sid);
  if (service?.removing) return requested === 'ignored' ? null : whyNotForgotten(view, service);
  if (guest === undefined) {
    return problem(`${sid} is an HA resource, but there is no such guest`, `run 'ha-manager remove ${sid}'`);
  }
  const isGroupLost = named !== null && mayConcern(files.groups.lost, named);
  // As in Proxmox VE, a group that does not exist restricts nothing.
  const known = files.groups.groups.some(({ group }) => group.name === named) ? named : null;
  const settings = { ...given, ...sizeOf(guest), requested, group: isGroupLost ? (service?.group ?? null) : known };
  if (requested !== 'ignored' && (service?.requested ?? 'ignored') === 'ignored') {
    const obstacle =
      isGroupLost || mayConcern(files.rules.lost, sid)
        ? problem(`${sid} is not protected, because a rule or group that may restrict it has an error`, 'correct it')
        : whyNotAdopted(view, guest);
    if (obstacle !== null) return obstacle;
  }
  if (service === undefined) {
    const nodeId = hostOf(view, guest.node)?.nodeId ?? null;
    const blank = { ...settingDefaults, ...proxmoxDefaults, agent: '', parameters: {}, definition: '' };
    return { type: 'resource-add', sid, nodeId, mayBeRunning: true, ...blank, ...settings };
  }
  const place = service.state === 'ignored' ? followFile(view, service, guest) : null;
  if (place !== null) return place;
  // `holdfast retry` disables it for a moment. Enabling it before the error is cleared would undo that.
  const isClearing = service.state === 'error' && service.requested === 'disabled' && requested !== 'ignored';
  const changes = changed(isClearing ? { ...settings, requested: service.requested } : settings, service);
  return changes === null ? null : { type: 'resource-set', sid, changes, unset: [] };
}

/** An operator may move and start an ignored guest. The log follows, and so knows where it may be running. */
function followFile(view: ClusterView, service: ServiceRecord, guest: Guest): Command | Problem | null {
  const { sid, uid, nodeId, bootId } = service;
  const node = view.state.nodes[hostOf(view, guest.node)?.nodeId ?? 0];
  if (node === undefined || (node.nodeId === nodeId && node.bootId === bootId)) return null;
  const former = node.nodeId === nodeId ? null : unreachableHostOf(view, service);
  if (former !== null)
    return problem(`${sid} has left ${former}, where it may still be running`, startOrConfirm(former));
  return isManaging(hostOf(view, node.nodeId))
    ? { type: 'service-found', sid, expectUid: uid, nodeId: node.nodeId }
    : null;
}

/** A guest that was removed from HA is added again only when the log has forgotten it. */
function whyNotForgotten(view: ClusterView, service: ServiceRecord): Problem | null {
  const node = unreachableHostOf(view, service);
  if (node === null) return null;
  return problem(
    `${service.sid} is not protected yet, because it may still be running on ${node}`,
    startOrConfirm(node),
  );
}

/** Returns the name of the unreachable node on which an unmanaged guest may be running; null if there is none. */
function unreachableHostOf(view: ClusterView, { nodeId, bootId }: ServiceRecord): string | null {
  const host = hostOf(view, nodeId);
  return host?.isReachable === false && !unmanagedIsGone(view.state, nodeId, bootId) ? host.name : null;
}

function startOrConfirm(node: string): string {
  return `start ${node}, or check that it is off and run 'holdfast confirm-off ${node}'`;
}

function sizeOf({ cpus, memoryMiB }: Guest) {
  const most = resourceSettings;
  return { cpus: Math.min(cpus, most.cpus.max), memoryMiB: Math.min(memoryMiB, most.memoryMiB.max) };
}

/** An unmanaged guest may be running on its node, and no watchdog ends it there. Only that node's agent can tell. */
function whyNotAdopted(view: ClusterView, { sid, node, lock }: Guest): Problem | null {
  if (!isManaging(hostOf(view, node))) {
    const cause = `${sid} is not protected yet, because Holdfast does not manage its node ${node}`;
    return problem(cause, `check that ${node} is up and runs holdfastd`);
  }
  if (lock !== 'migrate') return null;
  const remedy = `wait for its migration to end, or unlock it if there is none`;
  return problem(`${sid} is not protected yet, because it is locked for a migration`, remedy);
}

/** Returns the values that differ from the present ones; null if none does. */
function changed<Values extends object>(wanted: Values, present: object): Partial<Values> | null {
  const entries = Object.entries(wanted).filter(([name, value]) => Reflect.get(present, name) !== value);
  return entries.length === 0 ? null : (Object.fromEntries(entries) as Partial<Values>);
}

// ---- groups, rules and options ----

function logged(nodes: readonly NodePriority[]): NodePriority[] {
  return nodes.map(({ name, priority }) => ({ name: loggedNodeName(name), priority }));
}

function setPolicies(state: ClusterState, { groups, rules, datacenter, droppedRules }: Snapshot): Command[] {
  const commands: Command[] = [];
  for (const { group: typed } of groups.groups) {
    const group = { ...typed, nodes: logged(typed.nodes) };
    const present = state.groups[group.name];
    if (!isDeepStrictEqual(group, present)) commands.push({ type: 'group-set', group, mode: present ? 'set' : 'add' });
  }
  for (const { rule: typed } of rules.rules) {
    const present = state.rules[typed.id];
    // A rule that Proxmox VE drops is not put into force. Its answer follows a change within seconds.
    const isDropped = droppedRules === null ? present?.disabled === true : Object.hasOwn(droppedRules, typed.id);
    const nodes = typed.type === 'node-affinity' && { nodes: logged(typed.nodes) };
    const rule: Rule = { ...typed, ...nodes, disabled: typed.disabled || isDropped };
    if (!isDeepStrictEqual(rule, present)) commands.push({ type: 'rule-set', rule, mode: present ? 'set' : 'add' });
  }
  // With an error in the file, an option that is missing may have been lost with it.
  const hasError = datacenter.notes.some(({ kind }) => kind === 'refused');
  const options = { ...(hasError ? state.options : defaultOptions), ...datacenter.options };
  const changes = changed(Object.fromEntries(proxmoxOptions.map((name) => [name, options[name]])), state.options);
  return changes === null ? commands : [...commands, { type: 'options-set', changes }];
}

/** A section with an error may be the rule or the group that seems to be gone. */
function removePolicies(state: ClusterState, { groups, rules }: Snapshot): Command[] {
  const ruleIds = new Set(rules.rules.map(({ rule }) => rule.id));
  const staleRules = Object.values(state.rules).filter(
    (rule) =>
      isProxmoxRule(rule) && !ruleIds.has(rule.id) && !rule.resources.some((sid) => mayConcern(rules.lost, sid)),
  );
  const usedNames = new Set([
    ...groups.groups.map(({ group }) => group.name),
    ...Object.values(state.services).map(({ group }) => group),
  ]);
  const staleGroups = Object.keys(state.groups).filter(
    (name) => !usedNames.has(name) && !mayConcern(groups.lost, name),
  );
  return [
    ...staleRules.map(({ id }): Command => ({ type: 'rule-remove', id })),
    ...staleGroups.map((name): Command => ({ type: 'group-remove', name })),
  ];
}

/** Commands about groups, rules, options and notification channels, and the commands that disarm and arm the cluster. */

import { compareSids, unsetPrefixes } from '../../names.js';
import { list, plural } from '../../text.js';
import { isShutDown, startFirst } from '../cluster-shutdown.js';
import {
  type ApplyResult,
  type Channels,
  type ClusterState,
  type Command,
  done,
  limits,
  refuse,
  type ServiceRecord,
} from '../cluster-state.js';
import { withSafeDefaults } from '../defaults.js';
import { isFreezeLimitChosen, settleFreezeLimit } from '../freeze-limit.js';
import {
  carriesVmState,
  hasSafeDefaults,
  managesWorkloads,
  storesRevisions,
  tracksLastRuns,
  tracksReplacements,
} from '../needed-version.js';
import { asConfigured } from '../pending-change.js';
import type { ClusterOptions } from '../settings.js';
import { refuseTooLarge, sizeOfGroup, sizeOfRule } from '../settings-size.js';
import { seemsToHaveRun } from '../workloads.js';
import { disarmedProblem, haltReboot } from './rolling-reboot.js';

export function setGroup(state: ClusterState, { group, mode }: Command & { type: 'group-set' }): ApplyResult {
  const exists = state.groups[group.name] !== undefined;
  if (mode === 'add' && exists) {
    return refuse('HF_EXISTS', `group ${group.name} already exists: change it with 'holdfast groupset ${group.name}'`);
  }
  if (mode === 'set' && !exists) return noSuchGroup(group.name);
  if (!exists && Object.keys(state.groups).length >= limits.groups) {
    return refuse('HF_CONFLICT', `the cluster has the maximum of ${limits.groups} groups: remove one first`);
  }
  const former = state.groups[group.name];
  const tooLarge = refuseTooLarge(state, former === undefined ? 0 : sizeOfGroup(former), sizeOfGroup(group));
  if (tooLarge !== null) return tooLarge;
  state.groups[group.name] = group;
  return done;
}

export function noSuchGroup(name: string): ApplyResult {
  return refuse('HF_NOT_FOUND', `there is no group ${name}: 'holdfast groupconfig' lists them`);
}

export function removeGroup(state: ClusterState, name: string): ApplyResult {
  if (state.groups[name] === undefined) return noSuchGroup(name);
  const members = Object.values(state.services).filter((service) => service.group === name);
  if (members.length > 0) return refuse('HF_CONFLICT', stillHasMembers(name, members));
  delete state.groups[name];
  return done;
}

/** A longer command would not fit on the screen. */
const maxMembersInCommand = 20;

function stillHasMembers(group: string, members: readonly ServiceRecord[]): string {
  const sids = members.map(({ sid }) => sid).sort(compareSids);
  const hasParameter = members.some((each) => Object.hasOwn(asConfigured(each).parameters, 'group'));
  const named = sids.slice(0, maxMembersInCommand);
  const command = `holdfast set ${named.join(' ')} --unset ${hasParameter ? unsetPrefixes.setting : ''}group`;
  const rest = named.length < sids.length ? `, and then do the same for the other ${sids.length - named.length}` : '';
  return `${list(sids)} ${plural(sids.length, 'is', 'are')} in group ${group}: run '${command}' first${rest}`;
}

export function setRule(state: ClusterState, { rule, mode }: Command & { type: 'rule-set' }): ApplyResult {
  const exists = state.rules[rule.id] !== undefined;
  if (mode === 'add' && exists) {
    return refuse('HF_EXISTS', `rule ${rule.id} already exists: change it with 'holdfast rules set'`);
  }
  if (mode === 'set' && !exists) return noSuchRule(rule.id);
  if (!exists && Object.keys(state.rules).length >= limits.rules) {
    return refuse('HF_CONFLICT', `the cluster has the maximum of ${limits.rules} rules: remove one first`);
  }
  const former = state.rules[rule.id];
  const tooLarge = refuseTooLarge(state, former === undefined ? 0 : sizeOfRule(former), sizeOfRule(rule));
  if (tooLarge !== null) return tooLarge;
  state.rules[rule.id] = rule;
  return done;
}

function noSuchRule(id: string): ApplyResult {
  return refuse('HF_NOT_FOUND', `there is no rule ${id}: 'holdfast rules list' shows them`);
}

export function removeRule(state: ClusterState, id: string): ApplyResult {
  if (state.rules[id] === undefined) return noSuchRule(id);
  delete state.rules[id];
  return done;
}

export function setOptions(state: ClusterState, changes: Partial<ClusterOptions>): ApplyResult {
  state.options = { ...state.options, ...changes };
  settleFreezeLimit(state, changes.freezeLimitS !== undefined || isFreezeLimitChosen(state));
  return done;
}

export function setChannels(state: ClusterState, channels: Channels): ApplyResult {
  if (channels.command === null && channels.webhook === null) delete state.channels;
  else state.channels = channels;
  return done;
}

export function disarm(state: ClusterState, mode: 'freeze' | 'ignore', index: number): ApplyResult {
  if (state.disarm !== null) {
    return refuse(
      'HF_EXISTS',
      `the cluster is already ${state.disarm.phase} (${state.disarm.mode}): run 'holdfast arm' first`,
    );
  }
  if (isShutDown(state)) return refuse('HF_CONFLICT', `a cluster that is shut down cannot be disarmed: ${startFirst}`);
  state.disarm = { mode, phase: 'disarming', index };
  haltReboot(state, disarmedProblem);
  return done;
}

/**
 * From now on nodes may release their watchdogs although resources run. Until a node has armed its watchdog again,
 * waiting does not prove that it was reset.
 */
export function finishDisarm(state: ClusterState, expectIndex: number): ApplyResult {
  if (state.disarm?.index !== expectIndex) return refuse('HF_CONFLICT', 'the cluster was armed in the meantime');
  state.disarm = { ...state.disarm, phase: 'disarmed' };
  for (const node of Object.values(state.nodes)) state.nodes[node.nodeId] = { ...node, unprotected: true };
  return done;
}

export function arm(state: ClusterState, index: number): ApplyResult {
  if (state.disarm === null) return refuse('HF_EXISTS', 'the cluster is already armed');
  state.disarm = null;
  state.armedIndex = index;
  return done;
}

/** Before cluster version 3, memory is no limit. The operator may rely on that, so the upgrade keeps it so. */
export function optionsInEffect(state: ClusterState): ClusterOptions {
  const isUnlimited = !managesWorkloads(state) && Object.keys(state.services).length > 0;
  return isUnlimited ? { ...state.options, overcommit: true } : state.options;
}

export function raiseVersion(state: ClusterState, version: number, clusterId?: string): ApplyResult {
  state.options = optionsInEffect(state);
  const wasTracked = tracksReplacements(state);
  const hadLastRuns = tracksLastRuns(state);
  const [hadSafeDefaults, wasLimitChosen] = [hasSafeDefaults(state), isFreezeLimitChosen(state)];
  const [hadRevisions, hadVmState] = [storesRevisions(state), carriesVmState(state)];
  state.clusterVersion = Math.max(state.clusterVersion ?? 0, version);
  // Where the log shows that no edit was made, a size that differs from the definition is the operator's.
  if (!hadVmState && carriesVmState(state))
    for (const service of Object.values(state.services))
      if (service.definition !== '' && (service.revision !== undefined || !hadRevisions))
        state.services[service.sid] = { mayBeResized: true, ...service };
  if (!wasTracked && tracksReplacements(state))
    for (const service of Object.values(state.services).filter(seemsToHaveRun))
      state.services[service.sid] = { hasRun: true, ...service };
  if (!hadSafeDefaults && hasSafeDefaults(state))
    for (const service of Object.values(state.services)) state.services[service.sid] = withSafeDefaults(service);
  settleFreezeLimit(state, wasLimitChosen);
  if (!hadLastRuns && tracksLastRuns(state))
    for (const service of Object.values(state.services)) state.services[service.sid] = withLastRun(service);
  if (clusterId !== undefined) state.clusterId ??= clusterId;
  return done;
}

/**
 * Earlier versions tracked only VMs. Any other resource has last run on its node, and an older agent may have started it there
 * without correcting the record of its data.
 */
function withLastRun(service: ServiceRecord): ServiceRecord {
  const { definition, hasRun, nodeId, diskLocations, ...rest } = service;
  if (definition !== '' || !hasRun || nodeId === null) return service;
  const own = diskLocations?.filter((each) => each.nodeId === nodeId);
  return { ...rest, definition, hasRun, nodeId, lastRun: { nodeId, uid: 0 }, ...(own && { diskLocations: own }) };
}

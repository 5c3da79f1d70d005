/**
 * Applies the commands of the log to the state, one at a time and in place. A refused command changes nothing. The
 * result depends on nothing but the arguments of `apply`, so the same log gives the same state on every node.
 */

import { outdateCaches } from '../caches.js';
import { indexClaims } from '../claim-index.js';
import { type ApplyResult, type ClusterState, type Command, done } from '../cluster-state.js';
import { keepingTotals } from '../settings-size.js';
import { applyBatch } from './batch.js';
import { beginShutdown, beginStart, finishShutdown, finishStart } from './cluster-shutdown.js';
import { changeReplicas } from './drbd.js';
import { markDevices, removeDevice, setDevice, stepPower } from './fence-devices.js';
import {
  exposeNode,
  fenceNode,
  forgetCrashes,
  forgetNode,
  noteReading,
  protectNode,
  raiseNode,
  releaseNode,
  setElectorate,
  setMaintenance,
  setNodeState,
  suspendNode,
} from './nodes.js';
import {
  arm,
  disarm,
  finishDisarm,
  raiseVersion,
  removeGroup,
  removeRule,
  setChannels,
  setGroup,
  setOptions,
  setRule,
} from './policies.js';
import { newNames } from './rename.js';
import {
  addResource,
  dropOrder,
  forgetService,
  orderMove,
  pauseProbe,
  removeResource,
  restartResource,
  setResource,
  stopResource,
} from './resources.js';
import { applyRebootCommand } from './rolling-reboot.js';
import {
  applyChange,
  expireEvacuation,
  markRunning,
  moveService,
  noteFound,
  recordClaims,
  recordDisks,
  recordFootprint,
  recordTpm,
  requestProbes,
} from './services.js';
import { acceptOlder, noteUnstored } from './unstored.js';

export function apply(state: ClusterState, command: Command, index: number): ApplyResult {
  // A removal also changes the resources that name the removed one.
  const sid = 'sid' in command && command.type !== 'resource-remove' ? command.sid : null;
  const isRename = command.type === 'electorate' && newNames(state, command.electorate.nodes).size > 0;
  const run = (): ApplyResult => dispatch(state, command, index);
  // Otherwise each rule of a list would have all resources counted again.
  const result = command.type === 'rule-set' ? run() : keepingTotals(state, sid, run);
  outdateCaches(state, command.type);
  if ('claims' in command) indexClaims(state.services, command.sid);
  if (result.ok && (isRename || configurationCommands.has(command.type))) state.configurationIndex = index;
  if (result.ok && placementCommands.has(command.type)) state.placedIndex = index;
  return result;
}

/** Applies a command to a copy of the state. */
export function tryOut(
  state: ClusterState,
  command: Command,
): { readonly result: ApplyResult; readonly after: ClusterState } {
  // A shallow copy is enough, because commands replace records and never modify them.
  const after: ClusterState = {
    ...state,
    nodes: { ...state.nodes },
    services: { ...state.services },
    groups: { ...state.groups },
    rules: { ...state.rules },
  };
  return { result: apply(after, command, Number.MAX_SAFE_INTEGER), after };
}

/** Commands that may change the result of `compileRules`, or other input of placement. */
const configurationCommands: ReadonlySet<Command['type']> = new Set<Command['type']>([
  'resource-add',
  'resource-set',
  'resource-remove',
  'service-change-applied',
  'service-forget',
  'group-set',
  'group-remove',
  'rule-set',
  'rule-remove',
  'options-set',
  'batch',
]);

/** Commands after which a resource may run, or no longer run, on some node. */
const placementCommands: ReadonlySet<Command['type']> = new Set<Command['type']>([
  'node-fenced',
  'node-released',
  'service-state',
  'service-running',
  'service-forget',
]);

function dispatch(state: ClusterState, command: Command, index: number): ApplyResult {
  switch (command.type) {
    case 'resource-add':
      return addResource(state, command, index);
    case 'resource-set':
      return setResource(state, command, index);
    case 'resource-remove':
      return removeResource(state, command, index);
    case 'resource-stop':
      return stopResource(state, command);
    case 'resource-pause-probe':
      return pauseProbe(state, command.sid, command.untilMs);
    case 'resource-restart':
      return restartResource(state, command.sid);
    case 'resource-move':
      return orderMove(state, command);
    case 'group-set':
      return setGroup(state, command);
    case 'group-remove':
      return removeGroup(state, command.name);
    case 'rule-set':
      return setRule(state, command);
    case 'rule-remove':
      return removeRule(state, command.id);
    case 'options-set':
      return setOptions(state, command.changes);
    case 'channels-set':
      return setChannels(state, command.channels);
    case 'batch':
      return applyBatch(state, command.parts, index);
    case 'node-maintenance':
      return setMaintenance(state, command);
    case 'disarm':
      return disarm(state, command.mode, index);
    case 'disarmed':
      return finishDisarm(state, command.expectIndex);
    case 'arm':
      return arm(state, index);
    case 'cluster-shutdown':
      return beginShutdown(state, command, index);
    case 'cluster-stopped':
      return finishShutdown(state, command.expectIndex);
    case 'cluster-start':
      return beginStart(state, command.nodeWaitS, index);
    case 'cluster-started':
      return finishStart(state, command.expectIndex);
    case 'rolling-reboot-start':
    case 'rolling-reboot-pause':
    case 'rolling-reboot-resume':
    case 'rolling-reboot-cancel':
    case 'rolling-reboot-step':
    case 'rolling-reboot-halt':
    case 'rolling-reboot-cleaned':
      return applyRebootCommand(state, command, index);
    case 'cluster-version':
      return raiseVersion(state, command.version, command.clusterId);
    case 'quorum-forced':
      return done;
    case 'electorate':
      return setElectorate(state, command.electorate);
    case 'node-up':
      return raiseNode(state, command);
    case 'node-state':
      return setNodeState(state, command.nodeId, command.state);
    case 'node-fenced':
      return fenceNode(state, command, index);
    case 'node-released':
      return releaseNode(state, command.nodeId, command.bootId, index);
    case 'node-protected':
      return protectNode(state, command.nodeId, command.bootId);
    case 'node-unprotected':
      return exposeNode(state, command);
    case 'node-suspended':
      return suspendNode(state, command.nodeId, command.bootId);
    case 'node-reading':
      return noteReading(state, command);
    case 'node-forget':
      return forgetNode(state, command.nodeId);
    case 'node-stable':
      return forgetCrashes(state, command.nodeId);
    case 'node-power':
      return stepPower(state, command);
    case 'fence-device-set':
      return setDevice(state, command.device, command.mode);
    case 'fence-device-remove':
      return removeDevice(state, command.id);
    case 'fence-devices-check':
      state.deviceCheckIndex = index;
      return done;
    case 'fence-device-judged':
      return markDevices(state, command);
    case 'service-state':
      return moveService(state, command, index);
    case 'service-order-dropped':
      return dropOrder(state, command);
    case 'service-found':
      return noteFound(state, command);
    case 'service-rescue-expired':
      return expireEvacuation(state, command.sid, command.expectUid);
    case 'service-tpm-changed':
      return recordTpm(state, command);
    case 'service-unstored':
      return noteUnstored(state, command);
    case 'resource-accept-older':
      return acceptOlder(state, command);
    case 'service-drbd-changed':
      return changeReplicas(state, command, index);
    case 'service-disks-located':
      return recordDisks(state, command);
    case 'service-observed':
      return recordFootprint(state, command);
    case 'service-claims-changed':
      return recordClaims(state, command);
    case 'service-probe':
      return requestProbes(state, command, index);
    case 'service-change-applied':
      return applyChange(state, command, index);
    case 'service-running':
      return markRunning(state, command.sid, command.uid);
    case 'service-forget':
      return forgetService(state, command.sid, command.expectUid);
  }
}

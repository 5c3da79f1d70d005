/** Describes committed commands in words, for log lines and for `holdfast decisions`. */

import { proofWords } from '../core/fencing/proofs.js';
import type { Command } from '../core/state/cluster-state.js';
import { isPresumed } from '../core/state/disk-locations.js';
import type { Votes } from '../core/state/electorate.js';
import type { ActivePhase, RebootCommand } from '../core/state/rolling-reboot.js';
import type { ServiceState } from '../core/state/service-states.js';
import { type ClusterOption, clusterOptions } from '../core/state/settings.js';
import { unstoredCauses } from '../core/state/unstored.js';
import { counted, list } from '../core/text.js';

type Name = (nodeId: number | null) => string;

export function describe(command: Command, name: Name): string {
  switch (command.type) {
    case 'resource-add':
      return `${command.sid} was added${command.agent === '' ? '' : ` (${command.agent})`}`;
    case 'resource-set':
      if (command.edit !== undefined) return `${command.sid} was changed (definition: ${command.edit.summary})`;
      return `${command.sid} was changed (${[...Object.entries(command.changes).map(changed), ...command.unset].join(', ')})`;
    case 'resource-remove':
      return `the removal of ${command.sid} was requested${command.purge ? ', including references to it in rules and dependencies' : ''}`;
    case 'resource-stop':
      return `a stop of ${command.sid} was requested${stopWithin(command.timeoutS)}`;
    case 'resource-pause-probe':
      return `the health probe of ${command.sid} was ${command.untilMs === null ? 'resumed' : 'paused'}`;
    case 'resource-restart':
      return `a restart of ${command.sid} was requested`;
    case 'resource-move':
      return `a move of ${command.sid} to ${name(command.nodeId)} was requested (${command.kind})`;
    case 'group-set':
      return `group ${command.group.name} was ${command.mode === 'add' ? 'added' : 'changed'}`;
    case 'group-remove':
      return `group ${command.name} was removed`;
    case 'rule-set':
      return `rule ${command.rule.id} was ${command.mode === 'add' ? 'added' : 'changed'}`;
    case 'rule-remove':
      return `rule ${command.id} was removed`;
    case 'options-set':
      // See core/node/shutdown/agent-end.ts.
      if (Object.keys(command.changes).length === 0)
        return 'an agent that is stopping checked that the other nodes know; this changes nothing';
      return `options were changed: ${Object.entries<ClusterOption>(clusterOptions)
        .filter(([name]) => Object.hasOwn(command.changes, name))
        .map(
          ([name, row]) =>
            `${row.pveName} ${row.spellings?.[Reflect.get(command.changes, name)] ?? Reflect.get(command.changes, name)}`,
        )
        .join(', ')}`;
    case 'channels-set':
      return 'the notification channels were changed';
    case 'batch':
      return describeBatch(command.parts, name);
    case 'disarm':
      return `disarming was requested (${command.mode}): operations in progress are finished first`;
    case 'disarmed':
      return "the cluster is disarmed: no node is fenced and no resource is recovered until 'holdfast arm'";
    case 'arm':
      return 'the cluster is armed again';
    case 'cluster-shutdown':
      return `the cluster is shutting down: all resources are stopped${command.powersOff ? ', and then the nodes power off' : ''}`;
    case 'cluster-stopped':
      return 'the cluster is shut down';
    case 'cluster-start':
      return `the cluster is starting: resources wait up to ${command.nodeWaitS} s for their nodes`;
    case 'cluster-started':
      return 'the cluster has started';
    case 'rolling-reboot-start':
    case 'rolling-reboot-pause':
    case 'rolling-reboot-resume':
    case 'rolling-reboot-cancel':
    case 'rolling-reboot-step':
    case 'rolling-reboot-halt':
    case 'rolling-reboot-cleaned':
      return describeReboot(command, name);
    case 'cluster-version':
      return `the cluster version is now ${command.version}${command.clusterId === undefined ? '' : `, and the cluster id is ${command.clusterId}`}: older agents are excluded`;
    case 'quorum-forced': {
      const off = list(command.offIds.map(name));
      return `quorum was forced${off === '' ? '' : ` without ${off}`}: the cluster continues with the newest remaining log`;
    }
    case 'electorate':
      return `the votes ${command.electorate.former ? 'are changing to' : 'are now'} ${votes(command.electorate)}`;
    case 'service-state':
    case 'service-order-dropped':
    case 'service-found':
    case 'service-probe':
    case 'service-change-applied':
    case 'service-running':
    case 'service-rescue-expired':
    case 'service-disks-located':
    case 'service-claims-changed':
    case 'service-observed':
    case 'service-tpm-changed':
    case 'service-unstored':
    case 'service-drbd-changed':
    case 'service-forget':
      return describeService(command, name);
    case 'resource-accept-older':
      return `other nodes may start ${command.sid} without what the cluster could not store`;
    case 'fence-device-set':
      return `the fence device ${command.device.id} was ${command.mode === 'add' ? 'added' : 'changed'} (${command.device.agent})`;
    case 'fence-device-remove':
      return `the fence device ${command.id} was removed`;
    case 'fence-devices-check':
      return 'a check of the fence devices was requested';
    case 'fence-device-judged':
      return describeVerdict(command);
    default:
      return describeNode(command, name);
  }
}

const completedPhases: Readonly<Record<ActivePhase, (node: string) => string>> = {
  waiting: (node) => `it is the turn of ${node} in the rolling reboot: it is being evacuated`,
  evacuating: (node) => `${node} is empty and can be spared: it runs its before-reboot hooks`,
  preparing: (node) => `${node} may reboot`,
  rebooting: (node) => `${node} is back from its reboot, and is being checked`,
  checking: (node) => `${node} is fit again: its turn in the rolling reboot is over`,
  refilling: () => 'the rolling reboot is complete',
};

function describeReboot(command: RebootCommand, name: Name): string {
  switch (command.type) {
    case 'rolling-reboot-start':
      return `a rolling reboot of ${list(command.nodeIds.map(name))} was requested`;
    case 'rolling-reboot-pause':
      return 'the rolling reboot was paused';
    case 'rolling-reboot-resume':
      return `the rolling reboot was resumed${command.skips ? ' with the next node' : ''}`;
    case 'rolling-reboot-cancel':
      return 'the rolling reboot was cancelled';
    case 'rolling-reboot-step':
      return completedPhases[command.completed](command.nodeId === null ? '' : name(command.nodeId));
    case 'rolling-reboot-halt':
      return `the rolling reboot has paused, because ${command.problem.text}`;
    case 'rolling-reboot-cleaned':
      return `${name(command.nodeId)} has finished its after-run hooks`;
  }
}

const partsDescribed = 10;

function describeBatch(parts: readonly Command[], name: Name): string {
  const described = parts.slice(0, partsDescribed).map((part) => describe(part, name));
  const rest = parts.length - described.length;
  return `a configuration was applied: ${[...described, ...(rest > 0 ? [counted(rest, 'more change')] : [])].join('; ')}`;
}

function describeVerdict({ ids, machine, problem }: Command & { type: 'fence-device-judged' }): string {
  const devices = ids.length === 1 ? `the fence device ${ids[0]}` : `the fence devices ${list(ids)}`;
  const isMany = ids.length > 1;
  if (machine !== null) return `${devices} ${isMany ? 'are' : 'is'} validated`;
  return `${devices} ${isMany ? 'are' : 'is'} no longer trusted, because ${problem}`;
}

/** Definitions are long, and parameters and probes may contain passwords. */
function changed([name, value]: readonly [string, unknown]): string {
  if (name === 'requested') return `state ${value}`;
  const isShort = typeof value === 'number' || typeof value === 'boolean' || name === 'group';
  return isShort ? `${name} ${value}` : name;
}

function stopWithin(timeoutS: number | null): string {
  if (timeoutS === null) return '';
  return timeoutS === 0 ? ', immediately and by force' : `, within ${timeoutS} s`;
}

function votes({ nodes, expectedVotes, deviceVotes = 0 }: Votes): string {
  const each = [...nodes.map((node) => `${node.name} ${node.votes}`), `quorum device ${deviceVotes}`];
  return `${(deviceVotes === 0 ? each.slice(0, -1) : each).join(', ')} (${expectedVotes} expected)`;
}

function describeService(command: Extract<Command, { type: `service-${string}` }>, name: Name): string {
  switch (command.type) {
    case 'service-state':
      return `${command.sid} ${newState(command.state, name(command.nodeId), name(command.targetId))}: ${command.reason}`;
    case 'service-order-dropped':
      return `the requested move of ${command.sid} was dropped: ${command.reason}`;
    case 'service-found':
      return `${command.sid} was found running on ${name(command.nodeId)}: it will be adopted there as soon as that node's watchdog is armed`;
    case 'service-probe':
      return `all nodes check that ${command.sid} is not running elsewhere`;
    case 'service-change-applied':
      return `${command.sid} has stopped on all nodes, so its new parameters now apply`;
    case 'service-running':
      return `${command.sid} is running`;
    case 'service-rescue-expired':
      return `Holdfast may move ${command.sid} again: its evacuation was more than an hour ago`;
    case 'service-tpm-changed':
      return `the TPM state of ${command.sid} was stored`;
    case 'service-unstored':
      return command.part === null
        ? `${name(command.nodeId)} no longer has anything of ${command.sid} that the cluster lacks`
        : `only ${name(command.nodeId)} has the newest ${unstoredCauses[command.part.cause].part} of ${command.sid}`;
    case 'service-drbd-changed':
      return describeReplicas(command, name);
    case 'service-claims-changed':
      return `${command.sid} claims ${list([...new Set(command.claims.map(({ id, name = id }) => name))]) || 'nothing'}`;
    case 'service-observed':
      return command.footprint.unknown === undefined
        ? `${command.sid} was seen to keep ${command.footprint.data.length === 0 ? 'no data' : `its data in ${list(command.footprint.data)}`}`
        : `it is unknown where ${command.sid} keeps its data, because ${command.footprint.unknown}`;
    case 'service-disks-located': {
      const [first] = command.diskLocations;
      if (first !== undefined && command.diskLocations.every(isPresumed))
        return `${command.sid} uses the data that ${first.node} has`;
      const places = command.diskLocations.map(({ storage, node }) => `${storage} (seen by ${node})`);
      return `the disks of ${command.sid} are on ${list([...new Set(places)]) || 'no storage with a path'}`;
    }
    case 'service-forget':
      return `${command.sid} was removed`;
  }
}

function describeReplicas({ sid, nodeId, claim }: Command & { type: 'service-drbd-changed' }, name: Name): string {
  if (claim.kind === 'unused') return `${sid} no longer uses ${list(claim.names)} on DRBD`;
  if (claim.kind === 'accepted')
    return `the DRBD replica of ${sid} on ${name(nodeId)} was accepted, although it may be stale`;
  if (claim.kind === 'alone' || !claim.isInSync) return `${name(nodeId)} has the only current DRBD replica of ${sid}`;
  return `the DRBD replicas of ${sid} on ${name(nodeId)} and ${name(claim.peerId)} are in sync`;
}

function newState(state: ServiceState, host: string, target: string): string {
  switch (state) {
    case 'request_start':
      return 'will be started';
    case 'request_start_balance':
      return `will be started on ${host}`;
    case 'started':
      return `is assigned to ${host}`;
    case 'request_stop':
      return `is being stopped on ${host}`;
    case 'stopped':
      return 'is stopped';
    case 'migrate':
      return `is migrating live from ${host} to ${target}`;
    case 'relocate':
      return `is being relocated from ${host} to ${target}`;
    case 'fence':
      return `is waiting for ${host} to be fenced`;
    case 'recovery':
      return 'is being recovered';
    case 'freeze':
      return `is frozen on ${host}`;
    case 'error':
      return `is in error on ${host}`;
    case 'ignored':
      return 'is no longer managed';
  }
}

function describeNode(command: Extract<Command, { type: `node-${string}` }>, name: Name): string {
  switch (command.type) {
    case 'node-up':
      return `${command.name} is online`;
    case 'node-state':
      return `${name(command.nodeId)} ${nodeStates[command.state]}`;
    case 'node-fenced':
      return `${name(command.nodeId)} ${proofWords[command.proof].event}`;
    case 'node-released':
      return `${name(command.nodeId)} no longer runs any resources`;
    case 'node-protected':
      return `${name(command.nodeId)} is protected by its watchdog again`;
    case 'node-unprotected':
      return `${name(command.nodeId)} is no longer protected: its watchdog would not reset it`;
    case 'node-suspended':
      return `${name(command.nodeId)} is suspended: its resources fail over only once it is powered off`;
    case 'node-reading':
      return command.hasFailed
        ? `the state of ${name(command.nodeId)} could not be read from its hypervisor`
        : `the hypervisor of ${name(command.nodeId)} answers again`;
    case 'node-forget':
      return `${name(command.nodeId)} was removed from the cluster state`;
    case 'node-stable':
      return `${name(command.nodeId)} has been up long enough that its earlier crashes no longer count`;
    case 'node-power':
      return `${name(command.nodeId)} ${powerStep(command)}`;
    case 'node-maintenance':
      return `${name(command.nodeId)} ${command.enabled ? 'is entering maintenance' : 'is no longer in maintenance'}`;
  }
}

function powerStep({ phase, testedLevel, isCancelled }: Command & { type: 'node-power' }): string {
  if (isCancelled) return 'is no longer being powered off: the validation of its fence devices is cancelled';
  const why = testedLevel === null ? 'so that its resources can start elsewhere' : 'to validate its fence devices';
  if (phase === 'off') return `is being powered off, ${why}`;
  return phase !== 'done' ? 'is being powered on again' : 'is no longer being powered off or on';
}

const nodeStates = {
  unknown: 'is unreachable: its resources wait until it returns or its lease expires',
  fence: 'has lost its lease: its resources will be recovered as soon as it is fenced',
  gone: "is no longer in corosync's node list",
} as const;

/** Returns the scalar fields of a command, for the structured part of a log line. */
export function flat(command: Command): Record<string, string | number | boolean | null> {
  const scalars = Object.entries(command).filter(
    (pair): pair is [string, string | number | boolean | null] => pair[1] === null || typeof pair[1] !== 'object',
  );
  // A definition is long, and both it and the address of a probe may contain passwords.
  return Object.fromEntries(scalars.filter(([key]) => !['type', 'definition', 'probe'].includes(key)));
}

/**
 * Which protocol version an agent needs to read a command or a state (§7). An agent refuses a whole log for a single
 * unknown word, so everything that is added to the log must be listed here, or have `since` in its row in settings.ts.
 */

import type { ClusterState, Command } from './cluster-state.js';
import type { DiskLocation } from './disk-locations.js';
import { isHypervisor } from './fence-devices.js';
import {
  clusterOptions,
  guestAgentProbe,
  hasQuotedWords,
  mayBeOmitted,
  type ResourceSettings,
  resourceSettings,
  type Setting,
} from './settings.js';

/** The settings and options that the first version lacks. */
export const newerSettings = Object.entries(resourceSettings).filter(([, { since }]) => since > 1);
export const newerOptions = Object.entries(clusterOptions).filter(([, { since }]) => since > 1);

/** The version that introduced each command. */
const commandsSince: Readonly<Record<Command['type'], number>> = {
  'resource-add': 1,
  'resource-set': 1,
  'resource-remove': 1,
  'resource-stop': 1,
  'resource-move': 1,
  'group-set': 1,
  'group-remove': 1,
  'rule-set': 1,
  'rule-remove': 1,
  'options-set': 1,
  disarm: 1,
  disarmed: 1,
  arm: 1,
  electorate: 1,
  'node-maintenance': 1,
  'node-up': 1,
  'node-state': 1,
  'node-fenced': 1,
  'node-released': 1,
  'node-protected': 1,
  'node-unprotected': 1,
  'node-forget': 1,
  'service-state': 1,
  'service-order-dropped': 1,
  'service-found': 1,
  'service-running': 1,
  'service-forget': 1,
  'service-rescue-expired': 2,
  'node-power': 2,
  'fence-device-set': 2,
  'fence-device-remove': 2,
  'fence-device-judged': 2,
  'cluster-version': 3,
  'service-disks-located': 3,
  'quorum-forced': 3,
  'node-stable': 3,
  'channels-set': 3,
  batch: 3,
  'fence-devices-check': 3,
  'cluster-shutdown': 3,
  'cluster-stopped': 3,
  'cluster-start': 3,
  'cluster-started': 3,
  'service-tpm-changed': 4,
  'resource-restart': 4,
  'service-drbd-changed': 4,
  'service-probe': 5,
  'service-change-applied': 5,
  'node-suspended': 5,
  'node-reading': 5,
  'service-unstored': 6,
  'resource-accept-older': 6,
};

export const forcedQuorumSince = commandsSince['quorum-forced'];
export const forcedStopSince = commandsSince['cluster-shutdown'];

/**
 * The version that introduced `edit` in `resource-set`, and `lastRun`, `hasVanished` and `diskLocations` in a
 * `ServiceRecord`.
 */
const ownershipSince = commandsSince['service-disks-located'];

export function tracksOwnership({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= ownershipSince;
}

/** True if every leader stops dependants on other nodes, counts the crashes of nodes and treats memory as a limit. */
export function managesWorkloads({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= commandsSince['node-stable'];
}

/**
 * The version that introduced the cluster id, the comparison of replicas, and the stored facts that go with them
 * (log/lineage.ts, log/resync.ts).
 */
export const lineageSince = 4;

export function storesLineage({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= lineageSince;
}

const tpmNeed: Need = { version: commandsSince['service-tpm-changed'], feature: 'storing TPM state' };

export function storesTpm({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= tpmNeed.version;
}

/** The version that introduced `isInterrupted` and `removal` in a `ServiceRecord`, and probes before each failover. */
export const startGateSince = 4;

export function hasStartGate({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= startGateSince;
}

/** True if a `ServiceRecord` has `hasRun` and `replaces`, and every removal is recorded (workloads.ts). */
export function tracksReplacements({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= 5;
}

/** True if a `ServiceRecord` may have a `pendingChange`. Before, such a change is refused. */
export function defersChanges({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= commandsSince['service-change-applied'];
}

/** True if the definition of a VM may hold its snapshots, checkpoints and seed, and a `ServiceRecord` `mayBeResized`. */
export function carriesVmState({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= 5;
}

/** True if a `ServiceRecord` may have `unstored`. */
export function recordsUnstored({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= commandsSince['service-unstored'];
}

const hypervisorNeed: Need = { version: commandsSince['node-suspended'], feature: 'fencing through a hypervisor' };

/** True if a `NodeRecord` may have a `vmUuid`. */
export function knowsVmNodes({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= hypervisorNeed.version;
}

const evidenceNeed: Need = { version: 6, feature: 'the evidence for the data of a resource' };

/** True if a start needs evidence for its data. Every resource then has `lastRun`, and its locations may have all fields. */
export function needsDataEvidence({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= evidenceNeed.version;
}

/** The version that introduced `isProbing` in a `ServiceRecord`. */
export const reprobesSince = commandsSince['service-probe'];

/** The version that introduced `isWithdrawn` in `service-state`. */
export const partialReleaseSince = 5;

export const renameSince = 4;

/** True if the log follows a rename in corosync.conf, and removes the fence devices of a removed node at once. */
export function renamesNodes({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= renameSince;
}

/** True if a `NodeRecord` has `shutDownBootId`. */
export function recordsShutdowns({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= 4;
}

const revisionNeed: Need = { version: 4, feature: 'the revision of a definition' };

export function storesRevisions({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= revisionNeed.version;
}

/** The version that introduced `isToResume` in a `ServiceRecord`. */
export const resumeSince = 3;

/** The version that introduced `endsMaintenance` in `node-power`. */
export const ownValidationSince = 3;

const cancellationNeed: Need = { version: 5, feature: 'the record of a cancelled validation' };

/** True if `node-power` may have `isCancelled`. */
export function recordsCancellations({ clusterVersion = 0 }: ClusterState): boolean {
  return clusterVersion >= cancellationNeed.version;
}

/** The version that introduced the proof `found-off`. */
export const foundOffSince = 4;

/** The version from which agents encrypt secrets if corosync does not (host/corosync/sealed-codec.ts). */
export const sealedSince = 6;

/** The version from which agents try a change before it is made (agent/prechecks.ts). */
export const prechecksSince = 6;

/** The version from which an idle cluster skips heartbeats (node/quiet.ts). */
export const quietSince = 4;

/** The version that introduced pings (node/fence-devices/pings.ts). Without them, `fence-silence` has to be four missing pulses. */
export const pingsSince = 3;
const shortestSilenceS = clusterOptions.fenceSilenceS.default;

/** The newest feature that a command uses. */
export interface Need {
  readonly version: number;
  /** Its name, for messages. */
  readonly feature: string;
}

const diskLocationsNeed: Need = { version: ownershipSince, feature: 'recording disk locations' };

export function needOf(command: Command): Need {
  const own = { version: commandsSince[command.type], feature: `the command ${command.type}` };
  return needsOfFields(command).reduce((newest, need) => (need.version >= newest.version ? need : newest), own);
}

export function versionNeededBy(command: Command): number {
  return needOf(command).version;
}

function needsOfFields(command: Command): Need[] {
  switch (command.type) {
    case 'resource-add':
      return [
        ...needsOfSettings(command),
        ...needsOfValues(command),
        ...(command.diskLocations === undefined ? [] : [diskLocationsNeed, ...needsOfLocations(command.diskLocations)]),
        ...(command.tpm === undefined ? [] : [tpmNeed]),
        ...(command.mayBeRunning ? [{ version: ownershipSince, feature: 'adopting the guests of Proxmox VE' }] : []),
      ];
    case 'resource-set':
      return newerSettings
        .filter(([name]) => Object.hasOwn(command.changes, name))
        .map(([, { since, flag }]): Need => ({ version: since, feature: `--${flag}` }))
        .concat(
          needsOfValues(command.changes),
          command.edit === undefined ? [] : { version: ownershipSince, feature: 'tracking edits of definitions' },
        );
    case 'options-set':
      return newerOptions
        .filter(([name]) => Object.hasOwn(command.changes, name))
        .map(([, { since, pveName }]): Need => ({ version: since, feature: `the option ${pveName}` }))
        .concat(
          (command.changes.fenceSilenceS ?? shortestSilenceS) < shortestSilenceS
            ? { version: pingsSince, feature: `a fence-silence below ${shortestSilenceS} s` }
            : [],
        );
    case 'service-disks-located':
      return needsOfLocations(command.diskLocations);
    case 'channels-set':
      return [{ version: commandsSince[command.type], feature: 'cluster-wide notification channels' }];
    case 'batch':
      return [...command.parts.map(needOf), { version: commandsSince.batch, feature: "'holdfast apply'" }];
    case 'node-power':
      if (command.isCancelled) return [cancellationNeed];
      if (command.endsMaintenance)
        return [{ version: ownValidationSince, feature: 'the validation of this node by itself' }];
      return [{ version: commandsSince[command.type], feature: 'fence devices' }];
    case 'node-up':
      return command.vmUuid === undefined ? [] : [hypervisorNeed];
    case 'fence-device-set':
      if (isHypervisor(command.device.agent)) return [hypervisorNeed];
      return [{ version: commandsSince[command.type], feature: 'fence devices' }];
    case 'fence-device-remove':
      return [{ version: commandsSince[command.type], feature: 'fence devices' }];
    case 'node-fenced':
      if (command.proof === 'found-off') return [{ version: foundOffSince, feature: 'fencing a node that is off' }];
      return command.proof === 'device' ? [{ version: 2, feature: 'fence devices' }] : [];
    case 'node-unprotected':
      return command.isEnded === true ? [{ version: 2, feature: 'fence devices' }] : [];
    case 'service-state':
      if (command.isWithdrawn) return [{ version: partialReleaseSince, feature: 'a partial hand-over' }];
      if (command.memo.hasVanished) return [{ version: ownershipSince, feature: 'the search for a vanished VM' }];
      if (command.memo.isToResume !== undefined) return [{ version: resumeSince, feature: 'resuming a migrated VM' }];
      if (command.memo.wasForced) return [{ version: forcedStopSince, feature: 'the record of a forced stop' }];
      return command.memo.rescue === undefined ? [] : [{ version: 2, feature: 'the evacuation of a degraded node' }];
    case 'resource-restart':
      return [{ version: commandsSince[command.type], feature: "'holdfast restart'" }];
    case 'service-drbd-changed':
      return [{ version: commandsSince[command.type], feature: 'DRBD' }];
    case 'cluster-shutdown':
      return [{ version: commandsSince[command.type], feature: "'holdfast cluster shutdown'" }];
    case 'quorum-forced':
      return [{ version: forcedQuorumSince, feature: 'forced quorum' }];
    case 'cluster-version':
      return [
        ...(command.clusterId === undefined ? [] : [{ version: lineageSince, feature: 'the cluster id' }]),
        { version: command.version, feature: `cluster version ${command.version}` },
      ];
    default:
      return [];
  }
}

function needsOfLocations(locations: readonly DiskLocation[]): Need[] {
  return locations.some(({ backends, content }) => backends ?? content) ? [evidenceNeed] : [];
}

function needsOfValues({ probe, revision }: Partial<ResourceSettings>): Need[] {
  return [
    ...(probe === guestAgentProbe ? [{ version: 4, feature: `the probe ${probe}` }] : []),
    ...(hasQuotedWords(probe ?? '') ? [{ version: 6, feature: 'a probe with quotes' }] : []),
    ...(revision === undefined ? [] : [revisionNeed]),
  ];
}

function needsOfSettings(command: Command & { type: 'resource-add' }): Need[] {
  // Unused settings are not sent, see wire/older-agents.ts.
  return newerSettings
    .filter(([name, row]) => !mayBeOmitted(row, Reflect.get(command, name)))
    .map(([, { since, flag }]) => ({ version: since, feature: `--${flag}` }));
}

/** A state without a recorded version has at most the features of version 2, so this list is complete for good. */
export function versionOfState({ clusterVersion, fenceDevices, options, nodes, services }: ClusterState): number {
  if (clusterVersion !== undefined) return clusterVersion;
  const differs = (values: object, rows: readonly [string, Setting][]): boolean =>
    rows.some(([name, row]) => !mayBeOmitted(row, Reflect.get(values, name)));
  const isSecond =
    fenceDevices !== undefined ||
    differs(options, newerOptions) ||
    Object.values(nodes).some(({ power, isEnded }) => power !== undefined || isEnded !== undefined) ||
    Object.values(services).some((service) => service.rescue !== undefined || differs(service, newerSettings));
  return isSecond ? 2 : 1;
}

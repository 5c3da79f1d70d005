/**
 * Which protocol version an agent needs to read a command (§7), and which rules apply to a state. An agent refuses a whole
 * log for a single unknown word, so everything that is added to the log must be listed here, or have `since` in its row in
 * settings.ts. What `oldestVersion` knows needs no entry.
 */

import type { ClusterState, Command } from './cluster-state.js';
import type { DiskLocation } from './disk-locations.js';
import { clusterOptions, hasQuotedWords, mayBeOmitted, type ResourceSettings, resourceSettings } from './settings.js';

/** The settings and options that the first version lacks. */
export const newerSettings = Object.entries(resourceSettings).filter(([, { since }]) => since > 1);
export const newerOptions = Object.entries(clusterOptions).filter(([, { since }]) => since > 1);

/** The version that introduced each of the newer commands. */
const commandsSince: Readonly<Partial<Record<Command['type'], number>>> = {
  'service-unstored': 6,
  'resource-accept-older': 6,
  'resource-pause-probe': 6,
};

/** A log from before version 3 does not record its version. */
export function versionOfState({ clusterVersion = 1 }: ClusterState): number {
  return clusterVersion;
}

function from(version: number): (state: ClusterState) => boolean {
  return (state) => versionOfState(state) >= version;
}

// These are for entries from before `oldestVersion`, which have to give the same state as they did.

/** A `ServiceRecord` has `lastRun`. */
export const tracksOwnership = from(3);
/** The leader stops dependants on other nodes, counts the crashes of nodes and treats memory as a limit. */
export const managesWorkloads = from(3);
/** A `ServiceRecord` has `isInterrupted` and `removal`. */
export const hasStartGate = from(4);
/** The log follows a rename in corosync.conf, and removes the fence devices of a removed node at once. */
export const renamesNodes = from(4);
/** A `NodeRecord` has `shutDownBootId`. */
export const recordsShutdowns = from(4);
export const storesRevisions = from(4);
/** A `ServiceRecord` has `hasRun` and `replaces`, and every removal is recorded (workloads.ts). */
export const tracksReplacements = from(5);
/** A `ServiceRecord` may have a `pendingChange`. */
export const defersChanges = from(5);
/** The definition of a VM may hold its snapshots, checkpoints and seed, and a `ServiceRecord` `mayBeResized`. */
export const carriesVmState = from(5);
/** A `ServiceRecord` may have `isProbing`. */
export const repeatsProbes = from(5);

// These are false until an upgrade from `oldestVersion` is finished.

/** A `ServiceRecord` may have `unstored`. */
export const recordsUnstored = from(6);

const evidenceNeed: Need = { version: 6, feature: 'the evidence for the data of a resource' };

const announcementNeed: Need = { version: 6, feature: '--on-migrate-failure announced' };

/** A start needs evidence for its data. Every resource then has `lastRun`, and its locations may have all fields. */
export const needsDataEvidence = from(evidenceNeed.version);

/** The version from which agents encrypt secrets if corosync does not (host/corosync/sealed-codec.ts). */
export const sealedSince = 6;

/** The version from which agents try a change before it is made (agent/prechecks.ts). */
export const prechecksSince = 6;

/** The version from which agents test their connections for live migration when they are asked to. */
export const migrationLinksSince = 6;

/** The version from which a running VM counts with the size of its run. */
export const runningSizeSince = 6;

/** The version from which a host does not inherit the crashes of the one that it replaces. */
export const crashesPerHostSince = 6;

/** The version from which agents answer for each other's resets, history and failed starts. */
export const nodeRecordsSince = 6;

/** The newest feature that a command uses. */
export interface Need {
  readonly version: number;
  /** Its name, for messages. */
  readonly feature: string;
}

export const rollingRebootSince = 6;

const rollingRebootNeed: Need = { version: rollingRebootSince, feature: 'a rolling reboot' };

export function needOf(command: Command): Need {
  if (command.type.startsWith('rolling-reboot-')) return rollingRebootNeed;
  const own = { version: commandsSince[command.type] ?? 1, feature: `the command ${command.type}` };
  return needsOfFields(command).reduce((newest, need) => (need.version >= newest.version ? need : newest), own);
}

export function versionNeededBy(command: Command): number {
  return needOf(command).version;
}

function needsOfFields(command: Command): Need[] {
  switch (command.type) {
    case 'resource-add':
      return [
        ...needsOfType(command),
        ...needsOfSettings(command),
        ...needsOfValues(command),
        ...needsOfLocations(command.diskLocations ?? []),
      ];
    case 'resource-set':
      return newerSettings
        .filter(([name]) => Object.hasOwn(command.changes, name))
        .map(([, { since, flag }]): Need => ({ version: since, feature: `--${flag}` }))
        .concat(needsOfValues(command.changes));
    case 'options-set':
      return newerOptions
        .filter(([name]) => Object.hasOwn(command.changes, name))
        .map(([, { since, pveName }]) => ({ version: since, feature: `the option ${pveName}` }));
    case 'service-disks-located':
      return needsOfLocations(command.diskLocations);
    case 'node-maintenance':
      return command.announcedRestarts === undefined ? [] : [announcementNeed];
    case 'batch':
      return command.parts.map(needOf);
    case 'cluster-version':
      return [{ version: command.version, feature: `cluster version ${command.version}` }];
    default:
      return [];
  }
}

function needsOfType({ sid }: { readonly sid: string }): Need[] {
  return sid.startsWith('compose:') ? [{ version: 6, feature: 'a Compose project' }] : [];
}

function needsOfLocations(locations: readonly DiskLocation[]): Need[] {
  return locations.some(({ backends, content }) => backends ?? content) ? [evidenceNeed] : [];
}

function needsOfValues({ probe = '', onMigrateFailure }: Partial<ResourceSettings>): Need[] {
  return [
    ...(hasQuotedWords(probe) ? [{ version: 6, feature: 'a probe with quotes' }] : []),
    ...(onMigrateFailure === 'announced' ? [announcementNeed] : []),
  ];
}

function needsOfSettings(command: Command & { type: 'resource-add' }): Need[] {
  // Unused settings are not sent, see wire/older-agents.ts.
  return newerSettings
    .filter(([name, row]) => !mayBeOmitted(row, Reflect.get(command, name)))
    .map(([, { since, flag }]) => ({ version: since, feature: `--${flag}` }));
}

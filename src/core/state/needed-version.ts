/**
 * Which protocol version an agent needs to read a command (§7), and which rules apply to a state. An agent refuses a whole
 * log for a single unknown word, so everything that is added to the log must be listed here, or have `since` in its row in
 * settings.ts. What `oldestVersion` knows needs no entry.
 */

import type { ClusterState, Command } from './cluster-state.js';
import { clusterOptions, mayBeOmitted, resourceSettings } from './settings.js';

/** The settings and options that the first version lacks. */
export const newerSettings = Object.entries(resourceSettings).filter(([, { since }]) => since > 1);
export const newerOptions = Object.entries(clusterOptions).filter(([, { since }]) => since > 1);

/** The version that introduced each command that `oldestVersion` lacks. */
const commandsSince: Readonly<Partial<Record<Command['type'], number>>> = {
  'service-claims-changed': 7,
  'service-observed': 7,
};

/** A log from before version 3 does not record its version. */
export function versionOfState({ clusterVersion = 1 }: ClusterState): number {
  return clusterVersion;
}

function from(version: number): (state: ClusterState) => boolean {
  return (state) => versionOfState(state) >= version;
}

/** A `ServiceRecord` may have `claims`. */
export const recordsClaims = from(7);
/** A `ServiceRecord` may have a `footprint`. */
export const recordsFootprints = from(7);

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
/** Every resource that has run has `lastRun`, which the data rule needs. */
export const tracksLastRuns = from(6);
/** A host does not inherit the crashes of the one that it replaces. */
export const countsCrashesPerHost = from(6);
/** Only an operator gives a resource `unshared-disks warn` or `on-migrate-failure relocate`, or sets `freeze-limit`. */
export const hasSafeDefaults = from(6);

const basisSince = 7;
/** A request may have a `basis`, and a `ServiceRecord` `retriedAs`. */
export const checksPlans = from(basisSince);

/** The newest feature that a command uses. */
export interface Need {
  readonly version: number;
  /** Its name, for messages. */
  readonly feature: string;
}

export function needOf(command: Command): Need {
  const own = { version: commandsSince[command.type] ?? 1, feature: `the command ${command.type}` };
  const claims = 'claims' in command ? [{ version: 7, feature: 'the record of claims' }] : [];
  const isConditional = command.basis !== undefined || 'retriedAs' in command;
  const ofBasis = isConditional ? [{ version: basisSince, feature: 'a conditional change' }] : [];
  const needs = [...claims, ...ofBasis, ...needsOfFields(command)];
  return needs.reduce((newest, need) => (need.version >= newest.version ? need : newest), own);
}

export function versionNeededBy(command: Command): number {
  return needOf(command).version;
}

function needsOfFields(command: Command): Need[] {
  switch (command.type) {
    case 'resource-add':
      return needsOfSettings(command);
    case 'resource-set':
      return newerSettings
        .filter(([name]) => Object.hasOwn(command.changes, name))
        .map(([, { since, flag }]): Need => ({ version: since, feature: `--${flag}` }));
    case 'options-set':
      return newerOptions
        .filter(([name]) => Object.hasOwn(command.changes, name))
        .map(([, { since, pveName }]) => ({ version: since, feature: `the option ${pveName}` }));
    case 'batch':
      return command.parts.map(needOf);
    case 'cluster-version':
      return [{ version: command.version, feature: `cluster version ${command.version}` }];
    default:
      return [];
  }
}

function needsOfSettings(command: Command & { type: 'resource-add' }): Need[] {
  // Unused settings are not sent, see wire/older-agents.ts.
  return newerSettings
    .filter(([name, row]) => !mayBeOmitted(row, Reflect.get(command, name)))
    .map(([, { since, flag }]) => ({ version: since, feature: `--${flag}` }));
}

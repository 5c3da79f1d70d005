/** Turns what the user has entered for the cluster options into a change, and describes that change. */

import { HoldfastError } from '../core/errors.js';
import {
  allowedValues,
  type ClusterOption,
  type ClusterOptions,
  clusterOptions,
  parseValue,
  showOption,
} from '../core/state/settings.js';

export type OptionName = keyof ClusterOptions;

export const optionRows = Object.entries(clusterOptions) as readonly (readonly [OptionName, ClusterOption])[];

/** A new option without a text here still gets its field. */
export const optionHelp: Readonly<Partial<Record<OptionName, string>>> = {
  scheduler: 'Compare nodes by number of resources, by configured size, or by measured load',
  rebalanceOnStart: 'Choose a new node at every start',
  autoRebalance: 'Move running resources to even out the load',
  autoRebalanceThreshold: 'The imbalance, from 0 to 1, at which that begins',
  autoRebalanceHoldS: 'How long the imbalance must last, in tens of seconds',
  autoRebalanceMargin: 'The fraction by which a move must reduce it',
  shutdownPolicy: 'What happens to the resources of a node that shuts down',
  freezeLimitS: 'Seconds that a frozen resource waits for its node; 0 is forever',
  maxWorkers: 'Parallel operations per node and type',
  retryErrors: 'Retry resources that are in error',
  isolated: 'Whether an isolated node stops its resources or keeps them',
  fenceSilenceS: 'Seconds of silence before a fence device powers a node off',
  uselessNodes: 'What happens to VMs on a node that has lost their storage or network',
  overcommit: 'Start resources even if no node has enough memory',
  maxBooting: 'VMs that may boot at once; 0 is unlimited',
  heartbeatDisk: "Set it with 'holdfast disk set PATH', which also initializes the disk",
  fenceBoundS: "Seconds within which a lost node resets itself; 'holdfast timing' recommends a value",
  mutedWarnings: 'The warnings that are muted, as `holdfast mute` writes them',
  migrateUri: 'The libvirt URI for live migration; empty for ssh',
  migrationNetwork: 'The network for live migration, such as 10.1.0.0/24; empty for that of the host names',
  migrationTrusted: 'Migrate unencrypted, because the network is trusted',
  migrationMiBPerS: 'MiB/s for each live migration; 0 is unlimited',
};

/** Returns a value as operators type it on the command line, but a boolean in words. */
export function shownOption(row: ClusterOption, value: ClusterOptions[OptionName]): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  return showOption(row, typeof value === 'number' ? value / (row.unit ?? 1) : value);
}

/** Returns the row with the limits of what is typed. */
export function typedRow(row: ClusterOption): ClusterOption {
  return 'max' in row && row.unit !== undefined ? { ...row, min: row.min / row.unit, max: row.max / row.unit } : row;
}

/**
 * Returns the options whose entered value differs from the present one. An empty field stands for the default.
 * @param entered only the touched fields, so that a change by someone else in the meantime is not undone
 * @throws HF_ARGUMENT
 */
export function optionChanges(entered: ReadonlyMap<string, string>, present: ClusterOptions): Partial<ClusterOptions> {
  const changes = optionRows.flatMap(([name, row]) => {
    const text = entered.get(name)?.trim();
    if (text === undefined) return [];
    const value = text === '' ? row.default : valueFrom(row, text);
    return value === present[name] ? [] : [[name, value] as const];
  });
  return Object.fromEntries(changes);
}

function valueFrom(row: ClusterOption, text: string): unknown {
  const stored = Object.entries(row.spellings ?? {}).find(([, typed]) => typed === text)?.[0];
  const value = parseValue(typedRow(row), stored ?? text);
  if (value !== null) return typeof value === 'number' ? value * (row.unit ?? 1) : value;
  throw new HoldfastError('HF_ARGUMENT', `${row.pveName} must be ${allowedValues(typedRow(row))}, not "${text}"`);
}

/** Returns a line for each changed option, with its old and its new value. */
export function optionDifferences(changes: Partial<ClusterOptions>, present: ClusterOptions): string[] {
  return optionRows.flatMap(([name, row]) => {
    const next = changes[name];
    if (next === undefined) return [];
    const [from, to] = [present[name], next].map((value) => shownOption(row, value) || 'none');
    return `${row.pveName} changes from ${from} to ${to}`;
  });
}

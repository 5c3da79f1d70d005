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

export type OptionTopic = 'Fencing' | 'Failures and shutdowns' | 'Placement' | 'Rebalancing' | 'Live migration';

/** Null for one that the page does not edit as an option. */
export const optionTopics: Readonly<Record<OptionName, OptionTopic | null>> = {
  fenceBoundS: 'Fencing',
  fenceSilenceS: 'Fencing',
  heartbeatDisk: 'Fencing',
  isolated: 'Fencing',
  shutdownPolicy: 'Failures and shutdowns',
  freezeLimitS: 'Failures and shutdowns',
  retryErrors: 'Failures and shutdowns',
  uselessNodes: 'Failures and shutdowns',
  scheduler: 'Placement',
  rebalanceOnStart: 'Placement',
  overcommit: 'Placement',
  maxBooting: 'Placement',
  maxWorkers: 'Placement',
  autoRebalance: 'Rebalancing',
  autoRebalanceThreshold: 'Rebalancing',
  autoRebalanceMethod: 'Rebalancing',
  autoRebalanceHoldS: 'Rebalancing',
  autoRebalanceMargin: 'Rebalancing',
  migrateUri: 'Live migration',
  migrationNetwork: 'Live migration',
  migrationMiBPerS: 'Live migration',
  migrationTrusted: 'Live migration',
  mutedWarnings: null,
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

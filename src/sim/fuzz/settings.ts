/** Draws resource settings and cluster options from their tables, so that a new row is drawn without further ado. */

import type { Setting } from '../../core/state/settings.js';
import { clusterOptions, resourceSettings } from '../../core/state/settings.js';
import type { Random } from '../world/time.js';

type Values = Readonly<Record<string, readonly unknown[]>>;

/** Values for the rows whose whole range would make a run too long, or have nothing to do with its resources. */
const settingValues: Values & Partial<Record<keyof typeof resourceSettings, readonly unknown[]>> = {
  maxRestart: [0, 1, 2],
  maxRelocate: [0, 1, 3],
  maxCrashes: [0, 1, 2],
  priority: [-1, 0, 2],
  stack: ['', 'db'],
  cpus: [1, 8],
  // The checker could not tell a resource that has grown from one that was placed without room.
  memoryMiB: [0],
  probe: ['', 'tcp:192.0.2.1:1', 'http://192.0.2.1/health', 'command:/bin/true --quick'],
  timeoutStartS: [0, 60],
  timeoutStopS: [0, 1, 60],
  timeoutMonitorS: [0, 30],
  timeoutMigrateS: [3, 30, 1_200],
  monitorIntervalS: [0, 5],
  startDelayS: [0, 2],
  secretParameters: ['size'],
  publicParameters: ['size'],
};

const optionValues: Values & Partial<Record<keyof typeof clusterOptions, readonly unknown[]>> = {
  autoRebalanceHoldS: [0, 5, 30],
  freezeLimitS: [0, 5, 20, 600],
  maxWorkers: [2, 4, 8],
  // swarm.ts changes it, for nodes that follow the option.
  fenceBoundS: [60],
  fenceSilenceS: [4.5, 10],
  maxBooting: [0, 1, 2],
  heartbeatDisk: [''],
  mutedWarnings: ['', 'quorum-at-risk'],
  migrateUri: ['', 'qemu+ssh://{node}/system'],
  migrationNetwork: ['', '192.0.2.0/24'],
  migrationMiBPerS: [0, 100],
  migrationTrusted: [false, true],
};

export function someSettings(random: Random, sids: readonly string[]): object {
  const others = [[], ...sids.map((sid) => [sid])];
  return some(resourceSettings, { ...settingValues, group: ['g1', 'g2'], requires: others, after: others }, random);
}

export function someOptions(random: Random): object {
  return some(clusterOptions, optionValues, random);
}

function some(table: Readonly<Record<string, Setting>>, values: Values, random: Random): object {
  const rows = Array.from({ length: random.int(1, 3) }, () => random.pick(Object.entries(table)) ?? []);
  return Object.fromEntries(
    rows.flatMap(([name, row]) => (name && row ? [[name, random.pick(values[name] ?? valuesOf(row))]] : [])),
  );
}

function valuesOf(row: Setting): readonly unknown[] {
  if (row.type === 'boolean') return [true, false];
  if (row.type === 'choice') return row.words;
  return 'min' in row ? [row.min, row.default, row.max] : [row.default, 'text'];
}

/** Every way in which committed entries can leave a store. Each archives the log first. */

import type { ReplacedLog } from '../protocol/durable-record.js';
import type { Effect } from '../protocol/effects.js';
import type { ClusterState, Command } from '../state/cluster-state.js';
import { blankRecord, forcedIndexOf, install, type Log, type LogTransfer, lastIndex, salvage } from './log.js';
import type { Replica } from './replica.js';

export function archive(
  log: Log,
  reason: ReplacedLog['reason'],
  successor: ClusterState | null,
  effects: Effect[],
): void {
  if (lastIndex(log.record) === 0) return;
  const { state, dropped } = salvage(log);
  const unapplied = dropped
    .filter(({ origin }) => origin !== null)
    .flatMap(({ command }): readonly Command[] => (command.type === 'batch' ? command.parts : [command]));
  effects.push({ type: 'archive', replaced: { reason, record: log.record, state, unapplied, successor } });
}

/** Installs the log of a view, see `install`. Only a forced log can lack what is committed here. */
export function adopt(log: Log, transfer: LogTransfer, effects: Effect[]): boolean {
  const before = { ...log };
  if (!install(log, transfer)) return false;
  if (forcedIndexOf(log) !== forcedIndexOf(before)) archive(before, 'forced', log.record.snapshot.state, effects);
  return true;
}

/**
 * Replaces the log with an empty one. Everything that this agent has derived from it is void, so a new agent continues,
 * as after the loss of a store.
 */
export function setAside({ log, overruled }: Replica, reason: ReplacedLog['reason'], effects: Effect[]): void {
  archive(log, reason, null, effects);
  const record = { ...blankRecord(true), ...(reason !== 'foreign' && overruled !== undefined && { overruled }) };
  effects.push({ type: 'restart', reason: `the ${reason} log of this node is being set aside`, record });
}

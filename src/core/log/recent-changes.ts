/**
 * The leader orders a change only on the state that it was planned on: no request since then may have written what its
 * planner has read (state/basis.ts). An entry is committed only after all that were ordered before it, so the check
 * holds at its commit too. A change that fails it never enters the log, and its agent plans it again.
 *
 * None of this is replicated. Whatever a leader does not remember counts as changed.
 */

import { writesOf } from '../state/basis.js';
import type { Basis, Command } from '../state/cluster-state.js';

export interface RecentChanges {
  /** All writes after this index are known. */
  knownAfter: number;
  /** By key, oldest first. */
  readonly writes: Map<string, Write>;
  /** Whether the last change of each list was ordered, oldest first. */
  readonly lists: Map<string, boolean>;
  /** By node id, the changes that are being planned again, in the order of their turns. A node repeats one at a time. */
  readonly line: Map<number, { readonly reads: ReadonlySet<string>; readonly untilMs: number }>;
}

interface Write {
  readonly index: number;
  readonly list: string | undefined;
  /** That of the last write that was not from this list. */
  readonly otherIndex: number;
}

const kept = { writes: 32_768, lists: 1_024 } as const;

export function noRecentChanges(knownAfter: number): RecentChanges {
  return { knownAfter, writes: new Map(), lists: new Map(), line: new Map() };
}

/** Returns false if a node's command has to be planned again, and then gives it a place in the line if it asks for one. */
export function admits(recent: RecentChanges, fromId: number, command: Command, nowMs: number): boolean {
  const { basis } = command;
  if (basis === undefined) return true;
  const hasBegun = basis.list === undefined ? undefined : recent.lists.get(basis.list);
  if (hasBegun === false) return false;
  for (const [nodeId, { untilMs }] of recent.line) if (untilMs <= nowMs) recent.line.delete(nodeId);
  const isAdmitted = !isOutdated(recent, basis) && (hasBegun === true || !jumpsLine(recent, fromId, command));
  if (basis.holdMs !== undefined) {
    if (isAdmitted) recent.line.delete(fromId);
    else recent.line.set(fromId, { reads: new Set(basis.reads), untilMs: nowMs + basis.holdMs });
  }
  return isAdmitted;
}

function isOutdated({ knownAfter, writes }: RecentChanges, { index, reads, list }: Basis): boolean {
  const isNewer = (write: Write | undefined): boolean =>
    write !== undefined && (list !== undefined && write.list === list ? write.otherIndex : write.index) > index;
  return index < knownAfter || reads.some((key) => isNewer(writes.get(key)));
}

/** True if the command would outdate a change whose turn comes first. A slow plan would otherwise never get through. */
function jumpsLine({ line }: RecentChanges, fromId: number, command: Command): boolean {
  const writes = line.size === 0 ? [] : writesOf(command);
  for (const [nodeId, { reads }] of line) {
    if (nodeId === fromId && command.basis?.holdMs !== undefined) return false;
    if (writes.some((key) => reads.has(key))) return true;
  }
  return false;
}

/** Records a requested command that has got this place in the log. */
export function noteOrdered(recent: RecentChanges, command: Command, index: number): void {
  const { writes } = recent;
  const list = command.basis?.list;
  for (const key of new Set(writesOf(command))) {
    const last = writes.get(key);
    const otherIndex = (last?.list === list ? last?.otherIndex : last?.index) ?? 0;
    writes.delete(key);
    writes.set(key, { index, list, otherIndex });
  }
  noteList(recent, command, true);
  if (writes.size <= kept.writes) return;
  // Half of them go at once, because each pass begins with the entries that were deleted before.
  for (const [key, write] of writes) {
    if (writes.size <= kept.writes / 2) break;
    recent.knownAfter = write.index;
    writes.delete(key);
  }
}

/** Records a command that was refused. The rest of its list was planned on top of it, and has to be refused too. */
export function noteRefused(recent: RecentChanges, command: Command): void {
  noteList(recent, command, false);
}

function noteList({ lists }: RecentChanges, { basis }: Command, isOrdered: boolean): void {
  if (basis?.list === undefined) return;
  lists.delete(basis.list);
  lists.set(basis.list, isOrdered);
  const [oldest = ''] = lists.keys();
  if (lists.size > kept.lists) lists.delete(oldest);
}

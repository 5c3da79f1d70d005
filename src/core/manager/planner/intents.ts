/** An intent says that a resource should start or move, and why. Only the planner decides whether, when and where. */

import type { PlacementQuery, Urgency } from '../../placement/query.js';
import type { Command, ServiceMemo, ServiceRecord } from '../../state/cluster-state.js';

export interface Cause extends Pick<PlacementQuery, 'kind' | 'urgency'> {
  /** It goes ahead while the cluster is being disarmed, because the disarm waits for it. */
  readonly ignoresDisarm?: true;
  /** It goes ahead although a node has not reported in this view yet, and might be a better target. */
  readonly ignoresUnheard?: true;
  /** It also takes members that are still starting. Others leave them, because one that has just arrived looks the same. */
  readonly interruptsStarts?: true;
  /** It waits after a failed move of any member. */
  readonly backsOff?: true;
  /** A member whose migration has failed moves first, so that the others do not move in vain. */
  readonly scouts?: true;
  /** It waits while other resources move: any, or as many as the option `max_workers` allows. */
  readonly limit?: 'one' | 'workers';
}

const start = { kind: 'start', urgency: 'down' } as const;
const move = (urgency: Urgency) => ({ kind: 'move', urgency, backsOff: true }) as const;

export const causes = {
  start,
  failover: { ...start, ignoresDisarm: true },
  /** The second half of a relocation. */
  arrival: { ...start, urgency: 'requested', ignoresDisarm: true, ignoresUnheard: true },
  /** It cannot start yet, and only keeps its memory. */
  reservation: start,
  'failed-start': { kind: 'move', urgency: 'down', ignoresDisarm: true, interruptsStarts: true },
  /** Its node is shutting down, and is held up by an operation that has failed. */
  'hand-over': { kind: 'move', urgency: 'must-leave', ignoresDisarm: true, interruptsStarts: true },
  request: { kind: 'move', urgency: 'requested' },
  drain: { ...move('must-leave'), scouts: true },
  rule: { ...move('must-leave'), scouts: true },
  evacuation: { ...move('should-leave'), limit: 'workers' },
  crashes: move('should-leave'),
  shedding: { ...move('should-leave'), limit: 'one' },
  gathering: { ...move('joining'), scouts: true },
  room: { ...move('optional'), scouts: true, limit: 'one' },
  failback: { ...move('optional'), scouts: true },
  /** The end of a rolling reboot. */
  refill: { ...move('optional'), scouts: true },
  balancing: { ...move('optional'), limit: 'one' },
} as const satisfies Record<string, Cause>;

export interface Intent extends Partial<Omit<PlacementQuery, 'sid' | 'kind'>> {
  readonly cause: keyof typeof causes;
  readonly resource: ServiceRecord;
  /** Returns the reason for the log, given why the node was selected. Absent: that is all. */
  readonly reason?: (merit: string, targetId: number) => string;
  /** The reason for the other members. Absent: the same. */
  readonly reasonOfOthers?: string;
  /** True if the member has to be stopped, although it could migrate live. */
  readonly relocates?: (member: ServiceRecord, targetId: number) => boolean;
  /** Takes the place of the resource's priority. */
  readonly rank?: number;
  /** False if an earlier decision of this round has removed the cause. */
  readonly isStillNeeded?: () => boolean;
  /** Shortens the delay after the members' failed moves. Absent: the usual limit. */
  readonly longestDelayMs?: number | undefined;
  readonly memoOf?: (member: ServiceRecord) => Partial<ServiceMemo>;
  /** Returns what happens if no node can take it, for the reason given. Absent: it waits. */
  readonly otherwise?: (reason: string) => Step;
}

/** What is next for a resource; null if it has to wait. */
export type Step = Command | Intent | null;

export function isIntent(step: Step): step is Intent {
  return step !== null && 'cause' in step;
}

export function queryOf(intent: Intent): PlacementQuery {
  const { cause, resource, urgency = causes[cause].urgency, targetId, excludes } = intent;
  const { isSticky = false, isConfined = false, isOffline = false, canWait = false } = intent;
  const { kind } = causes[cause];
  return { sid: resource.sid, kind, urgency, isSticky, isConfined, isOffline, canWait, targetId, excludes };
}

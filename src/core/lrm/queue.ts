/**
 * Shares the workers of a node among the operations that are due. Each type of resource has `maxWorkers` of its own, so a hung
 * libvirt does not hold up units and containers. Urgent operations come first, and equal ones in the order of their arrival.
 */

import type { Operation } from '../log/effects.js';
import { typeOf } from '../names.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import type { LocalService, Lrm } from './lrm.js';

export interface DueOperation {
  readonly local: LocalService;
  readonly service: ServiceRecord;
  readonly operation: Operation;
}

export interface Admission {
  readonly admitted: readonly DueOperation[];
  /** The number of routine monitors that are overdue, and still have no worker. */
  readonly overdue: number;
  /** When the next operation becomes overdue. */
  readonly nextMs: number;
}

/**
 * An operation that has waited this long for a worker is overdue. If no operation of its kind is running, it gets an extra
 * worker, so that a few long migrations or hung monitors cannot starve everything else.
 */
export const overdueMs = 30_000;

/** @param isIsolated the node has no time to stop one service after the other */
export function admit(
  { operations }: Lrm,
  due: DueOperation[],
  maxWorkers: number,
  isIsolated: boolean,
  nowMs: number,
): Admission {
  const admitted: DueOperation[] = [];
  let overdue = 0;
  let nextMs = Number.POSITIVE_INFINITY;
  if (due.length === 0) return { admitted, overdue, nextMs };
  const busy = new Map<string, Operation[]>();
  for (const { sid, operation } of operations.values()) workersOf(busy, sid).push(operation);
  for (const { local } of due) local.queuedSinceMs ??= nowMs;
  const overdueAtMs = ({ local }: DueOperation): number => (local.queuedSinceMs ?? nowMs) + overdueMs;
  const rank = (each: DueOperation): number => rankOf(each, nowMs >= overdueAtMs(each));
  const priority = ({ operation, service }: DueOperation): number => (operation === 'monitor' ? 0 : service.priority);
  due.sort((a, b) => rank(a) - rank(b) || priority(b) - priority(a) || overdueAtMs(a) - overdueAtMs(b));
  for (const each of due) {
    const { local, operation } = each;
    const workers = workersOf(busy, local.sid);
    const isOverdue = nowMs >= overdueAtMs(each);
    const getsExtra = (isOverdue && !workers.includes(operation)) || (isIsolated && operation === 'stop');
    if (workers.length < maxWorkers || getsExtra) {
      workers.push(operation);
      admitted.push(each);
    } else if (!isOverdue) nextMs = Math.min(nextMs, overdueAtMs(each));
    else if (operation === 'monitor' && local.condition === 'running') overdue++;
  }
  return { admitted, overdue, nextMs };
}

function workersOf(busy: Map<string, Operation[]>, sid: string): Operation[] {
  const type = typeOf(sid);
  const workers = busy.get(type) ?? [];
  if (workers.length === 0) busy.set(type, workers);
  return workers;
}

const ranks = { stop: 0, start: 1, migrate: 2, failoverProbe: 3, probe: 4, monitor: 5 } as const;

function rankOf({ local, service, operation }: DueOperation, isOverdue: boolean): number {
  if (operation !== 'monitor') return ranks[operation];
  if (local.condition !== 'unknown') return isOverdue ? ranks.probe : ranks.monitor;
  // A failover waits for these probes, and only for a while.
  return service.state === 'recovery' ? ranks.failoverProbe : ranks.probe;
}

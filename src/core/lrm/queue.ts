/**
 * Shares a node's workers among the operations that are due. Each resource type has its own `maxWorkers`, so a hung
 * libvirt does not block units and containers. Urgent operations come first, and equally urgent ones in order of
 * arrival.
 */

import { typeOf } from '../names.js';
import type { Operation } from '../protocol/effects.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import type { LocalResource } from './local-resource.js';
import type { Lrm } from './lrm.js';
import { conditionOf, isRunning } from './states.js';

/** The kinds of operations, most urgent first. A probe is a monitor of a resource whose condition is unknown. */
const ranks = { stop: 0, start: 1, migrate: 2, failoverProbe: 3, probe: 4, monitor: 5 } as const;
type Kind = keyof typeof ranks;

export interface DueOperation {
  readonly local: LocalResource;
  readonly resource: ServiceRecord;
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

/** A node that is isolated or on battery has little time to probe every resource. */
const isolatedWorkers = 32;

/** @param isHurried the node has no time to stop its resources one by one */
export function admit(
  { operations, resources }: Lrm,
  due: DueOperation[],
  maxWorkers: number,
  isHurried: boolean,
  nowMs: number,
): Admission {
  const admitted: DueOperation[] = [];
  let overdue = 0;
  let nextMs = Number.POSITIVE_INFINITY;
  if (due.length === 0) return { admitted, overdue, nextMs };
  const busy = new Map<string, Kind[]>();
  for (const { sid, operation } of operations.values()) {
    const local = resources.get(sid);
    // A backup may take hours, and must not keep the other VMs on a node that is being drained.
    if (!local?.awaitsJob) workersOf(busy, sid).push(kindOf(operation, local));
  }
  for (const { local } of due) local.queuedSinceMs ??= nowMs;
  const overdueAtMs = ({ local }: DueOperation): number => (local.queuedSinceMs ?? nowMs) + overdueMs;
  const rank = ({ operation, local }: DueOperation): number => ranks[kindOf(operation, local)];
  const priority = ({ operation, resource }: DueOperation): number => (operation === 'monitor' ? 0 : resource.priority);
  due.sort((a, b) => rank(a) - rank(b) || priority(b) - priority(a) || overdueAtMs(a) - overdueAtMs(b));
  for (const each of due) {
    const { local } = each;
    const kind = kindOf(each.operation, local);
    const workers = workersOf(busy, local.sid);
    const isOverdue = nowMs >= overdueAtMs(each);
    const getsExtra = (isOverdue && !workers.includes(kind)) || (isHurried && kind === 'stop');
    const limit = isHurried && conditionOf(local) === 'unknown' ? Math.max(maxWorkers, isolatedWorkers) : maxWorkers;
    if (workers.length < limit || getsExtra) {
      workers.push(kind);
      admitted.push(each);
    } else if (!isOverdue) nextMs = Math.min(nextMs, overdueAtMs(each));
    else if (kind === 'monitor' && isRunning(local)) overdue++;
  }
  return { admitted, overdue, nextMs };
}

function workersOf(busy: Map<string, Kind[]>, sid: string): Kind[] {
  const type = typeOf(sid);
  const workers = busy.get(type) ?? [];
  if (workers.length === 0) busy.set(type, workers);
  return workers;
}

function kindOf(operation: Operation, local: LocalResource | undefined): Kind {
  if (operation !== 'monitor' || local === undefined) return operation;
  // A failover waits for these probes, and only for a while.
  if (local.record.state === 'recovery') return 'failoverProbe';
  return conditionOf(local) === 'unknown' || local.record.state === 'request_start' ? 'probe' : 'monitor';
}

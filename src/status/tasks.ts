/**
 * The starts, stops and moves that are in progress or have recently ended. They follow from the committed log, so every
 * node lists the same ones.
 */

import type { Entry } from '../core/protocol/messages.js';
import { userOf } from '../core/protocol/origin.js';
import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';
import type { Touched } from '../core/state/touched.js';
import type { ServiceStatus } from './report.js';

export interface Task {
  readonly sid: string;
  /** `migrate` is a live migration. `relocate` stops the resource and starts it on another node. */
  readonly kind: 'start' | 'stop' | 'restart' | 'migrate' | 'relocate' | 'failover';
  /** The node that it leaves or stops on; null for a start. */
  readonly from: string | null;
  /** Null for a stop, and until a node has been chosen. */
  readonly to: string | null;
  /** `waiting`: no node is working on it yet. `cancelled`: it was called off, or is no longer needed. */
  readonly state: 'waiting' | 'running' | 'done' | 'failed' | 'cancelled';
  /** Its progress, what it waits for, or the manager's reason. */
  readonly detail: string;
  /** Wall clock of the leader. Null if this node's log does not reach back that far. */
  readonly beganMs: number | null;
  readonly endedMs: number | null;
  /** The index of the log entry that has ended it, or of the last one before a restart in place; null while it is in progress. */
  readonly index: number | null;
  /** The user whose request began it; null if Holdfast has decided it. */
  readonly user: string | null;
}

/** What the record of a resource says is being done to it. */
interface Work {
  readonly kind: Task['kind'];
  readonly fromId: number | null;
  readonly toId: number | null;
  readonly isWaiting: boolean;
}

interface OpenTask extends Work, Pick<Task, 'beganMs' | 'user'> {
  readonly isCancelled?: true;
}

type EndedTask = OpenTask & Pick<Task, 'sid' | 'state' | 'detail' | 'endedMs' | 'index'>;

type Ending = readonly [state: 'done' | 'failed' | 'cancelled', detail: string];

const maxEnded = 200;
const isMove = (kind: Task['kind']): boolean => kind === 'migrate' || kind === 'relocate';

export class Tasks {
  readonly #open = new Map<string, OpenTask>();
  /** The boot in which each frozen resource was running. If it is assigned to that one again, nothing starts. */
  readonly #frozenIn = new Map<string, string | null>();
  /** A stop may begin long after its request, such as when a migration has ended. */
  readonly #stoppedBy = new Map<string, string>();
  /** They keep the ids of their nodes, which may be renamed. */
  #ended: EndedTask[] = [];
  #index = 0;
  readonly #nameOf: (nodeId: number) => string;

  constructor(nameOf: (nodeId: number) => string) {
    this.#nameOf = nameOf;
  }

  /** Must be called for each entry that was applied. */
  follow(entry: Entry, touched: Touched): void {
    // After a snapshot, it is unknown how these have ended.
    if (entry.index !== this.#index + 1) this.#open.clear();
    this.#index = entry.index;
    for (const [sid, record] of touched) this.#observe(sid, record, entry);
  }

  /** The state may have come from a snapshot, whose entries were not followed. So it decides which tasks are open. */
  #openIn({ services }: ClusterState): Map<string, OpenTask> {
    const open = new Map<string, OpenTask>();
    for (const record of Object.values(services)) {
      const work = this.#workOf(record);
      const known = this.#open.get(record.sid);
      if (work !== null) open.set(record.sid, (known && continued(known, work, record)) ?? unbegun(work));
    }
    return open;
  }

  /**
   * Returns those in progress first, then the newest that have ended.
   * @param shown returns the resources as the status shows them, which is asked only if a task is in progress
   */
  list(state: ClusterState, shown: () => readonly ServiceStatus[]): Task[] {
    const open = [...this.#openIn(state)].sort(([, a], [, b]) => (b.beganMs ?? 0) - (a.beganMs ?? 0));
    const details = new Map(open.length === 0 ? [] : shown().map(({ sid, detail }) => [sid, detail]));
    const present = open.map(([sid, task]): Task => {
      const isQueued = task.isWaiting && state.services[sid]?.state === 'started';
      const detail = details.get(sid) ?? (isQueued ? '' : (state.services[sid]?.reason ?? ''));
      return {
        ...this.#shown(sid, task),
        state: task.isWaiting ? 'waiting' : 'running',
        detail,
        endedMs: null,
        index: null,
      };
    });
    const ended = this.#ended.slice(-maxEnded).map((task): Task => {
      const { sid, state, detail, endedMs, index } = task;
      return { ...this.#shown(sid, task), state, detail, endedMs, index };
    });
    return [...present, ...ended.reverse()];
  }

  #observe(sid: string, record: ServiceRecord | undefined, { wallMs, origin }: Entry): void {
    const work = record === undefined ? null : this.#workOf(record);
    if (record?.state === 'freeze') this.#frozenIn.set(sid, record.bootId);
    else if (record?.state !== 'started' || record.running) this.#frozenIn.delete(sid);
    const open = this.#open.get(sid);
    const next = open && work && record && continued(open, work, record);
    if (open && !next) this.#end(sid, open, endingOf(open, record), wallMs);
    const user = origin && userOf(origin.requestId);
    if (record === undefined || isWanted(record)) this.#stoppedBy.delete(sid);
    else if (user !== null && !this.#stoppedBy.has(sid)) this.#stoppedBy.set(sid, user);
    const by = work?.kind === 'stop' ? (this.#stoppedBy.get(sid) ?? user) : user;
    if (work === null) this.#open.delete(sid);
    else this.#open.set(sid, next || { ...work, beganMs: wallMs, user: by });
  }

  #workOf(record: ServiceRecord): Work | null {
    const isThawed = record.state === 'started' && this.#frozenIn.get(record.sid) === record.bootId;
    return workOf(isThawed ? { ...record, running: true } : record);
  }

  #end(sid: string, task: OpenTask, [state, detail]: Ending, endedMs: number): void {
    this.#ended.push({ ...task, sid, state, detail, endedMs, index: this.#index });
    if (this.#ended.length >= 2 * maxEnded) this.#ended = this.#ended.slice(-maxEnded);
  }

  #shown(sid: string, { kind, fromId, toId, beganMs, user }: OpenTask) {
    const [from = null, to = null] = [fromId, toId].map((nodeId) => (nodeId === null ? null : this.#nameOf(nodeId)));
    return { sid, kind, from, to, beganMs, user };
  }
}

function unbegun(work: Work): OpenTask {
  return { ...work, beganMs: null, user: null };
}

function isWanted({ requested, removing }: ServiceRecord): boolean {
  return requested === 'started' && !removing;
}

function workOf(record: ServiceRecord): Work | null {
  const { state, nodeId, targetId, order, running } = record;
  const mustStop = !isWanted(record) && record.requested !== 'ignored';
  const start = (toId: number | null): Work => ({ kind: 'start', fromId: null, toId, isWaiting: toId === null });
  const leave = (kind: Task['kind'], toId: number | null, isWaiting: boolean): Work => {
    return { kind, fromId: nodeId, toId, isWaiting };
  };
  const stopKind = record.isRestarting ? 'restart' : 'stop';
  switch (state) {
    case 'migrate':
    case 'relocate':
      return leave(state, targetId, false);
    case 'fence':
    case 'recovery':
      return leave(mustStop ? 'stop' : 'failover', null, true);
    case 'freeze':
      return mustStop ? leave('stop', null, true) : null;
    case 'request_stop':
      return leave(stopKind, null, false);
    case 'request_start':
    case 'request_start_balance':
    case 'stopped':
      // With new parameters, it counts as requested to stop until they are applied.
      return isWanted(record) || (record.isRestarting && !record.removing) ? start(null) : null;
    case 'started':
      if (record.requested === 'ignored') return null;
      if (mustStop) return leave(stopKind, null, true);
      if (!running) return start(nodeId);
      return order && leave(order.kind, order.nodeId, true);
    case 'error':
    case 'ignored':
      return null;
  }
}

/** Returns the task in its next step; null if this work is no part of it. */
function continued(task: OpenTask, work: Work, { state, order }: ServiceRecord): OpenTask | null {
  const { kind, fromId } = task;
  if (work.kind === 'start' && kind !== 'stop') {
    // A move keeps its target, so that its end tells whether it has arrived.
    return { ...task, toId: isMove(kind) ? task.toId : work.toId, isWaiting: work.isWaiting };
  }
  // A live migration that is impossible becomes a relocation.
  const isSame = isMove(kind) ? isMove(work.kind) && work.fromId === fromId : work.kind === kind;
  if (!isSame || (isMove(kind) && work.isWaiting && !task.isWaiting)) return null;
  const { isCancelled: _, ...rest } = task;
  // Until a failover reaches `recovery`, the node may come back.
  const isUndone = state === 'fence' || (state === 'migrate' && order?.nodeId === fromId);
  return { ...rest, ...work, ...(isUndone && { isCancelled: true }) };
}

function endingOf(task: OpenTask, record: ServiceRecord | undefined): Ending {
  const { kind, toId, isWaiting, isCancelled } = task;
  if (record === undefined) return [kind === 'stop' ? 'done' : 'cancelled', 'it was removed'];
  const { state, running, nodeId, reason } = record;
  const isLost = state === 'fence' || state === 'recovery';
  if (state === 'error' || (isLost && kind !== 'failover' && kind !== 'stop')) return ['failed', reason];
  if (kind === 'migrate' && !isWaiting && nodeId === toId) return ['done', reason];
  if (kind === 'stop') {
    const hasStopped = state === 'stopped' || state === 'request_start';
    return hasStopped ? ['done', reason] : ['cancelled', ''];
  }
  if (state === 'relocate' && kind !== 'migrate') return ['failed', reason];
  if (state !== 'started' || !running || isWaiting) return ['cancelled', state === 'started' ? '' : reason];
  const hasArrived = isMove(kind) ? nodeId === toId : !isCancelled || nodeId !== task.fromId;
  return [hasArrived ? 'done' : isCancelled ? 'cancelled' : 'failed', reason];
}

/** Such as `live migration from node1 to node2`. */
export function taskText({ kind, from, to }: Task): string {
  const name = kind === 'migrate' ? 'live migration' : kind === 'relocate' ? 'relocation' : kind;
  const isInPlace = from === null || kind === 'stop' || (kind === 'restart' && (to ?? from) === from);
  if (!isInPlace) return `${name} from ${from}${to === null ? '' : ` to ${to}`}`;
  return (from ?? to) === null ? name : `${name} on ${from ?? to}`;
}

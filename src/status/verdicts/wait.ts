/**
 * Decides from the cluster status whether the resources of a committed change have reached their goals. `--wait` only polls
 * and prints.
 */

import type { PreviewedMove } from '../../core/explain/forecast.js';
import { activityClause } from '../activity.js';
import type { AgentEvent, ServiceStatus, StatusReport } from '../report.js';
import { isOutdated, isReady } from '../running.js';

/**
 * What a change should achieve for a resource. `requested`: whatever its requested state is. `kept`: the same, for one that
 * the change does not touch. `left`: it runs on another node than `node`. If that is delayed, attempts may fail first.
 */
export type Goal =
  | { readonly kind: 'requested' | 'kept' | 'stopped' | 'removed' }
  | { readonly kind: 'moved' | 'left'; readonly node: string; readonly isDelayed?: true };

export interface Outcome {
  readonly sid: string;
  /** `pending`: the wait has ended first, and the cluster carries on. */
  readonly result: 'done' | 'failed' | 'pending';
  /** Null once it is removed. */
  readonly state: string | null;
  readonly node: string | null;
  /** One sentence. */
  readonly text: string;
}

export interface Expectation {
  readonly goals: ReadonlyMap<string, Goal>;
  /** The log index of the first change. */
  readonly index: number;
}

/** Returns the goals of the resources that a change stops, starts or moves, according to its preview. */
export function goalsOf(moves: readonly PreviewedMove[]): Map<string, Goal> {
  const own = moves.filter(({ isPending }) => !isPending);
  return new Map(
    own.map(({ sid, how, from, isDelayed }): [string, Goal] => {
      if (how === 'stop') return [sid, { kind: 'stopped' }];
      return [
        sid,
        from === null ? { kind: 'requested' } : { kind: 'left', node: from, ...(isDelayed && { isDelayed }) },
      ];
    }),
  );
}

interface Setback {
  /** It has entered the state `error`, which the status may no longer show. */
  readonly isError: boolean;
  readonly reason: string;
}

export class Wait {
  readonly #expectation: Expectation;
  /** The latest reason that the log gives for each resource since the change. One for an error takes precedence. */
  readonly #setbacks = new Map<string, Setback>();
  /** The resources that were seen warming up, and have not been ready since. */
  readonly #warmed = new Set<string>();
  readonly #forced = new Set<string>();
  /** By every name that a node has had during the wait. */
  readonly #nodeIds = new Map<string, number>();

  constructor(expectation: Expectation) {
    this.#expectation = expectation;
  }

  /** @param events those since the last call, which were read before the status */
  judge(events: readonly AgentEvent[], status: StatusReport): Outcome[] {
    const { goals, index: firstIndex } = this.#expectation;
    for (const { sid, reason, state, index, wasForced } of events.map(({ detail }) => detail)) {
      if (typeof sid !== 'string' || typeof reason !== 'string' || Number(index) <= firstIndex) continue;
      if (wasForced === true) this.#forced.add(sid);
      if (this.#setbacks.get(sid)?.isError !== true) this.#setbacks.set(sid, { isError: state === 'error', reason });
    }
    for (const { name, nodeId } of status.nodes) if (!this.#nodeIds.has(name)) this.#nodeIds.set(name, nodeId);
    const services = new Map(status.services.map((each) => [each.sid, each]));
    return [...goals].map(([sid, goal]) => {
      const service = services.get(sid);
      if (service?.isWarmingUp) this.#warmed.add(sid);
      else if (service !== undefined && isReady(service)) this.#warmed.delete(sid);
      const seen = { status, service, setback: this.#setbacks.get(sid), wasWarmingUp: this.#warmed.has(sid) };
      const [result, words] = judge('node' in goal ? { ...goal, node: this.#nameNow(goal.node, status) } : goal, seen);
      const how = result === 'done' && this.#forced.has(sid) ? ', after it was forced off' : '';
      return { sid, result, state: service?.state ?? null, node: service?.node ?? null, text: `${sid} ${words}${how}` };
    });
  }

  #nameNow(name: string, { nodes }: StatusReport): string {
    return nodes.find(({ nodeId }) => nodeId === this.#nodeIds.get(name))?.name ?? name;
  }
}

/** After a failure, the others may be waiting for the resource that has failed, so only their operations are awaited. */
export function isOver(outcomes: readonly Outcome[]): boolean {
  const hasFailed = outcomes.some(({ result }) => result === 'failed');
  const isBusy = ({ result, state }: Outcome): boolean =>
    result === 'pending' && (!hasFailed || state === 'migrate' || state === 'relocate' || state === 'request_stop');
  return !outcomes.some(isBusy);
}

export function resultOfAll(outcomes: readonly Outcome[]): Outcome['result'] {
  const results = outcomes.map(({ result }) => result);
  return results.includes('failed') ? 'failed' : results.includes('pending') ? 'pending' : 'done';
}

interface Seen {
  readonly status: StatusReport;
  readonly service: ServiceStatus | undefined;
  readonly setback: Setback | undefined;
  readonly wasWarmingUp: boolean;
}

type Judgement = readonly [Outcome['result'], string];

function judge(goal: Goal, { status, service, setback, wasWarmingUp }: Seen): Judgement {
  if (service === undefined) {
    if (goal.kind !== 'removed') return ['failed', 'was removed meanwhile'];
    return setback?.isError
      ? ['failed', `was removed, but may still be running: ${setback.reason}`]
      : ['done', 'is removed'];
  }
  const { state, node, requested, detail } = service;
  // An earlier error is cleared by this change, or retried.
  if (state === 'error' && (setback?.isError || goal.kind === 'kept'))
    return ['failed', `is in error on ${node}: ${detail ?? setback?.reason}`];
  if (wasWarmingUp && service.hasFailed && requested === 'started')
    return ['failed', `has failed on ${node} before it was ready: ${detail}`];
  const isSettled =
    status.leader !== null && !isOutdated(service, status) && !service.isUnknown && !service.isRestarting;
  if (goal.kind === 'removed' || !isSettled || service.order !== null) return progressOf(service);
  if (state === 'ignored' && requested === 'ignored') return ['done', 'is ignored'];
  if (service.hasPendingChange) return progressOf(service);
  const isOff = state === 'stopped' && (goal.kind === 'stopped' || requested !== 'started' || goal.kind === 'kept');
  const runs = isReady(service) && requested === 'started' && goal.kind !== 'stopped';
  if (!isOff && !runs) return progressOf(service);
  if (goal.kind === 'moved' && node !== goal.node)
    return setback === undefined
      ? progressOf(service)
      : ['failed', `is on ${node}, not on ${goal.node}: ${setback.reason}`];
  if (goal.kind === 'left' && node === goal.node && runs)
    return setback === undefined || goal.isDelayed
      ? progressOf(service)
      : ['failed', `has stayed on ${node}: ${setback.reason}`];
  return ['done', runs ? `is running on ${node}` : 'is stopped'];
}

function progressOf(service: ServiceStatus): Judgement {
  const { activity, waitsFor, detail } = service;
  const words = activity === 'running' ? `is still running on ${service.node}` : activityClause(service);
  const why = waitsFor ?? detail;
  return ['pending', why === null || words.includes(why) ? words : `${words}: ${why}`];
}

/** `--wait`: follows the resources of a committed change until each has reached its goal, or cannot. */

import type { PreviewedMove } from '../../core/explain/preview.js';
import type { ServiceStatus, StatusReport } from '../../status/report.js';
import { isOutdated } from '../../status/running.js';
import { AgentClient, type CommonOptions, type Goal } from './agent-client.js';
import { printLines } from './answers.js';
import { type ExitCode, exitCodes, output, printable } from './output.js';
import { polled } from './polling.js';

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

const lookMs = 300;

/** Returns the goals of the resources that a preview stops, starts or moves. */
export function goalsOf(moves: readonly PreviewedMove[]): Map<string, Goal> {
  return new Map(
    moves.map(({ sid, how, from }): [string, Goal] => {
      if (how === 'stop') return [sid, { kind: 'stopped' }];
      return [sid, how === 'start' || from === null ? { kind: 'requested' } : { kind: 'left', node: from }];
    }),
  );
}

/** Prints the progress on standard error. */
export async function awaitOutcomes(
  { goals, index }: Expectation,
  options: CommonOptions & { readonly waitMs: number },
): Promise<readonly Outcome[]> {
  const client = new AgentClient(options.socket);
  const setbacks = new Setbacks(client, index);
  const shown = new Map<string, string>();
  const read = async (): Promise<readonly Outcome[]> => {
    // In this order: with an older status, the reason for a move would look like the reason why it has failed.
    await setbacks.update();
    const status = await client.get('/v1/status');
    const services = new Map(status.services.map((each) => [each.sid, each]));
    return [...goals].map(([sid, goal]) =>
      outcomeOf(sid, goal, { status, service: services.get(sid), setback: setbacks.get(sid) }),
    );
  };
  const { last } = await polled({ lookMs, ...options }, read, async (outcomes) => {
    for (const { sid, result, text } of outcomes) {
      if (result !== 'pending' || shown.get(sid) === text) continue;
      shown.set(sid, text);
      if (!options.json) output.stderr.write(`${printable(text)}\n`);
    }
    // The others may be waiting for the one that has failed.
    const hasFailed = outcomes.some(({ result }) => result === 'failed');
    const isBusy = ({ result, state }: Outcome): boolean =>
      result === 'pending' && (!hasFailed || state === 'migrate' || state === 'relocate' || state === 'request_stop');
    return !outcomes.some(isBusy);
  });
  return last.filter(({ sid, result }) => result !== 'done' || goals.get(sid)?.kind !== 'kept' || shown.has(sid));
}

/** Prints the outcomes unless the caller prints JSON, and returns the exit code. */
export async function conclude(outcomes: readonly Outcome[], isJson: boolean): Promise<ExitCode> {
  const marks = { done: '', failed: 'FAILED: ', pending: 'not finished: ' } as const;
  if (!isJson && outcomes.length > 0)
    await printLines(outcomes.map(({ result, text }) => marks[result] + printable(text)));
  if (outcomes.some(({ result }) => result === 'failed')) return exitCodes.failed;
  return outcomes.some(({ result }) => result === 'pending') ? exitCodes.outcomeUnknown : exitCodes.done;
}

interface Setback {
  /** It has entered the state `error`, which the status may no longer show. */
  readonly isError: boolean;
  readonly reason: string;
}

/** Follows the latest reason that the log gives for each resource after an index. One for an error takes precedence. */
class Setbacks {
  readonly #client: AgentClient;
  readonly #index: number;
  readonly #known = new Map<string, Setback>();
  #read = { agent: '', number: 0 };

  constructor(client: AgentClient, index: number) {
    this.#client = client;
    this.#index = index;
  }

  get(sid: string): Setback | undefined {
    return this.#known.get(sid);
  }

  async update(): Promise<void> {
    const { agent, events } = await this.#client.get('/v1/history', { query: `after=${this.#read.number}` });
    // A restarted agent numbers its events anew.
    const isRestarted = agent !== this.#read.agent && this.#read.number > 0;
    this.#read = { agent, number: isRestarted ? 0 : (events.at(-1)?.number ?? this.#read.number) };
    if (isRestarted) return this.update();
    for (const { detail } of events) {
      const { sid, reason, state, index } = detail;
      if (typeof sid !== 'string' || typeof reason !== 'string' || Number(index) <= this.#index) continue;
      if (this.#known.get(sid)?.isError !== true) this.#known.set(sid, { isError: state === 'error', reason });
    }
  }
}

interface Seen {
  readonly status: StatusReport;
  readonly service: ServiceStatus | undefined;
  readonly setback: Setback | undefined;
}

function outcomeOf(sid: string, goal: Goal, seen: Seen): Outcome {
  const [result, words] = judge(goal, seen);
  return { sid, result, state: seen.service?.state ?? null, node: seen.service?.node ?? null, text: `${sid} ${words}` };
}

type Judgement = readonly [Outcome['result'], string];

function judge(goal: Goal, { status, service, setback }: Seen): Judgement {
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
  const isSettled =
    status.leader !== null && !isOutdated(service, status) && !service.isUnknown && !service.isRestarting;
  if (goal.kind === 'removed' || !isSettled || service.order !== null) return progressOf(service);
  if (state === 'ignored' && requested === 'ignored') return ['done', 'is ignored'];
  const isOff = state === 'stopped' && (goal.kind === 'stopped' || requested !== 'started' || goal.kind === 'kept');
  const runs = state === 'started' && service.running && requested === 'started' && goal.kind !== 'stopped';
  if (!isOff && !runs) return progressOf(service);
  if (goal.kind === 'moved' && node !== goal.node)
    return setback === undefined
      ? progressOf(service)
      : ['failed', `is on ${node}, not on ${goal.node}: ${setback.reason}`];
  if (goal.kind === 'left' && node === goal.node && runs)
    return setback === undefined ? progressOf(service) : ['failed', `has stayed on ${node}: ${setback.reason}`];
  return ['done', runs ? `is running on ${node}` : 'is stopped'];
}

function progressOf({ state, node, target, running, detail }: ServiceStatus): Judgement {
  const doing: Readonly<Record<string, string>> = {
    migrate: `is migrating to ${target}`,
    relocate: `is being relocated to ${target}`,
    request_stop: `is stopping on ${node}`,
    started: running ? `is still running on ${node}` : `is starting on ${node}`,
    request_start: 'is waiting to start',
  };
  const more = detail === null || detail === 'starting' || detail === 'stopping' ? '' : ` (${detail})`;
  return ['pending', (doing[state] ?? `is in the state ${state}`) + more];
}

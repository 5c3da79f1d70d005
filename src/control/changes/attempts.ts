/**
 * Plans a change again until it is committed on the state that it was planned on (core/log/recent-changes.ts). Only a
 * change that has certainly not been made is repeated, so none is made twice.
 */

import { type ErrorCode, HoldfastError } from '../../core/errors.js';
import { longestHoldMs } from '../../core/state/basis.js';
import type { Command } from '../../core/state/cluster-state.js';
import { checksPlans } from '../../core/state/needed-version.js';
import type { ControlledAgent } from '../controlled-agent.js';
import { type Eventful, untilTrue } from './in-flight.js';

export type Submitter = Pick<ControlledAgent, 'node' | 'request' | 'managerInput'> & Eventful;

/** The socket gives up on a change after two minutes, and could then not say that nothing was changed. */
const patienceMs = 90_000;
/** The longest wait for the change that was in the way. It may never come, if its new plan finds nothing to do. */
const pauseMs = 250;
/** For the way to the leader and for the pause, on top of twice the time that the last attempt took. */
const spareHoldMs = 1_000;

/** The codes with which the state refuses a command at its commit. */
const refusals: readonly ErrorCode[] = ['HF_ARGUMENT', 'HF_CONFLICT', 'HF_EXISTS', 'HF_NOT_FOUND'];

/** The command has not been made, and another plan may fare better. */
export class Outdated extends HoldfastError {
  constructor() {
    super('HF_BUSY', 'nothing was changed, because other changes kept altering what this one depends on: try again');
  }
}

/** For each agent, the end of the last change that waits to be repeated, and how many lists it has submitted. */
const lines = new WeakMap<object, { end: Promise<unknown>; lists: number }>();

function lineOf({ node }: Submitter) {
  const line = lines.get(node) ?? { end: Promise.resolve(), lists: 0 };
  lines.set(node, line);
  return line;
}

function nowMsOf(agent: Submitter): number {
  return agent.managerInput()?.nowMs ?? 0;
}

/** Submits the commands of one plan. It has to be created before the planner looks at the state. */
export class Attempt {
  readonly #agent: Submitter;
  /** Null while the cluster version is too low for a basis. */
  readonly #index: number | null;
  readonly #request: Repeated;
  #list: string | undefined;

  constructor(agent: Submitter, request: Repeated) {
    const { committed, record } = agent.node.log;
    this.#agent = agent;
    this.#index = checksPlans(committed) ? record.commitIndex : null;
    this.#request = request;
  }

  /** False if the leader will not check what the plan has read. */
  get isChecked(): boolean {
    return this.#index !== null;
  }

  /** Resolves with the log index. Rejects with `Outdated`, or as `request` of the agent does. */
  async submit(command: Command, reads: readonly string[], user: string | null): Promise<number> {
    try {
      return await this.#submit(command, reads, user);
    } catch (error) {
      // After another entry, the planner may know better: that nothing is left to do, or what exactly is in the way.
      const hasMoved = this.#index !== null && this.#agent.node.log.record.commitIndex > this.#index + 1;
      const isRefusal = error instanceof HoldfastError && refusals.includes(error.code);
      if (!isRefusal || !hasMoved || this.#request.wasRefused) throw error;
      this.#request.wasRefused = true;
      throw new Outdated();
    }
  }

  /** The same for a change of a list. Later ones may be committed already, so a refusal at its commit is final. */
  submitListed(command: Command, reads: readonly string[], user: string | null): Promise<number> {
    this.#list ??= `${this.#agent.node.options.incarnation}-${++lineOf(this.#agent).lists}`;
    return this.#submit(command, reads, user);
  }

  async #submit(command: Command, reads: readonly string[], user: string | null): Promise<number> {
    const [agent, index, list] = [this.#agent, this.#index, this.#list];
    if (index === null) return agent.request(command, user);
    const { holdMs } = this.#request;
    const basis = { index, reads, ...(list && { list }), ...(holdMs !== null && { holdMs }) };
    try {
      return await agent.request({ ...command, basis }, user);
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== 'HF_PREVIEW_OUTDATED') throw error;
      // The leader has sent what was in the way before its refusal. If there is nothing, it has yet to come.
      const last = agent.node.log.record.entries.findLast(({ origin }) => origin !== null);
      this.#request.awaitedIndex = Math.max(last?.index ?? 0, index + 1);
      throw new Outdated();
    }
  }
}

/** What the attempts at one request share. */
interface Repeated {
  /** See `Basis`. Null at the first attempt. */
  holdMs: number | null;
  /** A refusal at the commit is tried again only once, because not every planner foresees all of them. */
  wasRefused: boolean;
  /** A new plan is pointless before this entry is committed. */
  awaitedIndex: number;
}

/**
 * Calls `make` until it does not reject with `Outdated`. The repetitions on one node take turns, because a hundred
 * changes of one thing would otherwise all be planned again after each of them.
 */
export async function untilCurrent<Result>(
  agent: Submitter,
  signal: AbortSignal | undefined,
  make: (begin: () => Attempt) => Promise<Result>,
): Promise<Result> {
  const request: Repeated = { holdMs: null, wasRefused: false, awaitedIndex: 0 };
  const endMs = nowMsOf(agent) + patienceMs;
  const attempt = async (): Promise<Result> => {
    let beganMs = 0;
    try {
      return await make(() => {
        beganMs = nowMsOf(agent);
        return new Attempt(agent, request);
      });
    } catch (error) {
      request.holdMs = Math.min(longestHoldMs, 2 * Math.ceil(Math.max(0, nowMsOf(agent) - beganMs)) + spareHoldMs);
      throw error;
    }
  };
  const repeat = async (): Promise<Result> => {
    for (;;) {
      await untilTrue(agent, () => agent.node.log.record.commitIndex >= request.awaitedIndex, pauseMs);
      if (signal?.aborted || nowMsOf(agent) > endMs) throw new Outdated();
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof Outdated)) throw error;
      }
    }
  };
  try {
    return await attempt();
  } catch (error) {
    if (!(error instanceof Outdated)) throw error;
    const line = lineOf(agent);
    const result = line.end.then(repeat);
    line.end = result.catch(() => undefined);
    return result;
  }
}

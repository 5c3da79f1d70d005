/** The changes that have been submitted, and are not committed yet. A request must not be called unchanged ahead of them. */

import { HoldfastError } from '../../core/errors.js';
import { userOf } from '../../core/protocol/origin.js';
import type { ControlledAgent } from '../controlled-agent.js';

const patienceMs = 10_000;

export class InFlight {
  readonly #agent: ControlledAgent;
  /** The leader may not have put them into the log yet. */
  readonly #own = new Set<Promise<unknown>>();

  constructor(agent: ControlledAgent) {
    this.#agent = agent;
  }

  track<Answer>(request: Promise<Answer>): Promise<Answer> {
    const ended: Promise<unknown> = request.catch(() => undefined).finally(() => this.#own.delete(ended));
    this.#own.add(ended);
    return request;
  }

  /** Returns a function that waits for those that there are now, and may reject with HF_BUSY; null if there are none. */
  now(): (() => Promise<void>) | null {
    const own = [...this.#own];
    if (own.length === 0 && this.#lastIndex() === null) return null;
    return async () => {
      await Promise.all(own);
      await this.#untilCommitted(this.#lastIndex() ?? 0);
    };
  }

  #lastIndex(): number | null {
    const { entries, commitIndex } = this.#agent.node.log.record;
    const last = entries.findLast(({ index, origin }) => index <= commitIndex || (origin && userOf(origin.requestId)));
    return last !== undefined && last.index > commitIndex ? last.index : null;
  }

  async #untilCommitted(index: number): Promise<void> {
    const isDone = (): boolean => this.#agent.node.log.record.commitIndex >= index || this.#lastIndex() === null;
    if (await untilTrue(this.#agent, isDone, patienceMs)) return;
    throw new HoldfastError(
      'HF_BUSY',
      'nothing was changed, because an earlier change is not committed yet: try again',
    );
  }
}

export interface Eventful {
  subscribe(listener: () => void): () => void;
}

/** Tests a condition after each event of the agent. Resolves with false if it still does not hold after that time. */
export function untilTrue(agent: Eventful, holds: () => boolean, limitMs: number): Promise<boolean> {
  if (holds()) return Promise.resolve(true);
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      unsubscribe();
      resolve(holds());
    };
    const timer = setTimeout(end, limitMs);
    const unsubscribe = agent.subscribe(() => holds() && end());
  });
}

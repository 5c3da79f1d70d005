import { HoldfastError } from '../core/errors.js';
import type { Clock } from '../ports/clock.js';

interface PendingRequest {
  readonly resolve: (index: number) => void;
  readonly reject: (error: HoldfastError) => void;
  readonly cancelTimeout: () => void;
}

const limits = { requests: 256, answerMs: 20_000 } as const;

/** The changes that users of this node have requested, until the log answers. */
export class PendingRequests {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #requests = new Map<string, PendingRequest>();

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  /** Returns why no further request can be added now, or null. */
  get refusal(): string | null {
    const isFull = this.#requests.size >= limits.requests;
    return isFull ? `${limits.requests} changes are already in progress: try again later` : null;
  }

  /** Resolves with the log index of the change, and rejects with the reason if it was refused. */
  add(requestId: string): Promise<number> {
    return new Promise((resolve, reject) => {
      const cancelTimeout = this.#clock.after(limits.answerMs, () =>
        this.#leaveOpen(requestId, `no answer within ${limits.answerMs / 1_000} s`),
      );
      this.#requests.set(requestId, { resolve, reject, cancelTimeout });
    });
  }

  resolve(requestId: string, index: number): void {
    this.#take(requestId)?.resolve(index);
  }

  reject(requestId: string, error: HoldfastError): void {
    this.#take(requestId)?.reject(error);
  }

  /** Ends all requests, because this agent will not receive the answers. */
  leaveAllOpen(why: string): void {
    for (const requestId of this.#requests.keys()) this.#leaveOpen(requestId, why);
  }

  #leaveOpen(requestId: string, why: string): void {
    const text = `the change may or may not have been made (${why}): check with 'holdfast config' before you retry`;
    this.reject(requestId, new HoldfastError('HF_OUTCOME_UNKNOWN', text));
  }

  #take(requestId: string): PendingRequest | undefined {
    const request = this.#requests.get(requestId);
    this.#requests.delete(requestId);
    request?.cancelTimeout();
    return request;
  }
}

/** The clock of one resource that is down or degraded, and how much of each excuse it has used. */

import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import type { SimNode } from '../../world/node.js';
import type { World } from '../../world/world.js';
import type { Conditions, Group } from '../conditions.js';
import type { Excuse, Pleas } from '../excuses.js';
import type { OutageHistory } from './history.js';

/** What an excuse may look at. */
export interface OutageFacts {
  readonly world: World;
  readonly conditions: Conditions;
  readonly history: OutageHistory;
  readonly service: ServiceRecord;
  /** The resource, and those that rules keep together with it. */
  readonly members: readonly ServiceRecord[];
  /** Its node, and the target of its move. */
  readonly owners: readonly SimNode[];
  /** The healthy quorum. */
  readonly group: Group;
  readonly promisedMs: number;
}

export interface OutageExcuse {
  readonly name: Excuse;
  /** True while its cause exists. */
  readonly holds: (facts: OutageFacts) => boolean;
  /** For how long the cause counts in one outage, in total. */
  readonly limitMs: (facts: OutageFacts) => number;
  /** For how long it applies after its cause has ended. Null: it is a queue, and only stops the clock. */
  readonly graceMs: ((facts: OutageFacts) => number) | null;
}

export class Outage {
  /** The longest so far: a shorter fence bound does not apply to a boot that was lost before it. */
  promisedMs = 0;
  /** For how long it has been overdue without an excuse, in a ring that another node keeps breaking. */
  ringWorkedMs = 0;
  readonly #excuses: readonly OutageExcuse[];
  readonly #clock: { readonly nowMs: number };
  readonly #usedMs = new Map<OutageExcuse, number>();
  /** When each grace ends, by a clock that stands still in queues. */
  readonly #untilMs = new Map<OutageExcuse, number>();
  #queuedMs = 0;
  #sinceMs: number;

  constructor(excuses: readonly OutageExcuse[], clock: { readonly nowMs: number }) {
    this.#excuses = excuses;
    this.#clock = clock;
    this.#sinceMs = clock.nowMs;
  }

  /** The promised time and all limits begin again. A grace that has begun runs out as it would have. */
  restart(): void {
    for (const [excuse, untilMs] of this.#untilMs) this.#untilMs.set(excuse, untilMs + this.#queuedMs);
    this.#usedMs.clear();
    this.#queuedMs = 0;
    this.#sinceMs = this.#clock.nowMs;
  }

  get isOverdue(): boolean {
    return this.#clock.nowMs - this.#sinceMs >= this.promisedMs;
  }

  /**
   * Call this at each sample. It returns the excuses that apply now.
   * @param views the facts as each healthy quorum in question sees them
   */
  sample(views: readonly OutageFacts[], elapsedMs: number): Pleas {
    let queuedMs = 0;
    const graces = new Map<OutageExcuse, number>();
    for (const excuse of this.#excuses) {
      const { holds, limitMs, graceMs } = excuse;
      const facts = views.find(holds);
      const usedMs = this.#usedMs.get(excuse) ?? 0;
      if (facts === undefined || usedMs >= limitMs(facts)) continue;
      this.#usedMs.set(excuse, usedMs + elapsedMs);
      if (graceMs === null) queuedMs = elapsedMs;
      else graces.set(excuse, graceMs(facts));
    }
    this.#queuedMs += queuedMs;
    const nowMs = this.#clock.nowMs - this.#queuedMs;
    for (const [excuse, graceMs] of graces) this.#untilMs.set(excuse, nowMs + graceMs);
    const applies = (excuse: OutageExcuse): boolean =>
      excuse.graceMs === null
        ? this.#usedMs.has(excuse) && nowMs - this.#sinceMs < this.promisedMs
        : nowMs <= (this.#untilMs.get(excuse) ?? Number.NEGATIVE_INFINITY);
    return Object.fromEntries(this.#excuses.filter(applies).map(({ name }) => [name, true]));
  }
}

/** The latest configurations that this node has committed, in `history/`. Nothing waits for them to be written. */

import { isBlank, type Log } from '../../core/log/log.js';
import { type ClusterState, copyState } from '../../core/state/cluster-state.js';
import { fingerprintSteps } from '../../core/state/configured.js';
import { inSlices, Shelf, type ShelfEntry } from './shelf.js';

export const historyIntervalMs = 5_000;
const historyLimits = { entries: 100, bytes: 64 * 2 ** 20 };
/** A log that never rests is recorded after this many intervals, and a failed write is retried. */
const maxWaits = 12;
/** However large they are, the configuration before the last change is kept. */
const minEntries = 2;

export class ConfigurationHistory {
  readonly #shelf: Shelf;
  readonly #limits: typeof historyLimits;
  #entries: ShelfEntry[] | null = null;
  #seen: { readonly state: ClusterState; readonly index: number } | null = null;
  /** The intervals since the first commit that was not examined; null if there is none. */
  #waits: number | null = null;
  #hasFailed = false;

  constructor(stateDir: string, limits = historyLimits) {
    this.#shelf = new Shelf(stateDir, 'history');
    this.#limits = limits;
  }

  /** Call it once in each interval, and not before the last call has settled. Rejects with HF_STORE. */
  async follow({ committed: state, record }: Pick<Log, 'committed' | 'record'>): Promise<void> {
    if (!record.valid || isBlank(record)) return;
    const index = record.commitIndex;
    const isQuiet = this.#seen?.state === state && this.#seen.index === index;
    if (isQuiet && this.#waits === null) return;
    this.#seen = { state, index };
    this.#waits = (this.#waits ?? 0) + 1;
    if ((!isQuiet || this.#hasFailed) && this.#waits < maxWaits) return;
    this.#waits = 0;
    this.#hasFailed = true;
    await this.#record(index, copyState(state));
    this.#hasFailed = false;
    this.#waits = null;
  }

  async #record(index: number, state: ClusterState): Promise<void> {
    const fingerprint = await inSlices(fingerprintSteps(state));
    this.#entries ??= await this.#shelf.list();
    const entries = this.#entries;
    if (entries.at(-1)?.note?.fingerprint !== fingerprint)
      entries.push(await this.#shelf.add({ index, state }, { fingerprint }));
    for (const { name } of entries.slice(0, -minEntries)) {
      const bytes = entries.reduce((sum, { note }) => sum + (note?.bytes ?? 0), 0);
      if (entries.length <= this.#limits.entries && bytes <= this.#limits.bytes) return;
      await this.#shelf.remove(name);
      entries.shift();
    }
  }
}

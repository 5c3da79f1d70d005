/** Saves the run at once: in this tab, so that it survives a reload, and in the directory of `holdfast simulate --ui`. */

import type { Recording } from '../../../sim/recording.js';
import type { EarlierRun } from '../../simulator/earlier-runs.js';
import { hasWork, keepsWorkOf, type SavedRun, type ServedRun } from '../../simulator/kept-run.js';
import type { Server } from '../server.js';

interface KeeperEvents {
  /** Null: saving works again. */
  onProblem(problem: string | null): void;
  /** The directory had a run with other work, which is now in that file. */
  onSetAside(file: string): void;
}

const retryMs = 2_000;

export class RunKeeper {
  /** Null if it has no directory. */
  readonly #server: Server | null;
  readonly #served: ServedRun | null;
  readonly #events: KeeperEvents;
  readonly #key: string;
  #unsent: { readonly recording: string; readonly isChange: boolean } | null = null;
  #sent = Promise.resolve();
  #retry: ReturnType<typeof setTimeout> | undefined;
  #hasEarlierRuns = true;

  constructor(server: Server | null, served: ServedRun | null, events: KeeperEvents) {
    this.#server = served?.id == null ? null : server;
    this.#served = served;
    this.#events = events;
    this.#key = `holdfast-run ${served?.id ?? ''}`;
  }

  /** Returns the recording to resume; null if there is none. A tab keeps its own run, unless another has continued it. */
  firstRun(): string | null {
    const own = read(() => sessionStorage, this.#key);
    const { recording: saved = null, start = null } = this.#served ?? {};
    if (own === null || saved === null) return own ?? saved ?? start;
    const [mine, theirs] = [JSON.parse(own) as Recording, JSON.parse(saved) as Recording];
    return keepsWorkOf(theirs, mine) && theirs.actions.length > mine.actions.length ? saved : own;
  }

  /** In a new tab, that is the last run of this browser. */
  earlierRuns(): readonly EarlierRun[] {
    const own = read(() => sessionStorage, `${this.#key} earlier`);
    if (own !== null) return JSON.parse(own) as EarlierRun[];
    const last = read(() => localStorage, this.#key);
    const runs: EarlierRun[] = last === null ? [] : [{ why: 'resume', recording: JSON.parse(last) as Recording }];
    this.keepEarlier(runs);
    return runs;
  }

  keepEarlier(runs: readonly EarlierRun[]): void {
    this.#hasEarlierRuns = write(() => sessionStorage, `${this.#key} earlier`, JSON.stringify(runs));
  }

  /** @param isChange false if only time has passed */
  save(recording: string, isChange: boolean): void {
    const isKept = write(() => sessionStorage, this.#key, recording);
    if (this.#server !== null) {
      this.#unsent = { recording, isChange: isChange || this.#unsent?.isChange === true };
      this.#sendSoon();
      return;
    }
    if (isChange && hasWork(JSON.parse(recording) as Recording)) write(() => localStorage, this.#key, recording);
    const what = isKept ? 'the earlier runs' : 'it';
    const problem = `This browser has no room for ${what}, or allows no storage. Use Save before you reload.`;
    this.#events.onProblem(isKept && this.#hasEarlierRuns ? null : problem);
  }

  /** Resolves when all that was passed to `save` is saved, or the problem is reported. */
  get saved(): Promise<void> {
    return this.#sent;
  }

  #sendSoon(): void {
    clearTimeout(this.#retry);
    this.#sent = this.#sent.then(() => this.#send());
  }

  async #send(): Promise<void> {
    const unsent = this.#unsent;
    if (unsent === null || this.#server === null) return;
    try {
      const { earlier } = (await this.#server.ask('POST', '/run', unsent)) as SavedRun;
      if (this.#unsent === unsent) this.#unsent = null;
      this.#events.onProblem(null);
      if (earlier !== null) this.#events.onSetAside(earlier);
    } catch (error) {
      this.#events.onProblem((error as Error).message);
      clearTimeout(this.#retry);
      this.#retry = setTimeout(() => this.#sendSoon(), retryMs);
    }
  }
}

/** A browser that allows no storage throws as soon as the storage is named. */
function read(storage: () => Storage, key: string): string | null {
  try {
    return storage().getItem(key);
  } catch {
    return null;
  }
}

function write(storage: () => Storage, key: string, text: string): boolean {
  try {
    storage().setItem(key, text);
    return true;
  } catch {
    return false;
  }
}

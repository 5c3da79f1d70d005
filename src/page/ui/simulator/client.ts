/** The page's side of the simulator: starts its thread, passes requests to it, and keeps its runs. */

import type { Fault } from '../../../sim/faults.js';
import type { Recording } from '../../../sim/recording.js';
import { wallStartMs } from '../../../sim/world/time.js';
import { type EarlierRun, withEarlierRun } from '../../simulator/earlier-runs.js';
import { hasWork, keepsWorkOf, type ServedRun } from '../../simulator/kept-run.js';
import {
  beginMs,
  type FromSimulator,
  firstCluster,
  type Replacement,
  type ToSimulator,
} from '../../simulator/messages.js';
import type { SimulatorView } from '../../simulator/view.js';
import { timeText } from '../../text/times.js';
import { type Connection, errorIn } from '../host.js';
import type { Server } from '../server.js';
import { RunKeeper } from './keeping.js';
import { takeLinkedRun } from './links.js';

/** The build puts the thread's source into the document, from which the server of a live cluster can drop it. */
const workerSource = document.getElementById('simulator')?.textContent ?? '';

export interface SimulatorNotice {
  readonly text: string;
  readonly isRefused: boolean;
}

export interface SimulatorState {
  /** Null until the first cluster has started. */
  readonly view: SimulatorView | null;
  /** Increases whenever another run is shown. */
  readonly run: number;
  /** The progress of a replay, 0 to 1. */
  readonly playedShare: number;
  readonly notice: SimulatorNotice | null;
  /** Why the run is not saved; null if it is. */
  readonly saveProblem: string | null;
  /** Oldest first. */
  readonly earlierRuns: readonly EarlierRun[];
  /** Null unless a command serves the page. */
  readonly served: ServedRun | null;
}

/** After a drawing, the page rests for this multiple of its duration. */
const idleFactor = 3;

export class SimulatorClient {
  #state: SimulatorState = {
    view: null,
    run: 0,
    playedShare: 0,
    notice: null,
    saveProblem: null,
    earlierRuns: [],
    served: null,
  };
  #drawn = this.#state;
  #drawing: ReturnType<typeof setTimeout> | null = null;
  #nextDrawingMs = 0;
  readonly #listeners = new Set<() => void>();
  readonly #worker = new Worker(URL.createObjectURL(new Blob([workerSource], { type: 'text/javascript' })));
  readonly #replies = new Map<number, (answer: unknown) => void>();
  #lastId = 0;
  #keeper: RunKeeper | null = null;
  /** The earlier run that is being opened. */
  #returning: EarlierRun | null = null;

  readonly connection: Connection = {
    request: async (method, path, body) => {
      const answer = await this.#ask((id) => ({ type: 'request', id, method, path, body }));
      // A change is confirmed only when it is saved.
      if (method === 'POST') await this.#keeper?.saved;
      const error = errorIn(answer);
      if (error !== null) throw error;
      return answer;
    },
    allowsChanges: true,
    howToChange: '',
    links: null,
    pollMs: 500,
    timeText: (wallMs) => timeText({ isLive: false }, wallMs - wallStartMs - beginMs),
  };

  constructor(server: Server | null) {
    this.#worker.onmessage = ({ data }: MessageEvent<FromSimulator>) => this.#receive(data);
    this.#worker.onerror = ({ message }) => this.notify(`The simulator has failed: ${message}`, true);
    this.#begin(server).catch(({ message }: Error) => this.notify(message, true));
  }

  readonly state = (): SimulatorState => this.#drawn;

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  };

  readonly send = (message: ToSimulator): void => this.#worker.postMessage(message);

  readonly act = (fault: Fault): void => this.send({ type: 'act', fault });

  /** Resolves with the recording of the run up to now. */
  async record(): Promise<string> {
    return String(await this.#ask((id) => ({ type: 'record', id })));
  }

  returnTo(earlier: EarlierRun): void {
    this.#returning = earlier;
    this.send({ type: 'open', recording: JSON.stringify(earlier.recording), why: 'undo' });
  }

  /** @param text null removes the notice */
  notify(text: string | null, isRefused = false): void {
    this.#set({ notice: text === null ? null : { text, isRefused } });
  }

  async #begin(server: Server | null): Promise<void> {
    const served = server && ((await server.ask('GET', '/run')) as ServedRun);
    const keeper = new RunKeeper(server, served, {
      onProblem: (saveProblem) => saveProblem !== this.#state.saveProblem && this.#set({ saveProblem }),
      onSetAside: (file) => this.notify(`The run that was saved before is now in ${file}.`),
    });
    this.#keeper = keeper;
    this.#set({ served, earlierRuns: keeper.earlierRuns() });
    const first = keeper.firstRun();
    if (first !== null) this.send({ type: 'open', recording: first, why: 'resume' });
    if (!this.#openLink() && first === null) this.send({ type: 'new', ...firstCluster });
    addEventListener('hashchange', () => this.#openLink());
  }

  #openLink(): boolean {
    const recording = takeLinkedRun();
    if (recording !== null) this.send({ type: 'open', recording, why: 'open' });
    return recording !== null;
  }

  #ask(message: (id: number) => ToSimulator): Promise<unknown> {
    const id = ++this.#lastId;
    this.send(message(id));
    return new Promise((resolve) => this.#replies.set(id, resolve));
  }

  #receive(message: FromSimulator): void {
    if (message.type === 'view') this.#set({ view: message.view });
    if (message.type === 'playing') this.#set({ playedShare: message.share });
    if (message.type === 'notice') this.notify(message.text, message.isRefused);
    if (message.type === 'save') this.#keeper?.save(message.recording, message.isChange);
    if (message.type === 'replaced') this.#onReplaced(message.why, message.discarded);
    if (message.type === 'reply') {
      this.#replies.get(message.id)?.(message.answer);
      this.#replies.delete(message.id);
    }
  }

  #onReplaced(why: Replacement, discarded: string | null): void {
    const restored = why === 'undo' ? this.#returning : null;
    const others = this.#state.earlierRuns.filter((run) => run !== restored);
    const recording = discarded === null ? null : (JSON.parse(discarded) as Recording);
    // Undo discards a run too, but that is worth keeping only for what the user has done in it.
    const isSpare =
      recording === null || (restored !== null && (!hasWork(recording) || keepsWorkOf(restored.recording, recording)));
    const earlierRuns = isSpare ? others : withEarlierRun(others, { why, recording });
    this.#keeper?.keepEarlier(earlierRuns);
    this.#set({ earlierRuns, run: this.#state.run + 1 });
  }

  #set(changed: Partial<SimulatorState>): void {
    this.#state = { ...this.#state, ...changed };
    // A slow computer skips states, or it would fall further and further behind the simulator's messages.
    this.#drawing ??= setTimeout(() => this.#draw(), this.#nextDrawingMs - performance.now());
  }

  #draw(): void {
    const beganMs = performance.now();
    this.#drawing = null;
    this.#drawn = this.#state;
    for (const listener of this.#listeners) listener();
    // React has drawn by the time that this runs.
    queueMicrotask(() => {
      const nowMs = performance.now();
      this.#nextDrawingMs = nowMs + idleFactor * (nowMs - beganMs);
    });
  }
}

/** Carries out the page's messages, keeps simulated time in step with real time, and reports what has to be saved. */

import { HoldfastError } from '../../core/errors.js';
import { newRecording, parseRecording, type Recording } from '../../sim/recording.js';
import {
  beginMs,
  type FromSimulator,
  firstCluster,
  type Replacement,
  type Speed,
  type ToSimulator,
} from './messages.js';
import { Rewinder } from './rewinding.js';
import { Simulation } from './simulation.js';

/** Time between two turns of the simulator. */
export const frameMs = 33;
/** A view of many resources takes longer to build and draw, so it is sent less often. */
const viewMs = { least: 200, eachResource: 0.4 } as const;
/** The most time that the simulator spends on a frame. If that is not enough, time passes more slowly than requested. */
const workMs = 40;
/** Simulated time that passes before the clock is checked again. */
const sliceMs = 1_000;
/** While the user does nothing, the run is saved at this interval, so that a reload resumes at about the same time. */
const saveEveryMs = 2_000;

export class SimulatorSession {
  readonly #send: (message: FromSimulator) => void;
  readonly #waiting: ToSimulator[] = [];
  #simulation: Simulation | null = null;
  /** The run in which the simulator has failed. It can still be saved, for a bug report. */
  #failed: Recording | null = null;
  #rewinder = new Rewinder();
  #speed: Speed = 1;
  /** The requests that have no answer yet. */
  readonly #open = new Set<number>();
  #saved = { actionCount: 0, nowMs: 0, atMs: 0 };
  #lastMs = performance.now();
  /** 0: the user has done something, so a view is due at once. */
  #nextViewMs = 0;
  /** The simulated time of the last view. */
  #viewedMs = 0;
  /** Real time that the simulation has not caught up with yet. */
  #dueMs = 0;

  constructor(send: (message: FromSimulator) => void) {
    this.#send = send;
  }

  receive(message: ToSimulator): void {
    const last = this.#waiting.findLastIndex(({ type }) => type !== 'request');
    const before = this.#waiting[last];
    // Going back may take a while, so several steps are merged into one.
    if (message.type === 'back' && before?.type === 'back')
      this.#waiting[last] = { type: 'back', byMs: before.byMs + message.byMs };
    else this.#waiting.push(message);
  }

  /** Never rejects. */
  async turn(): Promise<void> {
    try {
      for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift())
        await this.#carryOut(next).catch((error: unknown) => this.#refuse(error));
      if (this.#simulation === null) return;
      await this.#passTime(this.#simulation);
      this.#report(this.#simulation);
    } catch (error) {
      // This is a bug. It must not appear as if the cluster had stalled by itself.
      this.#notice(true, `The simulator has failed, so start a new cluster: ${(error as Error).message}`);
      this.#failed = this.#simulation?.recording ?? this.#failed;
      this.#simulation = null;
      this.#endRequests();
    }
  }

  async #carryOut(message: ToSimulator): Promise<void> {
    const simulation = this.#simulation;
    if (message.type !== 'request') this.#nextViewMs = 0;
    switch (message.type) {
      case 'open':
        return this.#start(parseRecording(message.recording), message.why);
      case 'new':
        return this.#start(newRecording(Math.floor(Math.random() * 1_000_000), message.nodes, message.machines), 'new');
      case 'speed':
        this.#speed = message.speed;
        return;
      case 'record':
        return this.#send({
          type: 'reply',
          id: message.id,
          answer: JSON.stringify(simulation?.recording ?? this.#failed),
        });
      case 'request':
        return this.#answer(message.id, simulation?.request(message) ?? Promise.reject(notRunning()));
      case 'act':
        simulation?.act(message.fault);
        return this.#saveIfChanged();
      case 'step':
        if ((await simulation?.step()) === false) this.#notice(false, 'Nothing has happened for 10 minutes.');
        return;
      default: {
        if (simulation === null) return;
        const byMs = message.type === 'back' ? message.byMs : simulation.nowMs - beginMs - message.toMs;
        const recording = simulation.before(Math.max(0, byMs));
        return this.#replace(await this.#rewinder.rewind(recording, this.#onProgress), 'back');
      }
    }
  }

  readonly #onProgress = (share: number): void => this.#send({ type: 'playing', share });

  async #start(recording: Recording, why: Replacement): Promise<void> {
    const simulation = await Simulation.open(recording, { onProgress: this.#onProgress });
    this.#rewinder = new Rewinder();
    this.#replace(simulation, why);
  }

  #replace(simulation: Simulation, why: Replacement): void {
    const before = this.#simulation?.recording ?? this.#failed;
    this.#endRequests();
    this.#simulation = simulation;
    this.#failed = null;
    this.#send({ type: 'replaced', why, discarded: before && JSON.stringify(before) });
    this.#save(simulation, why !== 'resume');
    this.#send({ type: 'view', view: simulation.view() });
  }

  /** Answers when the promise has settled, while time keeps running. */
  #answer(id: number, answered: Promise<unknown>): void {
    this.#open.add(id);
    void answered.catch(errorAnswer).then((answer) => {
      if (!this.#open.delete(id)) return;
      this.#saveIfChanged();
      this.#send({ type: 'reply', id, answer });
    });
  }

  /** No time passes any more in the run that these requests wait for. */
  #endRequests(): void {
    const answer = errorAnswer(
      new HoldfastError('HF_CONFLICT', 'nothing was changed, because the simulator has left that run'),
    );
    for (const id of this.#open) this.#send({ type: 'reply', id, answer });
    this.#open.clear();
  }

  #refuse(error: unknown): void {
    if (!(error instanceof HoldfastError)) throw error;
    this.#notice(true, error.message);
    // The first recording is broken, so there is no cluster yet.
    if (this.#simulation === null && this.#failed === null) this.#waiting.unshift({ type: 'new', ...firstCluster });
  }

  async #passTime(simulation: Simulation): Promise<void> {
    // Reads are answered without any time passing, so only changes are open after this.
    if (this.#open.size > 0) await new Promise((resolve) => setTimeout(resolve, 0));
    const nowMs = performance.now();
    const hasTime = (): boolean => performance.now() - nowMs < workMs;
    // A paused cluster could never commit a change.
    const speed = this.#speed === 0 && this.#open.size > 0 ? 1 : this.#speed;
    // A background page is suspended for a while. Simulated time then pauses.
    this.#dueMs = speed === 0 ? 0 : Math.min(this.#dueMs + nowMs - this.#lastMs, 4 * frameMs);
    this.#lastMs = nowMs;
    while (this.#dueMs > 0 && hasTime()) {
      const byMs = speed === 'most' ? sliceMs : Math.min(speed * this.#dueMs, sliceMs);
      await simulation.advance(byMs);
      await this.#rewinder.follow(simulation, 2 * byMs);
      if (speed !== 'most') this.#dueMs = byMs < sliceMs ? 0 : this.#dueMs - byMs / speed;
      if (!simulation.isOver) continue;
      this.#speed = 0;
      this.#endRequests();
      this.#notice(true, 'A run ends after 30 days: go back, or start a new cluster.');
      break;
    }
    while (hasTime() && (await this.#rewinder.follow(simulation, 10 * sliceMs)));
  }

  #report(simulation: Simulation): void {
    const nowMs = performance.now();
    this.#saveIfChanged();
    if (simulation.nowMs !== this.#saved.nowMs && nowMs - this.#saved.atMs >= saveEveryMs)
      this.#save(simulation, false);
    const isUnchanged = simulation.nowMs === this.#viewedMs && this.#nextViewMs > 0;
    if (nowMs < this.#nextViewMs || isUnchanged) return;
    this.#viewedMs = simulation.nowMs;
    const view = simulation.view();
    this.#send({ type: 'view', view });
    this.#nextViewMs = nowMs + Math.max(viewMs.least, viewMs.eachResource * view.services.length) - frameMs / 2;
  }

  #saveIfChanged(): void {
    const simulation = this.#simulation;
    if (simulation !== null && simulation.actionCount !== this.#saved.actionCount) this.#save(simulation, true);
  }

  #save({ recording, actionCount, nowMs }: Simulation, isChange: boolean): void {
    this.#saved = { actionCount, nowMs, atMs: performance.now() };
    this.#send({ type: 'save', recording: JSON.stringify(recording), isChange });
  }

  #notice(isRefused: boolean, text: string): void {
    this.#send({ type: 'notice', isRefused, text });
  }
}

function notRunning(): HoldfastError {
  return new HoldfastError('HF_UNREACHABLE', 'the simulator is not running: start a new cluster');
}

function errorAnswer(error: unknown): unknown {
  if (error instanceof HoldfastError) return { error: { code: error.code, message: error.message } };
  return { error: { code: 'HF_INTERNAL', message: `the simulator has a bug: ${(error as Error).message}` } };
}

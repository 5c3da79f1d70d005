/** The simulator behind the page: advances time at the chosen speed, and applies the user's actions to the cluster. */

import type { Fault } from '../../sim/faults.js';
import { cutAt, longestMs, RecordedRun, type Recording } from '../../sim/recording.js';
import type { LogEntry } from '../history.js';
import { SimulatedAgents } from './agents.js';
import { beginMs, type PageRequest } from './messages.js';
import type { SimulatorView } from './view.js';
import { pollIntervalMs, Watch } from './watch.js';

/** `step` searches this far ahead for an event. */
const longestStepMs = 600_000;

interface PlayOptions {
  readonly onEntry?: ((entry: LogEntry) => void) | undefined;
  /** Receives the progress, 0 to 1. */
  readonly onProgress?: (share: number) => void;
}
const progressEveryMs = 10_000;

export class Simulation {
  readonly #watch: Watch;
  readonly #run: RecordedRun;
  readonly #agents: SimulatedAgents;

  /** The cluster is not running yet. */
  constructor(recording: Recording, onEntry?: PlayOptions['onEntry']) {
    this.#watch = new Watch(beginMs, onEntry);
    const { observer } = this.#watch;
    this.#run = new RecordedRun(recording, { observer }, (fault) => this.#watch.noteDone(fault));
    this.#watch.attach(this.#run.world, recording.holdfastRecording > 1);
    this.#agents = new SimulatedAgents(this.#run);
  }

  /** Replays a recording to its end, at full speed. */
  static async open(recording: Recording, { onEntry, onProgress }: PlayOptions = {}): Promise<Simulation> {
    const simulation = new Simulation(recording, onEntry);
    await simulation.replay(recording, onProgress);
    return simulation;
  }

  /** Replays the rest of a recording that begins with what has been replayed so far. */
  async replay(recording: Recording, onProgress?: PlayOptions['onProgress']): Promise<void> {
    this.#run.follow(recording);
    const fromMs = this.nowMs;
    const endMs = Math.max(beginMs, recording.endMs);
    while (this.nowMs < endMs) {
      onProgress?.((this.nowMs - fromMs) / (endMs - fromMs));
      await this.#runTo(Math.min(endMs, this.nowMs + progressEveryMs));
    }
    onProgress?.(1);
  }

  /** Milliseconds since the nodes were powered on. */
  get nowMs(): number {
    return this.#run.nowMs;
  }

  get actionCount(): number {
    return this.#run.actionCount;
  }

  /** Violated safety rules, one sentence each. */
  get violations(): readonly string[] {
    return this.#run.world.violations.map(({ rule, text }) => `${rule}: ${text}`);
  }

  get recording(): Recording {
    return this.#run.recording;
  }

  /** A longer run could not be opened again. */
  get isOver(): boolean {
    return this.#run.nowMs >= longestMs;
  }

  advance(byMs: number): Promise<void> {
    return this.#runTo(Math.min(longestMs, this.#run.nowMs + byMs));
  }

  /** Advances time until the next log entry. Resolves with false if there is none for 10 minutes. */
  async step(): Promise<boolean> {
    const { entries } = this.#watch;
    const endMs = this.#run.nowMs + longestStepMs;
    while (this.#watch.entries === entries && this.#run.nowMs < endMs) await this.advance(pollIntervalMs);
    return this.#watch.entries !== entries;
  }

  /** Returns the recording up to some time ago. */
  before(byMs: number): Recording {
    return cutAt(this.recording, Math.max(beginMs, this.#run.nowMs - byMs));
  }

  async #runTo(untilMs: number): Promise<void> {
    while (this.#run.nowMs < untilMs) {
      this.#agents.submit();
      await this.#run.runTo(Math.min(untilMs, this.#run.nowMs + pollIntervalMs));
      this.#watch.look();
    }
  }

  /** @throws HoldfastError HF_ARGUMENT if it could not be saved */
  act(fault: Fault): void {
    void this.#run.act(fault);
    this.#watch.look();
  }

  /** Answers as the best informed agent would on its socket. Time has to pass for a change, but not for a read. */
  request(request: PageRequest): Promise<unknown> {
    return this.#agents.answer(request);
  }

  view(): SimulatorView {
    return this.#watch.view(this.#agents.status(), this.#agents.losses(this.#watch.lostNodes));
  }
}

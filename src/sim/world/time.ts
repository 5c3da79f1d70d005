/** Virtual time and pseudo-random numbers. Everything that happens in a world follows from these two. */

import type { Clock } from '../../ports/clock.js';

/** An event of the timeline. */
export interface SimEvent {
  atMs: number;
  order: number;
  /** Null: the event was cancelled, or has happened. */
  run: (() => void) | null;
  /** Null unless it stands still with a host. */
  readonly host: HostTimeline | null;
}

/** The part of a timeline that schedules events. */
export type Scheduler = Pick<Timeline, 'nowMs' | 'at' | 'after' | 'cancel'>;

/** Virtual time: a heap of events. Simultaneous events happen in the order in which they were scheduled. */
export class Timeline {
  /** Milliseconds since the world began, fractions allowed. */
  nowMs = 0;
  /** Number of events that have happened. */
  count = 0;
  readonly #heap: SimEvent[] = [];
  #order = 0;

  /** An event that is due in the past happens now. */
  at(atMs: number, run: () => void, host: HostTimeline | null = null): SimEvent {
    const event = { atMs: Math.max(atMs, this.nowMs), order: this.#order++, run, host };
    this.#push(event);
    return event;
  }

  after(delayMs: number, run: () => void): SimEvent {
    return this.at(this.nowMs + delayMs, run);
  }

  cancel(event: SimEvent): void {
    event.run = null;
  }

  /** Removes the pending events of a host, and returns them. */
  withdraw(host: HostTimeline): SimEvent[] {
    const all = this.#heap.splice(0);
    for (const event of all) if (event.host !== host) this.#push(event);
    return all.filter((event) => event.host === host);
  }

  /** Schedules a withdrawn event again, this much later. */
  restore(event: SimEvent, laterMs: number): void {
    event.atMs = Math.max(event.atMs + laterMs, this.nowMs);
    this.#push(event);
  }

  /** Runs the next event if it is due by then; false: none is. */
  step(untilMs: number): boolean {
    this.#dropCancelled();
    const next = this.#heap[0];
    if (next === undefined || next.atMs > untilMs) return false;
    this.#pop();
    this.nowMs = next.atMs;
    this.count++;
    const { run } = next;
    next.run = null;
    run?.();
    return true;
  }

  #dropCancelled(): void {
    while (this.#heap[0]?.run === null) this.#pop();
  }

  #push(event: SimEvent): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const above = (at - 1) >> 1;
      const parent = heap[above];
      if (parent === undefined || isBefore(parent, event)) break;
      heap[at] = parent;
      at = above;
    }
    heap[at] = event;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    if (last === undefined || heap.length === 0) return;
    const end = heap.length;
    let at = 0;
    for (;;) {
      const left = 2 * at + 1;
      const a = heap[left];
      if (left >= end || a === undefined) break;
      const b = heap[left + 1];
      const right = b !== undefined && isBefore(b, a);
      const child = right ? b : a;
      if (isBefore(last, child)) break;
      heap[at] = child;
      at = right ? left + 1 : left;
    }
    heap[at] = last;
  }
}

function isBefore(a: SimEvent, b: SimEvent): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}

/** The timers of one host, which stand still while it is paused. Its instants are true time. */
export class HostTimeline implements Scheduler {
  readonly #timeline: Timeline;
  #pause: { readonly sinceMs: number; readonly held: SimEvent[] } | null = null;
  #missedMs = 0;

  constructor(timeline: Timeline) {
    this.#timeline = timeline;
  }

  get nowMs(): number {
    return this.#timeline.nowMs;
  }

  get isPaused(): boolean {
    return this.#pause !== null;
  }

  /** The time for which the host has not been paused. */
  get runMs(): number {
    return (this.#pause?.sinceMs ?? this.#timeline.nowMs) - this.#missedMs;
  }

  at(atMs: number, run: () => void): SimEvent {
    if (this.#pause === null) return this.#timeline.at(atMs, run, this);
    const event = this.#timeline.at(atMs, run, this);
    this.#pause.held.push(...this.#timeline.withdraw(this));
    event.atMs -= this.nowMs - this.#pause.sinceMs;
    return event;
  }

  after(delayMs: number, run: () => void): SimEvent {
    return this.at(this.nowMs + delayMs, run);
  }

  cancel(event: SimEvent): void {
    this.#timeline.cancel(event);
  }

  pause(): void {
    this.#pause ??= { sinceMs: this.nowMs, held: this.#timeline.withdraw(this) };
  }

  /** Returns the length of the pause. */
  resume(): number {
    const { sinceMs, held } = this.#pause ?? { sinceMs: this.nowMs, held: [] };
    const pausedMs = this.nowMs - sinceMs;
    this.#pause = null;
    this.#missedMs += pausedMs;
    for (const event of held) this.#timeline.restore(event, pausedMs);
    return pausedMs;
  }
}

/** The clock of one node during one boot. Each clock has its own offset and rate. */
export class VirtualClock implements Clock {
  readonly #timeline: HostTimeline;
  /** The time that earlier boots have missed. A new boot reads the wall clock from the hardware. */
  readonly #missedBeforeMs: number;
  readonly #bootedAtMs: number;
  readonly #offsetMs: number;
  readonly #rate: number;
  /** Error of the wall clock. */
  wallSkewMs = 0;

  /**
   * @param offsetMs what the clock shows at the boot
   * @param ppm how much faster than true time the clock runs, in millionths
   */
  constructor(timeline: HostTimeline, offsetMs: number, ppm: number) {
    this.#timeline = timeline;
    this.#missedBeforeMs = timeline.nowMs - timeline.runMs;
    this.#bootedAtMs = timeline.runMs;
    this.#offsetMs = offsetMs;
    this.#rate = 1 + ppm / 1_000_000;
  }

  bootMs(): number {
    return Math.floor(this.exactMs());
  }

  /** The same as `bootMs` with fractions, as the keeper thread reads the clock. */
  exactMs(): number {
    return this.#offsetMs + (this.#timeline.runMs - this.#bootedAtMs) * this.#rate;
  }

  wallMs(): number {
    return wallStartMs + Math.floor(this.#timeline.runMs + this.#missedBeforeMs) + this.wallSkewMs;
  }

  after(delayMs: number, run: () => void): () => void {
    const event = this.#timeline.after(this.trueMs(delayMs), run);
    return () => this.#timeline.cancel(event);
  }

  /** True time that passes while this clock counts `whileMs`. */
  trueMs(whileMs: number): number {
    return whileMs / this.#rate;
  }
}

/** The world begins at 2026-01-01T00:00:00Z. */
export const wallStartMs = 1_767_225_600_000;

/** Pseudo-random numbers that follow from a seed: sfc32, seeded by splitmix32. */
export class Random {
  #a: number;
  #b: number;
  #c: number;
  #counter = 1;

  /** @param seed an integer, of which 53 bits count */
  constructor(seed: number) {
    let state = (seed ^ Math.floor(seed / 4_294_967_296)) | 0;
    const splitmix = (): number => {
      state = (state + 0x9e3779b9) | 0;
      let mixed = Math.imul(state ^ (state >>> 16), 0x21f0aaad);
      mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97);
      return (mixed ^ (mixed >>> 15)) | 0;
    };
    this.#a = splitmix();
    this.#b = splitmix();
    this.#c = splitmix();
    for (let i = 0; i < 12; i++) this.next();
  }

  /** At least 0, below 1. */
  next(): number {
    const sum = (this.#a + this.#b + this.#counter) | 0;
    this.#counter = (this.#counter + 1) | 0;
    this.#a = this.#b ^ (this.#b >>> 9);
    this.#b = (this.#c + (this.#c << 3)) | 0;
    this.#c = (((this.#c << 21) | (this.#c >>> 11)) + sum) | 0;
    return (sum >>> 0) / 4_294_967_296;
  }

  /** An integer from `from` to `to`, both included. */
  int(from: number, to: number): number {
    return from + Math.floor(this.next() * (to - from + 1));
  }

  within(range: Range): number {
    return range[0] + this.next() * (range[1] - range[0]);
  }

  chance(probability: number): boolean {
    return probability > 0 && this.next() < probability;
  }

  pick<T>(list: readonly T[]): T | undefined {
    return list[this.int(0, list.length - 1)];
  }
}

/** Shortest and longest duration, milliseconds. */
export type Range = readonly [number, number];

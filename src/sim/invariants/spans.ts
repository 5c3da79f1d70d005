/** Tracks, for named conditions, since when each has held and when it last did. Times are milliseconds. */
export class Spans<Key extends string | number> {
  readonly #sinceMs = new Map<Key, number>();
  readonly #lastMs = new Map<Key, number>();
  readonly #clock: { readonly nowMs: number };

  constructor(clock: { readonly nowMs: number }) {
    this.#clock = clock;
  }

  note(key: Key, holds: boolean): void {
    if (!holds) {
      this.#sinceMs.delete(key);
      return;
    }
    this.#lastMs.set(key, this.#clock.nowMs);
    if (!this.#sinceMs.has(key)) this.#sinceMs.set(key, this.#clock.nowMs);
  }

  /** Lets a condition that holds count only from that time, which may be in the future. */
  restart(key: Key, fromMs = this.#clock.nowMs): void {
    const sinceMs = this.#sinceMs.get(key);
    if (sinceMs !== undefined) this.#sinceMs.set(key, Math.max(sinceMs, fromMs));
  }

  hasHeld(key: Key, forMs = 0): boolean {
    return this.#clock.nowMs - (this.#sinceMs.get(key) ?? Number.POSITIVE_INFINITY) >= forMs;
  }

  heldWithin(key: Key, periodMs: number): boolean {
    return this.ageMs(key) <= periodMs;
  }

  /** Returns how long ago the condition was last seen to hold. */
  ageMs(key: Key): number {
    return this.#clock.nowMs - (this.#lastMs.get(key) ?? Number.NEGATIVE_INFINITY);
  }
}

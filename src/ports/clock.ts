/** The only source of time for the agent and the core. */
export interface Clock {
  /** Returns CLOCK_BOOTTIME in whole milliseconds. This clock cannot be set, so all decisions use it. */
  bootMs(): number;
  /** Returns the wall clock, milliseconds since 1970. It is only ever printed. */
  wallMs(): number;
  /** Calls `run` once after `delayMs`. Returns a function that cancels the call. */
  after(delayMs: number, run: () => void): () => void;
}

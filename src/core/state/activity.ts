/** What heartbeats and pulses say about their sender's resources, so that a double run can be told from an idle boot. */

/** When a resource that is assigned to the sender was last active there, by the sender's clock. */
export interface LastActive {
  /** The same in all messages until one is active again. */
  readonly atMs: number;
  /** 0: one is active now. A pause of the sender makes this shorter than the truth, and nothing makes it longer. */
  readonly agoMs: number;
}

export interface Activity {
  /** Null if this agent has seen none active. See agent/double-runs.ts. */
  readonly lastActive?: LastActive | null;
}

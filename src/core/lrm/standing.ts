/**
 * The single answer to "may this node start it?" (§2.8). node/standing.ts computes the standing after every event. The
 * LRM, the report to the leader and the start guard all use it, and nothing else.
 */

export type Standing = 'isolated' | 'leaving' | 'detached' | 'kept' | 'unprotected' | 'active';

export interface Rights {
  /** Which of its resources the node may start. `seen-running`: those that this agent has seen running since they were assigned. */
  readonly starts: 'all' | 'seen-running' | 'none';
  /** It knows every committed entry, so it carries out the stops and moves in its log. */
  readonly isCurrent: boolean;
  /** It stops everything that runs here, whatever the log says. That is always safe. */
  readonly stopsAll: boolean;
}

export const rightsOf: Readonly<Record<Standing, Rights>> = {
  /** It is handing over its resources through the heartbeat disk, or has done so and has not caught up since (§2.6). */
  isolated: { starts: 'none', isCurrent: false, stopsAll: true },
  /** The node is shutting down, and it is time to stop what is left. */
  leaving: { starts: 'none', isCurrent: false, stopsAll: true },
  /** Its log may be stale, it was declared fenced, or the cluster is disarmed. Whatever runs is left alone. */
  detached: { starts: 'none', isCurrent: false, stopsAll: false },
  /**
   * It has no view, but a lease through the heartbeat disk. Its log may be stale, but a resource that has run since it was
   * assigned cannot have been taken from it: that needs its answer, its release, or a reset by the watchdog that was armed for it.
   */
  kept: { starts: 'seen-running', isCurrent: false, stopsAll: false },
  /**
   * It has caught up in a view, but nothing would reset it in time, or it has announced that it starts nothing more.
   */
  unprotected: { starts: 'none', isCurrent: true, stopsAll: false },
  active: { starts: 'all', isCurrent: true, stopsAll: false },
};

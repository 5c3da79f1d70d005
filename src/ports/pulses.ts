/** Sends pulses directly from agent to agent, without corosync (§2.5 of the protocol). */

import type { Pulse } from '../core/links/links.js';
import type { ClusterConfiguration } from './cluster.js';

export interface Pulses {
  start(handler: (fromId: number, pulse: Pulse) => void): void;
  /** Adopts corosync's configuration. Must be called whenever it changes; before the first call, nothing is sent. */
  configure(configuration: ClusterConfiguration): void;
  /** Sends a pulse, or drops it. Never blocks, throws or reports an error: the next pulse follows in a second. */
  send(toId: number, pulse: Pulse): void;
  close(): void;
}

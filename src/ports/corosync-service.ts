/** Stops and starts corosync on this node. Both reject with a HoldfastError on failure. */

import type { AsideMemory } from '../core/node/local-node.js';

export interface CorosyncService {
  /** Stops corosync, after storing what the next agent has to know if this node is reset meanwhile. */
  stop(memory: AsideMemory): Promise<void>;
  start(): Promise<void>;
  /** Forgets that corosync was stopped. Must be called when corosync runs again, whoever started it. */
  forgetStop(): Promise<void>;
}

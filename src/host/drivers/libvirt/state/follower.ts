/** The interface of a row in table.ts. */

import type { Finding } from '../../../../ports/finding.js';
import type { Vm } from '../definitions/definition.js';
import type { Copy } from './kind.js';

/**
 * - `sync`: something may have changed, or a minute has passed.
 * - `start`: it is about to be started here.
 * - `arrival`: it has been migrated here, and the log does not say so yet.
 * - `leave`: it has been stopped here or is about to migrate, so another node may get it next.
 * - `end`: it has crashed or was killed here, so there is no time for anything slow.
 */
export type Moment = 'sync' | 'start' | 'arrival' | 'leave' | 'end';

export interface Follower {
  /**
   * Brings this node in line with the cluster. Returns what the definition should hold instead: null for nothing, and
   * undefined if it needs no change. Rejects only before a start, if the VM must not run without its state.
   * @param roomLeft characters by which the definition may grow
   */
  follow(copy: Copy, moment: Moment, roomLeft: () => number): Promise<string | null | undefined>;
  /** Says what would not follow the VM. */
  findings(sid: string): readonly Finding[];
  /** The VM is no longer managed. */
  release(vm: Vm): unknown;
}

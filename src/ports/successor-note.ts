/**
 * Tells the next agent when this one last granted each node a lease, whether it ran anything, and whether it held quorum.
 * It need not survive a reset.
 */

import type { InheritedHold } from '../core/log/quorum-hold.js';

export interface NoteContent {
  /** The times are those of this boot's clock. */
  readonly bootId: string;
  readonly grants: readonly (readonly [nodeId: number, atMs: number])[];
  /** None of its resources was active when it ended. The next agent removes this, so it is never stale. */
  readonly wasIdle?: boolean;
  /** Its boot was declared fenced, and it has proved that nothing runs there. */
  readonly awaitsReboot?: boolean;
  /** It has started, and has not stopped in order. */
  readonly isRunning?: boolean;
  /** It is kept up to date while the agent runs, so it also outlasts a crash. */
  readonly hold?: InheritedHold;
}

/** Neither method throws or blocks. A note that is missing or old only makes the next agent grant less, or wait. */
export interface SuccessorNote {
  read(): NoteContent | null;
  write(content: NoteContent): void;
}

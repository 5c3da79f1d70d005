/** Keeps other programs, such as virsh, from starting a managed resource on a node that does not own it. */

import type { VolumePolicy } from '../core/state/disk-locations.js';

export interface StartRuling {
  readonly sid: string;
  /** See core/state/settings.ts. */
  readonly definition: string;
  /** The parameter of that name, if the resource has one. */
  readonly unit?: string;
  /**
   * `keep`: this node owns the resource, and nothing shows whether it has run here since it was assigned. An earlier
   * `allow` in this boot still holds, even from an earlier agent.
   *
   * `prepare`: like `keep`, but the agent is starting the resource. Its driver allows starts once this node has the
   * cluster's definition. Before that, a manual start could boot a stale copy.
   */
  readonly verdict: 'allow' | 'keep' | 'prepare' | 'refuse';
  /** For the refused caller: the cause, and after the last colon the remedy. */
  readonly refusal: string;
  /** Why a VM must not be migrated to this node by hand. Absent if it may be. */
  readonly arrivalRefusal?: string;
  /** Only for a VM. An `ignored` one is not guarded, but must not start on a stale mapping either. Default: `keep`. */
  readonly volumes?: VolumePolicy | 'ignored';
}

/** Both methods have taken effect when they return. They never throw, and never wait for a disk. */
export interface StartGuard {
  /** Replaces all rulings. A resource without one is not guarded. */
  enforce(rulings: readonly StartRuling[]): void;
  /** The agent is about to start the resource, even if it last left this node by migration. */
  admitOwnStart(sid: string): void;
}

/** The operations on simulated resources, and what can go wrong with them. */

import type { ResourceOperation } from '../../ports/resource-driver.js';

export type SimOperation = ResourceOperation | 'migrate';

export interface OperationCall {
  readonly sid: string;
  readonly operation: SimOperation;
  readonly nodeId: number;
  readonly node: string;
  readonly atMs: number;
  readonly target: string | null;
  readonly targetId: number | null;
  /** The resource truly runs on the node. */
  readonly runs: boolean;
}

export type ResourceFault =
  /**
   * The operation fails. `half`: it has started, stopped or moved the resource anyway. `permanent`: the node lacks
   * something that the operation needs, so it does not begin.
   */
  | { readonly kind: 'fail'; readonly permanent?: boolean; readonly half?: boolean; readonly detail?: string }
  /** The operation hangs, and no other can begin, until the node is reset. */
  | { readonly kind: 'hang' }
  /** The operation hangs, and fails when its timeout has passed. */
  | { readonly kind: 'timeout'; readonly byMs: number }
  /** The operation cannot begin at the moment, for instance because there are no file descriptors left. */
  | { readonly kind: 'unbegun' }
  /** A start waits, because the file server still has the lock of a failed node. */
  | { readonly kind: 'locked' }
  /**
   * The resource is killed while its disks do not answer. It keeps writing for `waitMs`, and so counts as running.
   * Applies only to a stop; other operations work.
   */
  | { readonly kind: 'killed'; readonly waitMs: number }
  /** The operation takes longer, and works. */
  | { readonly kind: 'slow'; readonly byMs: number }
  /** The operation does nothing and reports this outcome. */
  | { readonly kind: 'lie'; readonly outcome: 'running' | 'stopped' | 'failed' };

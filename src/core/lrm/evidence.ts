/**
 * What the result of an operation proves.
 *
 * Another node may start a resource only when it is proved that this one no longer runs it. So `stopped` needs
 * evidence: an authoritative source has reported that no part of the resource runs here. A missing program, an unknown
 * D-Bus name or a timeout is not evidence, because a resource keeps running regardless.
 */
export type Outcome =
  /**
   * It was seen running. `awaitsProbe`: it has a health probe, which has not succeeded yet and still has time to.
   * `isProbeOverdue`: that time is over, so its dependants no longer wait.
   * `hasJob`: a stop for a move has not begun, because it would abort a user's job or leave an edit behind.
   */
  | {
      readonly outcome: 'running';
      readonly awaitsProbe?: true;
      readonly isProbeOverdue?: true;
      readonly hasJob?: true;
      readonly restarts?: SupervisedRestarts;
    }
  /**
   * No part of it was found running here. `hasVanished`: it ran here and was not seen to stop, so it may have been
   * migrated to any node. It must not be restarted before the other nodes have probed it.
   * `isRebooting`: a user has shut it down, as for a reboot or a rollback, which is no failure.
   * `wasForced`: it did not stop in time, and was powered off or killed.
   */
  | { readonly outcome: 'stopped'; readonly hasVanished?: true; readonly isRebooting?: true; readonly wasForced?: true }
  /**
   * It no longer runs, but it was killed while its storage was hung. In-flight writes may still land, and overwrite the
   * data of its successor. Nothing is proved until `waitMs` have passed.
   */
  | { readonly outcome: 'killed'; readonly waitMs: number }
  /** It has failed, or is partly running. It has to be stopped. */
  | { readonly outcome: 'failed' }
  /** The operation was carried out and failed. It may have left the resource in any state. */
  | { readonly outcome: 'error' }
  /**
   * The operation has not begun, or got no answer, for instance because systemd is busy. That may be transient. It says
   * nothing about the resource, so whatever runs is left alone.
   * `waitMs`: a start waits for its storage, and is to be tried again after this time. That is no failure, however long
   * it lasts: the driver has its own limit.
   */
  | { readonly outcome: 'unclear'; readonly waitMs?: number }
  /**
   * The operation has not begun, because this node lacks a prerequisite, such as a program or a disk. It says nothing
   * about the resource either. Retries fail as well until an operator fixes that.
   */
  | { readonly outcome: 'unable' };

/** Since the last operation, the resource has crashed, and something other than Holdfast has restarted it. */
export interface SupervisedRestarts {
  readonly count: number;
  /** Such as `systemd`. */
  readonly supervisor: string;
  /** Of the last crash, as a clause. */
  readonly cause: string;
}

export type OperationOutcome = Outcome & {
  readonly operationId: number;
  readonly detail: string;
  /** The driver has thrown. That is no evidence against the resource or the node, however long it lasts. */
  readonly isBug?: true;
  /** The resource is paused on an I/O error, or was when it left. */
  readonly isHalted?: boolean;
  /** Milliseconds until the next monitor operation. */
  readonly monitorIntervalMs: number;
};

/**
 * The proof that the result of an operation gives.
 *
 * Another node may start a resource only when it is proved that this one no longer runs it. So `stopped` needs evidence:
 * somebody who knows has said that nothing of the resource runs here. A missing program, an unknown name on D-Bus or an
 * answer that does not come are no evidence, because a resource keeps running without them.
 */
export type Outcome =
  /** It was seen to run. `awaitsProbe`: it has a health probe, which has not succeeded yet and still has time to. */
  | { readonly outcome: 'running'; readonly awaitsProbe?: true }
  /**
   * It was seen that nothing of it runs here. `hasVanished`: it ran here, and nobody saw it end, so it may have been migrated
   * to any node. It must not be started again before the other nodes have looked for it.
   */
  | { readonly outcome: 'stopped'; readonly hasVanished?: true }
  /**
   * It no longer runs, but it was killed while its disks did not answer. Writes that it had begun may still reach them,
   * over the data of its successor. Nothing is proved until `waitMs` have passed.
   */
  | { readonly outcome: 'killed'; readonly waitMs: number }
  /** It is broken, or runs in part. It has to be stopped. */
  | { readonly outcome: 'failed' }
  /** The operation was carried out and did not work. It may have left the resource in any state. */
  | { readonly outcome: 'error' }
  /**
   * The operation has not begun, or nobody could answer, for instance because systemd is busy. That may soon be over. It
   * says nothing about the resource, so what runs is left alone.
   */
  | { readonly outcome: 'unclear' }
  /**
   * The operation has not begun, because this node lacks something that it needs, such as a program or a disk. It says
   * nothing about the resource either. Another attempt fails as well until somebody has changed that.
   */
  | { readonly outcome: 'unable' };

export type OperationOutcome = Outcome & {
  readonly operationId: number;
  readonly detail: string;
  /** An error of its storage has paused the service, or had paused it when it left. */
  readonly isHalted?: boolean;
  /** Milliseconds until the next monitor operation. */
  readonly monitorIntervalMs: number;
};

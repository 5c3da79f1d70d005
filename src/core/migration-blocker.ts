/** Keeps a resource on the node that reports it, whether it runs or not, until that node shuts down or fails. */
export interface MigrationBlocker {
  readonly sid: string;
  /** A clause about "it": `it is locked (backup)`. */
  readonly reason: string;
  /** Absent if it ends by itself. */
  readonly remedy?: string;
  /** How an operator ends it sooner, as a clause. */
  readonly shortcut?: string;
}

/** Why the live migration of a resource is expected to fail. It can still be relocated. */
export interface MigrationRefusal extends MigrationBlocker {
  /** The nodes for which it has really failed. Absent if it is a prediction, which holds for all. */
  readonly targets?: readonly string[];
}

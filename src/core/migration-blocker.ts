/** Keeps a resource on the node that reports it, whether it runs or not, until that node shuts down or fails. */
export interface MigrationBlocker {
  readonly sid: string;
  /** A clause about "it": `it is locked (backup)`. */
  readonly reason: string;
  /** Absent if it ends by itself. */
  readonly remedy?: string;
}

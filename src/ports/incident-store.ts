/**
 * Stores the cluster's incidents (src/incidents) on this node's disk, one per line. All functions reject with HF_STORE.
 */
export interface IncidentStore {
  /** Returns all lines, oldest first; none if nothing was ever stored. */
  load(): Promise<readonly string[]>;
  append(lines: readonly string[]): Promise<void>;
  /** Replaces all lines at once. */
  replace(lines: readonly string[]): Promise<void>;
}

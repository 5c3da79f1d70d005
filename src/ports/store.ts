/** The disk on which a node keeps its copy of the replicated log. */

import type { DurableRecord, ReplacedLog } from '../core/protocol/durable-record.js';

export type LoadResult =
  /** The record that was saved last. */
  | { readonly outcome: 'loaded'; readonly record: DurableRecord }
  /** Nothing was ever saved on this node. */
  | { readonly outcome: 'empty' }
  /** Something was saved, but it cannot be trusted. `detail` says what is wrong, and with which file. */
  | { readonly outcome: 'damaged'; readonly detail: string };

export interface Store {
  load(): Promise<LoadResult>;
  /**
   * Resolves when the record is durable: the file and its directory have been synced. Call it again only after the last
   * call has settled. Rejects with a HoldfastError.
   */
  save(record: DurableRecord): Promise<void>;
  /** Keeps a copy of a log that the next `save` overwrites. The same rules hold. Resolves with the name of the archive. */
  archive(replaced: ReplacedLog): Promise<string>;
}

/**
 * The requests that the agent sends to the file server, and the answers: one line of JSON each. Paths are relative to
 * /etc/pve. Texts are Latin-1, so that every byte survives a round trip.
 */

export type FileRequest =
  | { readonly type: 'read'; readonly paths: readonly string[] }
  /** Replaces a file atomically. `isLocked`: only while this server holds the lock. */
  | { readonly type: 'write'; readonly path: string; readonly text: string; readonly isLocked?: true }
  | { readonly type: 'rename'; readonly path: string; readonly to: string }
  /** Removes a file or an empty directory, if it exists. */
  | { readonly type: 'remove'; readonly path: string }
  /** Takes one of pmxcfs's cluster-wide locks, or fails with EEXIST. A server holds at most one. */
  | { readonly type: 'lock'; readonly path: string }
  | { readonly type: 'unlock' };

/** After `untilMs` the agent has given up, and a late change could replace a newer one. See `monotonicMs`. */
export type TimedRequest = FileRequest & { readonly untilMs?: number };

/** The same clock in all processes. */
export function monotonicMs(): number {
  return Number(process.hrtime.bigint() / 1_000_000n);
}

export interface FileContent {
  readonly text: string;
  readonly modifiedMs: number;
}

/** For `read`, one entry for each path: null if it is missing or a directory. */
export type FileContents = readonly (FileContent | null)[];

export type FileAnswer = { readonly files: FileContents } | { readonly error: string };

/** Carries out one request. Rejects with an Error whose message is the name of an errno, or says that it timed out. */
export type FileAccess = (request: FileRequest) => Promise<FileContents>;

/** Writes hang for about 7 s whenever a node fails. After this time, the agent gives up on a request and its server. */
export const answerMs = 12_000;

import type { Channels } from '../core/state/cluster-state.js';

/** Sends notifications through the channels that are configured on this node. */
export interface Notifier {
  /** Sends the notification in the background, and retries for a while if that fails. */
  send(notification: Notification): void;
  /** Sends it through every channel once. Resolves with the results, and never rejects. `only` are tried instead, if given. */
  test(notification: Notification, only?: Channels): Promise<readonly ChannelReport[]>;
}

/** A notification as receivers get it, in JSON: holdfast-monitoring(7) documents it. Chat systems show the field `text`. */
export interface Notification {
  /**
   * Identifies the incident. A problem and its resolution have the same id; two notifications with the same id and
   * status are duplicates.
   */
  readonly id: string;
  /** Each `problem` is followed by a `solved` when it ends. `info` stands alone. */
  readonly status: 'problem' | 'solved' | 'info';
  /** What has happened, such as `node-lost`. */
  readonly event: string;
  /** The codes of the warnings that it is about. Absent if it is about none. */
  readonly codes?: readonly string[];
  readonly cluster: string | null;
  /** The node that the notification is about; null if it is only about resources. */
  readonly node: string | null;
  /** The resources that are down, or that are running again; at most 100. */
  readonly resources: readonly string[];
  /** The first sentence of the text, without its full stop. */
  readonly title: string;
  readonly text: string;
  /** ISO 8601. */
  readonly time: string;
  /** The node that sent the notification. */
  readonly sender: string;
}

/** The result of sending the test notification through one channel. */
export interface ChannelReport {
  /** Names the channel without secrets, such as `webhook https://chat.example.org`. */
  readonly channel: string;
  /** Why it failed, as a clause; null if it worked. */
  readonly problem: string | null;
}

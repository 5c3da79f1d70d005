/** Sends messages to people, through the channels that are configured on this node. */
export interface Notifier {
  /** Sends the message in the background, and tries again for a while if that fails. */
  send(notification: Notification): void;
  /** Sends it through every channel once. Resolves with how that went, and never rejects. */
  test(notification: Notification): Promise<readonly ChannelReport[]>;
}

/** A message as receivers get it, in JSON: holdfast.conf(5) documents it. Chat systems show the field `text`. */
export interface Notification {
  /** Names the incident. A problem and its end have the same id; two messages with the same id and status are one. */
  readonly id: string;
  /** Each `problem` is followed by a `solved` when it ends. `info` stands alone. */
  readonly status: 'problem' | 'solved' | 'info';
  readonly event: NotificationEvent;
  readonly cluster: string | null;
  /** The node that the message is about; null if it is about resources alone. */
  readonly node: string | null;
  /** The resources that do not run, or that run again; at most 100. */
  readonly resources: readonly string[];
  /** The first sentence of the text, without its full stop. */
  readonly title: string;
  readonly text: string;
  /** ISO 8601. */
  readonly time: string;
  /** The node that has sent the message. */
  readonly sender: string;
}

export type NotificationEvent =
  /** The others do not hear a node any more. */
  | 'node-lost'
  /** A lost node is proved dead, and its resources were started on other nodes. */
  | 'node-fenced'
  | 'node-unprotected'
  | 'no-quorum'
  /** The nodes have a quorum, and yet nothing can be decided. */
  | 'no-decisions'
  /** The network loses packets of the size that corosync sends. */
  | 'mtu-mismatch'
  | 'resource-error'
  /** A resource runs on a node to which it is not assigned, so it may run twice. */
  | 'resource-duplicate'
  /** A node has not been able to tell for a while whether its resources run. */
  | 'resource-unknown'
  /** A node cannot write to the disk with the log. */
  | 'store-failed'
  /** Nodes do not reach the disk over which they exchange pulses when the network fails. */
  | 'pulse-disk-failed'
  /** Fence devices do not answer, or prove nothing any more. */
  | 'fence-device-failed'
  /** A node has lost storage or a network that virtual machines need. */
  | 'supply-lost'
  | 'test';

/** The result of sending the test message through one channel. */
export interface ChannelReport {
  /** Names the channel without secrets, such as `webhook https://chat.example.org`. */
  readonly channel: string;
  /** The reason why it failed, as a clause; null if it worked. */
  readonly problem: string | null;
}

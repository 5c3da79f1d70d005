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
  readonly event: NotificationEvent;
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

export type NotificationEvent =
  /** A node has become unreachable. */
  | 'node-lost'
  /** A lost node is proved dead, and its resources were started on other nodes. */
  | 'node-fenced'
  | 'node-unprotected'
  /** A fenced node has stayed up for its unmanaged guests, and takes no resources until it is rebooted. */
  | 'reboot-required'
  | 'no-quorum'
  /** The nodes have quorum, but the cluster cannot commit. */
  | 'no-decisions'
  /** The network loses packets of the size that corosync sends. */
  | 'mtu-mismatch'
  | 'resource-error'
  /** A resource is running on a node to which it is not assigned, or that was declared fenced, so it may be running twice. */
  | 'resource-duplicate'
  /** A node has been unable for a while to determine whether its resources are running. */
  | 'resource-unknown'
  /** A node cannot write to the disk with the log. */
  | 'store-failed'
  /** An agent has hit a bug, and skips the work concerned or has restarted itself. */
  | 'internal-error'
  /** Nodes have foreign, forked or diverged logs. */
  | 'log-conflict'
  /** The log of a node was archived and replaced. */
  | 'log-replaced'
  /** Nodes cannot reach the heartbeat disk. */
  | 'pulse-disk-failed'
  /** Fence devices do not respond, or are no longer trusted. */
  | 'fence-device-failed'
  /** A node has lost storage or a network that VMs need. */
  | 'supply-lost'
  /** A DRBD replica is stale or disconnected, or its I/O is frozen. */
  | 'drbd-degraded'
  /** On Proxmox VE, guests are not protected as configured, or /etc/pve does not work. */
  | 'proxmox-problem'
  /** The whole cluster is shutting down. */
  | 'cluster-shutdown'
  | 'test';

/** The result of sending the test notification through one channel. */
export interface ChannelReport {
  /** Names the channel without secrets, such as `webhook https://chat.example.org`. */
  readonly channel: string;
  /** Why it failed, as a clause; null if it worked. */
  readonly problem: string | null;
}

/** Access to corosync: membership, quorum and an ordered multicast. The simulator has an implementation of its own. */

/** Identifies one membership of corosync's ring. Two memberships are the same only if both numbers are equal. */
export interface RingId {
  readonly nodeId: number;
  readonly seq: number;
}

export interface ClusterNode {
  readonly nodeId: number;
  readonly name: string;
  readonly votes: number;
}

/** Corosync's configuration, read again after every reconnect. */
export interface ClusterConfiguration {
  readonly localNodeId: number;
  readonly clusterName: string;
  readonly nodes: readonly ClusterNode[];
  /** The nodes with `holdfast_role: witness`. Absent if there are none. */
  readonly witnessIds?: readonly number[];
  /** The votes of all nodes and of the quorum device. */
  readonly expectedVotes: number;
  /** The votes of the quorum device; 0 if there is none. */
  readonly deviceVotes: number;
  /** `quorum.device.timeout` and `quorum.device.sync_timeout`, milliseconds; absent without a quorum device. */
  readonly deviceTimeoutMs?: number;
  readonly deviceSyncTimeoutMs?: number;
  /**
   * Corosync currently counts the quorum device's votes for this node's ring. If that changes with a ring, it is
   * reported before that ring's `quorum` event. Absent without a quorum device.
   */
  readonly deviceIsVoting?: boolean;
  /** The totem token timeout in effect, milliseconds. */
  readonly tokenMs: number;
  /** The totem consensus timeout in effect, milliseconds. */
  readonly consensusMs: number;
  /** The enabled votequorum options, such as `two_node` or `auto_tie_breaker`. */
  readonly quorumOptions: readonly string[];
  /** Whether corosync signs its messages (`hash`), or also encrypts them (`cipher`). Usually absent in the simulator. */
  readonly crypto?: 'none' | 'hash' | 'cipher';
  /** Absent in the simulator. */
  readonly network?: ClusterNetwork;
}

/** What an agent needs to know to send messages to the others without corosync. */
export interface ClusterNetwork {
  /** The address of each node on each corosync link: an IP address or a name. Empty where it has none. */
  readonly nodes: readonly { readonly nodeId: number; readonly addresses: readonly string[] }[];
  /** The file with the key that corosync encrypts with. Empty if corosync.conf has the key, or if it does not encrypt. */
  readonly keyFile: string;
  /** The key itself, if corosync.conf has it; else empty. */
  readonly key: string;
}

export interface GroupMember {
  readonly nodeId: number;
  readonly pid: number;
}

export type ClusterEvent =
  /** The first event after every connect, and sent again when the configuration has changed. */
  | { readonly type: 'configuration'; readonly configuration: ClusterConfiguration }
  /**
   * From the quorum service: the members of the ring, and whether corosync considers them quorate. With options such as
   * `two_node` it does so for a single node, without any device.
   */
  | { readonly type: 'quorum'; readonly quorate: boolean; readonly ring: RingId; readonly members: readonly number[] }
  /** From the process group service: the ring to which the following `group` and `message` events belong. */
  | { readonly type: 'ring'; readonly ring: RingId; readonly members: readonly number[] }
  /** The membership of the agents' process group, after every change. */
  | {
      readonly type: 'group';
      readonly members: readonly GroupMember[];
      readonly joined: readonly GroupMember[];
      readonly left: readonly GroupMember[];
    }
  /** A multicast from any member, including this node. All members receive them in the same order. */
  | { readonly type: 'message'; readonly nodeId: number; readonly pid: number; readonly data: Uint8Array }
  /**
   * Only on a VM with a quorum device, after the first configuration: its connection to the device has changed. Each one
   * has another `id`, which is null while there is none, or it cannot be read.
   */
  | { readonly type: 'device-connection'; readonly id: string | null }
  /** Corosync is gone, and with it everything known about the membership. The port reconnects by itself. */
  | { readonly type: 'disconnected'; readonly reason: string };

/** `sent`: the multicast is queued. `full`: the queue has no room for it. `disconnected`: corosync is not connected. */
export type SendResult = 'sent' | 'full' | 'disconnected';

export interface Cluster {
  /**
   * Connects, and reconnects whenever that is needed. Events arrive one at a time, never during a call to this port.
   */
  start(handler: (event: ClusterEvent) => void): void;
  /** Multicasts at most `maxMessageBytes` bytes to the group. Never blocks. */
  send(data: Uint8Array): SendResult;
  readonly maxMessageBytes: number;
  /** Leaves the group. Resolves when that is done, or after two seconds. */
  close(): Promise<void>;
}

/**
 * The faults that a random run consists of. A fault is plain data, so that a schedule of faults can be printed, shrunk
 * and replayed.
 */

import type { ChangePath } from '../control/changes/table.js';
import type { Mark } from '../core/marks.js';
import type { Command } from '../core/state/cluster-state.js';
import type { HookRun } from '../ports/rolling-reboot.js';
import type { BadMessage } from './world/bad-messages.js';
import type { PlantedBug, Trap } from './world/bugs.js';
import type { DiskPlace } from './world/disk-locations.js';
import type { DrbdFault } from './world/drbd.js';
import type { BmcBehaviour } from './world/fence-devices/bmcs.js';
import type { ForeignStore } from './world/foreign-store.js';
import type { StorageName, StorageState, UplinkState } from './world/health.js';
import type { DiskBehaviour } from './world/heartbeat-disk.js';
import type { NetworkOptions } from './world/options.js';
import type { DifferenceKind, ServiceHabits } from './world/services.js';
import type { WatchdogFault } from './world/watchdog.js';

export type Fault =
  | { readonly kind: 'partition'; readonly groups: readonly (readonly number[])[] }
  | { readonly kind: 'cut'; readonly from: number; readonly to: number; readonly oneWay: boolean }
  /** One direction of the link between two nodes. */
  | { readonly kind: 'link'; readonly from: number; readonly to: number; readonly works: boolean }
  /** The network of a node, with all its links. */
  | { readonly kind: 'cable'; readonly node: number; readonly plugged: boolean }
  /** The node loses this share of all packets that it sends or receives. */
  | { readonly kind: 'loss'; readonly node: number; readonly rate: number }
  /** The node's path drops large packets and carries small ones; null: all paths do. */
  | { readonly kind: 'narrow'; readonly on: number | null; readonly narrow: boolean }
  /** The switch that connects all nodes goes down, or comes back up. Then all links are good. */
  | { readonly kind: 'switch'; readonly works: boolean }
  /** All links are good again. */
  | { readonly kind: 'heal' }
  | { readonly kind: 'network'; readonly options: Partial<NetworkOptions> }
  | { readonly kind: 'power-off'; readonly nodes: readonly number[] }
  | { readonly kind: 'power-on'; readonly nodes: readonly number[] }
  /** The whole node stands still, with its clocks and its watchdog, as a VM does. A BMC reports a saved one as off. */
  | { readonly kind: 'pause'; readonly node: number; readonly isSaved?: true }
  | { readonly kind: 'resume'; readonly node: number }
  /** The host is unplugged from the network as it is, and a new one with an empty disk gets its node id. */
  | { readonly kind: 'replace'; readonly node: number }
  /** While broken, a reset that the keeper requests does not happen, and only the watchdog can reset the node. */
  | { readonly kind: 'reset-broken'; readonly node: number; readonly broken: boolean }
  | { readonly kind: 'wall-clock'; readonly node: number; readonly byMs: number }
  /** SIGKILL. `restartMs` null: the agent is not restarted. */
  | { readonly kind: 'kill-agent'; readonly node: number; readonly restartMs: number | null }
  /** SIGTERM. */
  | { readonly kind: 'end-agent'; readonly node: number; readonly restartMs: number }
  /** `systemctl stop`: the agent leaves its resources running, and exits when that is safe. `restartMs` counts from now. */
  | { readonly kind: 'stop-service'; readonly node: number; readonly restartMs: number }
  | { readonly kind: 'start-agent'; readonly node: number }
  /** The current version is installed, and a running agent is restarted. */
  | { readonly kind: 'upgrade'; readonly node: number }
  /** SIGSTOP, which also stops the keeper thread. */
  | { readonly kind: 'stop-agent'; readonly node: number }
  | { readonly kind: 'continue-agent'; readonly node: number }
  /** The event loop stalls, and the keeper thread keeps running. */
  | { readonly kind: 'stall-agent'; readonly node: number; readonly whileMs: number }
  /** The keeper thread stalls between its next check of the lease and the pet. */
  | { readonly kind: 'stall-keeper'; readonly node: number; readonly whileMs: number }
  /** `how` null: the watchdog works again. */
  | { readonly kind: 'watchdog-fails'; readonly node: number; readonly how: WatchdogFault | null }
  /** The agent restarts with another fence bound. */
  | { readonly kind: 'bound'; readonly node: number; readonly fenceBoundMs: number; readonly restartMs: number }
  /** The corosync service of the node is stopped or started. */
  | { readonly kind: 'corosync'; readonly node: number; readonly runs: boolean }
  /** SIGSTOP. */
  | { readonly kind: 'stop-corosync'; readonly node: number }
  | { readonly kind: 'continue-corosync'; readonly node: number }
  | { readonly kind: 'restart-corosync'; readonly node: number; readonly downMs: number }
  | { readonly kind: 'quorum-options'; readonly node: number; readonly options: readonly string[] }
  /** A new corosync.conf, copied to all but some nodes. Lists nodes with their votes. */
  | {
      readonly kind: 'corosync-conf';
      readonly votes: Readonly<Record<number, number>>;
      readonly deviceVotes: number;
      readonly except: readonly number[];
      /** These nodes have another name in it. */
      readonly renamed?: readonly number[];
    }
  | { readonly kind: 'disk-hangs'; readonly node: number; readonly whileMs: number }
  | { readonly kind: 'disk-slow'; readonly node: number; readonly delayMs: number }
  | { readonly kind: 'disk-full'; readonly node: number; readonly full: boolean }
  /** `rate`: chance that a power loss during a write damages the store. */
  | { readonly kind: 'disk-torn'; readonly node: number; readonly rate: number }
  /** The store is damaged, and the agent restarts. */
  | { readonly kind: 'disk-lost'; readonly node: number; readonly restartMs: number }
  /** The node reboots with the store of another cluster; null: with none. */
  | { readonly kind: 'swap-store'; readonly node: number; readonly foreign: ForeignStore | null }
  /** The state of its agent changes without a command. */
  | { readonly kind: 'diverge'; readonly node: number }
  /** A part of these agents throws. Null: all their bugs are gone. */
  | { readonly kind: 'bug'; readonly nodes: readonly number[]; readonly bug: PlantedBug | Trap | null }
  /** On all nodes, applying the last entry of this type throws, once an agent replays it. */
  | { readonly kind: 'bad-entry'; readonly type: Command['type'] }
  | { readonly kind: 'bad-message'; readonly by: number; readonly what: BadMessage }
  /** For the waits that take hours, this much time passes on all nodes. */
  | { readonly kind: 'age'; readonly byMs: number }
  /** A user reads everything that this node can tell, again and again, and makes a dry run of each change. */
  | { readonly kind: 'watch'; readonly on: number; readonly whileMs: number }
  /** The node on which quorum was forced loses power, and the operator lets the others continue their own log. */
  | { readonly kind: 'abandon-force'; readonly node: number }
  /** The nodes get a heartbeat disk, or lose it. */
  | { readonly kind: 'share-disk'; readonly shared: boolean }
  /** How the heartbeat disk behaves on one node. */
  | { readonly kind: 'pulse-disk'; readonly node: number; readonly how: keyof typeof diskBehaviours }
  /** The nodes get BMCs, which the cluster uses at once, or lose them. */
  | { readonly kind: 'give-bmcs'; readonly given: boolean }
  /** How the BMC of a node behaves. */
  | { readonly kind: 'bmc'; readonly node: number; readonly how: keyof typeof bmcBehaviours }
  /** A user validates the fence devices of a node. Level 1 has the one that lies; the default is 2. */
  | { readonly kind: 'test-bmc'; readonly node: number; readonly level?: number }
  /** The state of the VM storage, as seen from this node. */
  | { readonly kind: 'storage'; readonly node: number; readonly name: StorageName; readonly how: StorageState }
  /** The uplink of the bridge to which this node's VMs are connected. */
  | { readonly kind: 'uplink'; readonly node: number; readonly how: UplinkState }
  | { readonly kind: 'drbd'; readonly node: number; readonly what: DrbdFault }
  /** `isRebooting`: a user has shut it down, which is no failure. */
  | { readonly kind: 'resource-dies'; readonly sid: string; readonly isRebooting?: true }
  /** It crashes, and its supervisor has restarted it before anyone looks. */
  | { readonly kind: 'supervised-crash'; readonly sid: string; readonly count: number }
  /** It stays active, and is not ready for this long, which each later start takes too. */
  | { readonly kind: 'guest-reboots'; readonly sid: string; readonly forMs: number }
  /** Parts of a resource that runs nowhere are left on the node, until it is stopped there. */
  | { readonly kind: 'left-over'; readonly on: number; readonly sid: string }
  /** The resource fails if it runs on this node, and cannot be stopped there until a reset or a clean-up. */
  | { readonly kind: 'resource-sticks'; readonly node: number; readonly sid: string }
  /** An operator kills what is left of such a resource. */
  | { readonly kind: 'clean-up'; readonly node: number; readonly sid: string }
  /** The node runs this many guests that Holdfast does not manage, also after a reboot. */
  | { readonly kind: 'unmanaged-guests'; readonly node: number; readonly count: number }
  /**
   * A user starts the resource there manually, or moves it there. Happens only while it is ignored, or should not run.
   */
  | { readonly kind: 'by-hand'; readonly node: number; readonly sid: string }
  /** A user starts the resource there although Holdfast runs it on another node. */
  | { readonly kind: 'second-copy'; readonly on: number; readonly sid: string }
  /** A package is installed on these nodes, and starts its service on each. Happens only before the resource is added. */
  | { readonly kind: 'installed'; readonly on: readonly number[]; readonly sid: string }
  /** A user migrates the VM there with `virsh`. Null: it is off, and libvirt does not know why. */
  | { readonly kind: 'vanish'; readonly on: number | null; readonly sid: string }
  /** The resource uses this many cores, and this share of its configured memory. */
  | { readonly kind: 'load'; readonly sid: string; readonly cpus: number; readonly memoryShare: number }
  /** What the node finds behind the path of the VM's disk. */
  | { readonly kind: 'disk-location'; readonly on: number; readonly sid: string; readonly place: DiskPlace }
  /** The resource that is about to be added under this name is a service, whose data shows only while it runs. */
  | ({ readonly kind: 'service'; readonly sid: string } & ServiceHabits)
  /** The node differs from the others in this, or with null in nothing. */
  | { readonly kind: 'node-differs'; readonly on: number; readonly sid: string; readonly what: DifferenceKind | null }
  /** A user edits the VM's definition on the node that runs it. */
  | { readonly kind: 'edit-definition'; readonly sid: string; readonly isTooLong: boolean }
  /** The node has a new state of the VM's TPM, whether or not the VM runs there. Empty: it is too large to store. */
  | { readonly kind: 'tpm'; readonly on: number; readonly sid: string; readonly data: string }
  | {
      readonly kind: 'resource-behaves';
      readonly sid: string;
      readonly how: ResourceFaultKind;
      /** Chance that an operation is affected. */
      readonly rate: number;
      readonly seed: number;
    }
  | { readonly kind: 'device'; readonly up: boolean }
  | { readonly kind: 'device-reach'; readonly node: number; readonly works: boolean }
  /** A user asks the agent of a node for a change. */
  | { readonly kind: 'ask'; readonly node: number; readonly command: Command }
  /** The same as a request to the status socket, which the agent checks and turns into a command. */
  | {
      readonly kind: 'request';
      readonly node: number;
      readonly path: ChangePath;
      readonly name: string;
      readonly body: object;
    }
  /** A user exports the configuration, renames a resource in it, and applies it with `--prune`. */
  | { readonly kind: 'apply'; readonly node: number; readonly sid: string; readonly renamed: string }
  /**
   * The resource can neither start on the node nor migrate to it, as if a device were missing there. `isReported`: the
   * node's preflight check finds that.
   */
  | { readonly kind: 'unfit'; readonly node: number; readonly sid: string; readonly isReported: boolean }
  /** The resource cannot leave the node on which it runs for this long, as during a backup. `isLasting`: as with a local ISO. */
  | {
      readonly kind: 'migration-blocker';
      readonly node: number;
      readonly sid: string;
      readonly isLasting: boolean;
      /** A requested migration waits for it, and does not fail. */
      readonly isJob?: true;
      readonly whileMs: number;
    }
  /** What a hook of a rolling reboot does on the node from now on. An upgrade restarts the agent. */
  | {
      readonly kind: 'reboot-hook';
      readonly node: number;
      readonly hook: HookRun['hook'];
      readonly how: 'works' | 'fails' | 'restarts-agent';
      readonly tookMs: number;
    }
  /** What the node's ok-to-stop hook answers, if it has one. */
  | { readonly kind: 'ok-to-stop'; readonly node: number; readonly agrees: boolean }
  /** A user confirms that a node is off. Happens only if that is true. */
  | { readonly kind: 'confirm-off'; readonly node: number; readonly by: number }
  /** An operator forces quorum on this node, if the unreachable ones are really off. */
  | { readonly kind: 'force-quorum'; readonly node: number }
  /**
   * Nodes shut down cleanly, all at once, and are off for `offMs`. Null: the shutdown is cancelled, and only the agents
   * restart.
   */
  | {
      readonly kind: 'shutdown';
      readonly nodes: readonly number[];
      readonly how: 'reboot' | 'poweroff';
      readonly offMs: number | null;
    };

/**
 * Faults of a resource's operations.
 * - `half`: an operation reports failure although it worked.
 * - `hangs`: an operation times out and leaves a process that cannot be killed, so no other begins until a reset.
 * - `lies`: an operation reports the wrong outcome.
 * - `cannot-start`: only starts fail.
 * - `no-storage`: no node can start it, because its storage is missing.
 * - `one-node`: only one node can start it, because it alone has a device.
 * - `cannot-ask`: its node lacks a program, and can neither probe nor stop it.
 * - `cannot-begin`: no operation begins, for lack of file descriptors.
 * - `cannot-stop`: a node that has failed to stop it cannot stop it until it is reset.
 * - `killed`: a stop kills it while its disks do not answer, so that its last writes land late.
 * - `locked`: a start has to wait for the lock on its disk.
 */
export type ResourceFaultKind =
  | 'well'
  | 'cannot-start'
  | 'fails'
  | 'half'
  | 'slow'
  | 'hangs'
  | 'lies'
  | 'no-storage'
  | 'one-node'
  | 'cannot-ask'
  | 'cannot-begin'
  | 'cannot-stop'
  | 'killed'
  | 'locked';

/** Steps of the protocol at which a fault can strike: a message or a log entry is sent, or a BMC accepts a power-off. */
export const protocolSteps = [
  'start-view',
  'assignment',
  'node-released',
  'node-fenced',
  'node-power',
  'power-command',
] as const;
export type ProtocolStep = (typeof protocolSteps)[number];

export interface TimedFault {
  readonly atMs: number;
  readonly fault: Fault;
  /** From `atMs` on, the fault waits for this step. */
  readonly trigger?: { readonly step: ProtocolStep | Mark; readonly delayMs: number };
}

export function nodesIn(fault: Fault): readonly number[] {
  return [
    'node' in fault ? fault.node : [],
    'nodes' in fault ? fault.nodes : [],
    'from' in fault ? [fault.from, fault.to] : [],
    'groups' in fault ? fault.groups.flat() : [],
    'by' in fault ? fault.by : [],
    'on' in fault ? (fault.on ?? []) : [],
  ].flat();
}

export const diskBehaviours = {
  works: null,
  fails: { fails: true },
  hangs: { hangs: true },
  /** Longer than a node survives without the network. */
  slow: { writeMs: 12_000 },
  torn: { tornRate: 0.3 },
} as const satisfies Readonly<Record<string, Partial<DiskBehaviour> | null>>;
export const bmcBehaviours = {
  works: null,
  silent: { silent: true },
  refuses: { refuses: true },
  slow: { lagMs: 4_000 },
  'very-slow': { lagMs: 30_000 },
  'shared-nic': { linkOutageMs: 25_000 },
} as const satisfies Readonly<Record<string, Partial<BmcBehaviour> | null>>;

/** The name that `corosync-conf` gives to a node that it renames. */
export function newNameOf(name: string): string {
  return `${name}-new`;
}

/** The options of a simulated cluster, and what it reports to its observer. Durations are milliseconds. */

import type { AgentPorts } from '../../agent/ports.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import type { Entry, Message } from '../../core/protocol/messages.js';
import type { ApplyResult, FencingProof } from '../../core/state/cluster-state.js';
import type { Clock } from '../../ports/clock.js';
import type { Violation } from '../invariants/invariants.js';
import type { DrbdOptions } from './drbd.js';
import type { SimPowerOff } from './fence-devices/bmcs.js';
import type { Capacity } from './load-meter.js';
import type { CorosyncConf } from './network/corosync.js';
import type { OperationCall } from './resource-faults.js';
import type { ResourceBehaviour } from './resources.js';
import type { Range } from './time.js';

export interface WorldOptions {
  readonly seed: number;
  readonly nodes: readonly SimNodeOptions[];
  /** Default: no resource is on DRBD. */
  readonly drbd?: DrbdOptions | undefined;
  /** Returns ports that replace the simulated ones, or add to them. Called for each agent that starts. */
  readonly portsOf?: (process: AgentProcess) => Partial<AgentPorts>;
  /** Default 60 000. */
  readonly fenceBoundMs?: number;
  /** Default 1 000. */
  readonly tokenMs?: number;
  /** Default 1 200. */
  readonly consensusMs?: number;
  /** The record that every node has stored at the beginning. Absent: the stores are empty. */
  readonly initial?: DurableRecord;
  readonly quorumOptions?: readonly string[];
  /** Votes of the quorum device. Default 0: there is none. */
  readonly deviceVotes?: number;
  /** Timeouts of the quorum device. Default 1 000 each. */
  readonly deviceTimeoutMs?: number;
  readonly deviceSyncTimeoutMs?: number;
  /** Time that the quorum device needs to decide. Default 50 to 500. */
  readonly deviceDecideMs?: Range;
  /** Time from power-on to the start of the agent. Corosync starts at some moment in between. Default 500 to 1 500. */
  readonly bootMs?: Range;
  /** How long a node stays off after a reset. Null, the default: until `powerOn`. */
  readonly offAfterResetMs?: Range | null;
  /** Time until a failed agent is restarted. Default 1 000 to 2 000. Null: never. */
  readonly restartAgentMs?: Range | null;
  /** Duration of a save. Default 1 to 30. */
  readonly saveMs?: Range;
  /** How each resource behaves until `setBehaviour` says otherwise. */
  readonly resources?: (sid: string) => Partial<ResourceBehaviour>;
  readonly network?: Partial<NetworkOptions>;
  /** The nodes share a heartbeat disk. Default false. */
  readonly hasPulseDisk?: boolean;
  /** The agents monitor VM storage and networks. Default false, which saves a tenth of the time. */
  readonly monitorsHealth?: boolean;
  /** The drivers have preflight checks. Default false. */
  readonly hasChecks?: boolean;
  /** The driver for VMs follows edits of their definitions. Default false. */
  readonly hasEdits?: boolean;
  readonly codec?: Partial<{
    /** One message in this many is really encoded. Default 64. */
    readonly wireEvery: number;
    /** Freezes the messages that agents share, so that an agent that changes one fails. Slow. */
    readonly freeze: boolean;
  }>;
  readonly log?: (line: LogLine) => void;
  readonly observer?: WorldObserver;
}

/** The process of one agent, for ports that a test supplies. */
export interface AgentProcess {
  readonly nodeId: number;
  readonly bootId: string;
  readonly isAlive: () => boolean;
  /** Runs a callback in the agent's event loop, if the agent is still alive. */
  readonly deliver: (run: () => void) => void;
}

export interface SimNodeOptions {
  readonly nodeId: number;
  readonly name: string;
  /** The protocol version of its agent. Default: the current one. */
  readonly protocol?: number;
  /** The length at which its agent compacts the log. Default: as in production. */
  readonly entriesKept?: number;
  /** How long it is off in a rolling reboot. Default: 5 s. */
  readonly rebootMs?: number;
  /** It has an ok-to-stop hook. */
  readonly hasOkToStop?: boolean;
  /** Its first boot runs an old kernel. */
  readonly needsReboot?: boolean;
  /** Default 1. */
  readonly votes?: number;
  /** The watchdog resets the node after this many timeouts without a pet. Default 1. */
  readonly kappa?: number;
  /** The kappa that is reported to the agent. Default: the true one. */
  readonly isKappaLogged?: number;
  /** Default 1. */
  readonly minTimeoutS?: number;
  /** Default 0: there is no limit. */
  readonly maxTimeoutS?: number;
  /** How much faster than true time the clock runs, in millionths. Default: random, from -500 to 500. */
  readonly clockPpm?: number;
  /** Default: that of the world. */
  readonly fenceBoundMs?: number;
  /** Default 24 cores and 128 GiB. */
  readonly load?: Capacity;
  readonly startsPoweredOff?: boolean;
  /** The node is off, and not in corosync.conf. */
  readonly isSpare?: boolean;
  readonly hasNoWatchdog?: boolean;
  /** corosync.conf lists it as a witness. It has no access to the heartbeat disk. */
  readonly isWitness?: boolean;
  /** Its agent knows that it runs in a VM. */
  readonly isVm?: boolean;
  /** Default: that of the world. */
  readonly saveMs?: Range;
  /** Called for each run of the agent, to keep its incidents. */
  readonly incidents?: (clock: Clock) => NonNullable<AgentPorts['incidents']>;
  /** The watchdog can never be stopped once it has been started. */
  readonly nowayout?: boolean;
  /** It uses the world's heartbeat disk only while the cluster option names one. */
  readonly followsDiskOption?: true;
  /** Its holdfast.conf has no fence bound. `fenceBoundMs` is then the longest that the cluster option will be. */
  readonly followsBoundOption?: true;
}

/** What a node gets from its world. */
export interface NodeDefaults {
  /** How many hosts had this node id before. Default 0. */
  readonly generation?: number;
  readonly fenceBoundMs: number;
  readonly conf: CorosyncConf;
  readonly record: DurableRecord | null;
}

/** How messages travel. May be changed while the world runs. */
export interface NetworkOptions {
  /** Time until a message has its place in the ring's order. Default 0.2 to 3. */
  readonly orderMs: Range;
  /** Time from there until a member delivers it. Default 0 to 0: all members at once, which is fast. */
  readonly skewMs: Range;
  /** Chance that a message is refused because the sender's queue is full. Default 0. */
  readonly lossRate: number;
  /** True: a firewall drops all pulses. Default false. */
  readonly blocksPulses: boolean;
}

export interface LogLine {
  readonly atMs: number;
  readonly nodeId: number;
  readonly node: string;
  readonly level: 'info' | 'warn' | 'error' | 'fatal';
  readonly text: string;
  readonly detail: object;
}

/** A resource has truly started or ended on a node. */
export interface TruthChange {
  readonly atMs: number;
  readonly sid: string;
  readonly node: string;
  readonly nodeId: number;
  readonly runs: boolean;
  readonly why: 'started' | 'stopped' | 'migrated' | 'died' | 'set';
}

export interface Reset {
  readonly atMs: number;
  readonly node: string;
  readonly nodeId: number;
  readonly bootId: string;
  readonly sincePetMs: number;
  /**
   * `watchdog` if the device did it by itself. Otherwise the reason that the keeper gave, `lease expired` for example.
   */
  readonly why: string;
  /** The resources that ran there. */
  readonly ran: readonly string[];
  /** The resources whose last stop in that boot has failed. */
  readonly unstopped: readonly string[];
  /** By resource, since when its driver has given no usable answer; minus infinity if its last stop has failed. */
  readonly stuckSinceMs?: ReadonlyMap<string, number>;
  /** The resource that the node has recorded as the reason for resetting itself; null if it has recorded none. */
  readonly forSid: string | null;
  /**
   * Present if the node has asked for the reset because of that resource: for how long it had been cleaned up by then,
   * and for how long unmanaged guests had been running. 0 if not at all.
   */
  readonly voluntary?: { readonly cleanMs: number; readonly guestsMs: number };
}

/** A `node-fenced` command was committed. */
export interface Declaration {
  readonly atMs: number;
  readonly nodeId: number;
  readonly bootId: string;
  readonly index: number;
  readonly proof: FencingProof;
}

export interface BegunOperation extends Pick<OperationCall, 'nodeId' | 'sid' | 'operation'> {
  /** A stop is forced after this time. Infinity or absent: the driver's default. */
  readonly limitMs?: number;
}

/** In a rolling reboot, an agent has asked its host to reboot, or the host's after-run hooks have succeeded. */
export interface RebootEvent {
  readonly nodeId: number;
  readonly bootId: string;
  readonly what: 'reboot' | 'cleaned';
}

/** Called at the moment of each event. An observer that wants to change the world has to use `World.after(0, ...)`. */
export interface WorldObserver {
  truth?(change: TruthChange): void;
  operation?(begun: BegunOperation): void;
  reset?(reset: Reset): void;
  rollingReboot?(event: RebootEvent): void;
  shot?(shot: SimPowerOff): void;
  /** A BMC has accepted a command to power on a node that is off. */
  poweredOn?(command: SimPowerOff): void;
  /** Called when the first agent commits an entry. `result` is that of applying the entry to the true state. */
  committed?(entry: Entry, result: ApplyResult): void;
  declared?(declaration: Declaration): void;
  violation?(violation: Violation): void;
  /** An agent sends a message. */
  sent?(message: Message): void;
}

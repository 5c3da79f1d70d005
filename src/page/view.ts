/** The data that the page shows. It is plain, so that the simulator can send it from another thread. */

import type { RuleReport, ShownResource } from '../control/control.js';
import type { Explanation } from '../core/explain/explanation.js';
import type { Group } from '../core/state/cluster-state.js';
import type { ServiceState } from '../core/state/service-states.js';
import type { ClusterOptions } from '../core/state/settings.js';
import type { FenceDeviceStatus, IsolationStatus, LossReport, StatusReport, Warning } from '../status/report.js';
import type { Task } from '../status/tasks.js';
import type { ClusterVerdict } from '../status/verdicts/cluster.js';
import type { PowerOffAnswer } from '../status/verdicts/power-off.js';

/** Entries of the log that the page keeps. */
export const mostEntries = 500;
/** Healthy nodes miss some renewals while corosync forms a new ring, so a shorter delay is not shown. */
export const lateMs = 4_000;

/** What one agent says about the cluster, as the command line would print it. */
export interface Account {
  readonly cluster: string | null;
  /** The node of that agent. */
  readonly local: string | null;
  readonly verdict: ClusterVerdict;
  /** Must always be shown. */
  readonly warnings: readonly Warning[];
  /** Their number. */
  readonly mutedWarnings: number;
  /** Unacknowledged failures, oldest first. The simulator has none. */
  readonly incidents: StatusReport['incidents'];
  /** Their times are those of the page's clock. */
  readonly tasks: readonly Task[];
  readonly rules: readonly RuleReport[];
  readonly groups: readonly Group[];
  readonly fenceDevices: readonly FenceDeviceStatus[];
  /** The forecasts for the lost nodes and the selected one, as far as they have arrived. */
  readonly losses: readonly LossReport[];
}

/** What the user has selected, and the page therefore asks about. */
export interface Subject {
  readonly sid: string | null;
  readonly node: string | null;
}

/** Times are milliseconds since the page's clock began. That of a live cluster began in 1970. */
export interface View extends Account {
  /**
   * A live cluster is seen through one of its agents, which does not know everything. The page cannot break anything
   * there.
   */
  readonly isLive: boolean;
  readonly nowMs: number;
  /** Null while the view is current. Otherwise the agent no longer answers, and everything here is stale. */
  readonly silence: Silence | null;
  /** The user is root or in the admin group. */
  readonly isAdmin: boolean;
  /** The name of the leader; null if there is none. */
  readonly leader: string | null;
  /** The whole cluster is shutting down, is shut down or is starting, so a node that is off has not failed. */
  readonly isShutDown?: boolean;
  readonly votes: { readonly present: number; readonly expected: number };
  readonly nodes: readonly NodeView[];
  readonly services: readonly ServiceView[];
  /** Null in a live cluster, which cannot be broken here. */
  readonly shared: { readonly network: boolean; readonly pulseDisk: boolean; readonly bmcs: boolean } | null;
  /** In the order in which they began. */
  readonly spans: readonly Span[];
  /** In the order in which they happened. */
  readonly marks: readonly Mark[];
  readonly starts: readonly Start[];
  readonly log: readonly LogEntry[];
  readonly options: ClusterOptions;
  /** The nodes are hosts of Proxmox VE, where some settings have other defaults. */
  readonly isProxmox?: boolean;
  /** The types of resources that can be added. */
  readonly types: readonly string[];
  readonly story: Story;
  /** The explanation for the resource that the page asked about. */
  readonly explanation: Explanation | null;
  /** The settings of that resource. */
  readonly configuration: ShownResource | null;
}

export interface Silence {
  readonly ageMs: number;
  /** The reason, with its remedy. */
  readonly why: string;
}

/**
 * A node's life as the others have to see it. `held`: its lease is renewed. `apart`: it is, but only over the heartbeat
 * disk. `ending`: it is not, and the node stops its resources or self-fences before it expires. `lost`: the node is
 * off, or in a live cluster unreachable, but the others cannot be sure yet that it runs nothing. `proved`: they can.
 * `idle`: it has no lease, because it runs nothing.
 */
export type Phase = 'idle' | 'held' | 'apart' | 'ending' | 'lost' | 'proved';

/**
 * What a node's fence devices are doing. `soon`: they power it off if it stays silent for a few seconds. `off`: they
 * are powering it off. `fails`: they should, but do not answer. `on`: they are powering it on again.
 */
export type PowerPhase = 'soon' | 'off' | 'fails' | 'on';

/** The parts of a node that can be broken. */
export type Part = 'power' | 'network' | 'corosync' | 'agent' | 'watchdog' | 'disk';

export interface NodeView {
  readonly nodeId: number;
  readonly name: string;
  /** In words, such as `Online, leader`. */
  readonly state: string;
  /** In a live cluster: the manager does not hear it, and has not fenced it yet. */
  readonly isUnreachable?: boolean;
  readonly phase: Phase;
  readonly lease: { readonly leftMs: number; readonly lengthMs: number } | null;
  /** Milliseconds until its resources may fail over; null if they need not, or if that is unknown. */
  readonly takeoverInMs: number | null;
  /** Null in a live cluster, which cannot be broken here. */
  readonly works: Readonly<Record<Part, boolean>> | null;
  /** Null if there is none, and in a live cluster. */
  readonly pulseDisk: 'works' | 'fails' | 'hangs' | null;
  /** Its fence device. Null if there is none, and in a live cluster. */
  readonly bmc: 'works' | 'silent' | null;
  readonly switching: PowerPhase | null;
  /** In a live cluster, this is inferred for the other nodes. */
  readonly cutOff: IsolationStatus | null;
  readonly maintenance: boolean;
  /** The resources that cannot leave the node, although it is being evacuated. The reason is a clause. */
  readonly staying: readonly { readonly sid: string; readonly reason: string }[];
  /** It is a member, but nothing would reset it if it were lost. */
  readonly isExposed: boolean;
  /** No watchdog resets it if it is lost, so its resources cannot start elsewhere. */
  readonly isUnprotected: boolean;
  /** It is a VM that was paused or saved. */
  readonly isSuspended?: boolean;
  /** It has stopped its own corosync, because of bad links. */
  readonly hasLeft: boolean;
  /** Null unless it is in maintenance. */
  readonly powerOff: PowerOffView | null;
  readonly details: readonly NodeDetail[];
  /** The links to the other nodes, each direction separately. */
  readonly links: readonly {
    readonly to: string;
    readonly toId: number;
    readonly sends: boolean;
    readonly receives: boolean;
  }[];
}

export interface PowerOffView extends PowerOffAnswer {
  readonly hasOtherGuests: boolean;
  /** The other nodes in maintenance that must not go down with it. */
  readonly needed: readonly string[];
  /** The resources whose writes would pause for long. */
  readonly frozen: readonly string[];
}

/** Something that protects a node, or that it depends on. */
export interface NodeDetail {
  readonly title: string;
  readonly lines: readonly {
    readonly text: string;
    readonly tone: 'good' | 'plain' | 'notable' | 'bad';
    /** How much of it is in use, from 0 to 1. */
    readonly share?: number;
  }[];
}

export interface ServiceView {
  readonly sid: string;
  readonly state: ServiceState;
  readonly requested: string;
  /** The node that it is assigned to. */
  readonly node: string | null;
  /** The node on which it runs, or may still run. */
  readonly runsOn: string | null;
  /** The node that is starting it, or to which it is being moved. */
  readonly arrivesOn: string | null;
  /** It should be running, and is not known to be. */
  readonly isMissing: boolean;
  /** The node to which it moves, or is about to. */
  readonly target: string | null;
  /** Why it is not being started yet, as a clause. */
  readonly waitsFor?: string | undefined;
  /** Adds to the state, for instance why it failed. */
  readonly detail: string | null;
  readonly group: string | null;
  /** Empty if it has none, as is the comment. */
  readonly title: string;
  readonly comment: string;
  /** The user has made it unable to start. */
  readonly isBroken: boolean;
}

export interface Span {
  readonly nodeId: number;
  readonly phase: Exclude<Phase, 'idle'>;
  readonly fromMs: number;
  /** Null: it has not ended. */
  readonly toMs: number | null;
  /** The event that it began with, in a few words; empty if it needs none. */
  readonly cause: string;
}

/** A span whose end is still to come. */
export type OpenSpan = Omit<Span, 'toMs'> & { toMs: number | null };

/** An event in the middle of a span. */
export interface Mark {
  readonly nodeId: number;
  readonly atMs: number;
  readonly text: string;
}

/** A resource has started on a node, after its previous node was lost. */
export interface Start {
  readonly sid: string;
  readonly atMs: number;
  readonly nodeId: number;
  /** The lost node, and when it was proved to run nothing. */
  readonly fromId: number;
  readonly provedMs: number;
}

export interface LogEntry {
  /** Increases by one with each entry. */
  readonly number: number;
  readonly atMs: number;
  readonly level: 'info' | 'warn' | 'error';
  /** Null: the cluster. */
  readonly node: string | null;
  readonly sid: string | null;
  readonly text: string;
}

/** True if the resource is on the card of that node. A node with an empty card holds no resource. */
export function isOn({ runsOn, arrivesOn }: ServiceView, node: string): boolean {
  return runsOn === node || arrivesOn === node;
}

/** A sentence that says what is happening in the cluster and what comes next. */
export interface Story {
  readonly headline: string;
  /** The reason; empty if there is nothing to add. */
  readonly more: string;
  /** An action that the page offers. `lead` comes before it. */
  readonly offer: Offer | null;
}

export type Offer = { readonly lead: string; readonly text: string } & (
  | /** It breaks or repairs this part of the node. */ { readonly part: Part; readonly nodeId: number }
  /** It repairs the links between all nodes. */
  | { readonly part: 'switch' }
);

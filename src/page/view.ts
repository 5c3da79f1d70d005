/** The data that the page shows. It is plain, so that the simulator can send it from another thread. */

import type { ShownResource } from '../control/control.js';
import type { Explanation } from '../core/explain/explanation.js';
import type { ServiceState } from '../core/state/service-states.js';
import type { IsolationStatus, StatusReport, Warning } from '../status/report.js';

/** Entries of the log that the page keeps. */
export const mostEntries = 500;
/** Healthy nodes miss some renewals while corosync forms a new ring. So nothing is shown for so long. */
export const lateMs = 4_000;

/** Times are milliseconds since the page's clock began. That of a live cluster began in 1970. */
export interface View {
  /** A live cluster is seen by one of its agents, which does not know everything. The page can break nothing there. */
  readonly isLive: boolean;
  readonly nowMs: number;
  /** Null while the view is of the present. Otherwise, nobody answers any more, and everything here is old. */
  readonly silence: Silence | null;
  /** Failures that nobody has acknowledged yet, oldest first. The simulator has none. */
  readonly incidents: StatusReport['incidents'];
  /** The name of the node that leads; null if there is none. */
  readonly leader: string | null;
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
  /** Must always be shown. The simulator has none. */
  readonly warnings: readonly Warning[];
  readonly rules: readonly { readonly id: string; readonly text: string }[];
  readonly groups: readonly { readonly name: string; readonly text: string }[];
  readonly shutdownPolicy: string;
  /** The types of resources that can be added. */
  readonly types: readonly string[];
  readonly story: Story;
  /** Answers the page's question about a service. */
  readonly explanation: Explanation | null;
  /** The settings of that service. */
  readonly configuration: ShownResource | null;
}

export interface Silence {
  readonly ageMs: number;
  /** The reason, with its remedy. */
  readonly why: string;
}

/**
 * A node's life as the others have to see it. `held`: its lease is renewed. `apart`: it is, but only over the pulse disk.
 * `ending`: it is not, and the node stops its services or resets itself before it is over. `lost`: the node is off, or in a live cluster out of reach, but the others cannot be sure yet that it runs
 * nothing. `proved`: they can. `idle`: it has no lease, because it runs nothing.
 */
export type Phase = 'idle' | 'held' | 'apart' | 'ending' | 'lost' | 'proved';

/**
 * The work of a node's fence devices on its machine. `soon`: they switch it off if nobody hears it for some seconds. `off`: they
 * switch it off now. `fails`: they should, and do not answer. `on`: they switch it on again.
 */
export type PowerPhase = 'soon' | 'off' | 'fails' | 'on';

/** The parts of a node that can be broken. */
export type Part = 'power' | 'network' | 'corosync' | 'agent' | 'watchdog' | 'disk';

export interface NodeView {
  readonly nodeId: number;
  readonly name: string;
  /** In words, such as `Online, leads`. */
  readonly state: string;
  /** In a live cluster: the manager does not hear it, and has not fenced it yet. */
  readonly isUnreachable?: boolean;
  readonly phase: Phase;
  readonly lease: { readonly leftMs: number; readonly lengthMs: number } | null;
  /** Milliseconds until the others may take over its services; null if they need not, or cannot tell. */
  readonly takeoverInMs: number | null;
  /** Null in a live cluster, which cannot be broken here. */
  readonly works: Readonly<Record<Part, boolean>> | null;
  /** Null if there is none, and in a live cluster. */
  readonly pulseDisk: 'works' | 'fails' | 'hangs' | null;
  /** Its fence device. Null if there is none, and in a live cluster. */
  readonly bmc: 'works' | 'silent' | null;
  readonly switching: PowerPhase | null;
  /** In a live cluster, only its own agent knows this of a node. */
  readonly cutOff: IsolationStatus | null;
  readonly maintenance: boolean;
  /** The services that cannot leave the node, although it is to become empty. The reason is a clause. */
  readonly staying: readonly { readonly sid: string; readonly reason: string }[];
  /** It is here, and nothing would reset it if it were lost. */
  readonly isExposed: boolean;
  /** No watchdog resets it if it is lost, so its services cannot start elsewhere. */
  readonly isUnprotected: boolean;
  /** It has stopped its own corosync, because of bad links. */
  readonly hasLeft: boolean;
  /** The links to the other nodes, each direction by itself. */
  readonly links: readonly {
    readonly to: string;
    readonly toId: number;
    readonly sends: boolean;
    readonly receives: boolean;
  }[];
}

export interface ServiceView {
  readonly sid: string;
  readonly state: ServiceState;
  readonly requested: string;
  /** The node that it is assigned to. */
  readonly node: string | null;
  /** The node on which it truly runs. */
  readonly runsOn: string | null;
  /** The node to which it moves, or is about to. */
  readonly target: string | null;
  /** Why it is not being started yet, as a clause. */
  readonly waitsFor?: string | undefined;
  /** Adds to the state, for instance why it failed. */
  readonly detail: string | null;
  readonly group: string | null;
  /** The person at the page has made it unable to start. */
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

/** A service has started on a node, after the node that had it was lost. */
export interface Start {
  readonly sid: string;
  readonly atMs: number;
  readonly nodeId: number;
  /** The lost node, and when it was proved to run nothing. */
  readonly fromId: number;
  readonly provedMs: number;
}

export interface LogEntry {
  /** Grows by one with each entry. */
  readonly number: number;
  readonly atMs: number;
  readonly level: 'info' | 'warn' | 'error';
  /** Null: the cluster. */
  readonly node: string | null;
  readonly sid: string | null;
  readonly text: string;
}

/** A service that should run, and does not, is missing. */
export function isMissing({ requested, runsOn, state }: ServiceView): boolean {
  return requested === 'started' && (runsOn === null || state === 'error');
}

/** A sentence that says what happens in the cluster and what comes next. */
export interface Story {
  readonly headline: string;
  /** The reason; empty if there is nothing to add. */
  readonly more: string;
  /** An action that the page offers. `lead` comes before it. */
  readonly offer: Offer | null;
}

export type Offer = { readonly lead: string; readonly text: string } & (
  | /** It breaks or mends this part of the node. */ { readonly part: Part; readonly nodeId: number }
  /** It mends the links between all nodes. */
  | { readonly part: 'switch' }
);

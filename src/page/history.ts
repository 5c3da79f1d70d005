/** What has happened to each node, for the timeline and the log. It is plain, so that the simulator can send it from its thread. */

import type { IsolationStatus } from '../status/report.js';

/** Entries of the log that the page keeps. */
export const mostEntries = 500;
/** Healthy nodes miss some renewals while corosync forms a new ring, so a shorter delay is not shown. */
export const lateMs = 4_000;

/** Times are milliseconds since the page's clock began. That of a live cluster began in 1970. */
export interface History {
  /** A live cluster is seen through one of its agents, which does not know whether a lost node still runs. */
  readonly isLive: boolean;
  readonly nowMs: number;
  readonly nodes: readonly NodeView[];
  /** In the order in which they began. */
  readonly spans: readonly Span[];
  /** In the order in which they happened. */
  readonly marks: readonly Mark[];
  readonly starts: readonly Start[];
  readonly log: readonly LogEntry[];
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

export interface NodeView {
  readonly nodeId: number;
  readonly name: string;
  /** In words, such as `Online`. */
  readonly state: string;
  readonly phase: Phase;
  readonly lease: { readonly leftMs: number; readonly lengthMs: number } | null;
  /** Milliseconds until its resources may fail over; null if they need not, or if that is unknown. */
  readonly takeoverInMs: number | null;
  readonly switching: PowerPhase | null;
  /** In a live cluster, this is inferred for the other nodes. */
  readonly cutOff: IsolationStatus | null;
  /** The number of those that run or may run there. */
  readonly resources: number;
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

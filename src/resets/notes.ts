/**
 * The notes that the agent leaves on disk while it runs: that it is alive, and what is about to reset the node. After a
 * reset they are the main evidence for its cause. All instants are wall-clock milliseconds.
 */

import { z } from 'zod';
import { isQuorate, silentAfterMs } from '../core/log/membership.js';
import { sidPattern } from '../core/names.js';
import { mayBeReset } from '../core/node/fenced-boot.js';
import type { ClusterPart, LocalNode, SelfReset } from '../core/node/local-node.js';
import { recentResets } from '../core/node/shutdown/earlier-resets.js';
import { configuredBoundMs } from '../core/node/times.js';
import { limits } from '../core/state/cluster-state.js';
import { isQuorum, nodeName } from '../core/state/electorate.js';
import { list, plural } from '../core/text.js';
import { pollEvery } from '../host/os/polling.js';
import type { KeeperState } from '../ports/watchdog.js';
import { instantSchema, oneLine } from './report.js';

const faultSchema = z
  .object({
    /** The cause to report if the node is reset. */
    cause: z.enum(['self-fenced', 'watchdog-fired']),
    /** A clause in the past tense, to follow "because". */
    reason: z.string(),
    sinceMs: instantSchema,
    /** When the watchdog gets its last pet, unless the fault clears. */
    dueMs: instantSchema,
  })
  .readonly();

/** A fault that ends in a reset of this node unless it clears. */
export type Fault = z.infer<typeof faultSchema>;

const selfResetSchema = z.object({ sid: z.string().regex(sidPattern), atMs: instantSchema }).readonly();

export const notesSchema = z
  .object({
    bootId: z.string().min(1),
    /** When the notes were taken. */
    aliveMs: instantSchema,
    /** A watchdog was counting down, petted or not. */
    armed: z.boolean(),
    /** It could not be stopped, and was petted without a lease because nothing ran here. */
    parked: z.boolean(),
    /** The node is reset within this time, in milliseconds, once its agent stops working. */
    fenceBoundMs: z.int().min(0),
    trouble: faultSchema.nullable(),
    /** Earlier resets for resources that could not be stopped. Notes of commit 380e5c8 lack them. */
    selfResets: z.array(selfResetSchema).max(limits.selfResetsKept).catch([]),
    /** The next such reset. It has not happened if the node is still in the same boot. */
    dueReset: selfResetSchema.nullable().catch(null),
    /** Set if the agent exited cleanly: on its own, or because the node was shutting down. */
    ended: z.enum(['agent', 'reboot', 'poweroff']).nullable(),
  })
  .readonly();

export type BootNotes = z.infer<typeof notesSchema>;

/** The time between two notes while all is well, in milliseconds. It is long enough not to wear out a disk. */
export const notesIntervalMs = 30_000;
/** The same while a reset is due. That never lasts long. */
const faultyIntervalMs = 2_000;
/** How often the agent is polled. Changes are written immediately. */
const pollIntervalMs = 1_000;
/** Corosync has stopped delivering if this node has not received its own heartbeats for this long. */
const silentMs = 2_500;

/** The part of `Agent` that the notes are about. */
export interface NotedAgent {
  readonly node: LocalNode;
  /** To corosync. */
  readonly connected: boolean;
  readonly failed: Error | null;
}

/** The part of the keeper's statistics that the notes are about. */
export interface NotedKeeper {
  readonly state: KeeperState;
  /** Name of the errno of the last pet that failed. */
  readonly petError: string | null;
}

export interface NotesOptions {
  readonly agent: NotedAgent;
  /** Null if this node has no watchdog. */
  readonly keeper: () => NotedKeeper | null;
  /** The fault recorded by an earlier agent of this boot, or null. */
  readonly earlierTrouble: Fault | null;
  readonly save: (notes: BootNotes) => Promise<void>;
  readonly clock: { bootMs(): number; wallMs(): number };
  readonly log: { warn(detail: object, text: string): void };
}

/**
 * Keeps the notes of this boot up to date. It writes one file at a time in the background, and nothing waits for it, so
 * a hung disk delays no heartbeat.
 */
export class NotesWriter {
  readonly #options: NotesOptions;
  #endPolling: (() => void) | undefined;
  /** The notes last handed to the disk. */
  #latest: BootNotes | null = null;
  #unsaved: BootNotes | null = null;
  #writing: Promise<void> | null = null;
  #problem: string | null = null;
  /** The nodes whose silent agents have kept the lease with this deadline from being renewed. */
  #silence: { readonly deadlineMs: number; readonly names: readonly string[] } | null = null;

  constructor(options: NotesOptions) {
    this.#options = options;
  }

  start(): void {
    this.look();
    this.#endPolling = pollEvery(pollIntervalMs, () => this.look());
  }

  /** Writes what has changed. Call it as soon as the lease begins to run out. */
  look(): void {
    try {
      const notes = this.#take();
      if (this.#latest === null || isWorthWriting(notes, this.#latest)) this.#write(notes);
    } catch (error) {
      // A bug in the notes must not crash the agent.
      this.#warn(error);
    }
  }

  /**
   * Writes the last notes, after the agent has stopped cleanly.
   * @param kind what happens to the node; null if only the agent knows
   */
  async end(kind: 'reboot' | 'poweroff' | null): Promise<void> {
    this.#endPolling?.();
    const known = kind ?? this.#options.agent.node.shutdown?.kind ?? 'restart';
    this.#write({ ...this.#take(), ended: known === 'restart' ? 'agent' : known });
    await this.#writing;
  }

  #take(): BootNotes {
    const { node } = this.#options.agent;
    const aliveMs = this.#options.clock.wallMs();
    const keeper = this.#options.keeper();
    const armed = this.#isArmed(keeper);
    return {
      bootId: node.options.bootId,
      aliveMs,
      armed,
      parked: keeper?.state === 'parked',
      fenceBoundMs: node.cluster?.times.boundMs ?? configuredBoundMs(node),
      trouble: armed ? this.#fault(keeper, aliveMs) : null,
      ...this.#selfResets(aliveMs),
      ended: null,
    };
  }

  #selfResets(nowMs: number): Pick<BootNotes, 'selfResets' | 'dueReset'> {
    const { node } = this.#options.agent;
    const bootMs = this.#options.clock.bootMs();
    const noted = ({ sid, atMs }: SelfReset): SelfReset => ({ sid, atMs: Math.round(nowMs - bootMs + atMs) });
    const due = node.cluster?.unstoppable.due ?? null;
    return { selfResets: recentResets(node, bootMs).map(noted), dueReset: due && noted(due) };
  }

  #isArmed(keeper: NotedKeeper | null): boolean {
    const { cluster, options } = this.#options.agent.node;
    if (keeper === null) return false;
    // An earlier agent may have left the watchdog counting down. This one opens it only once it has a lease.
    return keeper.state !== 'idle' || (cluster === null ? options.watchdog?.active : isUnattended(cluster)) === true;
  }

  #fault(keeper: NotedKeeper | null, nowMs: number): Fault | null {
    const { agent, earlierTrouble } = this.#options;
    const { cluster } = agent.node;
    if (cluster === null || isUnattended(cluster)) {
      // An earlier agent knew the original reason.
      if (earlierTrouble !== null) return { ...earlierTrouble, dueMs: nowMs };
      return this.#due(nowMs, 'self-fenced', 'the agent was restarted and got no lease in time');
    }
    if (mayBeReset(cluster)) return this.#due(nowMs, 'self-fenced', 'the other nodes had declared it fenced');
    if (keeper?.state === 'failed') {
      return this.#due(nowMs, 'watchdog-fired', `the device refused the agent's pets (${keeper.petError})`);
    }
    const { due } = cluster.unstoppable;
    if (due !== null)
      return this.#due(nowMs, 'self-fenced', `it could not stop ${due.sid}, which another node can run`);
    if (agent.failed === null && !cluster.leaseWatch.isRunningOut) return null;
    const leftMs = Math.round(cluster.lease.deadlineMs - this.#options.clock.bootMs());
    return this.#due(Math.max(0, nowMs + leftMs), 'self-fenced', this.#whyNotRenewed(cluster));
  }

  #whyNotRenewed(cluster: ClusterPart): string {
    const { agent, clock } = this.#options;
    if (agent.failed !== null) return oneLine(`the agent had failed: ${agent.failed.message}`);
    if (cluster.aside.state !== 'in')
      return 'its links were bad, and it had left the ring so that the other nodes could continue';
    // Those nodes may be reset a moment before this one. What that does to corosync's ring is not the cause.
    const { deadlineMs } = cluster.lease;
    if (this.#silence?.deadlineMs !== deadlineMs || this.#silence.names.length === 0)
      this.#silence = { deadlineMs, names: silentAgents(agent.node, cluster) };
    const { names } = this.#silence;
    if (names.length > 0)
      return oneLine(`the ${plural(names.length, 'agent', 'agents')} of ${list(names)} had stopped answering`);
    if (!agent.connected) return 'corosync was not running';
    const { membership } = agent.node;
    if (!isQuorate(membership))
      return membership.quorum?.members.length === 1
        ? 'it had no quorum, and could not reach any other node'
        : 'it had no quorum';
    const heardMs = cluster.heartbeats.heardMs.get(cluster.selfId) ?? 0;
    if (clock.bootMs() - heardMs >= silentMs) return 'corosync had stopped delivering messages';
    return 'too few other nodes answered its heartbeats';
  }

  #due(dueMs: number, cause: Fault['cause'], reason: string): Fault {
    const before = this.#latest?.trouble;
    const sinceMs = before?.reason === reason ? before.sinceMs : this.#options.clock.wallMs();
    return { cause, reason, sinceMs, dueMs };
  }

  #write(notes: BootNotes): void {
    this.#latest = notes;
    this.#unsaved = notes;
    this.#writing ??= this.#writeAll().finally(() => {
      this.#writing = null;
    });
  }

  async #writeAll(): Promise<void> {
    for (let notes = this.#unsaved; notes !== null; notes = this.#unsaved) {
      this.#unsaved = null;
      try {
        await this.#options.save(notes);
        this.#problem = null;
      } catch (error) {
        this.#warn(error);
      }
    }
  }

  /** Logs a problem once, until it changes. */
  #warn(error: unknown): void {
    const text = error instanceof Error ? error.message : String(error);
    if (text !== this.#problem) {
      const effect = "'holdfast why' will know less about the next reset";
      this.#options.log.warn({ err: error }, `the agent cannot write its notes, so ${effect}: ${text}`);
    }
    this.#problem = text;
  }
}

/** Names the nodes of a working, quorate ring whose agents are silent; none if the rest is a quorum without them. */
function silentAgents(
  { membership }: LocalNode,
  { heartbeats: { heardMs }, selfId, electorate }: ClusterPart,
): string[] {
  if (!isQuorate(membership)) return [];
  const ring = membership.quorum?.members ?? [];
  // Measured against this node's own heartbeats, so that a ring that delivers nothing blames no agent.
  const isHeard = (nodeId: number): boolean => (heardMs.get(selfId) ?? 0) - (heardMs.get(nodeId) ?? 0) < silentAfterMs;
  if (isQuorum(electorate, ring.filter(isHeard))) return [];
  return ring.filter((nodeId) => !isHeard(nodeId)).map((nodeId) => nodeName(electorate, nodeId));
}

function isUnattended({ watchdog }: ClusterPart): boolean {
  return watchdog.state === 'unattended';
}

function isWorthWriting(notes: BootNotes, latest: BootNotes): boolean {
  const intervalMs = notes.trouble === null ? notesIntervalMs : faultyIntervalMs;
  return (
    // The clock may have been set back.
    Math.abs(notes.aliveMs - latest.aliveMs) >= intervalMs ||
    notes.armed !== latest.armed ||
    notes.parked !== latest.parked ||
    notes.trouble?.reason !== latest.trouble?.reason
  );
}

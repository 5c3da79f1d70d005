/**
 * Judges this node's replica of a guest by its age. An operator who replicates has chosen to lose the writes since the last
 * scheduled run, and no more. The checks and the start both get their answer here.
 */

import * as z from 'zod';
import { type Problem, problem } from '../../core/problem.js';
import { type DiskOwner, isPresumed } from '../../core/state/disk-locations.js';
import { durationText } from '../../core/text.js';
import type { Finding } from '../../ports/finding.js';
import type { Helper, HelperResult } from '../drivers/helper.js';
import type { Guest, Snapshot } from '../files/snapshot.js';
import { isReplicated, localVolumes } from './guest-data.js';

/** A run takes time, so a replica is late only after this. */
const graceMs = 900_000;
/** Proxmox VE repeats a failed run after up to half an hour. */
const retryMs = 3_600_000;
/** A question costs a second of CPU time. */
const askGapMs = 120_000;
const helperMs = 60_000;

const answerSchema = z.object({ replicatedS: z.number() });

/** What Proxmox VE has said about the local volumes of a guest on this node. */
export interface FoundReplica {
  readonly result: HelperResult;
  /** By the wall clock, as is `askedMs`. Null if no replication has left its snapshot on them. */
  readonly replicatedMs: number | null;
  readonly askedMs: number;
}

type Self = { readonly nodeId: number; readonly name: string };

/** True if an operator has run `holdfast data accept` for this node. The record ends when the guest runs there. */
export function isAcceptedOn({ diskLocations = [] }: DiskOwner, nodeId: number): boolean {
  return diskLocations.some((each) => each.nodeId === nodeId && isPresumed(each));
}

export class Replicas {
  readonly #helper: Pick<Helper, 'run' | 'settle'>;
  readonly #wallMs: () => number;
  /** By sid, with the node that had the guest then. */
  readonly #known = new Map<string, FoundReplica & { readonly node: string }>();
  /** When each node was last seen online. */
  readonly #onlineMs = new Map<string, number>();

  constructor(helper: Pick<Helper, 'run' | 'settle'>, wallMs = () => Date.now()) {
    this.#helper = helper;
    this.#wallMs = wallMs;
  }

  /** Returns null if it has no local volumes. */
  async ask(guest: Guest): Promise<FoundReplica | null> {
    const volumes = localVolumes(guest).map(({ id }) => id);
    if (volumes.length === 0) return null;
    // The task of an earlier agent is followed through the same files.
    await this.#helper.settle(guest.sid);
    const result = await this.#helper.run(guest.sid, ['volumes', ...volumes], helperMs);
    const { replicatedS } = answerSchema.safeParse(result.answer).data ?? {};
    const replicatedMs = replicatedS === undefined ? null : replicatedS * 1_000;
    const found = { result, replicatedMs, askedMs: this.#wallMs() };
    this.#known.set(guest.sid, { ...found, node: guest.node });
    return found;
  }

  /** Returns why the guest must not start from this replica; null if it may. */
  refusalOf(guest: Guest, resource: DiskOwner, self: Self, found: FoundReplica): Problem | null {
    const job = guest.replicas.find(({ node }) => node === self.name);
    const isWaived = resource.unsharedDisks === 'replicated' || isAcceptedOn(resource, self.nodeId);
    if (job === undefined || isWaived || this.#lagMs(guest, found) <= 2 * job.gapMs + retryMs) return null;
    const age =
      found.replicatedMs === null
        ? 'is of unknown age'
        : `is ${durationText(found.askedMs - found.replicatedMs)} old, far more than its schedule allows`;
    const accept = `holdfast data accept ${guest.sid} ${self.name}`;
    return problem(
      `its replica on ${self.name} ${age}`,
      `${job.isDisabled ? 'enable or remove' : 'repair'} its replication job, or, if ${guest.node} is lost, run '${accept}'`,
    );
  }

  /** Returns what keeps a failover off this node, or makes another node the better choice. */
  async findingsOn(guest: Guest, resource: DiskOwner, self: Self, files: Snapshot): Promise<Finding[]> {
    for (const node of files.onlineNodes) this.#onlineMs.set(node, this.#wallMs());
    for (const sid of this.#known.keys()) if (!files.guests.has(sid)) this.#known.delete(sid);
    const job = guest.replicas.find(({ node }) => node === self.name);
    if (guest.node === self.name) this.#known.delete(guest.sid);
    if (guest.node === self.name || job === undefined || !isReplicated(guest)) return [];
    const found = this.#recent(guest, job.gapMs) ?? (await this.ask(guest));
    if (found === null) return [];
    // A start reports a replica that is missing, and a move creates it.
    const refusal = found.result.end === 'done' ? this.refusalOf(guest, resource, self, found) : null;
    if (refusal !== null) return [{ ...refusal, effect: 'cannot-run', isAboutData: true }];
    // No node knows the age of another one's replica, so that is taken from its schedule.
    const lagMs = this.#lagMs(guest, found);
    const isLate = !job.isDisabled && lagMs > job.gapMs + graceMs;
    const ownMs = job.isDisabled ? Number.POSITIVE_INFINITY : isLate ? lagMs : job.gapMs;
    const newer = guest.replicas.find(
      ({ node, gapMs, isDisabled }) =>
        node !== self.name && node !== guest.node && files.onlineNodes.has(node) && !isDisabled && gapMs < ownMs,
    );
    const text = `a failover to this node would lose more writes than one to ${newer?.node}, by their replication jobs`;
    // The other node may defer to this one's schedule, so a job that misses it has to weigh more.
    return newer === undefined
      ? []
      : [{ text, effect: isLate ? 'last-resort' : 'starts-incomplete', isAboutData: true }];
  }

  /** A replica only gets newer, so an answer holds until that replica would be late. */
  #recent({ sid, node }: Guest, gapMs: number): FoundReplica | undefined {
    const known = this.#known.get(sid);
    if (known?.node !== node) return undefined;
    const dueMs = Math.max(known.askedMs + askGapMs, (known.replicatedMs ?? 0) + gapMs + graceMs);
    return this.#wallMs() < dueMs ? known : undefined;
  }

  /** Returns the span of the writes that the replica lacks. A node that is off writes nothing. */
  #lagMs({ node }: Guest, { replicatedMs, askedMs }: FoundReplica): number {
    return Math.min(askedMs, this.#onlineMs.get(node) ?? askedMs) - (replicatedMs ?? Number.NEGATIVE_INFINITY);
  }
}

/**
 * Asks all hosts about something that a change depends on. The question rides on this node's report until every other
 * agent has answered in its own, so nothing is sent unless someone asks.
 */

import { protocolOf } from '../core/log/compatibility.js';
import { isLive } from '../core/log/membership.js';
import type { HostQuestion, Inquiry, InquiryReply, Sighting } from '../core/protocol/messages.js';
import type { Clock } from '../ports/clock.js';
import { hostLimits } from '../wire/codec.js';
import type { Askable } from './host-checks.js';

export interface InquiryPorts {
  readonly clock: Clock;
  /** Differs between the runs of an agent, so that no old answer is taken for a new one. */
  readonly incarnation: string;
  /** Answers for this host. Rejects if that cannot be determined. */
  readonly examine: (question: HostQuestion) => Promise<readonly Sighting[]>;
}

export interface HostReply {
  readonly node: string;
  /** Null if the node is unreachable, too old, or cannot answer. */
  readonly sightings: readonly Sighting[] | null;
}

/** libvirt may have to start first. */
export const replyMs = 20_000;
const inquiriesSince = 4;

interface Open {
  readonly id: string;
  readonly question: HostQuestion;
  readonly settle: () => void;
}

export class Inquiries {
  readonly #ports: InquiryPorts;
  #cluster: Askable | null = null;
  #open: Open | null = null;
  #asked = 0;
  #queue: Promise<unknown> = Promise.resolve();
  /** By the id of the question; null while this host is being examined. */
  readonly #replies = new Map<string, InquiryReply | null>();
  #report: Inquiry | undefined;
  #hasChanged = false;

  constructor(ports: InquiryPorts) {
    this.#ports = ports;
  }

  /** Resolves with an entry for each node, this one included. Questions take turns, and each ends after `replyMs`. */
  ask(question: HostQuestion): Promise<readonly HostReply[]> {
    const replies = this.#queue.then(() => this.#askNow(question));
    this.#queue = replies;
    return replies;
  }

  /** Follows the other nodes' reports. Returns this node's part, which is the same object until it changes. */
  advance(cluster: Askable): Inquiry | undefined {
    this.#cluster = cluster;
    const open = this.#open;
    if (open !== null && this.#repliesTo(open.id).every(({ isFinal }) => isFinal)) open.settle();
    this.#serve(cluster);
    if (!this.#hasChanged) return this.#report;
    this.#hasChanged = false;
    const asked = this.#open && { id: this.#open.id, question: this.#open.question };
    const replies = [...this.#replies.values()].flatMap((reply) => reply ?? []);
    this.#report = asked === null && replies.length === 0 ? undefined : { ...(asked && { asked }), replies };
    return this.#report;
  }

  #askNow(question: HostQuestion): Promise<readonly HostReply[]> {
    if (this.#cluster === null) return Promise.resolve([]);
    const id = `${this.#ports.incarnation}/${++this.#asked}`;
    return new Promise((resolve) => {
      const settle = (): void => {
        cancel();
        resolve(this.#repliesTo(id).map(({ node, sightings }) => ({ node, sightings })));
        this.#open = null;
        this.#hasChanged = true;
      };
      const cancel = this.#ports.clock.after(replyMs, settle);
      this.#open = { id, question, settle };
      this.#hasChanged = true;
    });
  }

  #repliesTo(id: string): (HostReply & { readonly isFinal: boolean })[] {
    if (this.#cluster === null) return [];
    const { electorate, peers, selfId } = this.#cluster;
    return electorate.nodes.map(({ nodeId, name: node }) => {
      const peer = peers.get(nodeId);
      const reply =
        nodeId === selfId ? this.#replies.get(id) : peer?.load?.inquiry?.replies.find((each) => each.id === id);
      if (reply) return { node, sightings: reply.sightings, isFinal: true };
      const canReply =
        peer?.heartbeat != null &&
        isLive(peer, selfId, this.#ports.clock.bootMs()) &&
        protocolOf(peer.heartbeat) >= inquiriesSince;
      return { node, sightings: null, isFinal: nodeId !== selfId && !canReply };
    });
  }

  #serve({ peers, selfId }: Askable): void {
    const open = new Map<string, HostQuestion>(this.#open ? [[this.#open.id, this.#open.question]] : []);
    for (const { nodeId, load } of peers.values())
      if (nodeId !== selfId && load?.inquiry?.asked) open.set(load.inquiry.asked.id, load.inquiry.asked.question);
    for (const id of this.#replies.keys()) if (!open.has(id) && this.#replies.delete(id)) this.#hasChanged = true;
    for (const [id, question] of open) {
      if (this.#replies.has(id)) continue;
      this.#replies.set(id, null);
      void this.#ports
        .examine(question)
        .then(withinLimits, () => null)
        .then((sightings) => {
          this.#replies.set(id, { id, sightings });
          this.#hasChanged = true;
        });
    }
  }
}

/** Beyond the limits, the receivers would drop this node's heartbeats. */
function withinLimits(sightings: readonly Sighting[]): Sighting[] {
  return sightings
    .slice(0, hostLimits.sightings)
    .map(({ about, problem }) => ({ about, problem: problem?.slice(0, hostLimits.sightingCharacters) ?? null }));
}

/**
 * Puts a question to other agents. It rides on this node's report until each of them has replied in its own, so nothing is
 * sent unless someone asks.
 */

import type { Exchange, NodeReport } from '../core/protocol/messages.js';
import type { Clock } from '../ports/clock.js';
import { type Askable, canAnswer } from './host-checks.js';

export interface QuestionPorts {
  readonly clock: Clock;
  /** Differs between the runs of an agent, so that no old reply is taken for a new one. */
  readonly incarnation: string;
}

/** One kind of exchange, with its own field in the report. */
export interface Topic<Question, Reply> {
  readonly partOf: (report: NodeReport) => Exchange<Question, Reply> | undefined;
  readonly isFor: (question: Question, node: string) => boolean;
  /** Must not reject, and must keep within the limits of the wire format. */
  readonly reply: (question: Question) => Promise<Reply>;
}

export interface Replied<Reply> {
  readonly node: string;
  /** Null if the node is unreachable, too old, or late. */
  readonly reply: Reply | null;
}

interface Open<Question> {
  readonly id: string;
  readonly question: Question;
  readonly settle: () => void;
}

export class Questions<Question, Reply> {
  onNews: () => void = () => undefined;
  readonly #ports: QuestionPorts;
  readonly #topic: Topic<Question, Reply>;
  #cluster: Askable | null = null;
  #open: Open<Question> | null = null;
  #asked = 0;
  #queue: Promise<unknown> = Promise.resolve();
  /** By the id of the question; null while the reply is being worked out. */
  readonly #replies = new Map<string, (Reply & { readonly id: string }) | null>();
  #report: Exchange<Question, Reply> | undefined;
  #hasChanged = false;

  constructor(ports: QuestionPorts, topic: Topic<Question, Reply>) {
    this.#ports = ports;
    this.#topic = topic;
  }

  /**
   * Resolves with an entry for each node that the question is for, this one included. Questions take turns.
   * @param ended withdraws the question
   */
  ask(question: Question, timeoutMs: number, ended?: AbortSignal): Promise<readonly Replied<Reply>[]> {
    const replies = this.#queue.then(() => (ended?.aborted ? [] : this.#askNow(question, timeoutMs, ended)));
    this.#queue = replies;
    return replies;
  }

  /** The same, but the wait for its turn counts too. Resolves with null, without asking, if that takes half of the time. */
  askWithin(question: Question, timeoutMs: number): Promise<readonly Replied<Reply>[] | null> {
    const { clock } = this.#ports;
    const endMs = clock.bootMs() + timeoutMs;
    return new Promise((resolve) => {
      let isDropped = false;
      const cancel = clock.after(timeoutMs / 2, () => {
        isDropped = true;
        resolve(null);
      });
      this.#queue = this.#queue.then(async () => {
        cancel();
        if (!isDropped) resolve(await this.#askNow(question, endMs - clock.bootMs()));
      });
    });
  }

  /** Follows the other nodes' reports. Returns this node's part, which is the same object until it changes. */
  advance(cluster: Askable): Exchange<Question, Reply> | undefined {
    this.#cluster = cluster;
    const open = this.#open;
    if (open !== null && this.#repliesTo(open).every(({ isFinal }) => isFinal)) open.settle();
    this.#serve(cluster);
    if (!this.#hasChanged) return this.#report;
    this.#hasChanged = false;
    const asked = this.#open && { id: this.#open.id, question: this.#open.question };
    const replies = [...this.#replies.values()].flatMap((reply) => (reply === null ? [] : [reply]));
    this.#report = asked === null && replies.length === 0 ? undefined : { ...(asked && { asked }), replies };
    return this.#report;
  }

  #askNow(question: Question, timeoutMs: number, ended?: AbortSignal): Promise<readonly Replied<Reply>[]> {
    if (this.#cluster === null) return Promise.resolve([]);
    const id = `${this.#ports.incarnation}/${++this.#asked}`;
    return new Promise((resolve) => {
      const settle = (): void => {
        cancel();
        ended?.removeEventListener('abort', settle);
        resolve(this.#repliesTo({ id, question }).map(({ node, reply }) => ({ node, reply })));
        this.#open = null;
        this.#hasChanged = true;
      };
      const cancel = this.#ports.clock.after(timeoutMs, settle);
      ended?.addEventListener('abort', settle);
      this.#open = { id, question, settle };
      this.#hasChanged = true;
      this.onNews();
    });
  }

  #repliesTo({ id, question }: Omit<Open<Question>, 'settle'>): (Replied<Reply> & { readonly isFinal: boolean })[] {
    if (this.#cluster === null) return [];
    const { electorate, peers, selfId } = this.#cluster;
    const { partOf, isFor } = this.#topic;
    const asked = electorate.nodes.filter(({ name }) => isFor(question, name));
    return asked.map(({ nodeId, name: node }) => {
      const peer = peers.get(nodeId);
      const reported = peer?.load && partOf(peer.load)?.replies.find((each) => each.id === id);
      const reply = nodeId === selfId ? this.#replies.get(id) : reported;
      if (reply) return { node, reply, isFinal: true };
      const canReply = canAnswer(peer, selfId, this.#ports.clock.bootMs());
      return { node, reply: null, isFinal: nodeId !== selfId && !canReply };
    });
  }

  #serve({ peers, selfId, electorate }: Askable): void {
    const open = new Map<string, Question>(this.#open ? [[this.#open.id, this.#open.question]] : []);
    for (const { nodeId, load } of peers.values()) {
      const asked = nodeId === selfId || !load ? undefined : this.#topic.partOf(load)?.asked;
      if (asked !== undefined) open.set(asked.id, asked.question);
    }
    for (const id of this.#replies.keys()) if (!open.has(id) && this.#replies.delete(id)) this.#hasChanged = true;
    for (const [id, question] of open) {
      const name = electorate.nodes.find(({ nodeId }) => nodeId === selfId)?.name ?? '';
      if (this.#replies.has(id) || !this.#topic.isFor(question, name)) continue;
      this.#replies.set(id, null);
      void this.#topic.reply(question).then((reply) => {
        this.#replies.set(id, { ...reply, id });
        this.#hasChanged = true;
        this.onNews();
      });
    }
  }
}

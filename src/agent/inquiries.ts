/** Asks all hosts about something that a change depends on. */

import type { HostQuestion, Inquiry, InquiryReply, Sighting } from '../core/protocol/messages.js';
import { hostLimits } from '../wire/codec.js';
import type { Askable } from './host-checks.js';
import { type QuestionPorts, Questions } from './questions.js';

export interface InquiryPorts extends QuestionPorts {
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

export class Inquiries {
  readonly #questions: Questions<HostQuestion, InquiryReply>;

  constructor(ports: InquiryPorts) {
    this.#questions = new Questions(ports, {
      partOf: ({ inquiry }) => inquiry,
      isFor: (question, node) => !('node' in question) || question.node === node,
      reply: async (question) => ({ sightings: await ports.examine(question).then(withinLimits, () => null) }),
    });
  }

  /** Resolves with an entry for each node, this one included. Questions take turns, and each ends after `replyMs`. */
  async ask(question: HostQuestion, ended?: AbortSignal): Promise<readonly HostReply[]> {
    const replies = await this.#questions.ask(question, replyMs, ended);
    return replies.map(({ node, reply }) => ({ node, sightings: reply?.sightings ?? null }));
  }

  /** Calls the listener when `advance` has a new question or reply to return. */
  onNews(listener: () => void): void {
    this.#questions.onNews = listener;
  }

  advance(cluster: Askable): Inquiry | undefined {
    return this.#questions.advance(cluster);
  }
}

/** Beyond the limits, the receivers would drop this node's heartbeats. */
function withinLimits(sightings: readonly Sighting[]): Sighting[] {
  return sightings
    .slice(0, hostLimits.sightings)
    .map(({ problem, ...rest }) => ({ ...rest, problem: problem?.slice(0, hostLimits.sightingCharacters) ?? null }));
}

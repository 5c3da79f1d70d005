/**
 * Passes a user's request to the nodes that have the guests or the records. It has its own exchange, because a node that adds a VM makes
 * an inquiry, which must not wait for a request that the same node has forwarded.
 */

import { type ErrorCode, errorCodes, HoldfastError } from '../core/errors.js';
import type { ForwardedReply, ForwardedRequest, NodeReport } from '../core/protocol/messages.js';
import { hostLimits } from '../wire/codec.js';
import type { Askable } from './host-checks.js';
import { replyMs } from './inquiries.js';
import { type QuestionPorts, Questions } from './questions.js';

export interface ForwardedAnswer {
  readonly node: string;
  /** A HoldfastError if the node has refused; null if it is unreachable, too old, or late. */
  readonly answer: unknown;
}

/** The socket reports the outcome of a change as unknown after two minutes. */
const timeoutsMs = { guests: replyMs, record: replyMs, add: 110_000 } as const;

export class Forwarding {
  readonly #questions: Questions<ForwardedRequest, ForwardedReply>;

  /** @param serve carries out a request on this node, and resolves with an answer that JSON can hold */
  constructor(ports: QuestionPorts, serve: (request: ForwardedRequest) => Promise<unknown>) {
    this.#questions = new Questions(ports, {
      partOf: ({ forwarding }) => forwarding,
      isFor: (request, node) => request.kind === 'guests' || (request.node ?? node) === node,
      reply: (request) => serve(request).then(answering, refusing),
    });
  }

  /** Rejects with HF_BUSY if earlier requests take up half of its time. It is then never sent. */
  async ask(request: ForwardedRequest): Promise<readonly ForwardedAnswer[]> {
    const replies = await this.#questions.askWithin(request, timeoutsMs[request.kind]);
    if (replies === null)
      throw new HoldfastError('HF_BUSY', 'nothing was done, because another node is still adding a guest: try again');
    return replies.map(({ node, reply }) => ({ node, answer: reply && answerIn(reply) }));
  }

  advance(cluster: Askable): NodeReport['forwarding'] {
    return this.#questions.advance(cluster);
  }
}

function answering(value: unknown): ForwardedReply {
  const answer = JSON.stringify(value);
  if (answer.length <= hostLimits.forwardedCharacters) return { answer };
  return { code: 'HF_OUTCOME_UNKNOWN', message: 'the answer is too long to be forwarded: ask on that node' };
}

function refusing(error: Error): ForwardedReply {
  const code: ErrorCode = error instanceof HoldfastError ? error.code : 'HF_INTERNAL';
  return { code, message: error.message.slice(0, hostLimits.forwardedCharacters) };
}

function answerIn(reply: ForwardedReply): unknown {
  if (!('answer' in reply))
    return new HoldfastError(
      Object.hasOwn(errorCodes, reply.code) ? (reply.code as ErrorCode) : 'HF_INTERNAL',
      reply.message,
    );
  try {
    return JSON.parse(reply.answer);
  } catch {
    return null;
  }
}

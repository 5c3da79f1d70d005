/** Turns messages into the parts that corosync carries, and back. */

import type { Message } from '../core/protocol/messages.js';
import type { Cluster } from '../ports/cluster.js';
import { type MessageCodec, type MessageDecoder, wireCodec } from '../wire/codec.js';
import type { AgentPorts } from './ports.js';

export class Messenger {
  readonly #cluster: Cluster;
  readonly #codec: MessageCodec;
  #decoder: MessageDecoder;
  #messageNumber = 0;

  constructor({ cluster, codec = wireCodec }: Pick<AgentPorts, 'cluster' | 'codec'>) {
    this.#cluster = cluster;
    this.#codec = codec;
    this.#decoder = codec.newDecoder();
  }

  /** Gives up at the first part that corosync does not take. */
  send(message: Message): ReturnType<Cluster['send']> {
    for (const part of this.#codec.encode(message, this.#messageNumber++, this.#cluster.maxMessageBytes)) {
      const result = this.#cluster.send(part);
      if (result !== 'sent') return result;
    }
    return 'sent';
  }

  receive(nodeId: number, pid: number, part: Uint8Array): ReturnType<MessageDecoder['decode']> {
    return this.#decoder.decode(`${nodeId}/${pid}`, part);
  }

  /** Drops the incomplete message of an agent that has left. */
  forget(nodeId: number, pid: number): void {
    this.#decoder.forget(`${nodeId}/${pid}`);
  }

  forgetAll(): void {
    this.#decoder = this.#codec.newDecoder();
  }
}

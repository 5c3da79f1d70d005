/**
 * Encrypts the messages that may carry secrets, for a corosync that does not encrypt.
 *
 * Each agent makes a key pair when it starts, and puts the public key into every message. A sealed message has a random
 * key of its own, wrapped for each agent that the sender has heard. That is enough, because such a message only ever
 * concerns agents that have spoken before: the members of a view, or one that has asked for the log.
 *
 * Corosync's key is left to corosync, which proves who has sent a public key. So it can be rotated at any time, and a
 * key file that is missing or differs cannot keep a node from the log.
 */

import { createCipheriv, createDecipheriv, createECDH, hkdfSync, randomBytes } from 'node:crypto';
import type { Message } from '../../core/protocol/messages.js';
import {
  type Decoded,
  Decoder,
  type MessageCodec,
  type MessageDecoder,
  parse,
  refused,
  split,
  textOf,
} from '../../wire/codec.js';

/** Every message begins with this, the sender's public key and a quote. To a reader without keys, it is a field of the JSON. */
const opening = Buffer.from('{"sealKey":"');
/** A compressed point of P-256, in base64. */
const publicKeyCharacters = 44;
const headBytes = opening.length + publicKeyCharacters + 1;
/** Follows the head of a sealed message, where JSON has a comma. Then come a count, the slots, the tag and the text. */
const sealedMark = 0;
/** A slot is the start of a recipient's public key, and the wrapped key of the message. */
const [idBytes, wrappedBytes, tagBytes] = [12, 40, 16];
const slotBytes = idBytes + wrappedBytes;
/** The initial value of RFC 3394. */
const wrapIv = Buffer.alloc(8, 0xa6);
/** No key encrypts more than one message, so the nonce need not vary. */
const nonce = Buffer.alloc(12);

/** Only what is known to be harmless stays readable. Leases and the exclusion of old agents never depend on a key. */
function isPublic(message: Message): boolean {
  if (message.type === 'heartbeat')
    return message.load?.forwarding === undefined && message.load?.inquiry?.asked?.question.kind !== 'precheck';
  return ['ack', 'commit', 'fetch', 'start-view-change', 'do-view-change'].includes(message.type);
}

interface KnownAgent {
  readonly publicKey: string;
  /** Only that agent and this one can compute it. */
  readonly pairKey: Buffer;
}

export class SealedCodec implements MessageCodec {
  readonly #isNeeded: () => boolean;
  readonly #keys = createECDH('prime256v1');
  readonly #self: KnownAgent;
  /** By sender. */
  readonly #agents = new Map<string, KnownAgent>();

  /** @param isNeeded whether to seal now. Sealed messages are always read. */
  constructor(isNeeded: () => boolean) {
    this.#isNeeded = isNeeded;
    this.#self = this.#agentWith(this.#keys.generateKeys('base64', 'compressed'));
  }

  encode(message: Message, number: number, maxPartBytes: number): readonly Uint8Array[] {
    const text = textOf(message);
    const head = `${opening}${this.#self.publicKey}"`;
    const isClear = isPublic(message) || !this.#isNeeded();
    return split(isClear ? Buffer.from(`${head},${text.slice(1)}`) : this.#seal(head, text), number, maxPartBytes);
  }

  newDecoder(): MessageDecoder {
    this.#agents.clear();
    const decoder = new Decoder((body, sender) =>
      this.#read(Buffer.from(body.buffer, body.byteOffset, body.length), sender),
    );
    return {
      decode: (sender, data) => decoder.decode(sender, data),
      forget: (sender) => {
        decoder.forget(sender);
        this.#agents.delete(sender);
      },
    };
  }

  /** @throws if that is no public key */
  #agentWith(publicKey: string): KnownAgent {
    const shared = this.#keys.computeSecret(publicKey, 'base64');
    return { publicKey, pairKey: Buffer.from(hkdfSync('sha256', shared, '', 'holdfast sealed message', 32)) };
  }

  #seal(head: string, text: string): Buffer {
    const key = randomBytes(32);
    // Corosync delivers a message to its sender too.
    const others = [...this.#agents.values()].filter(({ publicKey }) => publicKey !== this.#self.publicKey);
    const slots = [this.#self, ...others].flatMap(({ publicKey, pairKey }) => {
      const wrap = createCipheriv('id-aes256-wrap', pairKey, wrapIv);
      return [Buffer.from(publicKey.slice(0, idBytes)), wrap.update(key), wrap.final()];
    });
    const cipher = createCipheriv('aes-256-gcm', key, nonce);
    const sealed = [cipher.update(text, 'utf8'), cipher.final()];
    // A group of corosync has at most 128 members, so their number fits into a byte.
    const count = Buffer.of(sealedMark, others.length + 1);
    return Buffer.concat([Buffer.from(head), count, ...slots, cipher.getAuthTag(), ...sealed]);
  }

  #read(body: Buffer, sender: string): Decoded {
    if (!body.subarray(0, opening.length).equals(opening)) return parse(body);
    const publicKey = body.toString('latin1', opening.length, headBytes - 1);
    let text: Buffer | null = body;
    try {
      const known = this.#agents.get(sender);
      const agent = known?.publicKey === publicKey ? known : this.#agentWith(publicKey);
      this.#agents.set(sender, agent);
      if (body[headBytes] === sealedMark) text = this.#open(body.subarray(headBytes + 1), agent);
    } catch {
      return refused('its key or its encryption is damaged');
    }
    return text === null ? { type: 'incomplete' } : parse(text);
  }

  /** Returns null if the sender had not heard this agent yet. To the protocol, it had not joined yet. */
  #open(sealed: Buffer, { pairKey }: KnownAgent): Buffer | null {
    const tagAt = 1 + sealed.readUInt8(0) * slotBytes;
    const id = this.#self.publicKey.slice(0, idBytes);
    for (let at = 1; at < tagAt; at += slotBytes) {
      if (sealed.toString('latin1', at, at + idBytes) !== id) continue;
      const unwrap = createDecipheriv('id-aes256-wrap', pairKey, wrapIv);
      const key = Buffer.concat([unwrap.update(sealed.subarray(at + idBytes, at + slotBytes)), unwrap.final()]);
      const cipher = createDecipheriv('aes-256-gcm', key, nonce, { authTagLength: tagBytes });
      cipher.setAuthTag(sealed.subarray(tagAt, tagAt + tagBytes));
      return Buffer.concat([cipher.update(sealed.subarray(tagAt + tagBytes)), cipher.final()]);
    }
    return null;
  }
}

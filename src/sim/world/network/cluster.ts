/** The cluster port of a simulated agent, and the form in which its messages travel. */

import { isDeepStrictEqual } from 'node:util';
import type { Message } from '../../../core/protocol/messages.js';
import { versionNeededBy, versionOfState } from '../../../core/state/needed-version.js';
import type { Cluster, ClusterConfiguration, ClusterEvent, SendResult } from '../../../ports/cluster.js';
import { type Decoded, Decoder, encode, type MessageCodec, type MessageDecoder } from '../../../wire/codec.js';
import type { Random, Timeline } from '../time.js';
import type { CorosyncClient, SimCorosync } from './corosync.js';

/** Limits of the real client, host/corosync/cluster.ts. */
const maxMessageBytes = 512 * 1024;
const closeMs = 2_000;
const connectMs = [1, 30] as const;
const retryMs = [100, 500] as const;

export interface ClusterSurroundings {
  readonly timeline: Timeline;
  readonly random: Random;
  readonly corosync: SimCorosync;
  readonly pid: number;
  readonly lossRate: () => number;
  readonly isAlive: () => boolean;
  /** Runs a callback in the agent's event loop. */
  readonly deliver: (run: () => void) => void;
  /** True if no callback waits for the event loop, so that an event can be handled at once. */
  readonly isFree: () => boolean;
}

/** The connection of one agent to its node's corosync. */
export class SimCluster implements Cluster, CorosyncClient {
  readonly maxMessageBytes = maxMessageBytes;
  readonly pid: number;
  readonly #world: ClusterSurroundings;
  #handler: (event: ClusterEvent) => void = () => undefined;
  #connected = false;
  #closed = false;
  #isFailureLogged = false;
  /** According to the configuration that the agent last received. */
  #hasTwoNode = false;
  /** Corosync has accepted the quorum device. */
  #hasDevice = false;
  #deviceIsVoting = false;

  constructor(world: ClusterSurroundings) {
    this.#world = world;
    this.pid = world.pid;
  }

  start(handler: (event: ClusterEvent) => void): void {
    this.#handler = handler;
    this.#connectLater(connectMs);
  }

  send(data: Uint8Array): SendResult {
    const { isAlive, random, lossRate, corosync } = this.#world;
    if (!this.#connected || this.#closed || !isAlive()) return 'disconnected';
    if (random.chance(lossRate())) return 'full';
    return corosync.multicast(this, data);
  }

  close(): Promise<void> {
    const { timeline, random, deliver, corosync } = this.#world;
    this.#closed = true;
    const answers = this.#connected && corosync.state === 'running';
    corosync.disconnect(this);
    this.#connected = false;
    const afterMs = answers ? random.within(connectMs) : closeMs;
    return new Promise((resolve) => timeline.after(afterMs, () => deliver(resolve)));
  }

  /** The agent's process exits. */
  die(): void {
    this.#closed = true;
    this.#connected = false;
    this.#world.corosync.disconnect(this);
  }

  /** Leaves the group, because the event loop has handled no event for too long. Reconnects when it can. */
  leave(): void {
    if (!this.#connected) return;
    this.#world.corosync.disconnect(this);
    this.event({ type: 'disconnected', reason: 'left the group because the event loop of this process is stuck' });
  }

  event(event: ClusterEvent): void {
    if (event.type === 'configuration') this.#report(this.#counted(event.configuration));
    else if (event.type === 'quorum') this.#onQuorum(event);
    else this.#report(event);
  }

  /** Says whether the quorum device votes, as votequorum does. */
  #counted(configuration: ClusterConfiguration): ClusterEvent {
    const { deviceVotes, quorumOptions } = configuration;
    this.#hasTwoNode = quorumOptions.includes('two_node');
    // With two_node on, corosync accepts no device. If it has accepted one before, that one stays, and two_node is off.
    if (deviceVotes === 0) this.#hasDevice = false;
    else if (!this.#hasTwoNode) this.#hasDevice = true;
    this.#deviceIsVoting = this.#countsDevice();
    const reported = deviceVotes > 0 ? { ...configuration, deviceIsVoting: this.#deviceIsVoting } : configuration;
    return { type: 'configuration', configuration: reported };
  }

  #countsDevice(): boolean {
    const { corosync } = this.#world;
    return this.#hasDevice && corosync.ring?.countsDevice(corosync) === true;
  }

  #onQuorum(event: ClusterEvent & { type: 'quorum' }): void {
    const { corosync } = this.#world;
    if (this.#countsDevice() !== this.#deviceIsVoting) this.#report(this.#counted(corosync.configuration));
    // With two_node, votequorum needs a single vote in a ring of one or two nodes.
    const isAlwaysQuorate = this.#hasTwoNode && !this.#hasDevice && event.members.length <= 2;
    this.#report(isAlwaysQuorate ? { ...event, quorate: true } : event);
  }

  #report(event: ClusterEvent): void {
    const { deliver, isFree } = this.#world;
    if (event.type === 'disconnected') {
      this.#connected = false;
      deliver(() => {
        this.#handler(event);
        this.#connectLater(retryMs);
      });
    } else if (isFree()) {
      if (!this.#closed) this.#handler(event);
    } else {
      deliver(() => {
        if (!this.#closed) this.#handler(event);
      });
    }
  }

  #connectLater(range: readonly [number, number]): void {
    const { timeline, random, isAlive, corosync } = this.#world;
    timeline.after(random.within(range), () => {
      if (this.#closed || this.#connected || !isAlive()) return;
      this.#connected = true;
      if (corosync.connect(this)) {
        this.#isFailureLogged = false;
        return;
      }
      this.#connected = false;
      // A stopped corosync does not answer. One that is down refuses, which is reported once.
      if (corosync.state === 'down' && !this.#isFailureLogged) {
        this.#isFailureLogged = true;
        this.event({ type: 'disconnected', reason: 'cpg_model_initialize: CS_ERR_LIBRARY' });
      } else {
        this.#connectLater(retryMs);
      }
    });
  }
}

/**
 * A message that travels as an object. It is not encoded, and is a `Uint8Array` only because the cluster port sends
 * bytes.
 */
class Carried extends Uint8Array {
  readonly message: Message;

  constructor(message: Message) {
    super(0);
    this.message = message;
  }
}

export interface SimCodecOptions {
  /** One message in this many is really encoded. 1: all are. */
  readonly wireEvery: number;
  /** Freezes messages, so that an agent that changes one fails. */
  readonly freeze: boolean;
  /** Called when a message is not the same after it was encoded and decoded. */
  readonly onDifference: (text: string) => void;
  readonly onSent: (message: Message) => void;
}

/**
 * Passes messages by reference, because encoding all of them would be slow. All receivers share one object, which
 * agents must not change. Some messages are encoded in the production format, and so are all that have a snapshot:
 * receivers build on it, so that each needs a copy of its own.
 */
export class SimCodec implements MessageCodec {
  readonly #options: SimCodecOptions;
  #count = 0;

  constructor(options: SimCodecOptions) {
    this.#options = options;
  }

  encode(message: Message, number: number, maxPartBytes: number): readonly Uint8Array[] {
    const { wireEvery, freeze, onSent } = this.#options;
    onSent(message);
    const hasSnapshot = 'snapshot' in message && message.snapshot !== null;
    if (hasSnapshot || ++this.#count % wireEvery === 0) {
      const parts = encode(message, number, maxPartBytes);
      this.#check(message, parts);
      return parts;
    }
    return [new Carried(freeze ? deepFreeze(message) : message)];
  }

  newDecoder(): MessageDecoder {
    return new CarriedDecoder();
  }

  /** Returns the codec of an agent of that protocol version. Like a real one, it rejects a log with anything newer. */
  forVersion(protocol: number): MessageCodec {
    const newDecoder = (): MessageDecoder => {
      const decoder = this.newDecoder();
      return {
        forget: (sender) => decoder.forget(sender),
        decode: (sender, data) => {
          const decoded = decoder.decode(sender, data);
          const isTooNew = decoded.type === 'message' && versionOfMessage(decoded.message) > protocol;
          return isTooNew ? { type: 'refused', detail: `it is newer than protocol version ${protocol}` } : decoded;
        },
      };
    };
    return { encode: (...args) => this.encode(...args), newDecoder };
  }

  #check(message: Message, parts: readonly Uint8Array[]): void {
    const decoder = new Decoder();
    const decoded = parts.reduce<Decoded>((_, part) => decoder.decode('check', part), { type: 'incomplete' });
    if (decoded.type === 'message' && isDeepStrictEqual(decoded.message, message)) return;
    const what = decoded.type === 'refused' ? `cannot be decoded (${decoded.detail})` : 'is decoded as another one';
    this.#options.onDifference(`a message of type ${message.type} ${what}: ${JSON.stringify(message).slice(0, 600)}`);
  }
}

function versionOfMessage(message: Message): number {
  if (message.type === 'request') return versionNeededBy(message.command);
  if (!('entries' in message)) return 1;
  const state = 'snapshot' in message ? message.snapshot?.state : undefined;
  return Math.max(state ? versionOfState(state) : 1, ...message.entries.map(({ command }) => versionNeededBy(command)));
}

class CarriedDecoder implements MessageDecoder {
  readonly #decoder = new Decoder();

  decode(sender: string, data: Uint8Array): Decoded {
    if (data instanceof Carried) return { type: 'message', message: data.message };
    return this.#decoder.decode(sender, data);
  }

  forget(sender: string): void {
    this.#decoder.forget(sender);
  }
}

function deepFreeze<T>(value: T): T {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value)) return value;
  for (const part of Object.values(value)) deepFreeze(part);
  return Object.freeze(value);
}

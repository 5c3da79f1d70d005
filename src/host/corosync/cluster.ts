/**
 * The cluster port over corosync. A native thread talks to corosync (native/README.md); this file passes its events to
 * the agent one at a time, and the agent's messages to the thread.
 */

import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import type { Cluster, ClusterConfiguration, ClusterEvent, SendResult } from '../../ports/cluster.js';
import {
  type CorosyncLink,
  type CorosyncNative,
  type CorosyncStats,
  type LinkEvent,
  loadNative,
} from '../os/native.js';
import { configurationOf } from './configuration.js';

const eventsPerTurn = 16;

/** Half of the CPG's limit for one message (1 047 552 bytes), so that corosync never sends a message in fragments. */
const maxMessageBytes = 512 * 1024;
/** Time for the thread to leave the group. It never answers while corosync is stopped. */
const closeMs = 2_000;
/** The outbound queue has room for the largest possible log, which is sent in chunks to a node that has none. */
const limits = {
  outboundMessages: 1_024,
  outboundBytes: 32 * 1024 * 1024,
  inboundEvents: 4_096,
  inboundBytes: 16 * 1024 * 1024,
} as const;

export interface CorosyncClusterOptions {
  /** Only tests set it. */
  readonly native?: CorosyncNative;
  /** Name of the CPG group, 1 to 128 bytes; default `holdfast`. */
  readonly group?: string;
  /**
   * How long this process may leave events unread; milliseconds, 100 to 600 000, default 10 000. After that its event
   * loop is considered stuck, and the thread leaves the group so that the other nodes need not wait.
   */
  readonly stallMs?: number;
}

export interface CorosyncCluster extends Cluster {
  /** For diagnosis only. */
  stats(): CorosyncStats;
}

/**
 * Creates the cluster port. Connects when it is started.
 *
 * The event `disconnected` has a reason such as `cpg_dispatch: CS_ERR_LIBRARY`. It is also emitted when the first
 * attempt to connect fails. A later attempt emits it only if it fails for a new reason, and not if corosync is merely
 * down or starting.
 *
 * @throws HF_ARGUMENT, HF_ADDON
 */
export function createCorosyncCluster(options: CorosyncClusterOptions = {}): CorosyncCluster {
  const group = options.group ?? 'holdfast';
  const groupBytes = Buffer.byteLength(group);
  if (groupBytes < 1 || groupBytes > 128) throw badArgument(`the group name has ${groupBytes} bytes; use 1 to 128`);
  const stallMs = options.stallMs ?? 10_000;
  if (!Number.isSafeInteger(stallMs) || stallMs < 100 || stallMs > 600_000) {
    throw badArgument(`stallMs is ${stallMs}; use an integer from 100 to 600000`);
  }
  const { CorosyncLink } = options.native ?? loadNative();
  return new LinkedCluster((bell) => new CorosyncLink({ ...limits, group, stallMs, maxMessageBytes }, bell));
}

class LinkedCluster implements CorosyncCluster {
  readonly maxMessageBytes = maxMessageBytes;
  readonly #connect: (bell: () => void) => CorosyncLink;
  #link: CorosyncLink | undefined;
  #handler: (event: ClusterEvent) => void = () => {};
  #batch: LinkEvent[] = [];
  #next = 0;
  #turnDue = false;
  /** The last one that was delivered since the connection was made. */
  #configuration: ClusterConfiguration | undefined;
  #closing: Promise<void> | undefined;
  /** Called when the thread has left the group. */
  #onLeft: () => void = () => {};

  constructor(connect: (bell: () => void) => CorosyncLink) {
    this.#connect = connect;
  }

  start(handler: (event: ClusterEvent) => void): void {
    if (this.#link !== undefined || this.#closing !== undefined)
      throw badArgument('the cluster port can only be started once');
    if (typeof handler !== 'function') throw badArgument('the handler of cluster events must be a function');
    this.#handler = handler;
    try {
      this.#link = this.#connect(() => this.#scheduleTurn());
    } catch (cause) {
      const why = cause instanceof Error ? cause.message : String(cause);
      throw new HoldfastError(
        'HF_COROSYNC',
        `cannot start the corosync thread (${why}): raise the limits on threads and file descriptors`,
        { cause },
      );
    }
  }

  send(data: Uint8Array): SendResult {
    if (!(data instanceof Uint8Array)) throw badArgument('a message to the cluster must be a Uint8Array');
    if (data.byteLength > maxMessageBytes) {
      throw badArgument(
        `a message to the cluster has ${data.byteLength} bytes; at most ${maxMessageBytes} are allowed`,
      );
    }
    if (this.#link === undefined || this.#closing !== undefined) return 'disconnected';
    return this.#link.send(data);
  }

  close(): Promise<void> {
    this.#closing ??= this.#link === undefined ? Promise.resolve() : this.#leave(this.#link);
    return this.#closing;
  }

  stats(): CorosyncStats {
    return this.#link?.stats() ?? { outboundMessages: 0, inFlightMessages: 0, inboundEvents: 0, tryAgains: 0 };
  }

  async #leave(link: CorosyncLink): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve) => {
      this.#onLeft = resolve;
      timer = setTimeout(resolve, closeMs);
      link.close();
    });
    clearTimeout(timer);
    link.dispose();
  }

  #scheduleTurn(): void {
    if (this.#turnDue) return;
    this.#turnDue = true;
    setImmediate(() => {
      this.#turnDue = false;
      this.#takeTurn();
    });
  }

  /**
   * Delivers a few events per turn of the event loop, so that timers and sockets are served in between: Node reads at
   * most 32 pulses in a turn. If the handler throws, the rest is delivered in the next turn.
   */
  #takeTurn(): void {
    if (this.#next >= this.#batch.length) {
      this.#batch = this.#link?.drain() ?? [];
      this.#next = 0;
      if (this.#batch.length === 0) return;
    }
    try {
      for (const event of this.#batch.slice(this.#next, this.#next + eventsPerTurn)) {
        this.#next++;
        this.#deliver(event);
      }
    } finally {
      this.#scheduleTurn();
    }
  }

  #deliver(event: LinkEvent): void {
    if (event.type === 'disconnected') this.#configuration = undefined;
    if (event.type === 'closed') this.#onLeft();
    else if (this.#closing !== undefined) return;
    else if (event.type === 'configuration') this.#configure(configurationOf(event));
    else this.#handler(event);
  }

  #configure(configuration: ClusterConfiguration): void {
    if (isDeepStrictEqual(configuration, this.#configuration)) return;
    this.#configuration = configuration;
    this.#handler({ type: 'configuration', configuration });
  }
}

function badArgument(what: string): HoldfastError {
  return new HoldfastError('HF_ARGUMENT', what);
}

/** The port for direct heartbeats (pulses): UDP datagrams between the addresses that corosync uses. */

import { createSecretKey, type KeyObject } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { isIP, SocketAddress } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Pulse } from '../../core/links/links.js';
import { probeBytes } from '../../core/links/paths.js';
import type { ClusterConfiguration } from '../../ports/cluster.js';
import type { Pulses } from '../../ports/pulses.js';
import { decodeProbe, decodePulse, encodeProbe, encodePulse, pulseKey } from '../../wire/pulse.js';
import { secretOf } from './secret.js';

/** The interval at which the key is reread and unusable links are retried. */
const defaultPollMs = 10_000;

export interface PulseSocketOptions {
  readonly port: number;
  /** Called with the reason when a link cannot be used for pulses, and with null when all can. */
  readonly onProblem: (problem: string | null) => void;
  readonly pollMs?: number;
}

/** The largest size that fits in a datagram. A loopback interface has a larger MTU. */
const largestBytes = 60_000;
/** No more MTU probes than this arrive between two pulses, unless pulses are lost. */
const maxProbes = 8;
const maxStrangers = 64;
/** While the key is rotated, the nodes have different ones for a moment. */
const otherKeyMs = 5_000;
const rereadMs = 1_000;

/** One corosync link. */
interface Link {
  readonly number: number;
  readonly socket: Socket;
  /** The length of the IP and UDP headers. */
  readonly headBytes: number;
  /** The MTU of the NIC; null if unknown. */
  readonly largest: number | null;
  /** The sizes of the MTU probes received from each node since its last pulse. */
  readonly probes: Map<number, number[]>;
  /** The address of each other node. */
  readonly addresses: ReadonlyMap<number, string>;
  /** The source addresses of nodes that corosync.conf does not list, such as removed ones. */
  readonly strangers: Map<number, string>;
}

export class PulseSocket implements Pulses {
  readonly #options: PulseSocketOptions;
  #handler: (fromId: number, pulse: Pulse) => void = () => undefined;
  #configuration: ClusterConfiguration | null = null;
  #configured = '';
  #key: KeyObject | null = null;
  /** Keyed by this node's address on the link. */
  #links: ReadonlyMap<string, Link> = new Map();
  /** The addresses that host names resolved to when corosync read its configuration. */
  readonly #resolved = new Map<string, string>();
  #refreshing: Promise<void> = Promise.resolve();
  #timer: NodeJS.Timeout | undefined;
  #closed = false;
  #problem: string | null = null;
  /** The nodes from whose addresses only datagrams with a wrong signature have arrived, since and until when. */
  readonly #unsigned = new Map<number, { readonly sinceMs: number; readonly lastMs: number }>();
  #rereadMs = Number.NEGATIVE_INFINITY;
  /** The newest pulse for each node, until the sockets are first opened. A new agent must not wait for its second. */
  #early: Map<number, Pulse> | null = new Map();

  constructor(options: PulseSocketOptions) {
    this.#options = options;
  }

  start(handler: (fromId: number, pulse: Pulse) => void): void {
    this.#handler = handler;
  }

  configure(configuration: ClusterConfiguration): void {
    const { localNodeId, clusterName, network } = configuration;
    const text = JSON.stringify([localNodeId, clusterName, network]);
    if (text === this.#configured) return;
    this.#configured = text;
    this.#configuration = configuration;
    this.#resolved.clear();
    this.#refresh();
  }

  send(toId: number, pulse: Pulse): void {
    if (this.#early !== null && this.#configuration !== null) {
      this.#early.set(toId, pulse);
      return;
    }
    if (this.#key === null || this.#configuration === null) return;
    const fromId = this.#configuration.localNodeId;
    for (const { socket, addresses, strangers, largest, headBytes } of this.#links.values()) {
      const address = addresses.get(toId) ?? strangers.get(toId);
      if (address === undefined) continue;
      // If the network is unreachable, the receiver notices that the pulse is missing.
      const sendData = (data: Buffer) => socket.send(data, this.#options.port, address);
      const bytes = largest === null || pulse.ping !== undefined ? null : probeBytes(pulse, largest);
      // The kernel does not fragment a datagram that fits the MTU, and forbids routers to do so.
      if (bytes !== null) sendData(encodeProbe({ fromId, toId }, this.#key, bytes - headBytes));
      sendData(encodePulse({ fromId, toId, pulse: largest === null ? pulse : { ...pulse, largest } }, this.#key));
    }
  }

  /** Returns the nodes that keep signing their pulses with another key. */
  otherKeyIds(): number[] {
    const nowMs = performance.now();
    return [...this.#unsigned].flatMap(([nodeId, { sinceMs, lastMs }]) =>
      lastMs - sinceMs >= otherKeyMs && nowMs - lastMs < otherKeyMs ? nodeId : [],
    );
  }

  close(): void {
    this.#closed = true;
    this.#key = null;
    clearTimeout(this.#timer);
    this.#refreshing.then(() => this.#use(new Map()));
  }

  /** Syncs the key and the sockets with the configuration, now and periodically. */
  #refresh(): void {
    this.#refreshing = this.#refreshing.then(async () => {
      clearTimeout(this.#timer);
      if (this.#closed || this.#configuration === null) return;
      const problems = await this.#update(this.#configuration);
      if (this.#closed) return;
      const early = this.#early ?? [];
      this.#early = null;
      for (const [toId, pulse] of early) this.send(toId, pulse);
      this.#report(problems.length === 0 ? null : problems.join('; '));
      this.#timer = setTimeout(() => this.#refresh(), this.#options.pollMs ?? defaultPollMs).unref();
    });
  }

  #report(problem: string | null): void {
    if (problem === this.#problem) return;
    this.#problem = problem;
    this.#options.onProblem(problem);
  }

  /** Returns what cannot be used. Everything else is in use afterwards. */
  async #update({ localNodeId, clusterName, network }: ClusterConfiguration): Promise<string[]> {
    if (network === undefined) return ['corosync reports no addresses: upgrade corosync to version 3'];
    const problems: string[] = [];
    const attempt = <Value>(result: Promise<Value>): Promise<Value | null> =>
      result.catch((error: Error) => {
        problems.push(error.message);
        return null;
      });
    const secret = await attempt(secretOf(network));
    if (secret !== null && !this.#closed) this.#key = createSecretKey(pulseKey(clusterName, secret));
    const own = network.nodes.find(({ nodeId }) => nodeId === localNodeId)?.addresses ?? [];
    const links = new Map<string, Link>();
    for (const [number, name] of own.entries()) {
      const address = name === '' ? null : await attempt(this.#resolve(name));
      if (address === null) continue;
      const socket = this.#links.get(address)?.socket ?? (await attempt(this.#bind(address, localNodeId)));
      if (socket === null) continue;
      const addresses = new Map<number, string>();
      for (const { nodeId, addresses: names } of network.nodes) {
        const other = nodeId === localNodeId ? '' : (names[number] ?? '');
        const found = other === '' ? null : await attempt(this.#resolve(other));
        if (found !== null) addresses.set(nodeId, found);
      }
      const { probes = new Map<number, number[]>(), strangers = new Map<number, string>() } =
        this.#links.get(address) ?? {};
      const headBytes = isIP(address) === 6 ? 48 : 28;
      links.set(address, { number, socket, headBytes, largest: await mtuOf(address), probes, addresses, strangers });
    }
    this.#use(links);
    return problems;
  }

  #use(links: ReadonlyMap<string, Link>): void {
    for (const [address, { socket }] of this.#links) if (!links.has(address)) socket.close();
    this.#links = links;
  }

  async #resolve(name: string): Promise<string> {
    if (isIP(name) !== 0) return name;
    const address = this.#resolved.get(name) ?? (await lookup(name).catch(whyUnknown(name))).address;
    this.#resolved.set(name, address);
    return address;
  }

  #bind(address: string, selfId: number): Promise<Socket> {
    const { port } = this.#options;
    const family = isIP(address);
    // All addresses are resolved already, and Node's own lookup would defer each datagram.
    const socket = createSocket({
      type: family === 6 ? 'udp6' : 'udp4',
      lookup: (to, _, done) => done(null, to, family),
    });
    socket.unref();
    socket.on('message', (data, sender) => this.#receive(data, selfId, this.#links.get(address), sender.address));
    return new Promise((done, failed) => {
      socket.once('error', ({ code }: NodeJS.ErrnoException) => {
        socket.close();
        const remedy =
          code === 'EADDRINUSE'
            ? 'free it, or set pulsePort to another port on all nodes'
            : 'give this node the address that it has in corosync.conf';
        failed(new Error(`${address} port ${port} cannot be used (${code}): ${remedy}`));
      });
      socket.bind(port, address, () => {
        socket.removeAllListeners('error');
        // Later errors affect only single datagrams.
        socket.on('error', () => undefined);
        done(socket);
      });
    });
  }

  /**
   * All nodes share one key, so a pulse is accepted only from the address of the node that it names. Otherwise another
   * member could end a healthy node's lease with a spoofed pulse.
   */
  #receive(data: Buffer, selfId: number, link: Link | undefined, sender: string): void {
    if (this.#key === null || link === undefined) return;
    const { addresses, strangers, probes, headBytes, number } = link;
    const isFrom = (nodeId: number): boolean => {
      const address = addresses.get(nodeId);
      return address !== undefined && isSame(address, sender);
    };
    const message = decodePulse(data, this.#key, selfId);
    const isStranger = this.#configuration?.network?.nodes.every(({ nodeId }) => nodeId !== message?.fromId) === true;
    if (message !== null && isStranger && strangers.size < maxStrangers) strangers.set(message.fromId, sender);
    if (message !== null && (isStranger || isFrom(message.fromId))) {
      const arrival = { link: number, probes: probes.get(message.fromId) ?? [] };
      if (message.pulse.ping === undefined) probes.delete(message.fromId);
      this.#handler(message.fromId, { ...message.pulse, arrival });
    }
    const probe = message === null ? decodeProbe(data, this.#key, selfId) : null;
    if (probe !== null && isFrom(probe.fromId)) {
      const sizes = [...(probes.get(probe.fromId) ?? []), data.length + headBytes];
      probes.set(probe.fromId, sizes.slice(-maxProbes));
    }
    if (message !== null) this.#unsigned.delete(message.fromId);
    else if (probe === null) this.#noteUnsigned([...addresses.keys()].find(isFrom));
  }

  /** The key may have been rotated, and this node may have the new one already. */
  #noteUnsigned(nodeId: number | undefined): void {
    if (nodeId === undefined) return;
    const lastMs = performance.now();
    const known = this.#unsigned.get(nodeId);
    const sinceMs = known !== undefined && lastMs - known.lastMs < otherKeyMs ? known.sinceMs : lastMs;
    this.#unsigned.set(nodeId, { sinceMs, lastMs });
    if (lastMs - this.#rereadMs < rereadMs) return;
    this.#rereadMs = lastMs;
    this.#refresh();
  }
}

/** Returns the MTU of the NIC that has this address; null if unknown. */
async function mtuOf(address: string): Promise<number | null> {
  const nics = Object.entries(nicsOrNone());
  const [name = ''] = nics.find(([, own]) => own?.some((each) => isSame(each.address, address))) ?? [];
  // Secondary addresses of a NIC may have names such as eth0:1.
  const text = await readFile(`/sys/class/net/${name.replace(/:.*/, '')}/mtu`, 'utf8').catch(() => '');
  const mtu = Number.parseInt(text, 10);
  return Number.isNaN(mtu) ? null : Math.min(mtu, largestBytes);
}

/** A sandbox without AF_NETLINK hides the NICs. That only disables the MTU probes. */
function nicsOrNone(): ReturnType<typeof networkInterfaces> {
  try {
    return networkInterfaces();
  } catch {
    return {};
  }
}

function whyUnknown(name: string): (error: NodeJS.ErrnoException) => never {
  return ({ code }) => {
    throw new Error(`cannot resolve ${name} (${code}): add it to /etc/hosts`);
  };
}

/** One IPv6 address can be written in several ways. */
export function isSame(a: string, b: string): boolean {
  if (a === b) return true;
  const [x, y] = [a, b].map((address) => new SocketAddress({ address, family: isIP(address) === 6 ? 'ipv6' : 'ipv4' }));
  return x?.address === y?.address;
}

/** The connection to holdfast-beacon (native/beacon), which sends and receives beacons on the VM networks. */

import { createConnection, type Socket } from 'node:net';
import { networkName } from '../../ports/guest-networks.js';

const retryMs = 5_000;

export interface BeaconSender {
  readonly nodeId: number;
  /** At most 32 bytes, without spaces. */
  readonly cluster: string;
  /** The 16 bytes with which beacons are signed; null if the cluster has no secret. */
  readonly key: Buffer | null;
}

/** The path of one network through one uplink. A tag of 0 means untagged. */
export interface Lane {
  readonly bridge: string;
  readonly vlan: number | null;
  readonly port: string;
  /** The source MAC address of beacons. */
  readonly source: string;
  readonly sentTag: number;
  /** The tags with which frames of the network arrive. They may be the same. */
  readonly heardTags: readonly [number, number];
}

export interface BeaconAnswers {
  /** `heardMs` is on CLOCK_BOOTTIME. */
  readonly onBeacon: (network: string, nodeId: number, heardMs: number) => void;
  /** Called after each attempt to connect to the program: with a message if it failed, otherwise with null. */
  readonly onProblem: (problem: string | null) => void;
}

/** Reconnects until it is closed. */
export class BeaconClient {
  readonly #socketPath: string;
  readonly #sender: BeaconSender;
  readonly #answers: BeaconAnswers;
  #settings = '';
  #socket: Socket;
  #retryTimer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(socketPath: string, sender: BeaconSender, answers: BeaconAnswers) {
    this.#socketPath = socketPath;
    this.#sender = sender;
    this.#answers = answers;
    this.#socket = this.#connect();
  }

  /** Sets all lanes on which beacons are sent and received. */
  watch(lanes: readonly Lane[]): void {
    const words = lanes.flatMap(({ bridge, vlan, port, source, sentTag, heardTags }) => [
      ...[bridge, vlan ?? 0, port, source.replaceAll(':', '')],
      ...[sentTag, ...heardTags],
    ]);
    const text = `${['lanes', ...words].join(' ')}\n`;
    if (text === this.#settings) return;
    this.#settings = text;
    this.#socket.write(text);
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#retryTimer);
    this.#socket.destroy();
  }

  #connect(): Socket {
    let problem = "has exited: see 'journalctl --unit=holdfast-beacon@*'";
    let received = '';
    const socket = createConnection(this.#socketPath).setEncoding('utf8');
    socket.unref();
    socket.on('data', (text: string) => {
      const lines = (received + text).split('\n');
      received = lines.pop() ?? '';
      if (!this.#isClosed) for (const line of lines) this.#take(line);
    });
    socket.on('error', ({ code = '' }: NodeJS.ErrnoException) => {
      if (['ENOENT', 'ECONNREFUSED'].includes(code)) {
        problem = "is not running: run 'systemctl enable --now holdfast-beacon.socket'";
      }
    });
    socket.on('close', () => {
      if (this.#isClosed) return;
      this.#answers.onProblem(`only the carrier of the VM networks is monitored, because holdfast-beacon ${problem}`);
      this.#retryTimer = setTimeout(() => {
        this.#socket = this.#connect();
      }, retryMs).unref();
    });
    const { nodeId, cluster, key } = this.#sender;
    const halves = [0, 8].map((at) => (key?.readBigUInt64LE(at) ?? 0n).toString(16));
    socket.write(`${nodeId} ${cluster} ${halves.join(' ')}\n${this.#settings}`);
    return socket;
  }

  #take(line: string): void {
    const [bridge = '', vlan, nodeId, heardMs] = line.split(' ');
    if (line === 'ready') this.#answers.onProblem(null);
    else this.#answers.onBeacon(networkName(bridge, Number(vlan) || null), Number(nodeId), Number(heardMs));
  }
}

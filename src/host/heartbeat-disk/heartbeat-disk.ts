/** The heartbeat disk, accessed through holdfast-disk. */

import type { DiskPulse } from '../../core/links/heartbeat-disk.js';
import type { Clock } from '../../ports/clock.js';
import type { ClusterConfiguration } from '../../ports/cluster.js';
import type { DiskCondition, HeartbeatDisk } from '../../ports/heartbeat-disk.js';
import { decodeDiskPulse, encodeDiskPulse, highestSlot } from '../../wire/disk-pulse.js';
import { pulseKey } from '../../wire/pulse.js';
import { secretOf } from '../corosync/secret.js';
import { HeartbeatDiskClient } from './client.js';
import { heartbeatDiskProblem } from './problems.js';

/** The interval at which the key is reread. */
const pollMs = 10_000;
/** The program answers about once a second. A disk that takes longer than this is too slow to rely on. */
const patienceMs = 5_000;
/**
 * This many overwrites within this time mean that another writer uses this node's slot. One or two prove nothing: a
 * write from an earlier, hung holdfast-disk may arrive late, and a write that reported failure may still have been
 * made.
 */
const overwrites = { count: 3, withinMs: 30_000 } as const;

const noSecret = new Error('corosync does not report its key: upgrade corosync to version 3');

export interface HeartbeatDiskOptions {
  /** A device, a file, or a directory. Null: the one that `follow` names. */
  readonly path: string | null;
  /** The Unix socket of holdfast-disk. */
  readonly socket: string;
  readonly clock: Pick<Clock, 'bootMs'>;
}

export class HostHeartbeatDisk implements HeartbeatDisk {
  readonly #options: HeartbeatDiskOptions;
  #handler: (fromId: number, pulse: DiskPulse) => void = () => undefined;
  /** Null before the first one, and after closing. */
  #configuration: ClusterConfiguration | null = null;
  #configured = '';
  #key: Buffer | null = null;
  #client: HeartbeatDiskClient | null = null;
  #timer: NodeJS.Timeout | undefined;
  /**
   * The last content of each slot that was passed to the handler, because a new connection reports all of them again.
   */
  readonly #heard = new Map<number, Buffer>();
  /** Its path is empty while there is no disk. */
  #condition: DiskCondition;
  /** When the program last sent anything, or was asked to begin. */
  #heardMs = 0;
  /** The last times at which this node's slot was found overwritten, oldest first. */
  #overwrittenMs: readonly number[] = [];

  constructor(options: HeartbeatDiskOptions) {
    this.#options = options;
    this.#condition = unread(options.path ?? '');
  }

  start(handler: (fromId: number, pulse: DiskPulse) => void): void {
    this.#handler = handler;
  }

  configure(configuration: ClusterConfiguration): void {
    const { localNodeId, clusterName, nodes, network } = configuration;
    const text = JSON.stringify([localNodeId, clusterName, nodes, network?.keyFile, network?.key]);
    if (text === this.#configured) return;
    this.#configured = text;
    this.#configuration = configuration;
    this.#reconnect();
  }

  follow(path: string): void {
    if (this.#options.path !== null || path === this.#condition.path) return;
    this.#condition = unread(path);
    this.#heard.clear();
    this.#overwrittenMs = [];
    this.#reconnect();
  }

  write(pulse: DiskPulse): void {
    if (this.#key === null || this.#configuration === null) return;
    this.#client?.write(encodeDiskPulse(this.#configuration.localNodeId, pulse, this.#key));
  }

  get condition(): DiskCondition | null {
    if (this.#condition.path === '') return null;
    return { ...this.#condition, problem: this.#problem(this.#options.clock.bootMs()) };
  }

  close(): void {
    this.#configuration = null;
    clearTimeout(this.#timer);
    this.#client?.close();
    this.#client = null;
  }

  #reconnect(): void {
    clearTimeout(this.#timer);
    this.#key = null;
    this.#client?.close();
    this.#client = null;
    if (this.#configuration !== null && this.#condition.path !== '') this.#pollKey(this.#configuration);
  }

  #problem(nowMs: number): string | null {
    const silentMs = this.#client === null ? 0 : nowMs - this.#heardMs;
    if (silentMs >= patienceMs) {
      return `has not answered for ${Math.floor(silentMs / 1_000)} s: check the storage and the network path to it`;
    }
    // Writing continues: if both clusters stopped, each would find the disk free again.
    const isShared =
      this.#overwrittenMs.filter((atMs) => nowMs - atMs < overwrites.withinMs).length >= overwrites.count;
    return this.#condition.problem ?? (isShared ? heartbeatDiskProblem(this.#condition.path, 'overwritten') : null);
  }

  /** Reads the key, now and periodically, and connects as soon as there is one. */
  async #pollKey(configuration: ClusterConfiguration): Promise<void> {
    const { localNodeId, clusterName, network } = configuration;
    if (localNodeId > highestSlot) {
      const ids = `node ids up to ${highestSlot}, but this node has ${localNodeId}`;
      this.#report({ problem: `has slots for ${ids}: give the nodes small ids (nodeid) in corosync.conf` });
      return;
    }
    const { path } = this.#condition;
    const secret = network === undefined ? noSecret : await secretOf(network).catch((error: Error) => error);
    if (configuration !== this.#configuration || path !== this.#condition.path) return;
    if (secret instanceof Error) {
      this.#report({ problem: `cannot be used, because ${secret.message}` });
    } else {
      this.#key = pulseKey(clusterName, secret);
      this.#client ??= this.#connect(configuration);
    }
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#pollKey(configuration), pollMs).unref();
  }

  #connect({ localNodeId, clusterName, nodes }: ClusterConfiguration): HeartbeatDiskClient {
    const { socket } = this.#options;
    const { path } = this.#condition;
    const ids = [localNodeId, ...nodes.map(({ nodeId }) => nodeId)].filter((nodeId) => nodeId <= highestSlot);
    const request = { path, clusterName, slot: localNodeId, slots: Math.max(...ids) + 1 };
    this.#report({ problem: null });
    return new HeartbeatDiskClient(socket, request, {
      onSlot: (slot, content) => this.#receive(slot, content),
      onOverwritten: () => {
        this.#overwrittenMs = [...this.#overwrittenMs, this.#options.clock.bootMs()].slice(-overwrites.count);
      },
      onRound: (id, tookMs) => {
        const answeredMs = this.#options.clock.bootMs();
        this.#report({ id, answeredMs, problem: null, ...(tookMs === null ? {} : { tookMs }) });
      },
      onProblem: (problem) => this.#report({ problem: heartbeatDiskProblem(path, problem) }),
    });
  }

  #report(change: Partial<DiskCondition>): void {
    this.#heardMs = this.#options.clock.bootMs();
    this.#condition = { ...this.#condition, ...change };
  }

  #receive(slot: number, content: Buffer): void {
    if (this.#key === null || this.#heard.get(slot)?.equals(content)) return;
    const pulse = decodeDiskPulse(content, slot, this.#key);
    if (pulse === null) return;
    this.#heard.set(slot, Buffer.from(content));
    this.#handler(slot, pulse);
  }
}

function unread(path: string): DiskCondition {
  return { path, id: null, tookMs: null, answeredMs: null, problem: null };
}

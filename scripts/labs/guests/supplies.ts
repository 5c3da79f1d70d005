/**
 * Gives the nodes of a lab what a VM needs: shared storage at /nas, and a bridge of its own with an uplink to a switch.
 * Each node can lose either. All writes are recorded, so that one that comes too late is found.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { FuseStorage, type StorageMode } from '../fuse-storage.js';
import type { GuestLab } from './lab.js';

export const disk = '/nas/disk.img';
export const bridge = 'guests';
export const guestAddress = '10.79.0.1';
const hubAddress = '10.79.0.254';
const visitor = fileURLToPath(new URL('../cluster/visitor.js', import.meta.url));
const diskBytes = 1 << 20;
/** TCP gives up after this time. */
const lateMs = 120_000;

/** A write of the guest that has reached the disk. */
interface Write {
  /** The name that this boot of the guest has given itself. */
  readonly boot: string;
  readonly node: number;
  readonly atMs: number;
}

export type Uplink = 'works' | 'unplugged' | 'mute';

export class GuestNeeds {
  readonly writes: Write[] = [];
  readonly #lab: GuestLab;
  readonly #storages = new Map<number, FuseStorage>();
  readonly #disk = Buffer.alloc(diskBytes);
  #isFlushed = true;

  constructor(lab: GuestLab) {
    this.#lab = lab;
  }

  /** Connects all nodes, and starts a client that keeps requesting the guest's page. */
  async begin(log: string): Promise<void> {
    await this.#lab.inHub('sh', '-ec', `${makeSwitch}; ip address replace ${hubAddress}/24 dev "$0"`, bridge);
    for (const node of this.#lab.machines) await this.connect(node);
    await this.#lab.client(visitor, `http://${guestAddress}/`, log, '500');
  }

  /** A node needs this again after each boot. */
  async connect(node: number): Promise<void> {
    this.#storages.get(node)?.close();
    const storage = new FuseStorage({
      size: diskBytes,
      read: (offset, size) => Buffer.from(this.#disk.subarray(offset, offset + size)),
      write: (offset, data) => this.#write(node, offset, data),
      flush: () => {
        this.#isFlushed = true;
      },
    });
    this.#storages.set(node, storage);
    const pid = String(this.#lab.pid(node));
    const mount = `mkdir -p "$storage"; umount -l "$storage" 2>/dev/null || :; ${FuseStorage.mountCommand}`;
    const mounting = spawn('nsenter', ['-t', pid, '--mount', 'sh', '-ec', `storage=/nas; ${mount}`], {
      stdio: ['ignore', 'inherit', 'inherit', storage.descriptor],
    });
    const [status] = await once(mounting, 'exit');
    if (status !== 0) throw new Error(`node${node} cannot mount /nas`);
    await this.#lab.inHub('sh', '-ec', plugIn, portOf(node), pid, bridge);
    await this.#lab.run(node, 'sh', '-ec', makeBridge, bridge);
  }

  storage(mode: StorageMode, nodes: readonly number[]): void {
    for (const node of nodes) this.#storages.get(node)?.behave(mode, lateMs);
  }

  /** True if no write has arrived since the last fsync. */
  isFlushed(): boolean {
    return this.#isFlushed;
  }

  async uplink(state: Uplink, nodes: readonly number[]): Promise<void> {
    for (const node of nodes) {
      const port = portOf(node);
      await this.#lab.inHub('ip', 'link', 'set', port, state === 'unplugged' ? 'down' : 'up');
      // A port of no switch forwards nothing, and its link stays up.
      await this.#lab.inHub('ip', 'link', 'set', port, ...(state === 'mute' ? ['nomaster'] : ['master', bridge]));
    }
  }

  /** A reset kills everything on a node, including what waits for this storage. */
  hasEnded(node: number): boolean {
    if (existsSync(this.#lab.inside(node, '/run'))) return false;
    this.#storages.get(node)?.close();
    this.#storages.delete(node);
    return true;
  }

  /** Says how a write of an ended guest has arrived after one of its successor; null if none has. */
  lateWrite(): string | null {
    const seen: string[] = [];
    for (const { boot, node } of this.writes) {
      if (boot === seen.at(-1)) continue;
      if (seen.includes(boot))
        return `a write of an ended guest has arrived from node${node} over those of its successor`;
      seen.push(boot);
    }
    return null;
  }

  end(): void {
    for (const storage of this.#storages.values()) storage.close();
    this.#storages.clear();
  }

  #write(node: number, offset: number, data: Buffer): void {
    data.copy(this.#disk, offset);
    this.#isFlushed = false;
    const [, boot] = /^write (\S+) \d+/.exec(data.toString('latin1', 0, 64)) ?? [];
    if (boot !== undefined) this.writes.push({ boot, node, atMs: performance.now() });
  }
}

function portOf(node: number): string {
  return `guests${node}`;
}

/** Another scenario may have left one. */
const makeSwitch = `
ip link del "$0" 2>/dev/null || :
ip link add "$0" type bridge stp_state 0 forward_delay 0
ip link set "$0" up`;
/** The parameters are the port of the switch, the node, and the switch. */
const plugIn = `
ip link del "$0" 2>/dev/null || :
ip link add "$0" type veth peer name cable netns "$1"
ip link set "$0" master "$2" up`;
/** A veth would count as the port of a container, so another card lies on top of it. */
const makeBridge = `
ip link set cable up
ip link add link cable name card type macvlan mode passthru
${makeSwitch}
ip link set card master "$0" up`;

/** Decides at the start of the agent which role it has on this host. This never touches /etc/pve. */

import { existsSync } from 'node:fs';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ClusterState } from '../core/state/cluster-state.js';
import { writeDurably } from '../host/os/files.js';
import { errorCode } from '../host/os/process.js';
import { isGuest } from './formats/guests.js';

/**
 * What Holdfast has done to this host. `switching`: it may have stopped and masked Proxmox VE's HA daemons. `managing`:
 * it has, and the agent may use the watchdog. Null: nothing.
 */
export type Marker = 'switching' | 'managing' | null;

/** The marker survives reboots, because the agent needs it before pmxcfs is up. */
export class MarkerFile {
  readonly #path: string;
  #value: Marker;

  private constructor(path: string, value: Marker) {
    this.#path = path;
    this.#value = value;
  }

  /** A marker that cannot be read counts as `managing`: an observing agent would let an armed watchdog reset the node. */
  static async open(stateDir: string): Promise<MarkerFile> {
    const path = join(stateDir, 'proxmox');
    const text = await readFile(path, 'utf8').catch((error) => (errorCode(error) === 'ENOENT' ? null : ''));
    return new MarkerFile(path, text === null ? null : text.trim() === 'switching' ? 'switching' : 'managing');
  }

  get value(): Marker {
    return this.#value;
  }

  async set(value: Marker): Promise<void> {
    if (value === null) await rm(this.#path, { force: true });
    else await writeDurably(this.#path, () => `${value}\n`);
    this.#value = value;
  }
}

/** @param root prefix of /usr, for tests */
export function isProxmoxHost(root = '/'): boolean {
  return existsSync(join(root, 'usr/sbin/pve-ha-lrm'));
}

/**
 * True if Holdfast runs resources of its own here without having taken over, as earlier releases could. The agent then
 * keeps doing so, without this back end.
 */
export function runsStandalone({ services }: ClusterState, marker: Marker): boolean {
  return marker === null && Object.values(services).some(({ sid, definition }) => !isGuest(sid) || definition !== '');
}

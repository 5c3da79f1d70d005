/**
 * Connects Proxmox VE's files with the log while Holdfast manages the guests. The configuration and the commands flow into
 * the log, through the leader. The status, and the place of each guest's file, flow back.
 */

import type { Command } from '../../core/state/cluster-state.js';
import { type ClusterView, isManaging } from '../cluster-view.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import { lrmStatusFile, paths, type Snapshot } from '../files/snapshot.js';
import { drainCommands } from './command-queue.js';
import { planConfiguration } from './configuration.js';
import type { GuestFiles } from './guest-files.js';
import { lrmStatusOf, managerStatusOf, withTimestamp } from './status-files.js';
import type { Submitter } from './submitter.js';

export interface BridgePorts {
  readonly files: ClusterFiles;
  readonly view: () => ClusterView | null;
  readonly submitter: Submitter;
  readonly guestFiles: Pick<GuestFiles, 'follow'>;
}

/** Proxmox VE calls a status dead after 30 s. Each write reaches the system disk of every node. */
const statusMs = 10_000;

export class Bridge {
  readonly #ports: BridgePorts;
  readonly #written = new Map<string, { readonly text: string; readonly atMs: number }>();

  constructor(ports: BridgePorts) {
    this.#ports = ports;
  }

  /** One pass. Rejects if /etc/pve or the cluster does not work now. */
  async follow(view: ClusterView, cached: Snapshot): Promise<void> {
    this.#ports.guestFiles.follow(view, cached);
    await this.#publish(lrmStatusFile(view.self.name), lrmStatusOf(view));
    if (!view.isLeader) return;
    const isAdopted = cached.managerStatus.isByHoldfast;
    // The first status ends the take-over, and replaces the one that says which nodes are in maintenance.
    if (!isAdopted && !view.hosts.every((host) => !host.isReachable || isManaging(host))) return;
    const isDue = !isAdopted || cached.hasCommands || this.#changes(view, cached).length > 0;
    if (isDue && !(await this.#apply())) return;
    const now = this.#ports.view();
    if (now?.isLeader) await this.#publish(paths.managerStatus, managerStatusOf(now, cached));
  }

  #changes(view: ClusterView, files: Snapshot): Command[] {
    const adoption = files.managerStatus.isByHoldfast ? [] : adoptionOf(view, files);
    return this.#ports.submitter.due([...adoption, ...planConfiguration(view, files).commands]);
  }

  /** The configuration comes first, because a command may be about a guest that was added a moment ago. Returns false if this node no longer decides. */
  async #apply(): Promise<boolean> {
    const { files, submitter } = this.#ports;
    const current = await files.readCurrent();
    const view = this.#ports.view();
    if (!view?.isLeader || !current.isTakenOver) return false;
    await submitter.submit(this.#changes(view, current));
    if (current.hasCommands) await drainCommands(files, submitter, () => (this.#ports.view() ?? view).state);
    return true;
  }

  async #publish(path: string, status: object): Promise<void> {
    const text = JSON.stringify(status);
    const last = this.#written.get(path);
    if (last?.text === text && performance.now() - last.atMs < statusMs) return;
    await this.#ports.files.change({ type: 'write', path, text: withTimestamp(status) });
    this.#written.set(path, { text, atMs: performance.now() });
  }
}

/** Returns the commands that make the cluster behave as it did under Proxmox VE's HA manager. */
function adoptionOf({ state, hosts }: ClusterView, { managerStatus }: Snapshot): Command[] {
  const maintenance = hosts.flatMap(({ nodeId, name }): Command[] => {
    const enabled = managerStatus.nodesInMaintenance.includes(name);
    return (state.nodes[nodeId]?.maintenance ?? enabled) === enabled
      ? []
      : [{ type: 'node-maintenance', nodeId, enabled }];
  });
  // Proxmox VE starts a guest whatever memory is left.
  const unlimited: Command[] = state.options.overcommit ? [] : [{ type: 'options-set', changes: { overcommit: true } }];
  return [...maintenance, ...unlimited, ...(state.disarm === null ? [] : [{ type: 'arm' } as const])];
}

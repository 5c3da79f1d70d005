/**
 * Connects Proxmox VE's files with the log while Holdfast manages the guests. The configuration and the commands flow into
 * the log, through the leader. The status, and the place of each guest's file, flow back.
 */

import { HoldfastError } from '../../core/errors.js';
import { type Problem, problem } from '../../core/problem.js';
import type { Command } from '../../core/state/cluster-state.js';
import { type ClusterView, isManaging } from '../cluster-view.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import { lrmStatusFile, paths, type Snapshot } from '../files/snapshot.js';
import { keepPolicies } from '../policies.js';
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
/** The lock of the HA configuration is normally held for a moment. */
const patienceMs = 15_000;

export class Bridge {
  readonly #ports: BridgePorts;
  readonly #written = new Map<string, { readonly text: string; readonly atMs: number }>();
  readonly #patienceMs: number;
  /** Since when crm_commands cannot be passed on, and why. */
  #blocked: { readonly sinceMs: number; readonly why: string } | null = null;

  constructor(ports: BridgePorts, toleratedMs = patienceMs) {
    this.#ports = ports;
    this.#patienceMs = toleratedMs;
  }

  /** Why the requests of the whole cluster are not followed, as a clause about this node; null if they are, or it does not lead. */
  get fault(): Problem | null {
    if (!this.#ports.view()?.isLeader) return null;
    const waiting = "no request from the GUI, 'qm' or 'ha-manager' is carried out for any node";
    // Without corosync's quorum, the report names the remedy.
    if (this.#ports.files.fault !== null && this.#ports.view()?.hasCorosyncQuorum)
      return problem(`${waiting}, because the leader cannot use /etc/pve`, "run 'systemctl restart pve-cluster' there");
    const blocked = this.#blocked;
    return blocked !== null && performance.now() - blocked.sinceMs >= this.#patienceMs
      ? problem(`${waiting}: ${blocked.why}`)
      : null;
  }

  /** One pass. Rejects if /etc/pve or the cluster does not work now. */
  async follow(view: ClusterView, cached: Snapshot): Promise<void> {
    this.#ports.guestFiles.follow(view, cached);
    if (!view.isLeader || !cached.hasCommands) this.#blocked = null;
    await this.#publish(lrmStatusFile(view.self.name), lrmStatusOf(view));
    if (!view.isLeader) return;
    const isAdopted = cached.managerStatus.isByHoldfast;
    // The first status ends the take-over, and replaces the one that says which nodes are in maintenance.
    if (!isAdopted && cached.droppedRules === null) return;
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
    if (current.hasCommands) await this.#drain(view);
    return true;
  }

  /** A leader that has died may have left the lock for two minutes. The GUI has to show the failover all the same. */
  async #drain(view: ClusterView): Promise<void> {
    const { files, submitter } = this.#ports;
    try {
      await drainCommands(files, submitter, () => (this.#ports.view() ?? view).state);
      this.#blocked = null;
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      this.#blocked = { sinceMs: this.#blocked?.sinceMs ?? performance.now(), why: error.message };
    }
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
  return [
    ...maintenance,
    ...unlimited,
    ...keepPolicies(state),
    ...(state.disarm === null ? [] : [{ type: 'arm' } as const]),
  ];
}

/** Carries out the steps of steps.ts on this node. */

import { type Problem, problem } from '../../core/problem.js';
import type { ProxmoxStage } from '../../core/protocol/messages.js';
import { finalManagerStatus, withTimestamp } from '../bridge/status-files.js';
import type { Submitter } from '../bridge/submitter.js';
import type { ClusterView } from '../cluster-view.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import { agentLock, paths, type Snapshot } from '../files/snapshot.js';
import type { MarkerFile } from '../host.js';
import type { Daemons } from './daemons.js';
import { type Daemon, leaderStep, type NodeFacts, type NodeStep, nodeStep, stageOf } from './steps.js';

export interface SwitchoverPorts {
  readonly files: ClusterFiles;
  readonly view: () => ClusterView | null;
  readonly submitter: Pick<Submitter, 'submit'>;
  readonly daemons: Daemons;
  readonly marker: Pick<MarkerFile, 'value' | 'set'>;
  readonly isManaging: boolean;
  readonly isWatchdogIdle: () => boolean;
  /** Has the agent exit, so that its supervisor starts it again. */
  readonly restart: (why: string) => void;
  readonly log: (level: 'info' | 'warn', text: string) => void;
}

/** An operator or a package may start the daemons again. */
const recheckMs = 60_000;
const retryMs = 3_000;
const lockText = "Holdfast manages the guests. This file locks Proxmox VE's HA manager out: see holdfast-proxmox(7).\n";

export class Switchover {
  readonly #ports: SwitchoverPorts;
  #stoppedDaemons: ReadonlySet<Daemon> = new Set();
  #checkedMs = Number.NEGATIVE_INFINITY;
  #isWorking = false;
  #failure: { readonly atMs: number; readonly why: Problem } | null = null;

  constructor(ports: SwitchoverPorts) {
    this.#ports = ports;
  }

  get stage(): ProxmoxStage {
    return stageOf(this.#facts);
  }

  /** Why this node's last step has failed; null if it has not. */
  get fault(): Problem | null {
    return this.#failure?.why ?? null;
  }

  /** Begins this node's next step, which may take minutes, and carries out the leader's. */
  async follow(view: ClusterView, files: Snapshot): Promise<void> {
    if (!this.#isWorking && performance.now() - (this.#failure?.atMs ?? -retryMs) >= retryMs) {
      this.#isWorking = true;
      this.#advanceNode(view, files)
        .then(
          () => {
            this.#failure = null;
          },
          (error: Error) => this.#fail(error),
        )
        .finally(() => {
          this.#isWorking = false;
        });
    }
    if (leaderStep(view, files) !== null) await this.#advanceCluster();
  }

  get #facts(): NodeFacts {
    const { marker, isManaging, isWatchdogIdle } = this.#ports;
    return { marker: marker.value, isManaging, stoppedDaemons: this.#stoppedDaemons, isWatchdogIdle: isWatchdogIdle() };
  }

  async #advanceNode(seen: ClusterView, cached: Snapshot): Promise<void> {
    const { files, marker } = this.#ports;
    if (marker.value !== null && performance.now() - this.#checkedMs >= recheckMs) await this.#checkDaemons();
    if (nodeStep(this.#facts, seen, cached) === null) return;
    await this.#checkDaemons();
    const current = await files.readCurrent();
    const view = this.#ports.view();
    const step = view && nodeStep(this.#facts, view, current);
    if (step !== null) await this.#carryOut(step);
  }

  async #carryOut(step: NodeStep): Promise<void> {
    const { marker, daemons, restart, log } = this.#ports;
    switch (step.type) {
      case 'mark':
        return marker.set(step.marker);
      case 'restart':
        await marker.set(step.marker);
        return restart(
          `holdfastd is restarting, to ${step.marker === 'managing' ? 'manage' : 'only observe'} the guests`,
        );
      case 'stop':
        log('info', `stopping and masking ${step.daemon}, because Holdfast takes over`);
        await daemons.stop(step.daemon);
        return this.#checkDaemons();
      case 'restore':
        log('info', "starting Proxmox VE's HA manager again");
        // From here on, the other nodes must not believe that the daemons are stopped.
        this.#stoppedDaemons = new Set();
        await daemons.restore();
        return marker.set(null);
    }
  }

  async #checkDaemons(): Promise<void> {
    this.#stoppedDaemons = await this.#ports.daemons.stopped();
    this.#checkedMs = performance.now();
  }

  #fail({ message }: Error): void {
    const why = problem(`the switchover between the HA managers cannot continue: ${message}`);
    if (why.text !== this.#failure?.why.text) this.#ports.log('warn', why.text);
    this.#failure = { atMs: performance.now(), why };
  }

  async #advanceCluster(): Promise<void> {
    const { files, submitter, log } = this.#ports;
    const current = await files.readCurrent();
    const view = this.#ports.view();
    const step = view && leaderStep(view, current);
    if (view === null || step === null) return;
    if (step.type === 'submit') return submitter.submit(step.commands, 'agent');
    // The manager's lock comes last in both directions, because the other steps depend on it.
    if (step.type === 'lock-out') {
      const unlocked = view.hosts.filter(({ name }) => !current.lockedOutNodes.has(name));
      for (const path of [
        ...unlocked.map(({ name }) => agentLock(name)),
        ...(current.isLockedOut ? [] : [paths.managerLock]),
      ]) {
        await files.change({ type: 'remove', path });
        await files.change({ type: 'write', path, text: lockText });
      }
      if (!current.isLockedOut) log('info', "Proxmox VE's HA manager is locked out");
      return;
    }
    if (current.managerStatus.isByHoldfast)
      await files.change({ type: 'write', path: paths.managerStatus, text: withTimestamp(finalManagerStatus(view)) });
    for (const node of current.lockedOutNodes) await files.change({ type: 'remove', path: agentLock(node) });
    if (current.isLockedOut) await files.change({ type: 'remove', path: paths.managerLock });
    log('info', "Holdfast has let go of all guests, and Proxmox VE's HA manager may take them");
  }
}

/** Wires the back end together, and runs its loop. This is all that the daemon knows of it. */

import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { PlannedChange } from '../control/changes/planned-change.js';
import type { ProxmoxControl } from '../control/control.js';
import { HoldfastError } from '../core/errors.js';
import type { LocalNode } from '../core/node/local-node.js';
import { type Problem, prefixed, problem } from '../core/problem.js';
import type { ProxmoxReport, SharedStorage } from '../core/protocol/messages.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import { activeReboot, rebootCommand } from '../core/state/rolling-reboot.js';
import { list } from '../core/text.js';
import { LastWrites } from '../host/drivers/last-writes.js';
import { DiskReads } from '../host/storage/disk-reads.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { ResourceDriver } from '../ports/resource-driver.js';
import type { ProxmoxStatus } from '../status/proxmox.js';
import { proxmoxLimits } from '../wire/codec.js';
import { Bridge } from './bridge/bridge.js';
import { GuestFiles } from './bridge/guest-files.js';
import { refusalToArm, refusalWhileManaging, refusalWhileObserving } from './bridge/ownership.js';
import { Submitter, type SubmitterPorts } from './bridge/submitter.js';
import { type ClusterView, viewOf } from './cluster-view.js';
import { GuestDriver } from './drivers/guest-driver.js';
import { Helper, type HelperOptions } from './drivers/helper.js';
import type { GuestProcesses } from './drivers/processes.js';
import { VmDriver } from './drivers/vm-driver.js';
import { ClusterFiles } from './files/cluster-files.js';
import type { FileAccess } from './files/protocol.js';
import { paths, switchText } from './files/snapshot.js';
import { isGuest } from './formats/guests.js';
import { withProxmoxStorage } from './heartbeat-disks.js';
import { Observer } from './observer.js';
import { keepPolicies } from './policies.js';
import { Preconditions } from './preconditions/preconditions.js';
import { Replicas } from './preconditions/replicas.js';
import { proxmoxStatus, takeOverObstacle } from './report.js';
import { networkObstacles } from './switchover/readiness.js';
import { Switchover, type SwitchoverPorts } from './switchover/switchover.js';

/** The host, as the back end uses it. */
export interface ProxmoxPorts extends Pick<SwitchoverPorts, 'daemons' | 'marker' | 'isWatchdogIdle' | 'log'> {
  readonly access: FileAccess;
  readonly helper: HelperOptions;
  readonly processes: GuestProcesses;
  readonly clock: Pick<Clock, 'bootMs' | 'wallMs'>;
  readonly pulsePort: number;
  readonly readVersion: () => Promise<string | null>;
  readonly watchdogObstacle: () => Promise<Problem | null>;
}

/** The agent, which exists only once it has been given the drivers. */
export interface AgentLink extends Omit<SubmitterPorts, 'warn'>, Pick<SwitchoverPorts, 'restart'> {
  readonly node: LocalNode;
  readonly incidents: Pick<IncidentBook, 'open' | 'observe' | 'noteFault'>;
}

const passMs = 1_000;
const inspectionMs = 30_000;

export class ProxmoxBackend implements ProxmoxControl {
  /** The agent has its watchdog, and the drivers for guests. That lasts until it exits. */
  readonly isManaging: boolean;
  readonly drivers: readonly ResourceDriver[];
  readonly #ports: ProxmoxPorts;
  readonly #files: ClusterFiles;
  readonly #preconditions: Preconditions;
  readonly #submitter: Submitter;
  readonly #guestFiles: GuestFiles;
  readonly #bridge: Bridge;
  readonly #switchover: Switchover;
  readonly #stopped = new AbortController();
  #link: AgentLink | null = null;
  /** Null before the first inspection. */
  #host: { readonly version: string | null; readonly watchdog: Problem | null } | null = null;
  #report: ProxmoxReport | null = null;

  constructor(ports: ProxmoxPorts) {
    const { processes, log } = ports;
    this.#ports = ports;
    this.isManaging = ports.marker.value === 'managing';
    const view = () => this.#view();
    const helper = new Helper(ports.helper);
    const preconditions = new Preconditions(helper);
    const managedSids = () => Object.keys(this.#link?.node.log.committed.services ?? {});
    const files = new ClusterFiles(ports.access, managedSids, preconditions);
    const submitter = new Submitter({
      request: (command, user) => this.#agent.request(command, user),
      mutate: (mutation, user) => this.#agent.mutate(mutation, user),
      warn: (text) => log('warn', text),
    });
    const noteIncident = (sid: string, title: string) => this.#noteIncident(sid, title);
    const replicas = new Replicas(helper);
    const guestFiles = new GuestFiles({ files, view, helper, processes, preconditions, replicas, noteIncident, log });
    const reads = new DiskReads(ports.helper.run);
    const lastWrites = new LastWrites(ports.helper.directory);
    const isReadable = (path: string) => reads.works(path);
    const driverPorts = { view, files, guestFiles, helper, preconditions, replicas, processes, lastWrites, isReadable };
    this.drivers = this.isManaging ? [new VmDriver(driverPorts), new GuestDriver('ct', driverPorts)] : [];
    this.#files = files;
    this.#preconditions = preconditions;
    this.#submitter = submitter;
    this.#guestFiles = guestFiles;
    this.#bridge = new Bridge({ files, view, submitter, guestFiles });
    const restart = (why: string) => this.#agent.restart(why);
    this.#switchover = new Switchover({ ...ports, files, view, submitter, isManaging: this.isManaging, restart });
  }

  start(link: AgentLink): void {
    this.#link = link;
    const observer = new Observer(link.incidents);
    void this.#repeat(inspectionMs, () => this.#inspectHost());
    void this.#repeat(passMs, () => this.#pass(observer));
    void this.#repeat(passMs / 2, () => this.#askProxmox());
    // Apart from the passes, which may hang with /etc/pve.
    void this.#repeat(passMs / 4, async () => this.#updateReport());
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** What this node reports to the others. It stays the same object until it changes. */
  get report(): ProxmoxReport | null {
    return this.#report;
  }

  withStorage(found: readonly SharedStorage[]): readonly SharedStorage[] {
    const [storages, view] = [this.#files.latest?.storages, this.#view()];
    if (storages === undefined || view === null) return found;
    return withProxmoxStorage(found, storages, this.#preconditions.sharedStorages, view.self.name);
  }

  // ---- ProxmoxControl ----

  status(): ProxmoxStatus {
    return proxmoxStatus(this.#view(), this.#files.latest);
  }

  refusal(change: PlannedChange, state: ClusterState): Problem | null {
    const { latest } = this.#files;
    if (!this.isManaging || latest?.isTakenOver === false) return refusalWhileObserving(change, state);
    return refusalWhileManaging(change, state) ?? (latest && refusalToArm(change, state, latest));
  }

  async takeOver(user: string): Promise<ProxmoxStatus> {
    const { isTakenOver, hasKeptPolicies } = await this.#files.read();
    if (isTakenOver) return hasKeptPolicies ? this.status() : this.#restorePolicies();
    const obstacle = takeOverObstacle(this.#view(), this.#files.latest);
    if (obstacle !== null) throw new HoldfastError('HF_CONFLICT', prefixed('Holdfast cannot take over: ', obstacle));
    this.#refuseWithoutQuorum();
    await this.#files.change({ type: 'write', path: paths.switch, text: switchText });
    this.#ports.log('info', `${user} has asked Holdfast to take over from Proxmox VE's HA manager`);
    await this.#files.read();
    return this.status();
  }

  /** For a cluster that an earlier release has taken over. */
  async #restorePolicies(): Promise<ProxmoxStatus> {
    this.#refuseWithoutQuorum();
    const { committed } = this.#agent.node.log;
    await this.#submitter.submit(keepPolicies(committed));
    await this.#files.change({ type: 'write', path: paths.switch, text: switchText });
    await this.#files.read();
    return this.status();
  }

  async giveBack(user: string): Promise<ProxmoxStatus> {
    this.#refuseWithoutQuorum();
    if (activeReboot(this.#agent.node.log.committed) !== undefined) {
      const cause = 'nothing was changed, because a rolling reboot is in progress';
      throw new HoldfastError('HF_BUSY', problem(cause, `wait for its end, or run '${rebootCommand.cancel}'`));
    }
    const own = Object.keys(this.#agent.node.log.committed.services).filter((sid) => !isGuest(sid));
    if (own.length > 0) {
      const cause = `Proxmox VE's HA manager cannot take ${list(own)}, and needs the watchdog`;
      throw new HoldfastError('HF_CONFLICT', problem(cause, "run 'holdfast remove' for all that is not a guest"));
    }
    if ((await this.#files.read()).isTakenOver) {
      await this.#files.change({ type: 'remove', path: paths.switch });
      this.#ports.log('info', `${user} has asked Holdfast to give the guests back to Proxmox VE's HA manager`);
      await this.#files.read();
    }
    return this.status();
  }

  #refuseWithoutQuorum(): void {
    if (this.#view()?.isCurrent) return;
    const cause = 'nothing was changed, because this node is not in a working, quorate cluster';
    throw new HoldfastError(
      'HF_NO_QUORUM',
      problem(cause, "see 'holdfast status', or 'By hand' in holdfast-proxmox(7)"),
    );
  }

  // ---- the loop ----

  get #agent(): AgentLink {
    if (this.#link === null) throw new HoldfastError('HF_BUSY', 'the agent is still starting: try again');
    return this.#link;
  }

  #view(): ClusterView | null {
    return this.#link && viewOf(this.#link.node, this.#ports.clock.bootMs());
  }

  /** Nothing that goes wrong here may end the agent, whose watchdog would then reset the node. */
  async #repeat(intervalMs: number, work: () => Promise<void>): Promise<void> {
    const { signal } = this.#stopped;
    let lastBug = '';
    while (!signal.aborted) {
      await work().catch((error: Error) => {
        // The status shows a lasting failure of /etc/pve or of the cluster.
        if (error instanceof HoldfastError || error.message === lastBug) return;
        lastBug = error.message;
        this.#ports.log('warn', `the back end for Proxmox VE has a bug, and keeps trying: ${error.stack}`);
      });
      await sleep(intervalMs, undefined, { signal, ref: false }).catch(() => undefined);
    }
  }

  async #inspectHost(): Promise<void> {
    const { readVersion, watchdogObstacle } = this.#ports;
    if (this.isManaging && this.#host !== null) return;
    this.#host = { version: await readVersion(), watchdog: this.isManaging ? null : await watchdogObstacle() };
  }

  async #askProxmox(): Promise<void> {
    const { latest, isFailing } = this.#files;
    if (latest !== null && !isFailing) await this.#preconditions.follow(latest);
  }

  /** Records something that is over, and that the operator has to acknowledge. */
  #noteIncident(sid: string, title: string): void {
    const [node, nowMs] = [this.#view()?.self.name ?? null, this.#ports.clock.wallMs()];
    this.#ports.log('warn', title);
    for (const status of ['problem', 'solved'] as const)
      this.#agent.incidents.noteFault({ id: `replica-${sid}-${Math.round(nowMs)}`, status, node, title }, nowMs);
  }

  async #pass(observer: Observer): Promise<void> {
    const files = await this.#files.read();
    const view = this.#view();
    if (view === null) return;
    if (!files.isTakenOver && this.#switchover.stage === 'observing') {
      this.#files.endWrites();
      observer.follow(view, files, this.#ports.clock.wallMs());
    }
    await this.#switchover.follow(view, files);
    if (this.isManaging && files.isTakenOver && files.isLockedOut) await this.#bridge.follow(view, files);
  }

  #updateReport(): void {
    const [view, host] = [this.#view(), this.#host];
    if (view === null || host === null) return;
    const obstacles = [view.isWitness ? null : host.watchdog, ...networkObstacles(view, this.#ports.pulsePort)];
    const faults = [
      this.#files.fault,
      this.isManaging ? this.#bridge.fault : null,
      this.#files.fault === null ? this.#preconditions.fault : null,
      this.#switchover.fault,
      ...this.#guestFiles.faults,
    ];
    const report = {
      stage: this.#switchover.stage,
      version: host.version,
      obstacles: fitting(this.isManaging ? [] : obstacles),
      faults: fitting(faults),
      refusals: fitting(this.#submitter.refusals),
    };
    if (!isDeepStrictEqual(report, this.#report)) this.#report = report;
  }
}

/** Stays within the receivers' limits, or they would drop this node's heartbeats. */
function fitting(problems: readonly (Problem | null)[]): Problem[] {
  const { problems: most, textCharacters } = proxmoxLimits;
  return problems
    .filter((each) => each !== null)
    .slice(0, most)
    .map((each) => (each.text.length <= textCharacters ? each : { text: each.text.slice(0, textCharacters) }));
}

/**
 * The driver of `vm:` and `ct:` on a Proxmox VE host. It asks Proxmox VE to act, and then judges by the guest's process,
 * never by what Proxmox VE has answered.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../core/errors.js';
import type { MigrationBlocker } from '../../core/migration-blocker.js';
import { typeOf } from '../../core/names.js';
import { problem } from '../../core/problem.js';
import type { LocatedDisks } from '../../core/state/disk-locations.js';
import { freezeLimitOf } from '../../core/state/freeze-limit.js';
import { carryOut, forcedOff, running, stopped, unclear } from '../../host/drivers/outcomes.js';
import { controlGroupUsage } from '../../host/drivers/systemd/control-group.js';
import type { Finding } from '../../ports/finding.js';
import type {
  DriverOutcome,
  Guests,
  HealthNeeds,
  OperationResult,
  ResourceDefinition,
  ResourceDriver,
  ResourceOperation,
  UsageReader,
} from '../../ports/resource-driver.js';
import type { GuestFiles } from '../bridge/guest-files.js';
import { type ClusterView, hostOf, isManaging } from '../cluster-view.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import type { Snapshot } from '../files/snapshot.js';
import { isGuest } from '../formats/guests.js';
import {
  blockerOf,
  isReplicated,
  localVolumes,
  missingData,
  missingHere,
  refusalToMigrate,
} from '../preconditions/guest-data.js';
import type { Preconditions } from '../preconditions/preconditions.js';
import type { Replicas } from '../preconditions/replicas.js';
import type { Helper } from './helper.js';
import type { GuestProcesses, ProcessState } from './processes.js';
import { SharedDisks, type SharedDisksPorts } from './shared-disks.js';
import { stoppingTask, stoppingTaskUnder } from './tasks.js';
import { ambiguousStates, verdictOn } from './verdict.js';

export interface GuestDriverPorts extends SharedDisksPorts {
  readonly view: () => ClusterView | null;
  readonly files: ClusterFiles;
  readonly guestFiles: GuestFiles;
  readonly helper: Helper;
  readonly preconditions: Pick<Preconditions, 'update'>;
  readonly replicas: Pick<Replicas, 'findingsOn'>;
  readonly processes: GuestProcesses;
}

/** The activation of volumes can take minutes. */
export const defaultStartMs = 300_000;
/** As with Proxmox VE's HA manager. */
const defaultStopMs = 60_000;
export const pollMs = 200;
const termMs = 2_000;
const killMs = 10_000;
/** The time for Proxmox VE to deactivate the volumes of a guest that is off. */
const cleanUpMs = 5_000;
/** The time for Proxmox VE to run a hook script and end the guest. Signals follow. */
const stopTaskMs = 15_000;
/** A move waits this long for the guest's file and volumes to be sent, which then continues in the background. */
const sendWaitMs = 300_000;

export class GuestDriver implements ResourceDriver {
  readonly type: string;
  readonly guests: Guests = {
    healthNeedsOf: (resource) => this.#healthNeedsOf(resource),
    // Every edit of a guest leads to a new answer.
    versionOfNeeds: ({ sid }) => this.ports.files.latest?.guests.get(sid)?.preconditions,
    commonObstacle: () => this.ports.files.fault,
    migrationBlockers: () => this.#migrationBlockers(),
  };
  protected readonly ports: GuestDriverPorts;
  /** When each guest was last seen running, by the wall clock. */
  readonly #seenMs = new Map<string, number>();
  readonly #disks: SharedDisks;
  #blockers: { readonly of: Snapshot | null; readonly all: readonly MigrationBlocker[] } = { of: null, all: [] };

  constructor(type: 'vm' | 'ct', ports: GuestDriverPorts) {
    this.type = type;
    this.ports = ports;
    this.#disks = new SharedDisks(ports);
  }

  async validate({ sid }: ResourceDefinition): Promise<void> {
    if (isGuest(sid)) return;
    const cause = `${sid} is not a guest of Proxmox VE, which has a number`;
    throw new HoldfastError('HF_ARGUMENT', problem(cause, `run 'ha-manager add ${this.type}:NUMBER'`));
  }

  async monitorIntervalMs(): Promise<number> {
    return 10_000;
  }

  run(operation: ResourceOperation, resource: ResourceDefinition, timeoutMs?: number): Promise<OperationResult> {
    const work = async (): Promise<DriverOutcome> => {
      await this.ports.helper.inherit(resource.sid);
      if (operation === 'monitor') return this.#monitor(resource);
      if (operation === 'stop') return this.#stop(resource, timeoutMs);
      return this.ports.guestFiles.exclusively(resource.sid, () => this.#start(resource, timeoutMs ?? defaultStartMs));
    };
    return carryOut(operation, resource.sid, work, (error) => unclear((error as Error).message));
  }

  // ---- monitor ----

  async #monitor(resource: ResourceDefinition): Promise<DriverOutcome> {
    const { sid } = resource;
    const result = await this.probe(resource);
    if (result.outcome === 'running') this.#seenMs.set(sid, Date.now());
    if (result.outcome !== 'stopped') return result;
    const seenMs = this.#seenMs.get(sid);
    this.#seenMs.delete(sid);
    const guest = resource.place === 'here' ? (await this.#readFiles())?.guests.get(sid) : undefined;
    const task =
      stoppingTaskUnder(guest?.lock ?? null) ?? (seenMs === undefined ? null : await stoppingTask(sid, seenMs));
    if (task !== null) return { outcome: 'stopped', isRebooting: true, detail: `a user has asked for a ${task}` };
    // A guest that is gone together with its file may be running there, after a migration that the log does not know of.
    const node = guest === undefined || guest.node === this.ports.view()?.self.name ? null : guest.node;
    if (node !== null) return { outcome: 'stopped', hasVanished: true, detail: `its file has moved to ${node}` };
    return this.#disks.afterLastWrites(sid, result);
  }

  /** Returns null, and does not wait, if /etc/pve is known to fail. */
  async #readFiles(): Promise<Snapshot | null> {
    const { files } = this.ports;
    return files.isFailing ? null : files.read().catch(() => null);
  }

  /** Finds out whether the guest runs here, and cleans up after an interrupted migration. */
  protected async probe(resource: ResourceDefinition): Promise<DriverOutcome> {
    const { sid, place, isToResume = false } = resource;
    const { processes, view, guestFiles } = this.ports;
    let state = await processes.stateOf(sid);
    const isAmbiguous = ambiguousStates.has(state);
    // A backup locks the guest before it starts a QEMU, and a migration unlocks it after it has resumed one. So the
    // state has to be the same before and after the file is read.
    const snapshot = isAmbiguous ? await this.#readFiles() : null;
    if (isAmbiguous && (await processes.stateOf(sid)) !== state) return this.probe(resource);
    // A container's processes may briefly outlive its monitor.
    if (state === 'orphaned') state = await this.#until(sid, termMs, (each) => each !== 'orphaned');
    const verdict = verdictOn(state, { sid, isHere: place === 'here', isToResume, view: view(), files: snapshot });
    if (verdict.action === 'end') {
      return (await this.#end(sid))
        ? stopped(verdict.detail)
        : unclear(`${verdict.detail}, but its QEMU does not exit`);
    }
    if (verdict.action !== undefined) await processes.command(sid, 'cont');
    const guest = snapshot?.guests.get(sid);
    // If this fails, the bridge removes the lock later.
    if (verdict.action === 'unlock-and-resume' && guest) await guestFiles.unlock(guest).catch(() => undefined);
    return verdict.result;
  }

  // ---- start ----

  async #start(resource: ResourceDefinition, timeoutMs: number): Promise<DriverOutcome> {
    const { helper, guestFiles, view, lastWrites } = this.ports;
    const { sid } = resource;
    const uid = view()?.state.services[sid]?.uid ?? 0;
    await helper.settle(sid);
    const before = await this.#probeForStart(resource);
    if (before.outcome !== 'stopped') return before;
    // Nothing has begun yet, so the LRM repeats the start, and no attempt is used up.
    const refusal = await guestFiles.claim(sid, uid).catch((error: Error) => unclear(error.message));
    if (refusal !== null) return refusal;
    await lastWrites.forget(sid);
    const { end, message } = await helper.run(sid, ['start'], timeoutMs);
    if (end === 'not-begun') return unclear(message);
    const after = await (end === 'done' ? this.probe({ ...resource, place: 'here' }) : this.#probeForStart(resource));
    if (after.outcome === 'unclear' && end !== 'done') return after;
    if (after.outcome !== 'running') return { outcome: 'error', detail: end === 'done' ? after.detail : message };
    this.#seenMs.set(sid, Date.now());
    return after;
  }

  /** Adopts a QEMU that Proxmox VE has started. After a rollback, it does not answer until it has loaded the VM's memory. */
  async #probeForStart(resource: ResourceDefinition): Promise<DriverOutcome> {
    const { processes, view } = this.ports;
    if ((await processes.stateOf(resource.sid)) !== 'silent') return this.probe(resource);
    const guest = (await this.#readFiles())?.guests.get(resource.sid);
    return guest?.node === view()?.self.name && guest?.lock === null ? running : unclear('its QEMU does not answer');
  }

  // ---- stop ----

  async #stop(resource: ResourceDefinition, timeoutMs: number | undefined): Promise<DriverOutcome> {
    const { processes, lastWrites } = this.ports;
    const { sid, isStoppedForStorage } = resource;
    const untilMs = performance.now() + (timeoutMs ?? defaultStopMs);
    const target = this.#relocationTarget(sid);
    let state = await processes.stateOf(sid);
    const wasRunning = state === 'running' && !isStoppedForStorage;
    if (isStoppedForStorage && state === 'running' && (await this.#disks.silent(sid)).length === 0) return running;
    const obstacle = wasRunning && target !== null && (await this.obstacleToMove(sid, target));
    if (obstacle) return { outcome: 'running', detail: obstacle };
    this.#seenMs.delete(sid);

    if ((state === 'running' || state === 'silent') && timeoutMs !== 0) state = await this.#shutDown(sid, untilMs);
    const isOff = state === 'absent' || state === 'shutdown' || state === 'prelaunch';
    const servesBackup = isOff && state !== 'absent' && this.ports.files.latest?.guests.get(sid)?.lock === 'backup';
    if (isStoppedForStorage || state === 'io-error' || state === 'silent') await lastWrites.expect(sid);
    if (!isOff && timeoutMs === 0) await this.#stopAsRequested(resource);
    if (!servesBackup && !(await this.#end(sid))) return { outcome: 'error', detail: 'it has survived SIGKILL' };
    const result = await this.#disks.afterLastWrites(
      sid,
      isOff ? stopped('it has shut down') : forcedOff('it was forced off'),
    );
    const next = result.outcome === 'stopped' ? (target ?? this.#replicaForShutdown(sid)) : null;
    const failure = next === null ? null : await this.#send(sid, next);
    return failure !== null && wasRunning ? ((await this.#restartInPlace(resource, failure)) ?? result) : result;
  }

  /** True if Proxmox VE can act on the guest now. */
  #mayAsk(sid: string): boolean {
    const { helper, files, view } = this.ports;
    const guest = files.isFailing ? undefined : files.latest?.guests.get(sid);
    return guest?.node === view()?.self.name && guest?.lock === null && !helper.isRunning(sid);
  }

  /** "Stop" in the GUI runs the guest's hook script. A forced stop for any other reason cannot wait for that. */
  async #stopAsRequested({ sid, isStoppedForStorage }: ResourceDefinition): Promise<void> {
    const view = this.ports.view();
    const service = view?.state.services[sid];
    const isRequested = service?.stopTimeoutS === 0 && service.nodeId === view?.self.nodeId && !isStoppedForStorage;
    if (isRequested && view?.standing === 'active' && this.#mayAsk(sid))
      await this.ports.helper.run(sid, ['stop'], stopTaskMs);
  }

  /** Returns the guest's state when it has powered off, or at that time. */
  async #shutDown(sid: string, untilMs: number): Promise<ProcessState> {
    const { helper, processes, files } = this.ports;
    const leftMs = (): number => Math.max(0, untilMs - performance.now());
    // Proxmox VE also uses the guest agent and runs hook scripts. Where it cannot act, the power button still works.
    const seconds = String(Math.max(1, Math.ceil(leftMs() / 1_000)));
    const task = this.#mayAsk(sid) ? helper.run(sid, ['shutdown', seconds], leftMs() + 3 * cleanUpMs) : null;
    let hasFailed = task === null;
    void task?.then(({ end }) => {
      hasFailed = end !== 'done';
    });
    let isPressed = false;
    const state = await this.#until(sid, leftMs(), async (each) => {
      if (each === 'absent' || each === 'shutdown') return true;
      if (!isPressed && (hasFailed || files.isFailing)) {
        isPressed = true;
        await processes.powerDown(sid);
      }
      return false;
    });
    if (state !== 'absent' && state !== 'shutdown') return state;
    await Promise.race([task, sleep(cleanUpMs)]);
    return processes.stateOf(sid);
  }

  /** Ends all processes of the guest. Returns false if some are left. */
  async #end(sid: string): Promise<boolean> {
    const { processes } = this.ports;
    const isOver = async (state: ProcessState) => state === 'absent' && !(await processes.hasLeftovers(sid));
    for (const [signal, limitMs] of [
      ['SIGTERM', termMs],
      ['SIGKILL', killMs],
    ] as const) {
      if (await isOver(await processes.stateOf(sid))) return true;
      await processes.kill(sid, signal);
      await this.#until(sid, limitMs, isOver);
    }
    return isOver(await processes.stateOf(sid));
  }

  /** Returns the guest's state when it fits, or after that time. */
  async #until(
    sid: string,
    limitMs: number,
    fits: (state: ProcessState) => boolean | Promise<boolean>,
  ): Promise<ProcessState> {
    for (const untilMs = performance.now() + limitMs; ; await sleep(pollMs)) {
      const state = await this.ports.processes.stateOf(sid);
      if ((await fits(state)) || performance.now() >= untilMs) return state;
    }
  }

  // ---- moves ----

  /** Returns the node on which the guest starts after this stop; null if the stop is not part of a move. */
  #relocationTarget(sid: string): string | null {
    const view = this.ports.view();
    const service = view?.state.services[sid];
    if (view === null || service?.state !== 'relocate' || !view.isCurrent) return null;
    return hostOf(view, service.targetId)?.name ?? null;
  }

  /** Returns why the guest could not start on the target soon, as a clause; null if it could, or has to leave anyway. */
  protected async obstacleToMove(sid: string, target: string): Promise<string | null> {
    const standing = this.ports.view()?.standing;
    if (standing === 'leaving' || standing === 'isolated') return null;
    const snapshot = await this.#readFiles();
    const guest = snapshot?.guests.get(sid);
    if (snapshot === null || guest === undefined) return 'its file in /etc/pve cannot be read';
    if (guest.lock !== null) return `it is locked (${guest.lock})`;
    if (await this.ports.preconditions.update(guest, snapshot)) return this.obstacleToMove(sid, target);
    const refusal = this.ports.view()?.isShuttingDown ? null : refusalToMigrate(guest);
    return refusal === null ? (missingData(guest, target)?.text ?? null) : `${refusal.reason}: ${refusal.remedy}`;
  }

  /** Returns the node that gets a replicated guest's newest data before this one goes down; null if it waits for this one. */
  #replicaForShutdown(sid: string): string | null {
    const [view, guest] = [this.ports.view(), this.ports.files.latest?.guests.get(sid)];
    const service = view?.state.services[sid];
    if (!view?.isShuttingDown || guest === undefined || service?.requested !== 'started' || !isReplicated(guest))
      return null;
    if (service.state === 'freeze' && freezeLimitOf(view.state) === null) return null;
    const others = view.hosts.filter((host) => host.name !== guest.node && isManaging(host) && !host.isLeaving);
    return others.find(({ name }) => missingData(guest, name) === null)?.name ?? null;
  }

  /**
   * A node that is shutting down exits as soon as its guests have stopped, so their newest data has to leave first.
   * Returns why that has failed; null if it is done, or still in progress.
   */
  async #send(sid: string, target: string): Promise<string | null> {
    const { guestFiles, view } = this.ports;
    const sent = guestFiles.exclusively(sid, () => guestFiles.sendAfterStop(sid, target));
    const ended = sent.then(
      () => null,
      (error: Error) => error.message,
    );
    const untilMs = performance.now() + sendWaitMs;
    while (performance.now() < untilMs && view()?.standing !== 'isolated') {
      const failure = await Promise.race([ended, sleep(pollMs)]);
      if (failure !== undefined) return failure;
    }
    return null;
  }

  /** No other node can start a guest that could not be sent, so its move fails. Returns null if it stays off. */
  async #restartInPlace(resource: ResourceDefinition, failure: string): Promise<DriverOutcome | null> {
    const { sid } = resource;
    const { view, guestFiles } = this.ports;
    if (this.#relocationTarget(sid) === null || view()?.isShuttingDown) return null;
    const guest = (await this.#readFiles())?.guests.get(sid);
    if (guest?.node !== view()?.self.name || guest?.lock !== null) return null;
    const result = await guestFiles.exclusively(sid, () => this.#start(resource, defaultStartMs));
    if (result.outcome === 'running') return { outcome: 'running', detail: failure };
    return (await this.#end(sid)) ? null : { outcome: 'error', detail: result.detail };
  }

  #migrationBlockers(): readonly MigrationBlocker[] {
    const { latest } = this.ports.files;
    if (latest === this.#blockers.of) return this.#blockers.all;
    const self = this.ports.view()?.self.name;
    const own = [...(latest?.guests.values() ?? [])].filter(
      ({ sid, node }) => typeOf(sid) === this.type && node === self,
    );
    const all = own.flatMap((guest) => {
      const blocker = this.ports.guestFiles.blockerOf(guest.sid) ?? blockerOf(guest, latest?.nodes ?? []);
      return blocker === null ? [] : { sid: guest.sid, ...blocker };
    });
    this.#blockers = { of: latest, all: isDeepStrictEqual(all, this.#blockers.all) ? this.#blockers.all : all };
    return this.#blockers.all;
  }

  // ---- what it needs ----

  async #healthNeedsOf({ sid }: ResourceDefinition): Promise<HealthNeeds> {
    const { files } = this.ports;
    const bridges = (files.latest ?? (await files.read())).guests.get(sid)?.bridges ?? [];
    return { disks: this.#disks.paths(sid), bridges };
  }

  async check(resource: ResourceDefinition): Promise<readonly Finding[]> {
    const { sid } = resource;
    const { files, view, preconditions, replicas } = this.ports;
    const [known, self] = [files.latest, view()?.self];
    if (known === null || self === undefined) throw new HoldfastError('HF_BUSY', '/etc/pve has not been read yet');
    const before = known.guests.get(sid);
    const guest = before && (await preconditions.update(before, known)) ? (await files.read()).guests.get(sid) : before;
    if (guest === undefined) return [];
    const found = missingHere(guest, self.name);
    return found === null ? replicas.findingsOn(guest, resource, self, known) : [{ ...found, effect: 'cannot-run' }];
  }

  /** Only `holdfast data accept` needs them: for a replicated guest whose node is gone, and until the guest runs again. */
  hasDisks({ sid, diskLocations = [] }: ResourceDefinition): boolean {
    const { latest } = this.ports.files;
    const guest = latest?.guests.get(sid);
    const isStranded = guest !== undefined && isReplicated(guest) && latest?.onlineNodes.has(guest.node) === false;
    return isStranded || diskLocations.length > 0;
  }

  /** Names its local volumes. Proxmox VE knows where they are, so there is nothing to record or to compare. */
  async locateDisks({ sid }: ResourceDefinition): Promise<LocatedDisks> {
    const guest = this.ports.files.latest?.guests.get(sid);
    return new Map((guest === undefined ? [] : localVolumes(guest)).map(({ id }) => [id, null]));
  }

  async findUsage({ sid, cpus = 0, memoryMiB = 0 }: ResourceDefinition): Promise<UsageReader> {
    const read = controlGroupUsage(this.ports.processes.controlGroupOf(sid));
    return () => {
      const usage = read();
      return usage && { ...usage, maxCpus: cpus, maxMemoryBytes: memoryMiB * 1024 ** 2 };
    };
  }

  countOtherGuests(managed: readonly ResourceDefinition[]): number {
    return this.ports.processes.count(
      this.type,
      managed.map(({ sid }) => sid),
    );
  }
}

/**
 * The driver of `vm:` and `ct:` on a Proxmox VE host. It asks Proxmox VE to act, and then judges by the guest's process,
 * never by what Proxmox VE has answered.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../core/errors.js';
import { type Problem, problem } from '../../core/problem.js';
import type { LastWrites } from '../../host/drivers/last-writes.js';
import { carryOut, forcedOff, running, stopped, unclear } from '../../host/drivers/outcomes.js';
import { controlGroupUsage } from '../../host/drivers/systemd/control-group.js';
import type {
  DriverOutcome,
  Finding,
  HealthNeeds,
  MoveWatch,
  OperationResult,
  ResourceDefinition,
  ResourceDriver,
  ResourceOperation,
  UsageReader,
} from '../../ports/resource-driver.js';
import { isGone } from '../bridge/file-steps.js';
import type { GuestFiles } from '../bridge/guest-files.js';
import { type ClusterView, hostOf } from '../cluster-view.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import type { Snapshot } from '../files/snapshot.js';
import { isGuest } from '../formats/guests.js';
import { localVolumes, missingData, pathOf } from '../formats/storage.js';
import type { Helper } from './helper.js';
import type { GuestProcesses, ProcessState } from './processes.js';
import { isRebooted } from './reboots.js';
import { ambiguousStates, verdictOn } from './verdict.js';

export interface GuestDriverPorts {
  readonly view: () => ClusterView | null;
  readonly files: ClusterFiles;
  readonly guestFiles: GuestFiles;
  readonly helper: Helper;
  readonly processes: GuestProcesses;
  readonly lastWrites: Pick<LastWrites, 'expect' | 'areExpected' | 'check' | 'forget'>;
  /** True if the disk can be read. */
  readonly isReadable: (path: string) => Promise<boolean>;
}

/** The activation of volumes can take minutes. */
const defaultStartMs = 300_000;
/** As with Proxmox VE's HA manager. */
const defaultStopMs = 60_000;
const pollMs = 200;
const termMs = 2_000;
const killMs = 10_000;
/** The time for Proxmox VE to deactivate the volumes of a guest that is off. */
const cleanUpMs = 5_000;
/** A move waits this long for the guest's file and volumes to be sent, which then continues in the background. */
const sendWaitMs = 300_000;
/** A cancelled task can take minutes to notice that its target is dead. */
const cancelMs = 5_000;

export class GuestDriver implements ResourceDriver {
  readonly type: string;
  protected readonly ports: GuestDriverPorts;
  /** When each guest was last seen running, by the wall clock. */
  readonly #seenMs = new Map<string, number>();

  constructor(type: 'vm' | 'ct', ports: GuestDriverPorts) {
    this.type = type;
    this.ports = ports;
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
    if (seenMs !== undefined && (await isRebooted(sid, seenMs)))
      return { outcome: 'stopped', isRebooting: true, detail: 'a user has asked for a reboot' };
    const node = resource.isHere ? await this.#otherNodeWithFile(sid) : null;
    if (node !== null) return { outcome: 'stopped', hasVanished: true, detail: `its file has moved to ${node}` };
    return this.#afterLastWrites(sid, result);
  }

  /** A guest that is gone together with its file may be running there, after a migration that the log does not know of. */
  async #otherNodeWithFile(sid: string): Promise<string | null> {
    const node = (await this.#readFiles())?.guests.get(sid)?.node ?? null;
    return node === this.ports.view()?.self.name ? null : node;
  }

  /** Returns null, and does not wait, if /etc/pve is known to fail. */
  async #readFiles(): Promise<Snapshot | null> {
    const { files } = this.ports;
    return files.isFailing ? null : files.read().catch(() => null);
  }

  /** Finds out whether the guest runs here, and cleans up after an interrupted migration. */
  protected async probe(resource: ResourceDefinition): Promise<DriverOutcome> {
    const { sid, isHere = false, isToResume = false } = resource;
    const { processes, view, guestFiles } = this.ports;
    let state = await processes.stateOf(sid);
    const isAmbiguous = ambiguousStates.has(state);
    // A backup locks the guest before it starts a QEMU, and a migration unlocks it after it has resumed one. So the
    // state has to be the same before and after the file is read.
    const snapshot = isAmbiguous ? await this.#readFiles() : null;
    if (isAmbiguous && (await processes.stateOf(sid)) !== state) return this.probe(resource);
    // A container's processes may briefly outlive its monitor.
    if (state === 'orphaned') state = await this.#until(sid, termMs, (each) => each !== 'orphaned');
    const verdict = verdictOn(state, { sid, isHere, isToResume, view: view(), files: snapshot });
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
    const before = await this.probe(resource);
    if (before.outcome !== 'stopped') return before;
    // Nothing has begun yet, so the LRM repeats the start, and no attempt is used up.
    const refusal = await guestFiles.claim(sid, uid).catch((error: Error) => unclear(error.message));
    if (refusal !== null) return refusal;
    await lastWrites.forget(sid);
    const { end, message } = await helper.run(sid, ['start'], timeoutMs);
    if (end === 'not-begun') return unclear(message);
    // A VM that is too busy to answer has started if Proxmox VE says so.
    const after = await this.probe({ ...resource, isHere: end === 'done' });
    if (after.outcome !== 'running') return { outcome: 'error', detail: end === 'done' ? after.detail : message };
    this.#seenMs.set(sid, Date.now());
    return after;
  }

  // ---- stop ----

  async #stop(resource: ResourceDefinition, timeoutMs: number | undefined): Promise<DriverOutcome> {
    const { processes, lastWrites, isReadable } = this.ports;
    const { sid, isStoppedForStorage } = resource;
    const untilMs = performance.now() + (timeoutMs ?? defaultStopMs);
    const target = this.#relocationTarget(sid);
    let state = await processes.stateOf(sid);
    if (isStoppedForStorage && state === 'running') {
      const answers = await Promise.all(this.#disksOf(sid).map((path) => path !== null && isReadable(path)));
      if (!answers.includes(false)) return running;
    }
    const obstacle =
      state === 'running' && !isStoppedForStorage && target !== null && (await this.obstacleToMove(sid, target));
    if (obstacle) return { outcome: 'running', detail: obstacle };
    this.#seenMs.delete(sid);

    if ((state === 'running' || state === 'silent') && timeoutMs !== 0) state = await this.#shutDown(sid, untilMs);
    const isOff = state === 'absent' || state === 'shutdown' || state === 'prelaunch';
    const servesBackup = isOff && state !== 'absent' && this.ports.files.latest?.guests.get(sid)?.lock === 'backup';
    if (isStoppedForStorage || state === 'io-error' || state === 'silent') await lastWrites.expect(sid);
    if (!servesBackup && !(await this.#end(sid))) return { outcome: 'error', detail: 'it has survived SIGKILL' };
    const result = await this.#afterLastWrites(
      sid,
      isOff ? stopped('it has shut down') : forcedOff('it was forced off'),
    );
    if (result.outcome === 'stopped' && target !== null) await this.#send(sid, target);
    return result;
  }

  /** Returns the guest's state when it has powered off, or at that time. */
  async #shutDown(sid: string, untilMs: number): Promise<ProcessState> {
    const { helper, processes, files, view } = this.ports;
    const leftMs = (): number => Math.max(0, untilMs - performance.now());
    const guest = files.isFailing ? undefined : files.latest?.guests.get(sid);
    const isPossible = guest?.node === view()?.self.name && guest?.lock === null && !helper.isRunning(sid);
    // Proxmox VE also uses the guest agent and runs hook scripts. Where it cannot act, the power button still works.
    const seconds = String(Math.max(1, Math.ceil(leftMs() / 1_000)));
    const task = isPossible ? helper.run(sid, ['shutdown', seconds], leftMs() + 3 * cleanUpMs) : null;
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

  async #afterLastWrites(sid: string, result: DriverOutcome): Promise<DriverOutcome> {
    const { lastWrites, isReadable } = this.ports;
    const silent = async (path: string | null) =>
      path !== null && (await isReadable(path)) ? [] : [path ?? 'one without a file'];
    const silentDisks = async () => (await Promise.all(this.#disksOf(sid).map(silent))).flat();
    return (await lastWrites.areExpected(sid)) ? lastWrites.check(sid, silentDisks, result.detail) : result;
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
    return missingData(guest, snapshot.storages, target)?.text ?? null;
  }

  /** A node that is shutting down exits as soon as its guests have stopped, so their newest data has to leave first. */
  async #send(sid: string, target: string): Promise<void> {
    const { guestFiles, view } = this.ports;
    let isOver = false;
    const end = (): void => {
      isOver = true;
    };
    guestFiles.exclusively(sid, () => guestFiles.sendAfterStop(sid, target)).then(end, end);
    const untilMs = performance.now() + sendWaitMs;
    while (!isOver && performance.now() < untilMs && view()?.standing !== 'isolated') await sleep(pollMs);
  }

  // ---- what it needs ----

  /** Null for a shared disk without a path. A local disk has no successor on another node. */
  #disksOf(sid: string): (string | null)[] {
    const { latest } = this.ports.files;
    const volumes = latest?.guests.get(sid)?.volumes;
    if (latest === null || volumes === undefined) return [null];
    const local = localVolumes(volumes, latest.storages);
    return volumes.filter((each) => !local.includes(each)).map((each) => pathOf(each, latest.storages));
  }

  async healthNeedsOf({ sid }: ResourceDefinition): Promise<HealthNeeds> {
    const { files } = this.ports;
    const bridges = (files.latest ?? (await files.read())).guests.get(sid)?.bridges ?? [];
    return { disks: this.#disksOf(sid).filter((path) => path !== null), bridges };
  }

  async check({ sid }: ResourceDefinition): Promise<readonly Finding[]> {
    const { files, view } = this.ports;
    const [latest, self] = [files.latest, view()?.self.name];
    if (latest === null || self === undefined) throw new HoldfastError('HF_BUSY', '/etc/pve has not been read yet');
    const guest = latest.guests.get(sid);
    const found = guest === undefined ? null : missingData(guest, latest.storages, self);
    return found === null ? [] : [{ ...found, prevents: true, isFinal: true }];
  }

  commonObstacle(): Problem | null {
    return this.ports.files.fault;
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

/** Only VMs migrate live. */
export class VmDriver extends GuestDriver {
  constructor(ports: GuestDriverPorts) {
    super('vm', ports);
  }

  onChange(listener: (sid: string) => void): void {
    this.ports.processes.onChange(listener);
  }

  migrate(resource: ResourceDefinition, target: string, watch?: MoveWatch): Promise<OperationResult> {
    const { sid } = resource;
    const work = () => this.ports.guestFiles.exclusively(sid, () => this.#migrate(resource, target, watch));
    return carryOut('migrate', sid, work, (error) => unclear((error as Error).message));
  }

  async #migrate(resource: ResourceDefinition, target: string, watch: MoveWatch | undefined): Promise<DriverOutcome> {
    const { helper, processes, files, view } = this.ports;
    const { sid, timeoutMigrateS = 0 } = resource;
    const obstacle = helper.isRunning(sid)
      ? 'its last operation is still ending'
      : await this.obstacleToMove(sid, target);
    if (obstacle !== null) return { outcome: 'running', detail: obstacle };

    const cancel = new AbortController();
    const progress = { cancelled: cancel.signal, onProgress: (line: string) => watch?.onProgress(line) };
    // The LRM cancels it at its own timeout.
    const task = helper.run(sid, ['migrate', target, 'online'], timeoutMigrateS * 1_000 + defaultStartMs, progress);
    let cancelledMs = Number.POSITIVE_INFINITY;
    for (;;) {
      const end = await Promise.race([task, sleep(pollMs)]);
      if (end !== undefined) {
        const after = await this.probe(resource);
        return after.outcome === 'running' ? { ...after, detail: end.message } : after;
      }
      const [now, latest] = [view(), files.latest];
      // Proxmox VE does not notice that the target has died.
      const isTargetLost = now !== null && latest !== null && isGone(now, latest, target);
      if (!cancel.signal.aborted && (isTargetLost || watch?.cancelled.aborted)) {
        cancel.abort();
        cancelledMs = performance.now();
      }
      if (performance.now() - cancelledMs < cancelMs) continue;
      // The task has had its SIGTERM. If the VM still runs after this command, no migration can complete.
      await processes.command(sid, 'migrate_cancel');
      const detail = isTargetLost ? `${target} was lost` : 'it was cancelled';
      if ((await processes.stateOf(sid)) === 'running') return { outcome: 'running', detail };
    }
  }
}

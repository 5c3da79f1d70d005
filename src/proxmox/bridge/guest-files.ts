/** Carries out the steps of file-steps.ts: for a start when the driver asks, and otherwise in the background. */

import { uptime } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { MigrationBlocker } from '../../core/migration-blocker.js';
import { type Problem, prefixed, problem } from '../../core/problem.js';
import { durationText } from '../../core/text.js';
import { unable, unclear } from '../../host/drivers/outcomes.js';
import type { DriverOutcome } from '../../ports/resource-driver.js';
import { type ClusterView, guestsIn } from '../cluster-view.js';
import type { Helper } from '../drivers/helper.js';
import type { GuestProcesses } from '../drivers/processes.js';
import type { ClusterFiles } from '../files/cluster-files.js';
import type { Guest, Snapshot } from '../files/snapshot.js';
import { guestFile, withoutLock } from '../formats/guests.js';
import { isOnSharedStorage, isReplicated, refusalToMigrate } from '../preconditions/guest-data.js';
import type { Preconditions } from '../preconditions/preconditions.js';
import type { FoundReplica, Replicas } from '../preconditions/replicas.js';
import {
  backgroundStep,
  canSend,
  type FileStep,
  isGone,
  isRemovable,
  type Situation,
  startStep,
} from './file-steps.js';

export interface GuestFilesPorts {
  readonly files: ClusterFiles;
  readonly view: () => ClusterView | null;
  readonly helper: Pick<Helper, 'run' | 'settle'>;
  readonly processes: Pick<GuestProcesses, 'stateOf'>;
  readonly preconditions: Pick<Preconditions, 'update'>;
  readonly replicas: Pick<Replicas, 'ask' | 'refusalOf'>;
  readonly noteIncident: (sid: string, title: string) => void;
  readonly log: (level: 'info' | 'warn', text: string) => void;
}

const pollMs = 500;
/** A start that waits for another node without a lock gives up after this time, and the LRM repeats it. */
const patienceMs = 20_000;
const retryMs = 10_000;
/** A short wait is normal, and is not reported. */
const quietMs = 10_000;
/** An offline migration may copy volumes. */
const sendMs = 6 * 3_600_000;
const maxJobs = 4;
const awaitNodeMs = 5_000;

interface Failure {
  readonly atMs: number;
  readonly step: FileStep['type'];
  readonly error: string;
  readonly why: Problem;
}

export class GuestFiles {
  readonly #ports: GuestFilesPorts;
  /** The guests whose files are being changed, by the background or by an operation of the driver. */
  readonly #busy = new Map<string, Promise<unknown>>();
  readonly #failures = new Map<string, Failure>();
  readonly #waits = new Map<string, { readonly sinceMs: number; readonly why: Problem }>();
  /** The node whose newer data each guest has been waiting for. */
  readonly #awaited = new Map<string, string>();
  #jobs = 0;

  constructor(ports: GuestFilesPorts) {
    this.#ports = ports;
  }

  get faults(): Problem[] {
    const lasting = [...this.#waits].filter(([, { sinceMs }]) => performance.now() - sinceMs > quietMs);
    return [
      ...lasting.map(([sid, { why }]) => prefixed(`${sid} cannot start yet, because `, why)),
      ...[...this.#failures.values()].map(({ why }) => why),
    ];
  }

  /** A guest that cannot be sent has to start here. */
  blockerOf(sid: string): Omit<MigrationBlocker, 'sid'> | null {
    const { step, error } = this.#failures.get(sid) ?? {};
    return step === 'send' && error !== undefined ? { reason: error, remedy: "see the task's log" } : null;
  }

  /** Begins the background steps that are due. */
  follow(view: ClusterView, files: Snapshot): void {
    const due = new Map<string, FileStep['type']>();
    for (const { sid } of guestsIn(view.state)) {
      const situation = situationOf(view, files, sid);
      const step = situation && backgroundStep(situation);
      if (step !== null) due.set(sid, step.type);
    }
    // Each attempt locks the guest, so that no step is due meanwhile.
    for (const sid of this.#failures.keys()) if (!due.has(sid) && !this.#busy.has(sid)) this.#failures.delete(sid);
    for (const [sid, step] of due) {
      const isPausing = performance.now() - (this.#failures.get(sid)?.atMs ?? -retryMs) < retryMs;
      if (this.#jobs >= maxJobs || this.#busy.has(sid) || isPausing) continue;
      this.#jobs++;
      this.exclusively(sid, () => this.#step(sid))
        .catch((error: Error) => {
          const why = problem(`the configuration file of ${sid} cannot follow the guest: ${error.message}`);
          if (!this.#failures.has(sid)) this.#ports.log('warn', why.text);
          this.#failures.set(sid, { atMs: performance.now(), step, error: error.message, why });
        })
        .finally(() => this.#jobs--);
    }
  }

  /** Runs `work` once nothing else changes the guest's file, and keeps the background steps out meanwhile. */
  exclusively<Result>(sid: string, work: () => Promise<Result>): Promise<Result> {
    const result = (this.#busy.get(sid) ?? Promise.resolve()).then(work);
    const done = result
      .catch(() => undefined)
      .then(() => {
        if (this.#busy.get(sid) === done) this.#busy.delete(sid);
      });
    this.#busy.set(sid, done);
    return result;
  }

  /**
   * Brings the file to this node for a start. Resolves with null once the guest can start, or else with the outcome of
   * the start. Rejects with HF_BUSY if /etc/pve does not work.
   */
  async claim(sid: string, uid: number): Promise<DriverOutcome | null> {
    const { files, view: viewNow, preconditions } = this.#ports;
    const sinceMs = performance.now();
    let progressMs = sinceMs;
    try {
      for (;;) {
        const current = await files.readCurrent();
        const view = viewNow();
        const service = view?.state.services[sid];
        if (view?.standing !== 'active' || service?.uid !== uid) return unclear('it is no longer to be started here');
        if (!current.isLockedOut) return unclear("Proxmox VE's HA manager is not locked out");
        const situation = situationOf(view, current, sid);
        if (situation === null) return unable('it has no configuration file in /etc/pve');
        const { guest } = situation;
        if (guest.node !== view.self.name && (await preconditions.update(guest, current))) continue;
        const step = startStep(situation);
        const awaited = this.#awaited.get(sid);
        this.#awaited.delete(sid);
        if (step.type === 'start') {
          const wasMovedByHand = awaited !== undefined && isGone(view, current, awaited);
          if (wasMovedByHand) this.#noteReplica(guest, awaited, await this.#ports.replicas.ask(guest));
          return null;
        }
        if (step.type === 'unable') return unable(step.why.text);
        if (step.type === 'await-node') {
          this.#awaited.set(sid, guest.node);
          return { outcome: 'unclear', waitMs: awaitNodeMs, detail: step.why.text };
        }
        if (step.type === 'unlock') await this.unlock(guest);
        else if (step.type === 'take') {
          const refusal = await this.#takeForStart(situation);
          if (refusal !== null) return refusal;
        } else {
          // A start turns the QEMU of a backup into the running VM.
          if (guest.lock === 'backup' && guest.node === view.self.name && (await this.#hasProcess(sid))) return null;
          this.#waits.set(sid, { sinceMs, why: step.why });
          if (step.isLocked) progressMs = performance.now();
          if (performance.now() - progressMs > patienceMs) return unclear(step.why.text);
          await sleep(performance.now() - sinceMs > quietMs ? 4 * pollMs : pollMs);
        }
      }
    } finally {
      this.#waits.delete(sid);
    }
  }

  /** Sends a guest that was just stopped for a move. Rejects if that fails. */
  async sendAfterStop(sid: string, node: string): Promise<void> {
    const current = await this.#ports.files.readCurrent();
    const guest = current.guests.get(sid);
    if (guest?.node === this.#ports.view()?.self.name && guest !== undefined && canSend(guest, node))
      await this.#send(guest, node);
  }

  async unlock({ sid, node, lock, text }: Guest): Promise<void> {
    await this.#ports.files.change({ type: 'write', path: guestFile(sid, node), text: withoutLock(text) });
    this.#ports.log('warn', `${sid} was unlocked, because the operation that had locked it (${lock}) has died`);
  }

  async #step(sid: string): Promise<void> {
    const { files, helper, processes } = this.#ports;
    await helper.settle(sid);
    const current = await files.readCurrent();
    // After the files: a source pauses its VM before the file leaves.
    const state = await processes.stateOf(sid);
    const view = this.#ports.view();
    const situation = view && situationOf(view, current, sid);
    const step = situation && backgroundStep(situation);
    if (view === null || situation === null || step === null) return;
    const { guest, service } = situation;
    if (step.type === 'unlock') await this.unlock(guest);
    else if (step.type === 'take') {
      if (state === 'running' || service.state === 'stopped') await this.#take(guest, view.self.name);
    } else if (state === 'absent' && service.order === null) await this.#send(guest, step.node);
  }

  /** The lock goes first. After the rename, nothing would show that its operation has died. */
  async #take(guest: Guest, self: string): Promise<void> {
    const { sid, node, lock } = guest;
    if (isRemovable(lock)) await this.unlock(guest);
    await this.#rename(sid, node, self);
  }

  /** Returns the outcome of the start if the file has to stay. A replication job may not have run yet. */
  async #takeForStart({ guest, service, view: { self } }: Situation): Promise<DriverOutcome | null> {
    const { replicas } = this.#ports;
    const replica = await replicas.ask(guest);
    const { end = 'done', message } = replica?.result ?? {};
    if (end !== 'done') return (end === 'failed' ? unable : unclear)(`its replica cannot be found here (${message})`);
    const refusal = replica && replicas.refusalOf(guest, service, self, replica);
    if (refusal !== null) return unable(refusal.text);
    await this.#take(guest, self.name);
    if (isReplicated(guest)) this.#noteReplica(guest, guest.node, replica);
    return null;
  }

  #noteReplica({ sid }: Guest, source: string, replica: FoundReplica | null): void {
    const madeMs = replica?.replicatedMs ?? null;
    const age = madeMs === null ? 'of unknown age' : `that is ${durationText(Math.max(0, Date.now() - madeMs))} old`;
    this.#ports.noteIncident(sid, `${sid} starts from a replica ${age}, and loses its later writes on ${source}`);
  }

  async #send({ sid, node: self }: Guest, node: string): Promise<void> {
    const { files, helper } = this.#ports;
    const { end, message } = await helper.run(sid, ['migrate', node, 'offline'], sendMs);
    if (end === 'done') return;
    const current = await files.readCurrent();
    const guest = current.guests.get(sid);
    if (guest?.node !== self) return;
    // A broken SSH connection must not keep a guest down that needs nothing but its file. A refusal is binding, unless
    // this node is about to go down, after which Proxmox VE would move the file too.
    const isRefused = refusalToMigrate(guest) !== null && !this.#ports.view()?.isShuttingDown;
    const needsOnlyFile = guest.lock === null && isOnSharedStorage(guest) && !isRefused;
    if (!needsOnlyFile || (await this.#hasProcess(sid)))
      throw new Error(`its offline migration to ${node} failed (${message})`);
    this.#ports.log('warn', `the offline migration of ${sid} to ${node} failed (${message}): moving only its file`);
    await this.#rename(sid, self, node);
  }

  async #hasProcess(sid: string): Promise<boolean> {
    return (await this.#ports.processes.stateOf(sid)) !== 'absent';
  }

  /** The rename names its source, so of two nodes that try, only one succeeds. */
  async #rename(sid: string, from: string, to: string): Promise<void> {
    await this.#ports.files.change({ type: 'rename', path: guestFile(sid, from), to: guestFile(sid, to) });
    this.#ports.log('info', `the configuration file of ${sid} was moved from ${from} to ${to}`);
  }
}

function situationOf(view: ClusterView, files: Snapshot, sid: string): Situation | null {
  const [guest, service] = [files.guests.get(sid), view.state.services[sid]];
  if (guest === undefined || service === undefined) return null;
  const nowMs = Date.now();
  return { view, files, guest, service, nowMs, bootedMs: nowMs - uptime() * 1_000 };
}

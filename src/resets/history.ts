/** Examines the reset that led to this boot, and keeps the reset history. */

import { readFile, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { z } from 'zod';
import { HoldfastError } from '../core/errors.js';
import type { LocalNode } from '../core/node/local-node.js';
import { isSameBoot } from '../host/os/boot-id.js';
import { makeDirectory, storeError, writeDurably } from '../host/os/files.js';
import { NewerFormat, nullUnlessNewer, parseStored, withFormat } from '../host/store/stored-format.js';
import { type Validation, ValidationFiles } from '../host/watchdog/validation-record.js';
import { afterOutliving, causeOf, sentencesOf } from './cause.js';
import { findPanic, type Machine, peersEvidence, powerFencingIn, readLog, type WatchdogWord } from './evidence.js';
import { type BootNotes, notesSchema } from './notes.js';
import { isIntended, type ResetReport, type ResetsReport, resetLimits, resetSchema } from './report.js';

/** The content of a file is unusable. A file that merely cannot be read now may still be intact. */
class Damage extends HoldfastError {}

/** The directory `resets` of the state directory: the agent's notes of this boot, and the history. */
export class ResetFiles {
  readonly #directory: string;
  readonly #validations: ValidationFiles;

  constructor(stateDir: string) {
    this.#directory = join(stateDir, 'resets');
    this.#validations = new ValidationFiles(stateDir);
  }

  /** Returns null if there are no readable notes. @throws NewerFormat */
  loadNotes(): Promise<BootNotes | null> {
    return this.#load('boot.json', notesSchema).catch(nullUnlessNewer);
  }

  /** @throws HF_STORE */
  saveNotes(notes: BootNotes): Promise<void> {
    return this.#save('boot.json', withFormat(notes));
  }

  /** Returns the known resets, newest first. @throws HF_STORE if the file is damaged, has a newer format or cannot be read */
  async loadHistory(): Promise<readonly ResetReport[]> {
    return (await this.#load('history.json', z.array(resetSchema))) ?? [];
  }

  /** @throws HF_STORE */
  saveHistory(resets: readonly ResetReport[]): Promise<void> {
    return this.#save('history.json', resets.map(withFormat));
  }

  /** Renames a damaged history, so that it can still be inspected. */
  async setHistoryAside(): Promise<void> {
    const path = join(this.#directory, 'history.json');
    await rename(path, `${path}.damaged`).catch(() => undefined);
  }

  /** Finds the validation that ended this boot, or that may have left a watchdog armed in it. */
  async validationIn(bootId: string | null): Promise<Validation | null> {
    const results = await this.#validations.results().catch(() => []);
    const its = results.filter(({ bootBefore }) => isSameBoot(bootBefore, bootId));
    return (
      its.find(({ verdict }) => verdict === 'resets') ??
      its.find(({ verdict }) => verdict === 'unfinished' || verdict === 'reset-under-load') ??
      null
    );
  }

  async #load<T>(name: string, schema: z.ZodType<T>): Promise<T | null> {
    const path = join(this.#directory, name);
    try {
      return schema.parse(parseStored(path, await readFile(path, 'utf8')));
    } catch (error) {
      if (error instanceof NewerFormat) throw error;
      if (error instanceof SyntaxError || error instanceof z.ZodError)
        throw new Damage('HF_STORE', `${path} is damaged`, { cause: error });
      if ((error as NodeJS.ErrnoException).code === 'ENOENT') return null;
      throw storeError('read', path, error);
    }
  }

  async #save(name: string, value: unknown): Promise<void> {
    const path = join(this.#directory, name);
    try {
      await makeDirectory(this.#directory);
      await writeDurably(path, () => `${JSON.stringify(value)}\n`);
    } catch (error) {
      throw storeError('write', path, error);
    }
  }
}

export interface ThisBoot {
  readonly bootId: string;
  /** Start of the kernel, in wall-clock milliseconds. */
  readonly bootedMs: number;
  readonly watchdogs: readonly WatchdogWord[];
}

/**
 * Examines the reset that led to this boot. This can take seconds, because the journal may be large.
 * @param latest the newest notes on disk
 * @returns null if the reset is already in `known`, or if no agent has run on this node before
 */
export async function examineLastReset(
  files: ResetFiles,
  known: readonly ResetReport[],
  latest: BootNotes | null,
  boot: ThisBoot,
  machine: Machine,
): Promise<ResetReport | null> {
  const { bootId, bootedMs, watchdogs } = boot;
  if (isSameBoot(latest?.bootId, bootId) || known.some((reset) => isSameBoot(reset.bootId, bootId))) return null;
  if (latest === null && known.length === 0) return null;
  // If the history has the end of the boot that the notes are about, the last boot has left no notes of its own.
  const notes = known.some(({ endedBootId }) => isSameBoot(endedBootId, latest?.bootId)) ? null : latest;
  const log = await readLog(machine, notes?.bootId ?? null);
  const endedBootId = notes?.bootId ?? log?.bootId ?? null;
  const seen = [notes?.aliveMs, log?.lastMs].filter((atMs) => atMs != null);
  const lastSeenMs = seen.length === 0 ? null : Math.max(...seen);
  const panic =
    log?.panic != null ? { place: 'the journal', message: log.panic } : await findPanic(machine, lastSeenMs);
  const evidence = { notes, watchdogs, validation: await files.validationIn(endedBootId), log, panic };
  return {
    ...causeOf(evidence),
    evidence: sentencesOf(evidence),
    lastLines: log?.lines ?? [],
    endedBootId,
    bootId,
    lastSeenMs,
    bootedMs,
    acknowledgedMs: null,
  };
}

/** Finds the cluster's incident about the end of a boot. */
export type IncidentOfBoot = (
  bootId: string,
) => { readonly id: string; readonly acknowledged: { readonly atMs: number } | null } | null;

/** Finds what the survivors know if a boot has outlived its fencing: a clause about this node, and the likely cause. */
export type OutlivingOfBoot = (bootId: string) => { readonly fact: string; readonly cause: string } | null;

/** Released versions stored no `reason`, only a summary that begins with these words. */
const releasedPrefix = 'the node fenced itself because ';

/** The resets of this node, as its agent knows them. */
export class ResetHistory {
  readonly #files: ResetFiles;
  /** Newest first. */
  #resets: readonly ResetReport[];
  #problem: string | null;
  /** False while the file has earlier resets that are not in `#resets`. */
  #isComplete: boolean;
  #examining = true;
  /** The summary of the newest reset may still change. */
  #isAwaitingPeers = true;
  #incidentOf: IncidentOfBoot = () => null;
  #outlivingOf: OutlivingOfBoot = () => null;
  #saved: Promise<string | null> = Promise.resolve(null);

  private constructor(
    files: ResetFiles,
    resets: readonly ResetReport[],
    problem: string | null = null,
    isComplete = true,
  ) {
    this.#files = files;
    this.#resets = resets;
    this.#problem = problem;
    this.#isComplete = isComplete;
  }

  static async open(files: ResetFiles): Promise<ResetHistory> {
    try {
      return new ResetHistory(files, await files.loadHistory());
    } catch (error) {
      const isDamaged = error instanceof Damage;
      if (isDamaged) await files.setHistoryAside();
      return new ResetHistory(files, [], `earlier resets cannot be read: ${(error as Error).message}`, isDamaged);
    }
  }

  /** Adds the reset that led to this boot. For the parameters see `examineLastReset`. */
  async examine(latest: BootNotes | null, boot: ThisBoot, machine: Machine): Promise<void> {
    try {
      const reset = await examineLastReset(this.#files, this.#resets, latest, boot, machine);
      if (reset === null) return;
      this.#resets = [reset, ...this.#resets].slice(0, resetLimits.resets);
    } finally {
      this.#examining = false;
    }
    await this.#save();
  }

  /** Adds what the other nodes decided about that reset, as soon as this node has caught up with the log. */
  awaitPeers(node: LocalNode): void {
    const timer = setInterval(() => {
      this.#isAwaitingPeers = !this.addPeers(node);
      if (!this.#isAwaitingPeers) clearInterval(timer);
    }, 1_000);
    timer.unref();
  }

  /** Returns false if it has to be retried later. */
  addPeers(node: LocalNode): boolean {
    const [newest, ...earlier] = this.#resets;
    if (newest === undefined || newest.bootId !== node.options.bootId || newest.endedBootId === null) return true;
    const fromLog = newest.evidence.filter(({ source }) => source === 'peers').slice(newest.hasOutlivedFencing ? 1 : 0);
    if (fromLog.length > 0) return true;
    const said = peersEvidence(node, newest.endedBootId, newest.cause === 'shutdown');
    if (said === null) return false;
    // A node that loses power leaves no trace of its own.
    const powerFencing = newest.cause === 'unknown' ? powerFencingIn(node, newest.endedBootId) : null;
    this.#resets = [{ ...newest, ...powerFencing, evidence: [...newest.evidence, ...said] }, ...earlier];
    this.#save();
    return true;
  }

  /** From now on, a reset is acknowledged together with its incident, on whichever node that is done. */
  linkTo(incidentOf: IncidentOfBoot): void {
    this.#incidentOf = incidentOf;
  }

  /** A node that finds itself fenced resets at once and leaves no notes, so only the survivors know the cause. */
  learnFrom(outlivingOf: OutlivingOfBoot): void {
    this.#outlivingOf = outlivingOf;
  }

  /** Their incident may arrive at any time after the reset has been examined. */
  #addOutliving(): void {
    const [newest, ...earlier] = this.#resets;
    if (newest?.endedBootId == null || newest.hasOutlivedFencing) return;
    const outliving = this.#outlivingOf(newest.endedBootId);
    if (outliving === null) return;
    this.#resets = [afterOutliving(newest, outliving), ...earlier];
    void this.#save();
  }

  /** Returns what this node contributes to the incidents of the cluster. */
  forIncidents(): { readonly bootId: string; readonly cause: string | null; readonly aliveMs: number | null }[] {
    return this.#linked().flatMap((reset, at) => {
      const { endedBootId: bootId, lastSeenMs, summary, reason = summary.replace(releasedPrefix, '') } = reset;
      if (bootId === null || (at === 0 && reset.cause === 'unknown' && this.#isAwaitingPeers)) return [];
      return [{ bootId, cause: isIntended(reset) ? null : reason, aliveMs: lastSeenMs }];
    });
  }

  /** Returns the resets, the unacknowledged ones with their incidents. It stores acknowledgements, which outlive those. */
  #linked(): readonly ResetReport[] {
    this.#addOutliving();
    return this.#resets.map((reset): ResetReport => {
      const isOpen = !isIntended(reset) && reset.acknowledgedMs === null;
      const incident = isOpen && reset.endedBootId !== null ? this.#incidentOf(reset.endedBootId) : null;
      if (incident === null) return reset;
      if (incident.acknowledged === null) return { ...reset, incidentId: incident.id };
      const acknowledged = { ...reset, acknowledgedMs: Math.round(incident.acknowledged.atMs) };
      this.#resets = this.#resets.map((each) => (each === reset ? acknowledged : each));
      void this.#save();
      return acknowledged;
    });
  }

  report(): ResetsReport {
    return { resets: this.#linked(), problem: this.#problem, examining: this.#examining };
  }

  /** Returns the unintended resets that are unacknowledged, newest first. */
  unexplained(): readonly ResetReport[] {
    return this.#linked().filter((reset) => !isIntended(reset) && reset.acknowledgedMs === null);
  }

  /**
   * Acknowledges all resets, and returns how many of them were unexplained.
   * @throws HF_STORE if this cannot be stored; they are then unexplained again after the next agent start
   */
  async acknowledge(nowMs: number): Promise<number> {
    const { length } = this.unexplained();
    this.#resets = this.#resets.map((reset) => ({ ...reset, acknowledgedMs: reset.acknowledgedMs ?? nowMs }));
    this.#problem = null;
    const problem = await this.#save();
    if (problem !== null) throw new HoldfastError('HF_STORE', problem);
    return length;
  }

  /** Returns what went wrong, or null. Never rejects. Each save waits for the one before, as both write one file. */
  #save(): Promise<string | null> {
    this.#saved = this.#saved.then(async () => {
      try {
        if (!this.#isComplete) await this.#complete();
        await this.#files.saveHistory(this.#resets);
        return null;
      } catch (error) {
        this.#problem = `the reset history cannot be stored: ${(error as Error).message}`;
        return this.#problem;
      }
    });
    return this.#saved;
  }

  /** Adds the earlier resets, which could not be read before. Saving without them would delete them. */
  async #complete(): Promise<void> {
    const earlier = await this.#files.loadHistory();
    const isNew = ({ bootId }: ResetReport) => !this.#resets.some((reset) => reset.bootId === bootId);
    this.#resets = [...this.#resets, ...earlier.filter(isNew)].slice(0, resetLimits.resets);
    this.#isComplete = true;
    this.#problem = null;
  }
}

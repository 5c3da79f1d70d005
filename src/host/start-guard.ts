/**
 * Writes the files that the script src/package/start-guard reads; their layout is described there.
 *
 * A start is allowed by deleting a file on tmpfs, which needs no space and no disk. So a full, read-only or hung disk
 * cannot keep the agent from starting a resource, and the synchronous calls cannot block it.
 */

import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { typeOf } from '../core/names.js';
import type { StartGuard, StartRuling } from '../ports/start-guard.js';
import { writeDurably } from './os/files.js';
import { UnitGuard, type UnitGuardOptions } from './unit-guard.js';

export interface HostStartGuardOptions {
  /** On tmpfs. Survives a restart of the agent, but not a reboot. */
  readonly runtimeDirectory: string;
  readonly stateDirectory: string;
  /** Default: units are not guarded. */
  readonly unitList?: UnitGuardOptions['list'];
  /** Called once for each new fault. */
  readonly onProblem: (text: string) => void;
}

/** The script's name for a resource; null if it is of a type that is not guarded. */
function keyOf({ sid, definition }: Pick<StartRuling, 'sid' | 'definition'>): string | null {
  if (typeOf(sid) === 'ct') return sid;
  // libvirt writes the UUID right after the name. Parsing hundreds of definitions would delay the start of the agent.
  return typeOf(sid) === 'vm' ? (/<uuid>([0-9a-f-]{36})<\/uuid>/.exec(definition)?.[1] ?? null) : null;
}

export class HostStartGuard implements StartGuard {
  readonly units: UnitGuard;
  readonly #permits: string;
  readonly #refused: string;
  readonly #migrated: string;
  readonly #withoutData: string;
  readonly #listFile: string;
  readonly #onProblem: (text: string) => void;
  readonly #problems = new Map<string, string>();
  /** By sid. */
  #keys = new Map<string, string>();
  /** The keys of the resources whose ruling is `prepare`, by sid. */
  #preparing = new Map<string, string>();
  /** The refusals that this agent has written, by key. */
  #written = new Map<string, string>();
  /** Null until this agent has cleared the directory. */
  #writtenArrivals: ReadonlyMap<string, string> | null = null;
  #wantedList = '';
  #storedList: string | null = null;
  #storing: Promise<void> | null = null;

  constructor({ runtimeDirectory, stateDirectory, unitList = null, onProblem }: HostStartGuardOptions) {
    this.#permits = join(runtimeDirectory, 'start-guard', 'may-start');
    this.units = new UnitGuard({ directory: this.#permits, list: unitList, onProblem });
    this.#refused = join(runtimeDirectory, 'start-guard', 'refused');
    this.#migrated = join(runtimeDirectory, 'start-guard', 'migrated');
    this.#withoutData = join(runtimeDirectory, 'start-guard', 'without-data');
    this.#listFile = join(stateDirectory, 'start-guard');
    this.#onProblem = onProblem;
  }

  /** Resolves when the list for the next boot has been stored, or has failed to be. */
  get stored(): Promise<void> {
    return Promise.all([this.#storing, this.units.stored]).then(() => undefined);
  }

  enforce(rulings: readonly StartRuling[]): void {
    const byKey = new Map<string, StartRuling>();
    this.#keys = new Map();
    this.#preparing = new Map();
    for (const ruling of rulings) {
      const key = keyOf(ruling);
      if (key === null) continue;
      byKey.set(key, ruling);
      this.#keys.set(ruling.sid, key);
      if (ruling.verdict === 'prepare') this.#preparing.set(ruling.sid, key);
    }
    this.#attempt(this.#refused, () => this.#writeRefusals(byKey));
    this.#attempt(this.#permits, () => this.units.enforce(rulings));
    this.#attempt(this.#withoutData, () => this.#writeArrivalRefusals(byKey));
    this.#wantedList = [...byKey]
      .map(([key, { sid, volumes }]) => `${key} ${sid}${volumes === undefined ? '' : ` ${volumes}`}\n`)
      .join('');
    if (this.#wantedList !== this.#storedList) this.#storing ??= this.#storeList();
  }

  admitOwnStart(sid: string): void {
    const key = this.#keys.get(sid);
    if (key !== undefined) this.#attempt(this.#migrated, () => rmSync(join(this.#migrated, key), { force: true }));
  }

  /**
   * The driver is about to launch the resource from the cluster's definition. Does nothing if its start was abandoned.
   */
  allowPrepared(sid: string): void {
    const key = this.#preparing.get(sid);
    if (key !== undefined) this.#attempt(this.#refused, () => rmSync(join(this.#refused, key), { force: true }));
  }

  /** True if the VM's last QEMU on this node stopped during a migration. */
  hasMigrated(uuid: string): boolean {
    return existsSync(join(this.#migrated, uuid));
  }

  #writeRefusals(rulings: ReadonlyMap<string, StartRuling>): void {
    // Once the directory exists, the script allows whatever is not in it. So it must appear atomically and complete.
    const isFirst = !existsSync(this.#refused);
    const directory = isFirst ? `${this.#refused}.new` : this.#refused;
    if (isFirst) mkdirSync(directory, { recursive: true });
    const present = new Set(readdirSync(directory));
    for (const key of present) {
      if ((rulings.get(key)?.verdict ?? 'allow') === 'allow') rmSync(join(directory, key), { force: true });
    }
    const before = this.#written;
    this.#written = new Map();
    let fault: unknown = null;
    for (const [key, { verdict, refusal }] of rulings) {
      if (verdict === 'allow' || (verdict !== 'refuse' && !isFirst && !present.has(key))) continue;
      try {
        if (!present.has(key) || before.get(key) !== refusal) writeFileSync(join(directory, key), `${refusal}\n`);
        this.#written.set(key, refusal);
      } catch (error) {
        fault = error;
      }
    }
    // Even an incomplete directory has to replace the list, which refuses the agent's own starts.
    if (isFirst) renameSync(directory, this.#refused);
    if (fault !== null) throw fault;
  }

  #writeArrivalRefusals(rulings: ReadonlyMap<string, StartRuling>): void {
    const wanted = new Map(
      [...rulings].flatMap(([key, { arrivalRefusal }]) => (arrivalRefusal ? [[key, arrivalRefusal]] : [])),
    );
    const before = this.#writtenArrivals;
    this.#writtenArrivals = null;
    if (before === null) rmSync(this.#withoutData, { recursive: true, force: true });
    for (const key of before?.keys() ?? []) if (!wanted.has(key)) rmSync(join(this.#withoutData, key), { force: true });
    for (const [key, refusal] of wanted) {
      if (before?.get(key) === refusal) continue;
      mkdirSync(this.#withoutData, { recursive: true });
      writeFileSync(join(this.#withoutData, key), `${refusal}\n`);
    }
    this.#writtenArrivals = wanted;
  }

  async #storeList(): Promise<void> {
    try {
      do {
        const list = this.#wantedList;
        await writeDurably(this.#listFile, () => list);
        this.#storedList = list;
      } while (this.#storedList !== this.#wantedList);
      this.#problems.delete(this.#listFile);
    } catch (error) {
      this.#report(this.#listFile, error);
    } finally {
      this.#storing = null;
    }
  }

  #attempt(path: string, write: () => void): void {
    try {
      write();
      this.#problems.delete(path);
    } catch (error) {
      this.#report(path, error);
    }
  }

  #report(path: string, error: unknown): void {
    const { code, message } = error as NodeJS.ErrnoException;
    const cause = code ?? message;
    if (this.#problems.get(path) === cause) return;
    this.#problems.set(path, cause);
    this.#onProblem(
      `the start guard may be out of date, because ${path} cannot be written (${cause}): check its file system`,
    );
  }
}

/**
 * The start guard for systemd units and Compose projects. Unlike VMs, they cannot ask a script. Each may start while a file
 * on tmpfs exists, its permit, so none starts at boot. src/package/start-guard-generator gives the units in the list that
 * condition, and a container mounts its permit (drivers/containers/compose.ts).
 */

import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { typeOf } from '../core/names.js';
import type { StartRuling } from '../ports/start-guard.js';
import { nameOf } from './drivers/outcomes.js';
import { writeDurably } from './os/files.js';

export const guardGenerators = ['/usr/lib', '/etc'].map(
  (base) => `${base}/systemd/system-generators/holdfast-start-guard`,
);

export interface UnitGuardOptions {
  /** Has the permits. */
  readonly directory: string;
  /** Null if the generator is not installed, so that no unit is guarded. */
  readonly list: { readonly file: string; readonly reload: () => Promise<void> } | null;
  readonly onProblem: (text: string) => void;
  /** A reload takes systemd a third of a second, so changes are collected for this long. */
  readonly gatherMs?: number;
}

export class UnitGuard {
  readonly #options: UnitGuardOptions;
  /** The units of each resource that has a permit, the resource's own first. */
  #units = new Map<string, readonly string[]>();
  /** The parts that a start of each resource's unit pulls in, whether that starts or not. */
  readonly #parts = new Map<string, readonly string[]>();
  #storedList: string | null = null;
  #storing: Promise<void> | null = null;
  #problem = '';

  constructor(options: UnitGuardOptions) {
    this.#options = options;
    if (options.list === null) return;
    this.#storedList = existsSync(options.list.file) ? readFileSync(options.list.file, 'utf8') : '';
    // The parts stay guarded until this agent has probed their units.
    for (const [sid = '', , ...parts] of this.#storedList.split('\n').map((line) => line.split(' ')))
      if (parts.length > 0) this.#parts.set(sid, parts);
  }

  get guardsUnits(): boolean {
    return this.#options.list !== null;
  }

  /** Resolves when systemd has the current list, or storing it has failed. */
  get stored(): Promise<void> {
    return this.#storing ?? Promise.resolve();
  }

  permitOf(sid: string): string {
    return join(this.#options.directory, sid);
  }

  /** @throws the error of the file system */
  enforce(all: readonly StartRuling[]): void {
    const rulings = all.filter(({ sid }) => typeOf(sid) === 'unit' || typeOf(sid) === 'compose');
    const before = this.#units;
    if (rulings.length === 0 && before.size === 0 && !this.#storedList) return;
    this.#units = new Map(rulings.map(({ sid, unit = nameOf(sid) }) => [sid, typeOf(sid) === 'unit' ? [unit] : []]));
    this.#storeSoon();
    mkdirSync(this.#options.directory, { recursive: true });
    const present = new Set(readdirSync(this.#options.directory));
    for (const { sid, verdict } of rulings) if (verdict === 'refuse' && present.has(sid)) rmSync(this.permitOf(sid));
    // A unit that is no longer managed must be free to start before systemd has been reloaded. A project's containers must
    // not: every node that has run it has them, with their restart policies.
    const released = [...before.keys()].filter((sid) => !this.#units.has(sid) && typeOf(sid) === 'unit');
    const allowed = rulings.flatMap(({ sid, verdict }) => (verdict === 'allow' ? sid : []));
    for (const sid of [...allowed, ...released]) if (!present.has(sid)) writeFileSync(this.permitOf(sid), '');
    for (const sid of released) this.#parts.delete(sid);
  }

  noteParts(sid: string, parts: readonly string[]): void {
    if (parts.join() === (this.#parts.get(sid) ?? []).join()) return;
    this.#parts.set(sid, parts);
    if (this.#units.has(sid)) this.#storeSoon();
  }

  /** One line for each resource: its sid, and its units. */
  #list(): string {
    const managed = new Set([...this.#units.values()].flat());
    const lineOf = ([sid, units]: [string, readonly string[]]): string => {
      const parts = (this.#parts.get(sid) ?? []).filter((part) => !managed.has(part));
      return units.length === 0 ? '' : `${[sid, ...units, ...parts].join(' ')}\n`;
    };
    return [...this.#units].map(lineOf).sort().join('');
  }

  #storeSoon(): void {
    const { list } = this.#options;
    if (list !== null && this.#storing === null && this.#list() !== this.#storedList) this.#storing = this.#store(list);
  }

  async #store({ file, reload }: NonNullable<UnitGuardOptions['list']>): Promise<void> {
    const { onProblem, gatherMs = 1_000 } = this.#options;
    try {
      do {
        await sleep(gatherMs);
        const list = this.#list();
        this.#storedList = null;
        await writeDurably(file, () => list);
        await reload();
        this.#storedList = list;
      } while (this.#storedList !== this.#list());
      this.#problem = '';
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException;
      const text = `the start guard may not cover all units, because ${file} cannot be updated (${code ?? message}): check its file system and systemd`;
      if (text !== this.#problem) onProblem(text);
      this.#problem = text;
    } finally {
      this.#storing = null;
    }
  }
}

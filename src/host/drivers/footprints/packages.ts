/** Asks dpkg which package a program belongs to, and where that keeps its configuration and its state. */

import { statSync } from 'node:fs';
import type { Trait } from '../../../core/state/footprint.js';
import type { Difference } from '../../../ports/observer.js';
import { type CommandRunner, runChild } from '../../os/process.js';
import { runProgram } from '../../os/programs.js';
import { Batch } from './batch.js';

export interface DebianPackage {
  readonly name: string;
  readonly version: string;
  /** Its directories in /etc with a final slash, and its files in /etc/default. */
  readonly configuration: readonly string[];
  /** Those in /var/lib and /var/spool. */
  readonly stateDirectories: readonly string[];
}

/** Many packages put a file into these directories of /etc, and none of them configures a server. */
const commonDirectory = /\.d$|^(cron\..*|default|systemd|network|ppp|ufw|logcheck|apparmor|security|dhcp|ssl|apt|xdg)$/;
const answerMs = 20_000;

export class Packages {
  readonly #run: CommandRunner;
  readonly #statusFile: string;
  readonly #owners = new Batch((files: readonly string[]) => this.#search(files));
  /** dpkg's answers by question. They hold until its database changes. */
  readonly #answers = new Map<string, Promise<string | null>>();
  readonly #described = new Map<string, DebianPackage>();
  #changedMs: number | undefined;
  #checkedMs = Number.NEGATIVE_INFINITY;

  constructor(run: CommandRunner = runChild, statusFile = '/var/lib/dpkg/status') {
    this.#run = run;
    this.#statusFile = statusFile;
  }

  /** Returns none on a host without dpkg. */
  async owning(files: readonly string[]): Promise<DebianPackage[]> {
    if (files.length === 0 || !this.#refresh()) return [];
    const ownerOf = (file: string) => this.#once(file, async () => (await this.#owners.ask([file])).get(file) ?? null);
    const names = new Set(await Promise.all(files.map(ownerOf)));
    const all = await Promise.all([...names].map((name) => name && this.#describe(name)));
    return all.flatMap((each) => each || []);
  }

  /** A newer package is no difference, because it can read what an older one has written. */
  async differencesFrom(traits: readonly Trait[]): Promise<Difference[]> {
    const differences: Difference[] = [];
    for (const trait of traits) {
      if (trait.kind !== 'package' || !this.#refresh()) continue;
      const found = (await this.#describe(trait.name))?.version ?? null;
      if (found === trait.value) continue;
      const isOlder =
        found === null || (await this.#ask('dpkg', '--compare-versions', found, 'lt', trait.value)) !== null;
      if (isOlder) differences.push({ trait, found });
    }
    return differences;
  }

  async #describe(name: string): Promise<DebianPackage | null> {
    const known = this.#described.get(name);
    if (known !== undefined) return known;
    // biome-ignore lint/suspicious/noTemplateCurlyInString: dpkg's format
    const format = '--showformat=${db:Status-Status} ${Version} ${source:Package}\n';
    const [status, version = '', source = ''] =
      (await this.#ask('dpkg-query', '--show', format, '--', name))?.split(/\s/) ?? [];
    if (status === undefined || ['not-installed', 'config-files'].includes(status)) return null;
    const files = (await this.#ask('dpkg-query', '--listfiles', '--', name))?.split('\n') ?? [];
    // As postgresql-17 and samba show, a package may leave its directory to another one.
    const directories = [
      ...files.flatMap((file) => /^\/etc\/([^/]+)\/./.exec(file)?.[1] ?? []),
      source.replace(/[-.\d]+$/, ''),
    ];
    const own = [...new Set(directories)].filter((each) => each !== '' && !commonDirectory.test(each));
    const described = {
      name,
      version,
      configuration: [
        ...own.map((each) => `/etc/${each}/`),
        ...files.filter((file) => file.startsWith('/etc/default/')),
      ],
      stateDirectories: files.filter((file) => /^\/var\/(lib|spool)\/[^/]+$/.test(file)),
    };
    this.#described.set(name, described);
    return described;
  }

  /** dpkg knows a file either with or without /usr, and takes its name for a pattern. */
  async #search(files: readonly string[]): Promise<Map<string, string>> {
    const spellings = (file: string) => [file.replace(/^\/usr\//, '/'), file.replace(/^(\/usr)?\//, '/usr/')];
    const patterns = files.flatMap(spellings).map((file) => file.replace(/[\\*?[]/g, '\\$&'));
    const { stdout } = await this.#call('dpkg-query', ['--search', '--', ...patterns]);
    const lines = [...stdout.matchAll(/^([a-z0-9][a-z0-9+.-]*)(?::\w+)?: (\/.*)$/gm)];
    const owners = new Map(lines.map(([, name = '', file = '']) => [file, name]));
    return new Map(
      files.flatMap((file) =>
        spellings(file)
          .flatMap((each) => owners.get(each) ?? [])
          .map((name) => [file, name]),
      ),
    );
  }

  /** Resolves with null for the answer no. */
  #ask(file: string, ...args: readonly string[]): Promise<string | null> {
    return this.#once(args.join(' '), async () => {
      const { status, stdout } = await this.#call(file, args);
      return status === 0 ? stdout : null;
    });
  }

  async #call(file: string, args: readonly string[]) {
    const end = await runProgram(
      { name: 'dpkg', file, args, timeoutMs: answerMs, keepBytes: 4 * 1024 * 1024 },
      this.#run,
    );
    if (end.kind === 'exit' && end.status <= 1) return end;
    throw new Error(`${file} has failed (${end.failure})`);
  }

  #once(question: string, ask: () => Promise<string | null>): Promise<string | null> {
    const answer = this.#answers.get(question) ?? ask();
    this.#answers.set(question, answer);
    answer.catch(() => this.#answers.delete(question));
    return answer;
  }

  /** Forgets all answers if a package has changed. Returns false if there is no dpkg. */
  #refresh(): boolean {
    if (performance.now() - this.#checkedMs > 100) {
      const changedMs = statSync(this.#statusFile, { throwIfNoEntry: false })?.mtimeMs;
      if (changedMs !== this.#changedMs) for (const known of [this.#answers, this.#described]) known.clear();
      [this.#changedMs, this.#checkedMs] = [changedMs, performance.now()];
    }
    return this.#changedMs !== undefined;
  }
}

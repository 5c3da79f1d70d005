/**
 * The tour's view of its cluster: commands as an operator types them, and checks of where everything really runs. Where
 * it runs is read from the records of the resources and the watchdogs, never from an agent alone.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ServiceStatus, StatusReport } from '../../../src/status/report.js';
import { numberOf } from '../agents.js';
import { type Lab, machines, type Outcome } from '../cluster/lab.js';
import { type Instance, LogTail, ResourceRecord, type Visit, Watchdogs } from '../cluster/records.js';
import { doubleRunsOf } from '../runner/double-runs.js';

/** The resources that the first step adds. */
export const resources = ['web', 'db', 'app', 'mirror', 'batch', 'report'] as const;
export type Resource = (typeof resources)[number];
/** For each resource the node that it runs on. */
type Places = Readonly<Record<Resource, string | null>>;

/** While the leader changes the cluster refuses changes. A command is tried again for this long. */
const retryMs = 15_000;
/** A healthy cluster needs a second or two for a change. A busy host may take ten times that. */
export const soonMs = 20_000;

export const sidOf = (name: Resource) => `ocf:${name}`;
export const nodeName = (node: number) => `node${node}`;

function nameOf(sid: string): string {
  return sid.slice(sid.indexOf(':') + 1);
}

function byResource<T>(names: readonly Resource[], valueFor: (name: Resource) => T): Readonly<Record<string, T>> {
  return Object.fromEntries(names.map((name) => [name, valueFor(name)]));
}

export class Tour {
  /** The number of checks in this step, and a sentence for each that failed. */
  checks = 0;
  failures: string[] = [];
  /** The nodes that their watchdogs must reset in this step. Any other reset is a failure. */
  expectedResets: number[] = [];
  readonly #startedMs = performance.now();
  readonly #records: ReadonlyMap<Resource, ResourceRecord>;
  readonly watchdogs: Watchdogs;
  readonly #visits: LogTail<Visit>;

  constructor(
    readonly lab: Lab,
    readonly boundMs: number,
    /** Reads CLOCK_BOOTTIME, the clock of all records. */
    readonly nowMs: () => number,
    readonly print: (text: string) => void,
  ) {
    this.#records = new Map(resources.map((name) => [name, new ResourceRecord(lab.shared(`${name}.log`))]));
    this.watchdogs = new Watchdogs(lab);
    this.#visits = new LogTail(lab.shared('visits.log'));
  }

  // --- the story

  say(text: string): void {
    const at = ((performance.now() - this.#startedMs) / 1_000).toFixed(1).padStart(6);
    const [first = '', ...more] = text.split('\n');
    this.print([`${at}  ${first}`, ...more.map((line) => `        ${line}`)].join('\n'));
  }

  check(holds: boolean, sentence: string, otherwise = ''): void {
    this.checks++;
    const failure = otherwise === '' ? sentence : `${sentence}: ${otherwise}`;
    this.say(holds ? `  ok     ${sentence}` : `  FAILED ${failure}`);
    if (!holds) this.failures.push(failure);
  }

  checkEqual(seen: unknown, expected: unknown, sentence: string): void {
    const [a, b] = [JSON.stringify(seen), JSON.stringify(expected)];
    this.check(a === b, sentence, `${a}, not ${b}`);
  }

  // --- commands

  /** Runs `holdfast` on a node and shows what it answered. */
  async ask(node: number, ...args: readonly string[]): Promise<Outcome> {
    const words = args.map((word) => (/\s/.test(word) ? `'${word}'` : word)).join(' ');
    this.say(`$ holdfast ${words.replaceAll(this.lab.dir, 'LAB')}   # on ${nodeName(node)}`);
    const deadline = performance.now() + retryMs;
    for (;;) {
      const answer = await this.lab.try('cli', node, ...args);
      const said = [answer.out, answer.err].filter((text) => text !== '').join('\n');
      if (said !== '') this.say(`  ${said.replaceAll('\n', '\n  ')}`);
      if (answer.code !== 3 || !/try again/.test(answer.err) || performance.now() > deadline) return answer;
      await sleep(500);
    }
  }

  /** As `ask`, and returns the output. Rejects if the command fails. */
  async holdfast(node: number, ...args: readonly string[]): Promise<string> {
    const { code, out, err } = await this.ask(node, ...args);
    if (code !== 0) throw new Error(`holdfast ${args.join(' ')} ended with ${code}: ${err}`);
    return out;
  }

  /** As `ask`, and checks that the command is refused with these words. */
  async refused(node: number, words: RegExp, ...args: readonly string[]): Promise<void> {
    const { code, err } = await this.ask(node, ...args);
    this.check(code !== 0 && words.test(err), `refused with a reason (exit ${code})`, err);
  }

  /** Runs `scripts/lab` and shows the command. */
  async run(...args: readonly (string | number)[]): Promise<string> {
    this.say(`$ scripts/lab ${args.join(' ').replaceAll(this.lab.dir, 'LAB')}`);
    return this.lab.run(...args);
  }

  // --- where everything really runs

  /** All processes of a resource, in the order of their starts. */
  processes(name: Resource): Instance[] {
    return this.#record(name).instances();
  }

  running(name: Resource): Instance | null {
    return this.#record(name).running(this.nowMs());
  }

  place(name: Resource): string | null {
    return this.running(name)?.node ?? null;
  }

  places(): Places {
    return byResource(resources, (name) => this.place(name)) as Places;
  }

  /** The number of the node that a resource runs on; NaN if it does not run. */
  nodeOf(name: Resource): number {
    return numberOf(this.place(name) ?? '');
  }

  /** The resources that run on a node. */
  on(node: number): Resource[] {
    return resources.filter((name) => this.place(name) === nodeName(node));
  }

  /** For each resource the process that runs now. */
  instances(names: readonly Resource[] = resources): Readonly<Record<string, string | null>> {
    return byResource(names, (name) => this.running(name)?.instance ?? null);
  }

  /** Checks that the same processes run as before. */
  checkUndisturbed(before: Readonly<Record<string, string | null>>, sentence: string): void {
    const names = resources.filter((name) => Object.hasOwn(before, name));
    this.checkEqual(this.instances(names), before, sentence);
  }

  /** One sentence for each time that a resource ran twice at once, since the beginning. */
  doubleRuns(): string[] {
    return doubleRunsOf(resources.map((name) => [name, this.#record(name)]));
  }

  /** For each resource the longest time that it was away, in milliseconds. */
  gaps(fromMs: number, toMs: number): Readonly<Record<string, number>> {
    return byResource(resources, (name) => Math.round(this.#record(name).longestGapMs(fromMs, toMs)));
  }

  /** The visitor's requests in this time, and how many of them got no answer. */
  visits(fromMs: number, toMs: number): { readonly asked: number; readonly failed: number } {
    const asked = this.#visits.records().filter(({ sentMs }) => sentMs >= fromMs && sentMs < toMs);
    return { asked: asked.length, failed: asked.filter(({ node }) => node === undefined).length };
  }

  #record(name: Resource): ResourceRecord {
    const record = this.#records.get(name);
    if (record === undefined) throw new Error(`${name} has no record`);
    return record;
  }

  // --- what the agents say, compared with that

  /** Polls until the condition holds, and checks that it does within `limitMs`. */
  async expect(sentence: string, condition: () => boolean | Promise<boolean>, limitMs = soonMs): Promise<void> {
    const startedMs = performance.now();
    let holds = await condition();
    while (!holds && performance.now() < startedMs + limitMs) {
      await sleep(50);
      holds = await condition();
    }
    const after = ((performance.now() - startedMs) / 1_000).toFixed(1);
    if (holds) this.check(true, `${sentence} (after ${after} s)`);
    else this.check(false, sentence, `not within ${limitMs / 1_000} s; ${await this.#glance()}`);
  }

  async #glance(): Promise<string> {
    const status = (await this.lab.statuses()).find((each) => each !== null);
    const services = status?.services.map(({ sid, state, node, detail }) => `${sid} ${state} ${node} ${detail ?? ''}`);
    return `the status says: ${services?.join('; ') ?? 'nothing'}; really: ${JSON.stringify(this.places())}`;
  }

  /** Returns the status that a node's agent reports for a resource. */
  async service(node: number, name: Resource): Promise<ServiceStatus | undefined> {
    return (await this.lab.status(node))?.services.find(({ sid }) => sid === sidOf(name));
  }

  /**
   * Whether every resource runs except those in `stopped`, all agents of `nodes` know where, and no move is under way.
   */
  async settled({
    nodes = machines,
    stopped = [],
  }: {
    readonly nodes?: readonly number[];
    readonly stopped?: readonly Resource[];
  } = {}): Promise<boolean> {
    const all = (await Promise.all(nodes.map((node) => this.lab.status(node)))).filter((status) => status !== null);
    const [first] = all;
    if (first === undefined || all.length < nodes.length) return false;
    if (all.some(({ leader, epoch }) => leader === null || epoch !== first.epoch)) return false;
    if (!nodes.every((node) => isMember(first, node))) return false;
    const places: Readonly<Record<string, string | null>> = this.places();
    const isAsRequested = ({ sid, state, node, target, order, detail }: ServiceStatus) => {
      const name = nameOf(sid);
      if (stopped.some((each) => each === name)) return state === 'stopped' && places[name] === null;
      return state === 'started' && target === null && order === null && detail === null && places[name] === node;
    };
    return all.every(({ services }) => services.every(isAsRequested));
  }

  expectSettled(sentence: string, options?: Parameters<Tour['settled']>[0], limitMs?: number): Promise<void> {
    return this.expect(sentence, () => this.settled(options), limitMs);
  }

  /** Checks that all nodes are online and everything runs where its rules want it. */
  async expectWhole(sentence = 'all nodes are online, and everything runs where its rules want it'): Promise<void> {
    await this.expect(sentence, async () => (await this.settled()) && this.#brokenRule() === null);
    const broken = this.#brokenRule();
    if (broken !== null) this.check(false, 'the rules hold', broken);
  }

  /** A rule of the first step that does not hold although all nodes are there; null if all hold. */
  #brokenRule(): string | null {
    const { web, db, app, mirror, batch } = this.places();
    if (db !== app) return `db runs on ${db} and app on ${app}`;
    if (db === mirror) return `db and mirror both run on ${db}`;
    if (batch === 'node1') return 'batch runs on node1';
    return web === 'node1' ? null : `web runs on ${web} although node1 is there`;
  }
}

function isMember({ nodes }: StatusReport, number: number): boolean {
  const state = nodes.find(({ name }) => name === nodeName(number))?.state;
  return state === 'online' || state === 'maintenance';
}

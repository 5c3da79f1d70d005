/** `npm run faults -- --storm MINUTES`: one cluster under random faults, and an explanation for each reset. */

import { setTimeout as sleep } from 'node:timers/promises';
import { Random } from '../../../src/sim/world/time.js';
import type { Lab } from '../cluster/lab.js';
import { columns, until } from '../command.js';
import { type LastingFault, Strike, stormFaults } from './lasting-faults.js';
import { causeOf, type Incident, isStruck, tooManyLost } from './verdict.js';
import { addServices, isOnline, Watch } from './watch.js';

export const stormSize = 5;
const services = 20;
const beatMs = 30_000;
/** How long a fault lasts. Some end before any lease does. */
const lasts = { leastMs: 10_000, mostMs: 80_000 };
/** A node whose links fail again and again stays out of the ring for up to 10 minutes. */
const backMs = 780_000;

export interface StormResult {
  readonly text: string;
  readonly failures: readonly string[];
}

export class Storm {
  readonly #strikes: Strike[] = [];
  readonly #failures: string[] = [];
  #startedMs = 0;

  constructor(
    readonly lab: Lab,
    readonly minutes: number,
    readonly seed: number,
    readonly nowMs: () => number,
    readonly say: (line: string) => void,
  ) {}

  async run(): Promise<StormResult> {
    const { lab, nowMs } = this;
    for (const node of lab.machines) await lab.run('autoboot', node, 'on');
    const watch = new Watch(lab, await addServices(lab, services), nowMs);
    await watch.untilAllRun(10_000);
    watch.start();
    this.#startedMs = nowMs();
    const courses: Promise<void>[] = [];
    for (let beat = 0; beat * beatMs < this.minutes * 60_000; beat++) {
      await sleep(Math.max(0, this.#startedMs + beat * beatMs - nowMs()));
      const course = this.#strike(new Random(this.seed * 1_000 + beat));
      if (course !== null) courses.push(course);
    }
    await Promise.all(courses);
    await this.#expect(lab.untilWhole(120_000));
    await this.#expect(watch.untilAllRun(120_000));
    await watch.stop();
    return this.#judge(watch);
  }

  async #expect(happens: Promise<unknown>): Promise<void> {
    await happens.catch((error: Error) => this.#failures.push(error.message));
  }

  #time(atMs: number): string {
    const seconds = Math.floor((atMs - this.#startedMs) / 1_000);
    return `${String(Math.floor(seconds / 60)).padStart(2, '0')}:${String(seconds % 60).padStart(2, '0')}`;
  }

  // --- the faults

  /** Begins a random fault that leaves most nodes alone; null if there is none. Resolves when all nodes are back. */
  #strike(random: Random): Promise<void> | null {
    const { lab } = this;
    const size = lab.machines.length;
    const active = this.#strikes.filter(({ overMs }) => overMs === Number.POSITIVE_INFINITY);
    const struck = active.flatMap(({ nodes }) => nodes);
    const free = shuffled(random, lab.machines).filter((node) => !struck.includes(node));
    const room = Math.floor((size - 1) / 2) - active.reduce((sum, strike) => sum + losses(strike), 0);
    const lastsMs = lasts.leastMs + random.next() * (lasts.mostMs - lasts.leastMs);
    for (const lasting of shuffled<LastingFault>(random, stormFaults)) {
      const count = lasting.strikes(size);
      const strike = new Strike(lab, lasting, free.slice(0, count), this.nowMs);
      if (free.length < count || losses(strike) > room) continue;
      this.#strikes.push(strike);
      return this.#expect(this.#course(strike, lastsMs));
    }
    return null;
  }

  async #course(strike: Strike, lastsMs: number): Promise<void> {
    const { title, nodes } = strike;
    const say = (text: string) => this.say(`${this.#time(this.nowMs())} ${title}${text}`);
    say('');
    await strike.begin();
    await sleep(lastsMs);
    await strike.end();
    say(': ended');
    for (const node of nodes) await this.lab.try('boot', node);
    const areBack = async () => (await Promise.all(nodes.map((node) => isOnline(this.lab, node)))).every(Boolean);
    await until(`the nodes of '${title}' to be online`, areBack, backMs);
    strike.overMs = this.nowMs();
    say(': all are online');
  }

  // --- the verdict

  #judge(watch: Watch): StormResult {
    const strikes = this.#strikes;
    const resets = watch.watchdogs.resets();
    const interruptions = watch.interruptions();
    const doubleRuns = watch.doubleRuns();
    const rows = resets.map((reset) => {
      const cause = causeOf(strikes, reset);
      const after = cause === undefined ? '' : `${Math.round((reset.atMs - cause.fromMs) / 1_000)} s`;
      return [this.#time(reset.atMs), `node${reset.node}`, cause?.title ?? 'NO FAULT OF ITS OWN', after];
    });
    const isHealthy = (incident: Incident) => causeOf(strikes, incident) === undefined;
    const unexplained = [
      ...resets.filter(isHealthy).map((each) => ({ ...each, what: 'the node was reset' })),
      ...interruptions.filter(isHealthy).map((each) => ({ ...each, what: `${each.sid} was interrupted` })),
    ];
    const leases = watch.leases.filter((each) => !strikes.some((strike) => isStruck(strike, each)));
    const lowestMs = Math.min(...leases.map(({ leaseMs }) => leaseMs));
    const text = [
      columns([['time', 'reset', 'because of', 'after'], ...rows], 3),
      '',
      columns([['fault', 'times', 'nodes reset'], ...this.#counts(resets)]),
      '',
      `${resets.length} resets, ${interruptions.length} interrupted services, ${doubleRuns.length} ran twice`,
      `The lowest lease of a node without a fault was ${(lowestMs / 1_000).toFixed(1)} s.`,
    ];
    const failures = [
      ...this.#failures,
      ...unexplained.map(({ node, atMs, what }) => `node${node} had no fault at ${this.#time(atMs)}, but ${what}`),
      ...tooManyLost(strikes, [...resets, ...interruptions]),
      ...doubleRuns,
    ];
    return { text: text.join('\n'), failures };
  }

  #counts(resets: readonly Incident[]): string[][] {
    const names = resets.map((reset) => causeOf(this.#strikes, reset)?.lasting.name);
    return stormFaults.map(({ name }) => {
      const times = this.#strikes.filter(({ lasting }) => lasting.name === name).length;
      return [name, String(times), String(names.filter((each) => each === name).length)];
    });
  }
}

/** The number of nodes that the others may have to do without. */
function losses({ mayLose }: Strike): number {
  return Math.max(1, mayLose.length);
}

function shuffled<T>(random: Random, list: readonly T[]): T[] {
  const keyed = list.map((item) => ({ item, key: random.next() }));
  return keyed.sort((a, b) => a.key - b.key).map(({ item }) => item);
}

/** One run of a fault in a cluster of two servers with a third vote: what is done to it, and what is seen from outside. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { TimingReport } from '../../../src/status/report.js';
import type { Lab } from '../cluster/lab.js';
import { type Instance, ResourceRecord, Watchdogs } from '../cluster/records.js';
import { until } from '../command.js';
import { probe } from './run.js';

/** The source of the third vote. */
export const setups = ['witness', 'device'] as const;
export type Setup = (typeof setups)[number];

export const servers = [1, 2] as const;
export type Server = (typeof servers)[number];
export const witness = 3;

/** A time since the fault. */
export interface Measured {
  readonly ms: number;
  /** What `holdfast timing` printed for it before the fault. */
  readonly printedMs?: number;
}

/** `runs`: the resource runs again. `changes`: a change is committed again. `quorate`: corosync has a new, quorate ring. */
export type Measure = 'runs' | 'changes' | 'quorate';

/** A line of `holdfast timing`, or a number of seconds. */
export type Limit = 'failover' | 'new view after a loss' | 'fence device: takeover' | number;

/** The printed times end when a start begins. */
const startMs = 3_000;
/** A run waits this much longer than a limit, so that the table shows by how much it was missed. */
const overtimeMs = 60_000;
const pollMs = 500;
/** The longest period in the cluster. The time that qnetd needs to notice a dead node depends on its phase. */
const qnetdHeartbeatMs = 8_000;

export function partnerOf(node: Server): Server {
  return node === 1 ? 2 : 1;
}

export class TwoNodeRun {
  readonly failures: string[] = [];
  readonly notes: string[] = [];
  readonly measured: Partial<Record<Measure, Measured>> = {};
  readonly #watchdogs: Watchdogs;
  readonly #probe: ResourceRecord;
  #timing: TimingReport['lines'] = [];
  #before: Instance | null = null;
  #injectedMs = 0;
  #changes = 0;

  /** @param nowMs reads CLOCK_BOOTTIME, the clock of all records */
  constructor(
    readonly lab: Lab,
    readonly setup: Setup,
    readonly nowMs: () => number,
  ) {
    this.#watchdogs = new Watchdogs(lab);
    this.#probe = new ResourceRecord(lab.shared('exclusive.log'));
  }

  /** Notes the printed times and the process of the resource, and runs a verb of `scripts/lab` in a random phase. */
  async inject(...verb: readonly (string | number)[]): Promise<void> {
    this.#timing = (JSON.parse((await this.lab.try('cli', 1, 'timing', '--json')).out) as TimingReport).lines;
    await sleep(2_000 + Math.random() * qnetdHeartbeatMs);
    this.#before = await until('the resource to run', () => this.#probe.running(this.nowMs()), 30_000);
    await this.next(...verb);
  }

  /** Runs a verb of `scripts/lab`. Times are measured from its beginning. */
  async next(...verb: readonly (string | number)[]): Promise<void> {
    this.#injectedMs = this.nowMs();
    await this.lab.run(...verb);
  }

  /** The verb of `scripts/lab` that switches the witness or qnetd. */
  thirdVote(state: 'off' | 'on'): (string | number)[] {
    if (this.setup === 'device') return ['qnetd', state === 'off' ? 'stop' : 'start'];
    return [state === 'off' ? 'power-off' : 'boot', witness];
  }

  /** Chooses by the setup. */
  either<T>(choices: Readonly<Record<Setup, T>>): T {
    return choices[this.setup];
  }

  // --- measurements

  /** Waits until a new process of the resource runs, and expects it in time and, if one is named, on that node. */
  async awaitStart(limit: Limit, node?: Server): Promise<void> {
    const isNew = ({ instance, fromMs }: Instance) => instance !== this.#before?.instance && fromMs > this.#injectedMs;
    const find = () => this.#probe.instances().find(isNew);
    const found = await until('the resource to start', find, this.#patienceMs(limit));
    this.#record('runs', found.fromMs, limit, startMs);
    this.expect(node === undefined || found.node === `node${node}`, `the resource started on ${found.node}`);
  }

  /** Waits until the node commits a change, and expects that in time. */
  async awaitChange(node: Server, limit: Limit): Promise<void> {
    const isCommitted = async () => {
      const body = { comment: String(++this.#changes) };
      const { code } = await this.lab.ask(node, 'POST', `/v1/resources/${probe}`, body, 5_000);
      if (code !== 200) await sleep(pollMs);
      return code === 200;
    };
    await until(`node${node} to accept a change`, isCommitted, this.#patienceMs(limit));
    this.#record('changes', this.nowMs(), limit, pollMs);
  }

  /** Waits until corosync on this node is quorate in a ring without the other server. */
  async awaitQuorum(node: Server): Promise<void> {
    const isQuorate = async () => {
      await sleep(pollMs);
      const { out } = await this.lab.try('in', node, 'corosync-quorumtool', '-s');
      return Number(/^Nodes: +(\d+)$/m.exec(out)?.[1]) < this.lab.machines.length && /^Quorate: +Yes$/m.test(out);
    };
    await until(`corosync on node${node} to be quorate`, isQuorate, 120_000);
    this.measured.quorate = { ms: this.nowMs() - this.#injectedMs };
  }

  #printedMs(line: Exclude<Limit, number>): number | undefined {
    return this.#timing.find(({ name }) => name === line)?.valueMs;
  }

  #patienceMs(limit: Limit): number {
    return (typeof limit === 'number' ? limit * 1_000 : (this.#printedMs(limit) ?? overtimeMs)) + overtimeMs;
  }

  /** @param slackMs by this much, the measured time may exceed a printed one */
  #record(measure: Measure, atMs: number, limit: Limit, slackMs: number): void {
    const ms = atMs - this.#injectedMs;
    const took = `'${measure}' took ${seconds(ms)} s`;
    this.measured[measure] = { ms };
    if (typeof limit === 'number') {
      this.expect(ms <= limit * 1_000, `${took}, more than ${limit} s`);
      return;
    }
    const printedMs = this.#printedMs(limit);
    if (printedMs === undefined) {
      this.failures.push(`holdfast timing has no line '${limit}'`);
      return;
    }
    this.measured[measure] = { ms, printedMs };
    this.expect(ms <= printedMs + slackMs, `${took}, but holdfast timing says ${seconds(printedMs)} s`);
  }

  // --- expectations

  expect(holds: boolean, sentence: string): void {
    if (!holds) this.failures.push(sentence);
  }

  isRunning(): boolean {
    return this.#probe.running(this.nowMs()) !== null;
  }

  /** Whether the process from before the fault still runs. */
  isUndisturbed(): boolean {
    return this.#probe.running(this.nowMs())?.instance === this.#before?.instance;
  }

  expectUndisturbed(): void {
    this.expect(this.isUndisturbed(), `the resource ${this.isRunning() ? 'was restarted' : 'no longer runs'}`);
  }

  /** The servers that their watchdogs have reset. */
  resets(): Server[] {
    return this.#watchdogs.resets().flatMap(({ node }) => servers.filter((server) => server === node));
  }

  doubleRuns(): string[] {
    return this.#probe.doubleRuns();
  }
}

export function seconds(ms: number): string {
  return (ms / 1_000).toFixed(1);
}

/**
 * `npm run faults -- --load MINUTES`: a cluster with short times on an overloaded host, whose agents are restarted and
 * whose switch reboots. All nodes are healthy, so none may be lost.
 */

import { type ChildProcess, spawn } from 'node:child_process';
import { availableParallelism, loadavg } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Lab } from '../cluster/lab.js';
import { asPackaged, type Settings, setOptions, shortestToken } from '../cluster/packaged.js';
import { Watchdogs } from '../cluster/records.js';
import { columns, messageOf, seconds, until } from '../command.js';
import { unpackedPackage } from '../debian-package.js';
import { outageMs, planOverload, type Step } from './overload-plan.js';
import { expectValidatedBmcs, withValidatedBmcs } from './validated-bmcs.js';
import { addServices, Watch } from './watch.js';

const busyPerCore = 3;
const servicesPerNode = 2;
const backMs = 120_000;

export interface OverloadOptions {
  readonly minutes: number;
  readonly fenceBoundS: number;
  readonly fenceSilenceS: number;
  readonly seed: number;
}

export async function overloadSettings(say: (line: string) => void): Promise<Settings> {
  const BUILD = await unpackedPackage(say);
  return { ...asPackaged(), ...shortestToken(), ...(await withValidatedBmcs(say)), BUILD, PULSE_DISK: '1' };
}

/** Has a session of its own: the kernel would give all processes of one session a single share of the CPU. */
function startBusyProcess(): ChildProcess {
  return spawn('setpriv', ['--pdeathsig', 'KILL', 'sh', '-c', 'while :; do :; done'], {
    detached: true,
    stdio: 'ignore',
  });
}

export class Overload {
  readonly #failures = new Set<string>();
  readonly #watchdogs: Watchdogs;
  #startedMs = 0;

  /** @param lab has `overloadSettings`, and is not up yet */
  constructor(
    readonly lab: Lab,
    readonly options: OverloadOptions,
    readonly nowMs: () => number,
    readonly say: (line: string) => void,
  ) {
    this.#watchdogs = new Watchdogs(lab);
  }

  async run(): Promise<{ readonly text: string; readonly failures: readonly string[] }> {
    const { lab, options } = this;
    const watch = await this.#setUp();
    const pids = lab.machines.map((node) => lab.pidOf(node));
    const checkNodes = () => {
      const lost = lab.machines.filter((node, i) => lab.pidOf(node) !== pids[i]);
      for (const node of lost) this.#failures.add(`node${node} was reset or powered off`);
    };
    const busy = Array.from({ length: busyPerCore * availableParallelism() }, startBusyProcess);
    const waiting = planOverload(options.minutes, lab.machines, options.seed);
    const courses: Promise<void>[] = [];
    this.#startedMs = this.nowMs();
    this.#tell(`${busy.length} busy processes run`);
    watch.start();
    // The first failure ends the test, so that the logs end with its cause.
    while (this.#elapsedMs() < options.minutes * 60_000 && this.#failures.size === 0) {
      const [step] = waiting[0] !== undefined && waiting[0].atMs <= this.#elapsedMs() ? waiting.splice(0, 1) : [];
      if (step !== undefined) courses.push(this.#expect(this.#take(step)));
      await sleep(250);
      checkNodes();
    }
    await Promise.all(courses);
    if (this.#failures.size === 0) await this.#expect(lab.untilWhole(backMs).then(() => watch.untilAllRun(10_000)));
    checkNodes();
    await watch.stop();
    if (busy.some(({ exitCode, signalCode }) => exitCode !== null || signalCode !== null))
      this.#failures.add('a busy process ended early');
    for (const each of busy) each.kill('SIGKILL');
    const failures = [
      ...this.#failures,
      ...watch.watchdogs.resets().map(({ node, atMs }) => `the watchdog reset node${node} at ${this.#clock(atMs)}`),
      ...watch
        .interruptions()
        .map(({ sid, node, atMs }) => `${sid} was interrupted on node${node} at ${this.#clock(atMs)}`),
      ...watch.doubleRuns(),
    ];
    return { text: this.#margins(watch), failures };
  }

  async #setUp(): Promise<Watch> {
    const { lab } = this;
    const { fenceBoundS, fenceSilenceS } = this.options;
    await lab.up();
    await expectValidatedBmcs(lab);
    await setOptions(lab, [`fence-bound=${fenceBoundS}`, `fence-silence=${fenceSilenceS}`]);
    const watch = new Watch(lab, await addServices(lab, lab.machines.length * servicesPerNode), this.nowMs);
    await watch.untilAllRun(10_000);
    // Otherwise the test could pass with the default bound, or without a watchdog that counts.
    const isAtRisk = async () =>
      (await lab.statuses()).every(
        (status) => status?.watchdog.state === 'armed' && status.lease.leaseMs < fenceBoundS * 1_000,
      );
    await until('all nodes to arm their watchdog, with a lease shorter than the fence bound', isAtRisk, backMs);
    const mayBePoweredOff = async () =>
      (await lab.status(1))?.nodes.every(({ failover }) => failover?.fenceDeviceMs != null);
    await until(
      'the fence devices to be in use, which needs a longer bound or a shorter silence',
      mayBePoweredOff,
      backMs,
    );
    return watch;
  }

  async #take(step: Step): Promise<void> {
    const { lab } = this;
    if (step.kind === 'restart') {
      this.#tell(`the agent of node${step.node} is restarted`);
      const before = await lab.run('agent-pid', step.node);
      await lab.run('agent-term', step.node);
      const isBack = async () => {
        await sleep(1_000);
        const { code, out } = await lab.try('agent-pid', step.node);
        return code === 0 && out !== before && (await lab.status(step.node)) !== null;
      };
      await until(`the new agent of node${step.node} to answer`, isBack, backMs);
      return;
    }
    this.#tell('the switch reboots');
    await Promise.all(lab.machines.map((node) => lab.run('cut', node)));
    const returnPort = async (node: number, i: number) => {
      await sleep(outageMs + (step.lateMs[i] ?? 0));
      await lab.run('uncut', node);
      return this.nowMs();
    };
    const times = await Promise.all(lab.machines.map(returnPort));
    this.#tell(`its ports have returned, ${seconds(Math.max(...times) - Math.min(...times))} apart`);
    await lab.untilWhole(backMs);
    this.#tell('all nodes are online');
  }

  async #expect(happens: Promise<unknown>): Promise<void> {
    await happens.catch((error) => this.#failures.add(messageOf(error)));
  }

  #margins(watch: Watch): string {
    const rows = this.lab.machines.map((node) => {
      const [least] = watch.leases.filter((each) => each.node === node).sort((a, b) => a.leaseMs - b.leaseMs);
      const lease = least === undefined ? ['-', '-'] : [seconds(least.leaseMs), this.#clock(least.atMs)];
      return [`node${node}`, ...lease, seconds(this.#watchdogs.of(node).leastMarginMs())];
    });
    const note =
      "The lease is sampled every second while the agent answers. The watchdog's margin is exact, and covers restarts.";
    return `${columns([['', 'least lease', 'at', 'least time left on the watchdog'], ...rows])}\n\n${note}`;
  }

  #elapsedMs(): number {
    return this.nowMs() - this.#startedMs;
  }

  #clock(atMs: number): string {
    const s = Math.max(0, Math.floor((atMs - this.#startedMs) / 1_000));
    return `${Math.floor(s / 60)}:${String(s % 60).padStart(2, '0')}`;
  }

  #tell(text: string): void {
    this.say(`${this.#clock(this.nowMs()).padStart(6)}  load ${loadavg()[0]?.toFixed(1)}  ${text}`);
  }
}

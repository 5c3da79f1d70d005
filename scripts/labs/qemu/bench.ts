/** A guest that is alone with its watchdog, and the part `drivers`: every watchdog goes through every case. */

import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../command.js';
import { monotonicMs } from '../host.js';
import { inParallel } from '../runner/runner.js';
import { checkReset, type SeenCase, seconds, untilMeasured, type Verdict } from './checker.js';
import { type Case, cases, type Driver, drivers, type Prediction, predict, type Times, timesFor } from './drivers.js';
import {
  agentIsThere,
  type Guest,
  isBoot,
  isClose,
  isPet,
  isReady,
  isReset,
  isRun,
  type Seen,
  type Traced,
} from './guest.js';
import type { Workshop } from './workshop.js';

/** The shortest bound that leaves iTCO, which expires twice, a timeout that it can have. */
export const boundMs = 36_000;
/** On a busy host without KVM a guest needs this long to boot, to form its cluster and to pet. */
const readyMs = 240_000;
/** A reset that is later than this after its time will not come any more. */
export const patienceMs = 45_000;
/** The guest's init lets the agent reset the guest itself if this directory exists. */
const ownResetFlag = '/var/lib/lab/own-reset';

/** The reset that ended a boot, with what came before it. */
export type EndOfBoot = Pick<SeenCase, 'firedMs' | 'announced' | 'closes'> & {
  readonly pets: readonly Traced[];
  /** The time at which the guest stood still. If the hardware reports that it fires, that comes a moment earlier. */
  readonly resetMs: number;
};

interface CaseResult extends Verdict {
  /** Undefined if the case did not come so far. */
  readonly predicted?: Prediction | null;
  /** The time for which no reset was expected. */
  readonly watchedMs?: number;
}

export class Bench {
  #bootedMs = 0;
  /** The resets and boots that were expected, or are reported already. */
  readonly #known = new Set<Seen>();

  constructor(
    readonly guest: Guest,
    readonly driver: Driver,
    readonly times: Times,
  ) {}

  // --- the guest and its agent

  /** Waits until the guest takes commands in this boot. */
  async answering(): Promise<void> {
    await this.guest.until('boot', this.#bootedMs, isReady, readyMs);
  }

  /** Adds the witness, so that the agent has to arm the watchdog. */
  async addWitness(): Promise<void> {
    await this.answering();
    await this.untilDone('holdfast add ocf:witness --agent ocf:holdfast:witness');
  }

  /** Keeps services away from this node, or allows them again. */
  async setMaintenance(enabled: boolean): Promise<void> {
    // The command is refused if the mode is set already, perhaps by an earlier command with an unknown outcome.
    const isSet = `holdfast status --json 2>/dev/null | grep -q '"maintenance": ${enabled}'`;
    await this.untilDone(`{ holdfast maintenance ${enabled ? 'enable' : 'disable'} node1 || ${isSet}; }`);
  }

  /** Waits until the agent pets. Rejects with what the agent says if it does not. */
  async ready(): Promise<void> {
    await this.answering();
    try {
      await this.guest.until('running resource', this.#bootedMs, isRun, readyMs);
      let lastMs = monotonicMs();
      for (let i = 0; i < 3; i++) lastMs = (await this.guest.until('pet', lastMs + 1, isPet, readyMs)).atMs;
    } catch (error) {
      const says = await this.guest.sh('holdfast status; tail -n 3 /run/lab/agent.log').catch(() => 'no answer');
      throw new Error(`${messageOf(error)}; the agent says: ${says}`);
    }
  }

  /** Repeats a command until it succeeds, because the agent may not run yet or not know its cluster. */
  async untilDone(command: string): Promise<string> {
    const endMs = monotonicMs() + readyMs;
    for (;;) {
      try {
        return await this.guest.sh(`${agentIsThere} && ${command}`);
      } catch (error) {
        if (monotonicMs() > endMs) throw error;
        await sleep(1_000);
      }
    }
  }

  /** Ends this boot. The guest loses what it has not written to its disk. */
  cutPower(): void {
    this.#bootedMs = monotonicMs();
    this.guest.reset();
  }

  /** Allows the agent to reset the guest itself, or forbids it. That takes effect at a boot. */
  async #allowOwnReset(allowed: boolean): Promise<void> {
    await this.answering();
    const isAllowed = (await this.guest.sh(`[ -e ${ownResetFlag} ] && echo yes || echo no`)) === 'yes';
    if (isAllowed === allowed) return;
    await this.guest.sh(allowed ? `mkdir -p ${ownResetFlag} && sync` : `rmdir ${ownResetFlag} && sync`);
    this.cutPower();
    await this.answering();
  }

  // --- resets

  /** Waits for the reset that ends this boot. */
  async awaitReset(sinceMs: number, limitMs: number): Promise<EndOfBoot> {
    const reset = await this.guest.until('reset', sinceMs, isReset, limitMs);
    this.#known.add(reset);
    const firedMs = reset.reportedMs ?? reset.atMs;
    const isBefore = ({ atMs }: Seen) => atMs < firedMs;
    const pets = this.guest.find(this.#bootedMs, isPet).filter(isBefore);
    const closes = this.guest.find(this.#bootedMs, isClose).filter(isBefore);
    this.#bootedMs = reset.atMs;
    return { firedMs, resetMs: reset.atMs, announced: reset.reportedMs !== null, pets, closes };
  }

  /** Waits for the boot, which may be interrupted by one more reset. Returns whether it was. */
  async allowSecondBoot(): Promise<boolean> {
    await this.answering();
    const [, second] = this.guest.find(this.#bootedMs, isBoot);
    if (second !== undefined) this.#known.add(second);
    return second !== undefined;
  }

  /** Returns one sentence for each reset that was not expected, and reports each only once. */
  unexpectedResets(): string[] {
    // A guest that is not up yet can be reset unseen. Then its next boot follows another boot instead of a reset.
    let isBooted = false;
    const unexpected = this.guest
      .find(0, (each) => isReset(each) || isBoot(each))
      .filter((each) => {
        const isUnexpected = isReset(each) ? each.by !== 'lab' : isBooted;
        isBooted = isBoot(each);
        return isUnexpected && !this.#known.has(each);
      });
    return unexpected.map((each) => {
      this.#known.add(each);
      const agoText = `${seconds(monotonicMs() - each.atMs)} ago`;
      return isBoot(each)
        ? `booted twice, the second time ${agoText}, but only one reset was seen`
        : `reset ${agoText}, but nothing was supposed to reset it`;
    });
  }

  /** As `untilMeasured`, and every unexpected reset in the meantime is a failure. */
  attempt<T extends Pick<Verdict, 'failures' | 'again'>>(once: () => Promise<T>) {
    return untilMeasured(async () => {
      const result = await once();
      return { ...result, failures: [...result.failures, ...this.unexpectedResets()] };
    });
  }

  // --- cases

  /** Runs a case and checks the result. */
  run(kase: Case) {
    return this.attempt(() => this.#run(kase));
  }

  async #run(kase: Case): Promise<CaseResult> {
    await this.#allowOwnReset(kase.ownReset ?? false);
    await this.ready();
    const agent = await this.guest.sh('cat /run/lab/agent.pid');
    const shell = (command: string) => this.guest.sh(`agent=${agent}; ${command}`);
    if (kase.prepare !== undefined) await shell(kase.prepare);
    const threads = (await shell('ls /proc/$agent/task')).split('\n').map(Number);
    const actFromMs = monotonicMs();
    await shell(kase.act);
    const actToMs = monotonicMs();
    const predicted = predict(this.driver, kase, this.times);
    if (predicted === null) return this.#expectNoReset(kase, actFromMs, threads);
    const limitMs = this.times.leaseMs + this.driver.resetMs(this.times.timeoutS) + patienceMs;
    try {
      const seen = { ...(await this.awaitReset(actFromMs, limitMs)), actFromMs, actToMs };
      return { predicted, ...checkReset(seen, predicted, this.times.effectiveMs) };
    } catch (error) {
      this.cutPower();
      return { predicted, failures: [messageOf(error)] };
    }
  }

  async #expectNoReset({ afterwards }: Case, actFromMs: number, threads: readonly number[]): Promise<CaseResult> {
    const watchMs = 3 * this.times.effectiveMs + this.times.petIntervalMs;
    // The guest's own clock has to pass this time. A reset ends the command.
    const failures: string[] = await this.guest.sh(`sleep ${watchMs / 1_000}`, readyMs).then(
      () => [],
      (error) => [messageOf(error)],
    );
    const watchedMs = monotonicMs() - actFromMs;
    const [reset] = this.guest.find(actFromMs, isReset);
    if (reset === undefined) {
      if (afterwards === 'pets-go-on') failures.push(...this.#expectOtherPets(actFromMs, threads));
      if (afterwards === 'disarmed') failures.push(...(await this.#expectDisarmed(actFromMs)));
      return { predicted: null, watchedMs, failures };
    }
    this.#known.add(reset);
    const lastPetMs = this.guest.find(this.#bootedMs, isPet).findLast(({ atMs }) => atMs < reset.atMs)?.atMs ?? 0;
    this.#bootedMs = reset.atMs;
    const [afterAct, afterPet] = [reset.atMs - actFromMs, reset.atMs - lastPetMs].map(seconds);
    return {
      predicted: null,
      watchedMs,
      failures: [`reset ${afterAct} after the act, ${afterPet} after the last pet`],
    };
  }

  /** The keeper of the restarted agent has to pet. Pets by threads of the former agent do not count. */
  #expectOtherPets(actFromMs: number, formerThreads: readonly number[]): string[] {
    const pets = this.guest.find(actFromMs, isPet);
    const others = pets.filter(({ program, thread }) => program === 'hf-keeper' && !formerThreads.includes(thread));
    return others.length < 2 ? ['the restarted agent does not pet'] : [];
  }

  /** Nothing may pet any more, and the kernel has to say that the watchdog does not count. */
  async #expectDisarmed(actFromMs: number): Promise<string[]> {
    const lateMs = Math.max(actFromMs, monotonicMs() - this.times.effectiveMs);
    const failures = this.guest.find(lateMs, isPet).length > 0 ? ['the watchdog is petted after the clean stop'] : [];
    if (!this.driver.sysfs) return failures;
    const state = await this.guest.sh('cat /sys/class/watchdog/watchdog0/state');
    return state === 'inactive' ? failures : [...failures, `the watchdog is ${state} after the clean stop`];
  }
}

// --- the part `drivers`

/** With --short: the driver that every host can emulate, and the cases that differ most. */
const shortDriver = 'i6300esb';
const shortCases = ['agent-killed', 'keeper-stalled', 'agent-restarted'];

/** A driver, and one of its cases or null for all. */
export interface Choice {
  readonly driver: string;
  readonly case: string | null;
}

/** Whether a case of a driver was chosen. No choice means all. */
export function isChosen(only: readonly Choice[], driver: string, caseName: string): boolean {
  return only.length === 0 || only.some((each) => each.driver === driver && (each.case ?? caseName) === caseName);
}

export interface DriverResult extends CaseResult {
  readonly driver: string;
  readonly case: string;
  readonly attempts?: number;
}

interface Job {
  readonly driver: Driver;
  readonly own: readonly Case[];
  readonly ownTime: boolean;
}

interface Options {
  readonly only: readonly Choice[];
  readonly short: boolean;
  /** The number of guests at the same time. */
  readonly guests: number;
}

/** Runs every chosen driver through every chosen case. Calls `tell` with each result. */
export async function runDrivers(
  { only, short, guests }: Options,
  workshop: Workshop,
  tell: (result: DriverResult) => void,
): Promise<DriverResult[]> {
  const isWanted = (driver: string, name: string) =>
    short && only.length === 0 ? driver === shortDriver && shortCases.includes(name) : isChosen(only, driver, name);
  const queue: Job[] = drivers.flatMap((driver) => {
    const own = cases.filter(({ name }) => isWanted(driver.name, name));
    const jobs = [false, true].map((ownTime) => {
      return { driver, ownTime, own: own.filter((kase) => (kase.ownTime ?? false) === ownTime) };
    });
    return jobs.filter((job) => job.own.length > 0);
  });
  const results: DriverResult[] = [];
  const take = (result: DriverResult) => {
    results.push(result);
    tell(result);
  };
  await inParallel(queue, guests, (job) => runJob(job, workshop, take));
  return results.sort((a, b) => rank(a) - rank(b));
}

async function runJob({ driver, own, ownTime }: Job, workshop: Workshop, take: (result: DriverResult) => void) {
  const remaining = [...own];
  let guest: Guest | null = null;
  let bench: Bench | null = null;
  try {
    const name = ownTime ? `${driver.name}-own-time` : driver.name;
    guest = await workshop.start(name, { driver, node: 1, nodes: 1, boundMs }, { ownTime });
    bench = new Bench(guest, driver, timesFor(boundMs, driver));
    await bench.addWitness();
    for (const kase of own) {
      take({ driver: driver.name, case: kase.name, ...(await bench.run(kase)) });
      remaining.shift();
    }
  } catch (error) {
    const failures = [messageOf(error), ...(bench?.unexpectedResets() ?? [])];
    // The cases that this guest did not reach have failed too.
    for (const { name } of remaining) take({ driver: driver.name, case: name, failures });
  } finally {
    if (guest !== null) await workshop.stop(guest);
  }
}

/** The place in the table. */
function rank(result: DriverResult): number {
  const driver = drivers.findIndex(({ name }) => name === result.driver);
  return driver * cases.length + cases.findIndex(({ name }) => name === result.case);
}

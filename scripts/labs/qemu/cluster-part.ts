/** The part `cluster`: three guests form a cluster, and the one that runs the resource is isolated, panics or hangs. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ResetsReport } from '../../../src/resets/report.js';
import type { StatusReport } from '../../../src/status/report.js';
import { messageOf } from '../command.js';
import { monotonicMs } from '../host.js';
import { overlaps, type Span } from '../runner/double-runs.js';
import { checkFiring, checkReport, checkReset, seconds, untilMeasured, type Verdict } from './checker.js';
import { cases, type Driver, drivers, predict, timesFor } from './drivers.js';
import { agentIsThere, type Guest, isPet, isReady, isReset, isRun, type Reset, type Witnessed } from './guest.js';
import { Hub, type Workshop } from './workshop.js';

const boundMs = 60_000;
/**
 * Three kinds of hardware. None of them stops counting when the kernel stops. The first member resets itself, so
 * i6300esb is another one: it reports after the boot that it has fired, and `why` must still name the lost quorum.
 */
const memberDrivers = ['ib700', 'i6300esb', 'itco'];
/** On a busy host without KVM three guests need this long to boot and to form a cluster. */
const wholeMs = 420_000;
/** The other nodes wait 61 s before they start the resource. Later than this they never will. */
const takeoverLimitMs = 240_000;
const resetLimitMs = boundMs + 60_000;
const pollMs = 4_000;
const witness = 'ocf:witness';

interface Member {
  readonly guest: Guest;
  readonly driver: Driver;
  /** One member may reset itself, as in production. The watchdogs of the others have to do it. */
  readonly ownReset: boolean;
}

class Cluster {
  members: readonly Member[] = [];
  /** Everything before this time was checked already. */
  checkedMs = 0;
  readonly #hub: Hub;
  readonly #workshop: Workshop;
  readonly #started: Guest[] = [];

  constructor(workshop: Workshop) {
    this.#workshop = workshop;
    this.#hub = new Hub(workshop.path('hub'));
  }

  async start(): Promise<void> {
    const starting = memberDrivers.map((name, i) => this.#startMember(name, i + 1));
    const started = await Promise.allSettled(starting);
    for (const each of started) if (each.status === 'rejected') throw each.reason;
    this.members = await Promise.all(starting);
    for (const { guest } of this.members) await guest.until('boot', 0, isReady, wholeMs);
    await this.untilWhole();
    await this.members[0]?.guest.sh(`holdfast add ${witness} --agent ocf:holdfast:witness`);
    await this.untilRuns(this.members);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#started.map((guest) => this.#workshop.stop(guest)));
    this.#hub.close();
  }

  cut({ guest }: Member): void {
    this.#hub.cut(guest.name);
  }

  heal({ guest }: Member): void {
    this.#hub.heal(guest.name);
  }

  /** Moves the resource to this member, unless it runs there. */
  async bring(member: Member): Promise<void> {
    const lastMs = ({ guest }: Member) => guest.seen.findLast(isRun)?.atMs ?? 0;
    if (this.members.every((each) => lastMs(each) <= lastMs(member))) return;
    await member.guest.sh(`holdfast relocate ${witness} ${member.guest.name}`);
    await this.untilRuns([member]);
    await this.untilWhole();
  }

  /** Waits until one of these members reports, from now on, that it runs the resource. */
  async untilRuns(
    members: readonly Member[],
    limitMs = wholeMs,
  ): Promise<{ readonly guest: Guest; readonly atMs: number }> {
    const sinceMs = monotonicMs();
    const reports = members.map(async ({ guest }) => {
      return { guest, atMs: (await guest.until('witness', sinceMs, isRun, limitMs)).atMs };
    });
    return Promise.any(reports).catch(({ errors }: AggregateError) => {
      throw errors[0];
    });
  }

  /** Waits until every agent says that all nodes are online and the resource is started. */
  async untilWhole(): Promise<void> {
    const endMs = monotonicMs() + wholeMs;
    for (;;) {
      const problem = await this.#problem();
      if (problem === null) return;
      if (monotonicMs() > endMs) throw new Error(`the cluster is not whole: ${problem}`);
      await sleep(pollMs);
    }
  }

  /** Stops at the first problem, because a command takes an emulated processor some seconds. */
  async #problem(): Promise<string | null> {
    for (const { guest } of this.members) {
      const problem = problemIn(await statusOf(guest));
      if (problem !== null) return `${guest.name} ${problem}`;
    }
    return null;
  }

  async #startMember(driverName: string, node: number): Promise<Member> {
    const driver = drivers.find(({ name }) => name === driverName);
    if (driver === undefined) throw new Error(`there is no driver ${driverName}`);
    const name = `node${node}`;
    const network = await this.#hub.open(name, node);
    const ownReset = node === 1;
    const settings = { driver, node, nodes: memberDrivers.length, boundMs, ownReset };
    const guest = await this.#workshop.start(name, settings, { network });
    this.#started.push(guest);
    return { guest, driver, ownReset };
  }
}

async function statusOf(guest: Guest): Promise<StatusReport | null> {
  try {
    return JSON.parse(await guest.sh(`${agentIsThere} && holdfast status --json 2>/dev/null`));
  } catch {
    return null;
  }
}

function problemIn(status: StatusReport | null): string | null {
  if (status === null) return 'does not answer';
  const node = status.nodes.find(({ state }) => state !== 'online');
  if (node !== undefined) return `says that ${node.name} is ${node.state}`;
  const service = status.services.find(({ state }) => state !== 'started');
  if (service !== undefined) return `says that ${service.sid} is ${service.state}`;
  return status.nodes.length === memberDrivers.length ? null : 'does not know all nodes';
}

// --- double runs

/**
 * Returns one sentence for each time that the resource ran on two nodes at once. The witness counts from its start. So
 * as long as the count keeps rising it is the same run, however long the silence in between.
 */
export function doubleRuns(heard: Readonly<Record<string, readonly Pick<Witnessed, 'atMs' | 'count'>[]>>): string[] {
  const spans: Span[] = [];
  for (const [node, reports] of Object.entries(heard)) {
    let lastCount = Number.POSITIVE_INFINITY;
    for (const { atMs, count } of reports) {
      const last = spans.at(-1);
      if (count > lastCount && last !== undefined) spans[spans.length - 1] = { ...last, toMs: atMs };
      else spans.push({ node, fromMs: atMs, toMs: atMs });
      lastCount = count;
    }
  }
  return overlaps(spans);
}

// --- faults

interface Fault {
  readonly inject: (cluster: Cluster, member: Member) => void;
  /** The cause of the reset. After the end of the lease that may be the watchdog or the agent itself. */
  readonly resetBy: 'end of lease' | 'kernel' | 'watchdog';
}

/** Crashes the kernel. With `panic` -1 it reboots, and with 0 it hangs, so that only the watchdog is left. */
function crash({ guest }: Member, panic: -1 | 0): void {
  const command = `umount -l /proc/sysrq-trigger; sysctl -qw kernel.panic=${panic}; echo c >/proc/sysrq-trigger`;
  guest.sh(command).catch(() => undefined); // no answer will come
}

const faults = {
  cut: { inject: (cluster, member) => cluster.cut(member), resetBy: 'end of lease' },
  panic: { inject: (_, member) => crash(member, -1), resetBy: 'kernel' },
  hang: { inject: (_, member) => crash(member, 0), resetBy: 'watchdog' },
} satisfies Readonly<Record<string, Fault>>;

type FaultName = keyof typeof faults;

/** The times of a round that came to its end. */
interface Round {
  readonly node: string;
  readonly driver: string;
  readonly taker: string;
  readonly faultToResetMs: number;
  readonly faultToRunsMs: number;
  /** From the healing until the cluster is whole again. */
  readonly backMs: number;
}

export interface ClusterResult extends Verdict {
  readonly fault: FaultName;
  readonly number: number;
  readonly round: Round | null;
  readonly attempts?: number;
}

interface Options {
  /** The number of cuts. */
  readonly times: number;
  /** Without panic and hang. */
  readonly short: boolean;
}

/** Injects the faults into one member after the other. Calls `tell` with each result. */
export async function runCluster(
  { times, short }: Options,
  workshop: Workshop,
  tell: (result: ClusterResult) => void,
): Promise<ClusterResult[]> {
  const names: FaultName[] = Array.from({ length: times }, () => 'cut');
  if (!short) names.push('panic', 'hang');
  const results: ClusterResult[] = [];
  const take = (fault: FaultName, result: Omit<ClusterResult, 'fault' | 'number'>) => {
    results.push({ fault, number: results.length + 1, ...result });
    tell(results[results.length - 1] as ClusterResult);
  };
  const cluster = new Cluster(workshop);
  try {
    await cluster.start();
    for (const [i, name] of names.entries()) {
      const victim = cluster.members[i % cluster.members.length] as Member;
      take(name, await untilMeasured(() => runRound(cluster, victim, faults[name])));
    }
  } catch (error) {
    take(names[results.length] ?? 'cut', { round: null, failures: [messageOf(error)] });
  } finally {
    await cluster.stop();
  }
  return results;
}

async function runRound(cluster: Cluster, victim: Member, { inject, resetBy }: Fault) {
  const { guest, driver } = victim;
  // A round is checked from the end of the previous one, so that no reset is missed.
  const sinceMs = cluster.checkedMs;
  await cluster.bring(victim);
  const startMs = monotonicMs();
  inject(cluster, victim);
  const reset = await guest.until('reset', startMs, isReset, resetLimitMs);
  // A node that crashed may boot and run the resource again before any other takes over.
  const isCut = resetBy === 'end of lease';
  const takers = cluster.members.filter((member) => !isCut || member !== victim);
  const taken = await cluster.untilRuns(takers, takeoverLimitMs);
  cluster.heal(victim);
  const healedMs = monotonicMs();
  await cluster.untilWhole();
  cluster.checkedMs = monotonicMs();
  const round: Round = {
    node: guest.name,
    driver: driver.name,
    taker: taken.guest.name,
    faultToResetMs: reset.atMs - startMs,
    faultToRunsMs: taken.atMs - startMs,
    backMs: cluster.checkedMs - healedMs,
  };
  const verdict = checkVictim(victim, reset, resetBy, startMs);
  const failures = [...verdict.failures, ...checkCluster(cluster, victim, round, sinceMs)];
  return { round, ...verdict, failures: isCut ? [...failures, ...(await checkWhy(victim))] : failures };
}

/** Checks whether a node that was isolated says why it was reset. */
async function checkWhy({ guest }: Member): Promise<string[]> {
  const { resets }: ResetsReport = JSON.parse(await guest.sh('holdfast why --json 2>/dev/null'));
  const summary = resets[0]?.summary ?? 'nothing';
  return summary.includes('because it had no quorum')
    ? []
    : [`'why' does not name the lost quorum, but says: ${summary}`];
}

function checkCluster(cluster: Cluster, victim: Member, { faultToResetMs }: Round, sinceMs: number): string[] {
  const heard = cluster.members.map(({ guest }) => [guest.name, guest.find(sinceMs, isRun)] as const);
  const failures = doubleRuns(Object.fromEntries(heard));
  if (faultToResetMs > boundMs)
    failures.push(`reset ${seconds(faultToResetMs)} after the fault, but the bound is 60 s`);
  for (const member of cluster.members) {
    const resets = member.guest.find(sinceMs, isReset).length;
    const expected = member === victim ? 1 : 0;
    if (resets !== expected) failures.push(`${member.guest.name} was reset ${resets} times, not ${expected}`);
  }
  return failures;
}

/** Checks whether the right thing reset the victim, and when. */
function checkVictim(
  { guest, driver, ownReset }: Member,
  { atMs, reportedMs }: Reset,
  resetBy: Fault['resetBy'],
  startMs: number,
): Verdict {
  const times = timesFor(boundMs, driver);
  const announced = reportedMs !== null;
  if (resetBy === 'kernel') return { failures: checkReport(announced, false) };
  const seen = { firedMs: reportedMs ?? atMs, announced, pets: guest.find(0, isPet) };
  if (resetBy === 'watchdog') return checkFiring(seen, driver, times.timeoutS);
  // To the keeper, a node that is isolated is like one whose JavaScript is blocked: nothing extends the lease.
  const kase = cases.find(({ name }) => name === (ownReset ? 'own-reset' : 'javascript-blocked'));
  const predicted = kase === undefined ? null : predict(driver, kase, times);
  if (predicted === null) throw new Error('the end of a lease must predict a reset');
  return checkReset({ ...seen, closes: [], actFromMs: startMs, actToMs: startMs }, predicted, times.effectiveMs);
}

/** One run of a fault: restores the cluster, injects the fault, observes from outside, and checks the result. */

import { setTimeout as sleep } from 'node:timers/promises';
import { numberOf } from '../agents.js';
import { type Lab, machines } from '../cluster/lab.js';
import { type Instance, LogTail, type Reset, ResourceRecord, Watchdogs } from '../cluster/records.js';
import { until } from '../command.js';

/** The resource whose record shows where it ran and when. */
export const probe = 'ocf:exclusive';
const probeLog = 'exclusive.log';

/** In milliseconds, except `cpu` (cores), `committed` (changes) and `doubleRuns`. */
export type Figure =
  | 'petToResetMs'
  | 'cutToResetMs'
  | 'cutToRunningMs'
  | 'petGapMs'
  | 'armedAgainMs'
  | 'toldMs'
  | 'workedAgainMs'
  | 'commitPauseMs'
  | 'statusMs'
  | 'cpu'
  | 'committed'
  | 'doubleRuns';

/** Clients that change the configuration until they are stopped. */
interface Background {
  start(): void;
  stop(): Promise<void>;
}

export class Run {
  /** One sentence for each expectation that did not hold. */
  readonly failures: string[] = [];
  readonly notes: string[] = [];
  /** Only the figures that this fault has. */
  readonly figures: Partial<Record<Figure, number>> = {};
  injectedMs = 0;
  readonly watchdogs: Watchdogs;
  readonly #agents: readonly LogTail<{ readonly msg?: string }>[];
  readonly #probe: ResourceRecord;
  readonly #background: Background[] = [];
  #before: Instance | null = null;

  /** @param nowMs reads CLOCK_BOOTTIME, the clock of all records */
  constructor(
    readonly lab: Lab,
    readonly boundMs: number,
    readonly number: number,
    readonly nowMs: () => number,
  ) {
    this.watchdogs = new Watchdogs(lab);
    this.#agents = machines.map((node) => new LogTail(lab.path(node, 'agent.log')));
    this.#probe = new ResourceRecord(lab.shared(probeLog));
  }

  /**
   * Waits until the logs have a pet and a sign of life. The time is random, so that faults strike in every phase of the
   * protocol.
   */
  async settle(): Promise<void> {
    await sleep(1_200 + Math.random() * 1_000);
    const [running, ...others] = this.instances();
    if (running === undefined || others.length > 0) throw new Error('the resource does not run once before the fault');
    this.#before = running;
  }

  /** The process of the resource that ran before the fault. */
  get before(): Instance {
    if (this.#before === null) throw new Error('the run has not settled yet');
    return this.#before;
  }

  /** The node that ran the resource before the fault. */
  get node(): number {
    return numberOf(this.before.node);
  }

  /** Notes the time before it acts, so that a slow action does not shorten any measured time. */
  async inject(act: () => Promise<unknown>): Promise<void> {
    this.injectedMs = this.nowMs();
    await act();
  }

  /** Starts clients, which run until `stopClients`. */
  start(clients: readonly Background[]): void {
    this.#background.push(...clients);
    for (const client of clients) client.start();
  }

  async stopClients(): Promise<void> {
    await Promise.all(this.#background.map((client) => client.stop()));
  }

  // --- what is seen from outside

  /** Whether an agent of this node has logged these words since the run began. */
  agentSaid(node: number, words: string): boolean {
    const records = this.#agents[node - 1]?.records() ?? [];
    return records.some(({ msg }) => msg?.includes(words) === true);
  }

  /** The processes of the resource since the run began. */
  instances(): Instance[] {
    return this.#probe.instances();
  }

  async awaitReset(node: number, sinceMs = this.injectedMs): Promise<void> {
    const look = () => this.watchdogs.of(node).resetAfter(sinceMs);
    this.recordReset(await until(`the reset of node${node}`, look, this.boundMs + 5_000), sinceMs);
  }

  /** Takes the figures of a reset, and expects it within the bound. */
  recordReset({ atMs, lastPetMs }: Reset, sinceMs = this.injectedMs): void {
    const tookMs = atMs - sinceMs;
    this.figures.cutToResetMs = Math.max(tookMs, this.figures.cutToResetMs ?? 0);
    if (lastPetMs !== null) {
      this.figures.petToResetMs = Math.max(atMs - lastPetMs, this.figures.petToResetMs ?? 0);
    }
    this.expect(tookMs <= this.boundMs, `reset ${Math.round(tookMs)} ms after the fault, later than the bound`);
  }

  /**
   * Waits until another process of the resource runs, and expects it on another node and in time.
   * @param heldMs how long the fault may leave the lease alone
   */
  async awaitTakeover(heldMs = 0): Promise<void> {
    const look = () => this.instances().find(({ instance }) => instance !== this.before.instance);
    const found = await until('the resource to run elsewhere', look, this.boundMs + 30_000);
    const tookMs = found.fromMs - this.injectedMs;
    this.figures.cutToRunningMs = tookMs;
    this.expect(tookMs <= this.boundMs + heldMs + 5_000, `runs again only ${Math.round(tookMs)} ms after the fault`);
    this.expect(found.node !== this.before.node, `was started again on ${found.node} itself`);
  }

  // --- expectations

  expect(holds: boolean, sentence: string): void {
    if (!holds) this.failures.push(sentence);
  }

  /** Expects that the same process of the resource still runs. */
  expectUndisturbed(): void {
    const running = this.instances();
    this.expect(running.length === 1, `the resource was started again: ${running.map(({ node }) => node).join(', ')}`);
    this.expect(this.nowMs() - (running.at(-1)?.toMs ?? 0) < 1_000, 'the resource no longer runs');
  }

  /** Expects one reset for each time that a node is named, and no other. */
  expectResets(...nodes: readonly number[]): void {
    for (const node of machines) {
      const resets = this.watchdogs.of(node).resetsBetween(this.injectedMs, Number.POSITIVE_INFINITY);
      const expected = nodes.filter((each) => each === node).length;
      this.expect(resets === expected, `node${node} was reset ${resets} times, not ${expected}`);
    }
  }

  expectNoDoubleRuns(): void {
    const doubles = this.#probe.doubleRuns();
    this.figures.doubleRuns = doubles.length;
    this.failures.push(...doubles);
  }
}

// --- between runs

/** Brings the cluster into the state in which every run begins: all nodes on and connected, the resource running. */
export async function heal(lab: Lab): Promise<void> {
  await lab.heal();
  await lab.boot(...lab.machines);
  // After power fencing, the cluster may keep watching the node's power for a minute.
  await lab.untilWhole(120_000);
  const record = new ResourceRecord(lab.shared(probeLog));
  // The agents may still report the state from before the last boot. The resource's own record does not.
  const runs = async () => {
    const node = await lab.runsOn(probe);
    return record.instances().some((each) => each.node === `node${node}`);
  };
  await until(`${probe} to run`, runs, 60_000);
}

/** Adds the resource that all faults watch. */
export function addProbe(lab: Lab): Promise<void> {
  const parameters = { record: lab.shared() };
  return lab.change(1, '/v1/resources', { sid: probe, agent: 'ocf:holdfast:exclusive', parameters });
}

/** Moves the resource to this node, unless it runs there. */
export async function placeOn(lab: Lab, node: number): Promise<void> {
  const isThere = async () => {
    if ((await lab.runsOn(probe)) === node) return true;
    // Refused while it moves, for instance because it returns after a maintenance.
    await lab.ask(1, 'POST', `/v1/resources/${probe}/relocate`, { node: `node${node}` });
    await sleep(1_000);
    return false;
  };
  await until(`the resource to run on node${node}`, isThere, 60_000);
}

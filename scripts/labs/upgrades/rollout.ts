/** One cluster on its way from a release to the checkout: what an operator does to it, and the records of what followed. */

import { readFileSync, realpathSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StatusReport } from '../../../src/status/report.js';
import { numberOf } from '../agents.js';
import type { Lab, Outcome } from '../cluster/lab.js';
import { ResourceRecord, WatchdogRecord } from '../cluster/records.js';
import { until } from '../command.js';
import { Changes } from './changes.js';
import type { Release } from './releases.js';
import type { Evidence, Side } from './verdict.js';

/** `last` is the last release, for a cluster that began with an earlier one. It counts as old. */
type Build = Side | 'last';

/** Longer than the bound, after which a node without a lease is dead. */
const patienceMs = 60_000;

interface Node {
  /** The build on its disk, and where it is. */
  installed: { readonly side: Side; readonly path: string };
  /** The build of the agent that runs, or that ran last. */
  side: Side;
  expectedBoots: number;
  readonly watchdog: WatchdogRecord;
}

interface Resource {
  readonly sid: string;
  readonly record: ResourceRecord;
  failovers: number;
}

export class Rollout {
  /** The time from a power loss until the resources of that node ran again; null if there was none. */
  failoverMs: number | null = null;
  readonly #nodes = new Map<number, Node>();
  readonly #resources: Resource[] = [];
  /** The nodes that should be in the view. */
  readonly #members: Set<number>;
  #changes: Changes | null = null;
  #began = { atMs: 0, epoch: 0 };
  #disturbances = 0;
  #stoppedMs = 0;

  /**
   * @param builds the directories of the builds; the lab is up with the old one
   * @param nowMs reads CLOCK_BOOTTIME, the clock of all records
   */
  constructor(
    readonly lab: Lab,
    readonly release: Release,
    readonly builds: Readonly<Record<Build, string>>,
    readonly nowMs: () => number,
  ) {
    this.#members = new Set(lab.machines);
    for (const node of lab.machines) {
      const installed = { side: 'old', path: realpathSync(lab.path(node, 'installed')) } as const;
      const watchdog = new WatchdogRecord(lab.path(node, 'emulator.log'));
      this.#nodes.set(node, { installed, side: 'old', expectedBoots: this.#boots(node), watchdog });
    }
  }

  /** Starts a resource on each of these nodes, and then the stream of changes. */
  async begin(busy: readonly number[]): Promise<void> {
    await Promise.all(busy.map((node) => this.addResource(node)));
    this.#began = { epoch: await this.#epoch(), atMs: this.nowMs() };
    this.#changes = new Changes(this.lab, (node) => this.#node(node).side, this.nowMs);
    await this.untilAllCommit();
  }

  // ---- what an operator does ----

  /** Runs the node's installed `holdfast` on that node. */
  cli(node: number, ...args: readonly string[]): Promise<Outcome> {
    const program = `${this.#node(node).installed.path}/dist/bundle/bin/holdfast.js`;
    return this.lab.try('in', node, process.execPath, program, ...args);
  }

  /** The same, and rejects if the command fails. */
  async mustRun(node: number, ...args: readonly string[]): Promise<string> {
    const { code, out, err } = await this.cli(node, ...args);
    if (code !== 0) throw new Error(`'holdfast ${args.join(' ')}' on node${node} ended with ${code}: ${err || out}`);
    return out;
  }

  /** Resolves when the resource runs on that node, which proves that the node holds a lease. */
  async addResource(node: number): Promise<void> {
    const name = `on${node}`;
    const record = new ResourceRecord(this.lab.shared(`${name}.log`));
    this.#resources.push({ sid: `ocf:${name}`, record, failovers: 0 });
    const options = ['--agent', 'ocf:holdfast:patient', '--node', `node${node}`, `record=${this.lab.shared()}`];
    await this.mustRun(node, 'add', `ocf:${name}`, ...options);
    const isThere = () => record.running(this.nowMs())?.node === `node${node}`;
    await until(`ocf:${name} to run on node${node}`, isThere, patienceMs);
  }

  /** Replaces the files of a node, as dpkg does before it calls postinst. */
  async install(node: number, build: Build): Promise<void> {
    const path = await this.lab.run('install', node, this.builds[build]);
    this.#node(node).installed = { side: build === 'new' ? 'new' : 'old', path };
  }

  /** Upgrades or downgrades nodes one after the other, as postinst does: it checks the configuration, and restarts the agent. */
  async moveTo(build: Build, ...nodes: readonly number[]): Promise<void> {
    for (const node of nodes) {
      await this.install(node, build);
      const agent = `${this.#node(node).installed.path}/dist/bundle/bin/holdfastd.js`;
      await this.lab.run(
        'in',
        node,
        process.execPath,
        agent,
        '--check',
        '--config',
        this.lab.path(node, 'holdfast.conf'),
      );
      await this.lab.run('agent-term', node);
      await this.#untilAgentRuns(node);
      await this.#admit(node);
    }
  }

  /** The step of holdfast-upgrade(7) for older releases. The agents of the other nodes stay stopped. */
  async upgradeAtOnce(...nodes: readonly number[]): Promise<void> {
    const asked = Math.min(...this.#members);
    await this.mustRun(asked, 'disarm', 'freeze');
    await until(
      'the cluster to be disarmed',
      async () => (await this.status()).disarm?.phase === 'disarmed',
      patienceMs,
    );
    const fromMs = this.nowMs();
    for (const node of this.lab.machines) {
      this.#leave(node);
      await this.#stopAgent(node);
    }
    for (const node of nodes) {
      await this.install(node, 'new');
      await this.startOutside(node);
      this.#members.add(node);
    }
    this.#stoppedMs += this.nowMs() - fromMs;
    await this.untilAllCommit();
    await this.mustRun(asked, 'arm');
  }

  /** Starts a stopped agent, and only waits for it to answer. */
  async startOutside(node: number): Promise<void> {
    await this.lab.run('agent-start', node);
    await this.#untilAgentRuns(node);
  }

  /** Upgrades a node that runs nothing without regard to the others, as npm would. */
  async upgradeOutside(node: number): Promise<void> {
    this.#leave(node);
    await this.#stopAgent(node);
    await this.install(node, 'new');
    await this.startOutside(node);
  }

  /** Shuts down a node that runs nothing. */
  async shutDown(node: number): Promise<void> {
    this.#leave(node);
    await this.lab.run('shutdown', node);
    await this.untilAllCommit();
  }

  /** Boots a node that must take part. */
  async boot(node: number): Promise<void> {
    await this.bootOutside(node);
    await this.#admit(node);
  }

  /** Boots a node, and only waits for its agent to answer. */
  async bootOutside(node: number): Promise<void> {
    this.#node(node).expectedBoots++;
    await this.lab.run('boot', node);
    await this.#untilAgentRuns(node);
  }

  /** Cuts the power of a node, waits until its resources run elsewhere, and boots it unless its BMC has done that. */
  async losePower(node: number): Promise<void> {
    const name = `node${node}`;
    const lost = this.#resources.filter(({ record }) => record.running(this.nowMs())?.node === name);
    if (lost.length === 0) throw new Error(`${name} runs nothing that could fail over`);
    for (const resource of lost) resource.failovers++;
    this.#leave(node);
    const lostMs = this.nowMs();
    await this.lab.run('power-off', node);
    const next = ({ record }: Resource) =>
      record.instances().find((each) => each.fromMs > lostMs && each.node !== name);
    await until(`the resources of ${name} to fail over`, () => lost.every(next), patienceMs);
    this.failoverMs = Math.max(...lost.map((resource) => next(resource)?.fromMs ?? lostMs)) - lostMs;
    await this.boot(node);
  }

  // ---- what must hold ----

  /** The status as the member with the lowest id has it. */
  status(): Promise<StatusReport> {
    const node = Math.min(...this.#members);
    return until(`node${node} to answer`, () => this.lab.status(node), patienceMs);
  }

  async leader(): Promise<number> {
    return numberOf(await until('a leader', async () => (await this.status()).leader, patienceMs));
  }

  /** Rejects if the view changes within this time. */
  async expectStableView(forMs: number): Promise<void> {
    const before = await this.#epoch();
    await sleep(forMs);
    const views = (await this.#epoch()) - before;
    if (views !== 0) throw new Error(`${views} views were formed in ${forMs / 1_000} s in which nothing happened`);
  }

  /** Stops the changes, and returns all that was recorded. It can also be called after a scenario has failed. */
  async end(): Promise<Evidence> {
    const toMs = this.nowMs();
    await this.#changes?.stop();
    // The followers learn of the last commit with the next heartbeat.
    await sleep(2_000);
    const nodes = [...this.#nodes].map(async ([node, { watchdog, expectedBoots }]) => ({
      name: `node${node}`,
      resets: watchdog.resetTimes().length,
      boots: this.#boots(node),
      expectedBoots,
      missingChanges: this.#members.has(node) ? ((await this.#changes?.missingOn(node))?.length ?? 0) : 0,
    }));
    const epochs = (await this.lab.statuses()).map((status) => status?.epoch ?? 0);
    return {
      fromMs: this.#changes === null ? toMs : this.#began.atMs,
      toMs,
      nodes: await Promise.all(nodes),
      resources: this.#resources.map(({ sid, record, failovers }) => ({
        sid,
        instances: record.instances(),
        doubleRuns: record.doubleRuns(),
        failovers,
        isRunning: record.running(this.nowMs()) !== null,
      })),
      commits: this.#changes?.commits ?? [],
      views: Math.max(this.#began.epoch, ...epochs) - this.#began.epoch,
      disturbances: this.#disturbances,
      stoppedMs: this.#stoppedMs,
    };
  }

  #node(node: number): Node {
    const found = this.#nodes.get(node);
    if (found === undefined) throw new Error(`there is no node${node}`);
    return found;
  }

  #boots(node: number): number {
    return Number(readFileSync(this.lab.path(node, 'boots'), 'utf8'));
  }

  #leave(node: number): void {
    this.#members.delete(node);
    this.#disturbances++;
  }

  async #stopAgent(node: number): Promise<void> {
    await this.lab.run('agent-stop', node);
    const hasEnded = async (): Promise<boolean> => (await this.lab.try('agent-pid', node)).code !== 0;
    await until(`the agent of node${node} to end`, hasEnded, patienceMs);
  }

  async #admit(node: number): Promise<void> {
    this.#members.add(node);
    await this.#epoch();
    await this.untilAllCommit();
  }

  /** Goes by the command line of the process, since two builds may have the same version number. */
  async #untilAgentRuns(node: number): Promise<void> {
    const known = this.#node(node);
    this.#disturbances++;
    const isInstalledOne = async (): Promise<boolean> => {
      const { code, out: pid } = await this.lab.try('agent-pid', node);
      const command = code === 0 ? await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '') : '';
      return command.includes(known.installed.path);
    };
    await until(`the ${known.installed.side} agent of node${node} to start`, isInstalledOne, patienceMs);
    known.side = known.installed.side;
    await until(`the agent of node${node} to answer`, () => this.lab.status(node), patienceMs);
  }

  /** Waits until all members are in one view, and returns its number. */
  #epoch(): Promise<number> {
    const members = [...this.#members];
    const common = async (): Promise<number | null> => {
      const all = await Promise.all(members.map((node) => this.lab.status(node)));
      const epoch = all[0]?.epoch ?? null;
      return all.every((status) => status?.leader != null && status.epoch === epoch) ? epoch : null;
    };
    return until(`nodes ${members.join(', ')} to form a view`, common, patienceMs);
  }

  /** Two changes through each member, so that every mixture of versions has to work for a while. */
  async untilAllCommit(): Promise<void> {
    const sinceMs = this.nowMs();
    for (const node of this.#members) {
      const commits = () => this.#changes?.commits.filter((each) => each.node === node && each.atMs > sinceMs) ?? [];
      await until(`changes to be committed through node${node}`, () => commits().length >= 2, patienceMs);
    }
  }
}

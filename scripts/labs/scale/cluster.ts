/** A lab cluster of any size with four resources for each node, and the checks that must hold whatever happens to it. */

import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadNative } from '../../../src/host/os/native.js';
import { numberOf } from '../agents.js';
import { Lab } from '../cluster/lab.js';
import { asPackaged, createdToken, type Settings } from '../cluster/packaged.js';
import { ResourceRecord, Watchdogs } from '../cluster/records.js';
import { until } from '../command.js';
import { expectNoDoubleRuns } from '../runner/double-runs.js';

const resourcesPerNode = 4;
const limitMs = 180_000;
/** All nodes share this host's cores, so looking must not take them. */
const lookMs = 1_000;
const { boottimeMs } = loadNative();

export class ScaleCluster {
  readonly lab: Lab;
  readonly #records: ReadonlyMap<string, ResourceRecord>;
  readonly #watchdogs: Watchdogs;

  /** @param slowdown what `settings` do to the nodes' clocks */
  constructor(
    size: number,
    settings: Settings,
    readonly slowdown: number,
  ) {
    const lab = new Lab('holdfast-scale', { ...asPackaged(), ...createdToken(size), NOWAIT: '1', ...settings }, size);
    const names = Array.from({ length: size * resourcesPerNode }, (_, i) => `r${i + 1}`);
    this.lab = lab;
    this.#records = new Map(names.map((name) => [name, new ResourceRecord(lab.shared(`${name}.log`))]));
    this.#watchdogs = new Watchdogs(lab);
  }

  /** Starts the nodes, and then the resources. */
  async up(): Promise<void> {
    const { lab } = this;
    await lab.run('up', lab.machines.length);
    await this.untilOnline();
    const file = lab.shared('resources.toml');
    const table = (name: string) =>
      `[resources."ocf:${name}"]\nagent = "ocf:holdfast:light"\nparameters = { record = "${lab.shared()}" }\n`;
    writeFileSync(file, [...this.#records.keys()].map(table).join('\n'));
    await lab.run('cli', 1, 'apply', file, '--yes');
    await this.untilRunningOn(lab.machines, 0);
  }

  async untilOnline(): Promise<void> {
    const areOnline = async () => {
      const nodes = (await this.lab.status(1))?.nodes ?? [];
      return nodes.filter(({ state }) => state === 'online').length === this.lab.machines.length;
    };
    await this.#until('all nodes to be online', areOnline);
  }

  async leader(): Promise<number> {
    return numberOf(await this.#until('a leader', async () => (await this.lab.status(1))?.leader));
  }

  /** Waits until every resource has last been started on one of these nodes after `sinceMs`, and returns when that was. */
  async untilRunningOn(nodes: readonly number[], sinceMs: number): Promise<number> {
    const look = () => {
      const starts = [...this.#records.values()].map((record) => {
        const last = record.instances().at(-1);
        const runs = last !== undefined && !last.stopped && nodes.includes(numberOf(last.node));
        return runs && last.fromMs > sinceMs ? last.fromMs : Number.POSITIVE_INFINITY;
      });
      return starts.every(Number.isFinite) && Math.max(...starts);
    };
    return await this.#until('all resources to run', look);
  }

  /**
   * Strikes, and returns the seconds until all resources run on the other nodes. Throws if one of those is reset, or
   * has a resource stopped.
   */
  async failOver(lost: readonly number[], strike: () => Promise<unknown>): Promise<number> {
    const others = this.lab.machines.filter((node) => !lost.includes(node));
    const ranOn = (nodes: readonly number[]) =>
      [...this.#records].flatMap(([name, record]) => {
        const last = record.instances().at(-1);
        return last && nodes.includes(numberOf(last.node)) ? [{ name, record, instance: last.instance }] : [];
      });
    if (ranOn(lost).length === 0) throw new Error(`no resource runs on node ${lost.join(', ')}`);
    const bystanders = ranOn(others);
    const atMs = boottimeMs();
    await strike();
    const doneMs = await this.untilRunningOn(others, 0);
    this.expectNoReset(others);
    const moved = bystanders.find(({ record, instance }) => record.instances().at(-1)?.instance !== instance);
    if (moved !== undefined) throw new Error(`${moved.name} was restarted, although its node was not lost`);
    return this.secondsOf(doneMs - atMs);
  }

  /** Converts a time that has passed on this host to the seconds that have passed on the nodes. */
  secondsOf(hostMs: number): number {
    return hostMs / 1_000 / this.slowdown;
  }

  expectNoReset(nodes: readonly number[]): void {
    const reset = nodes.filter((node) => this.#watchdogs.of(node).resetAfter(0));
    if (reset.length > 0) throw new Error(`node ${reset.join(', ')} was reset`);
  }

  /** Also throws as soon as a resource has run twice. */
  #until<T>(what: string, look: () => T | Promise<T>): Promise<Exclude<T, null | undefined | false>> {
    const checked = async () => {
      await sleep(lookMs);
      const found = await look();
      expectNoDoubleRuns(this.#records);
      return found;
    };
    return until(what, checked, limitMs * this.slowdown);
  }
}

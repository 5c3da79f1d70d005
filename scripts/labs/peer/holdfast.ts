/** Holdfast in the comparison, configured through its command line. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { numberOf } from '../agents.js';
import { machines } from '../cluster/lab.js';
import { type Settings, setOptions } from '../cluster/packaged.js';
import { until } from '../command.js';
import { expectValidatedBmcs } from '../faults/validated-bmcs.js';
import { Contender, dummiesToml, dummyNames, limitMs, type Setup, serviceOf } from './contender.js';

/** What all of Holdfast's clusters start from. */
export interface Prepared {
  /** From `unpackedPackage`. */
  readonly build: string;
  /** From `withValidatedBmcs`. */
  readonly withBmcs: Settings;
}

export class Holdfast extends Contender {
  readonly product = 'holdfast';
  readonly statusCommand: readonly string[];
  /** Tells which nodes have booted since the last recovery. */
  readonly #pids = new Map<number, number | null>();

  constructor(setup: Setup, { build, withBmcs }: Prepared) {
    super(setup, { BUILD: build, ...(setup.hasBmcs ? withBmcs : { PULSE_DISK: '1' }) });
    this.statusCommand = [process.execPath, join(build, 'dist/bundle/bin/holdfast.js'), 'status'];
  }

  async up(): Promise<void> {
    await this.lab.up();
    this.#notePids();
    if (this.setup.hasBmcs) await expectValidatedBmcs(this.lab);
    await setOptions(this.lab, this.setup.options);
    if (this.setup.resources === 'many') return this.#addDummies();
    for (const node of machines) {
      const sid = `ocf:${serviceOf(node)}`;
      await this.#cli('add', sid, '--agent', 'ocf:holdfast:patient', `record=${this.lab.shared()}`);
      await this.#prefer(`on-node${node}`, [sid], node);
    }
  }

  async leader(): Promise<number> {
    return numberOf(await until('a leader', async () => (await this.lab.status(1))?.leader, limitMs));
  }

  async untilIdle(): Promise<void> {
    await this.lab.untilWhole(limitMs);
    const isIdle = async () =>
      (await this.lab.status(1))?.services.every(
        ({ state, detail }) => state === 'stopped' || (state === 'started' && detail === null),
      );
    await until('all resources to be started or stopped', isIdle, limitMs);
  }

  async startAll(): Promise<void> {
    await this.#cli('start', 'ocf:r*', '--yes');
  }

  gather(node: number): Promise<void> {
    return this.#prefer(
      'gather',
      dummyNames.map((name) => `ocf:${name}`),
      node,
    );
  }

  endGathering(): Promise<void> {
    return this.#cli('rules', 'remove', 'gather');
  }

  protected async powerOn(): Promise<void> {
    // With BMCs, the cluster does this itself.
    if (!this.setup.hasBmcs) await this.lab.boot(...machines);
    const areOnline = async () =>
      (await this.lab.statuses()).every((status) => status?.nodes.every(({ state }) => state === 'online'));
    await until('all nodes to be on again', areOnline, limitMs);
    // A node gets no resources while its fencing lasts, or after it was lost twice. Maintenance ends both.
    for (const node of machines.filter((each) => this.lab.pidOf(each) !== this.#pids.get(each))) {
      const path = `/v1/nodes/node${node}/maintenance`;
      await this.lab.change(1, path, { enabled: true });
      const isOver = async () =>
        (await this.lab.status(1))?.nodes.some(({ nodeId, power }) => nodeId === node && !power);
      await until(`the fencing of node${node} to end`, isOver, limitMs);
      await this.lab.change(1, path, { enabled: false });
    }
    this.#notePids();
  }

  #notePids(): void {
    for (const node of machines) this.#pids.set(node, this.lab.pidOf(node));
  }

  async #addDummies(): Promise<void> {
    const file = this.lab.shared('dummies.toml');
    writeFileSync(file, dummiesToml);
    await this.#cli('apply', file, '--yes');
  }

  async #prefer(rule: string, sids: readonly string[], node: number): Promise<void> {
    await this.#cli('rules', 'add', 'node-affinity', rule, '--resources', sids.join(','), '--nodes', `node${node}`);
  }

  async #cli(...args: readonly string[]): Promise<void> {
    const { code, out, err } = await this.lab.tryWithin(limitMs, 'cli', 2, ...args);
    if (code !== 0) throw new Error(`holdfast ${args[0]} ended with ${code}: ${err || out.split('\n').at(-1)}`);
  }
}

/** One of the two products on a lab cluster of its own: what a measurement asks of it, and what both have in common. */

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadNative } from '../../../src/host/os/native.js';
import { Lab, machines } from '../cluster/lab.js';
import { asPackaged, type Settings } from '../cluster/packaged.js';
import { ResourceRecord } from '../cluster/records.js';
import { until } from '../command.js';
import { expectNoDoubleRuns } from '../runner/double-runs.js';
import type { Product } from './figures.js';

export interface Setup {
  /** The token, as settings of `scripts/lab`. */
  readonly token: Settings;
  /** Without BMCs, Holdfast has a heartbeat disk, and Pacemaker has sbd. */
  readonly hasBmcs: boolean;
  /** Holdfast's cluster options. */
  readonly options: readonly string[];
  /** `few`: each node runs one resource that records itself, and gets it back after a fault. `many`: stopped Dummies. */
  readonly resources: 'few' | 'many';
}

export const dummyNames = Array.from({ length: 200 }, (_, i) => `r${i + 1}`);
/** Holdfast's configuration of the Dummies. */
export const dummiesToml = dummyNames
  .map((name) => `[resources."ocf:${name}"]\nagent = "ocf:heartbeat:Dummy"\nstate = "stopped"\n`)
  .join('\n');
/** The recording resource that prefers this node. */
export const serviceOf = (node: number): string => `service${node}`;
export const limitMs = 240_000;
const { boottimeMs } = loadNative();

export abstract class Contender {
  abstract readonly product: Product;
  /** The command that prints the status on a node. */
  abstract readonly statusCommand: readonly string[];
  readonly lab: Lab;
  readonly #records: ReadonlyMap<number, ResourceRecord>;

  constructor(
    readonly setup: Setup,
    own: Settings,
  ) {
    const common = { ...asPackaged(), ...setup.token, BMC: setup.hasBmcs ? '1' : '', DISK_KB: '131072' };
    this.lab = new Lab('holdfast-peer', { ...common, ...own });
    this.#records = new Map(
      machines.map((node) => [node, new ResourceRecord(this.lab.shared(`${serviceOf(node)}.log`))]),
    );
  }

  /** Starts the cluster with its fence devices and resources. */
  abstract up(): Promise<void>;
  /** The node that decides: Holdfast's leader, or Pacemaker's DC. */
  abstract leader(): Promise<number>;
  /** Waits until all nodes are online and the cluster has nothing left to do. */
  abstract untilIdle(): Promise<void>;
  /** Starts all Dummies with one command. */
  abstract startAll(): Promise<void>;
  /** Makes all Dummies prefer one node. */
  abstract gather(node: number): Promise<void>;
  /** Ends that preference, so that nothing fails back to the node while the failover is measured. */
  abstract endGathering(): Promise<void>;
  /** Brings back the nodes that are off. */
  protected abstract powerOn(): Promise<void>;

  async member(): Promise<number> {
    return (await this.leader()) === 3 ? 2 : 3;
  }

  /** Ends all faults, and waits until each recording resource is back on its node. */
  async recover(): Promise<void> {
    await this.lab.heal();
    await this.powerOn();
    if (this.setup.resources === 'few') {
      const isBack = () =>
        [...this.#records].every(([node, record]) => record.running(boottimeMs())?.node === `node${node}`);
      await until('each resource to run on its node', isBack, limitMs);
    }
    await this.untilIdle();
    expectNoDoubleRuns([...this.#records].map(([node, record]) => [serviceOf(node), record]));
  }

  /** Strikes at a random phase of the second, and returns the time of the fault in CLOCK_BOOTTIME. */
  async strike(node: number, how: 'power-off' | 'cut'): Promise<number> {
    await sleep(Math.random() * 1_000);
    if (how === 'cut') return this.lab.run('cut', node).then(boottimeMs);
    // The verb does the same, but at an instant that is not known here.
    process.kill(-Number.parseInt(readFileSync(this.lab.path(node, 'chassis.proc'), 'utf8'), 10), 'SIGKILL');
    const atMs = boottimeMs();
    await this.lab.run('power-off', node);
    return atMs;
  }

  /** Returns the time at which the resource of a lost node started on another one. */
  async untilTakenOver(node: number, sinceMs: number): Promise<number> {
    const find = () =>
      this.#records
        .get(node)
        ?.instances()
        .find((each) => each.fromMs > sinceMs && each.node !== `node${node}`);
    return (await until(`${serviceOf(node)} to run elsewhere`, find, limitMs)).fromMs;
  }

  /** Waits until all Dummies run on these nodes, and returns the time of the last start in CLOCK_BOOTTIME. */
  async untilDummiesOn(nodes: readonly number[]): Promise<number> {
    const look = async () => {
      await sleep(200);
      const found = nodes.flatMap((node) => this.#dummyFiles(node));
      const names = new Set(found.map(({ name }) => name));
      if (names.size < found.length) throw new Error('a Dummy runs on two nodes');
      return names.size === dummyNames.length && found;
    };
    const files = await until(`all resources to run on node ${nodes.join(', ')}`, look, limitMs);
    return Math.max(...files.map(({ path }) => statSync(path).mtimeMs)) - Date.now() + boottimeMs();
  }

  /** A Dummy runs while its state file exists. */
  #dummyFiles(node: number): { name: string; path: string }[] {
    const nodeRoot = `/proc/${this.lab.runningPidOf(node)}/root`;
    const directory = join(nodeRoot, 'run/resource-agents');
    const names = readdirSync(directory).filter((name) => /^Dummy-.*\.state$/.test(name));
    return names.map((name) => ({ name, path: join(directory, name) }));
  }
}

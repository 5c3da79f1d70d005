/** A cluster that is about to be rebooted: its package, its writing VMs and its hooks, and what they have seen. */

import { deepStrictEqual } from 'node:assert/strict';
import { existsSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import type { HookName } from '../../../../src/ports/rolling-reboot.js';
import { Watchdogs } from '../../cluster/records.js';
import { storageCluster } from '../../guests/ceph/scenario.js';
import { patienceMs } from '../../guests/guests.js';
import { address, type GuestLab } from '../../guests/lab.js';
import { images, mountImages } from '../../guests/shared-images.js';
import { print, step } from '../../steps.js';
import { interruption } from '../../storage/checker.js';
import { type Volume, volumeBytes } from '../../storage/cluster.js';
import { Vms } from '../../storage/vms.js';
import { installForLab, join } from '../installation.js';

/** For each VM, its migrations, such as `node1 to node2`. */
export type Migrations = Record<string, string[]>;

export class Site {
  readonly lab: GuestLab;
  readonly vms: Vms;
  readonly #file: string;
  readonly #watchdogs: Watchdogs;

  private constructor(lab: GuestLab, vms: Vms, file: string) {
    this.lab = lab;
    this.vms = vms;
    this.#file = file;
    this.#watchdogs = new Watchdogs(lab);
  }

  /** @param file the package */
  static async use(lab: GuestLab, file: string, work: (site: Site) => Promise<void>): Promise<void> {
    await step('three nodes boot', () => lab.up());
    const vms = new Vms(await storageCluster(lab, []));
    await work(new Site(lab, vms, file)).finally(() => vms.close());
  }

  createCluster(witness?: number): Promise<void> {
    const { lab } = this;
    return step(`the package is installed, and they form a cluster${witness ? ' with a witness' : ''}`, async () => {
      for (const node of lab.machines) await installForLab(lab, node, this.#file);
      const names = lab.machines.map((node) => `${node === witness ? '--witness ' : ''}node${node}=${address(node)}`);
      await join(lab, lab.othersOf(1), await lab.shell(1, `holdfast cluster create lab ${names.join(' ')}`));
      await lab.untilWhole(patienceMs);
    });
  }

  /** Starts a VM on each of these nodes. Without `volumeOf`, their disks are files on shared storage. */
  startVms(nodes: readonly number[], volumeOf?: (name: string) => Volume): Promise<void> {
    return step(`${nodes.length} VMs start to write`, async () => {
      if (volumeOf === undefined) await mountImages(this.lab);
      for (const [i, node] of nodes.entries()) {
        const name = `writer${i + 1}`;
        const { sid } = await this.vms.define(volumeOf?.(name) ?? this.#imageFile(name), node);
        await this.lab.shell(node, `holdfast add ${sid} --node node${node}`);
      }
      await this.vms.untilSteady();
    });
  }

  #imageFile(name: string): Volume {
    const file = this.lab.shared(`images/${name}.raw`);
    return {
      name,
      type: 'file',
      source: `<source file='${images}/${name}.raw'/>`,
      create: async (bootSector) => {
        writeFileSync(file, bootSector);
        truncateSync(file, volumeBytes);
      },
      read: async (bytes) => readFileSync(file).subarray(0, bytes),
    };
  }

  /** Gives all nodes a shell script as a hook. */
  addHook(hook: HookName, name: string, script: string): void {
    for (const node of this.lab.machines) {
      const file = this.lab.inside(node, `/etc/holdfast/${hook}.d/${name}`);
      writeFileSync(file, `#!/bin/sh\nset -e\n${script}\n`, { mode: 0o755 });
    }
  }

  /** Returns the lines of a file in /shared, to which hooks append. */
  linesOf(name: string): string[] {
    const file = this.lab.shared(name);
    return existsSync(file) ? readFileSync(file, 'utf8').trimEnd().split('\n') : [];
  }

  /**
   * Returns the migrations that the VMs have made during `work`, by their own word. Rejects unless each of `rebooting` has
   * booted once and no other node has, or if a VM was restarted, a write was lost, or a watchdog has reset its node.
   */
  async observe(rebooting: readonly number[], work: () => Promise<void>): Promise<Migrations> {
    const { lab, vms } = this;
    const [sinceMs, before] = [performance.now(), await this.#boots()];
    await work();
    return step('no VM was restarted, no write is lost, and no node was reset', async () => {
      await vms.untilSteady();
      await vms.checkDisks();
      deepStrictEqual(this.#watchdogs.resets(), []);
      const expected = lab.machines.map((node, i) => (before[i] ?? 0) + Number(rebooting.includes(node)));
      deepStrictEqual(await this.#boots(), expected);
      const restarted = vms.all.filter(({ acks }) => interruption(acks, sinceMs).restarts > 0);
      if (restarted.length > 0) throw new Error(`restarted: ${restarted.map(({ sid }) => sid).join(', ')}`);
      const migrations = this.#migrationsSince(sinceMs);
      const writes = vms.all.flatMap(({ acks }) => acks.filter(({ atMs }) => atMs > sinceMs)).length;
      const count = Object.values(migrations).flat().length;
      print(`  ${rebooting.length} reboots, ${count} migrations of ${vms.all.length} VMs, ${writes} writes`);
      return migrations;
    });
  }

  /** The number of boots of each node. */
  #boots(): Promise<number[]> {
    const count = async (node: number) => Number(await this.lab.shell(node, 'journalctl --field _BOOT_ID | wc -l'));
    return Promise.all(this.lab.machines.map(count));
  }

  #migrationsSince(sinceMs: number): Migrations {
    const entries = this.vms.all.map(({ sid, acks }) => {
      const moves = acks.flatMap(({ qemu, node, atMs }, i) => {
        const last = acks[i - 1];
        return last && atMs > sinceMs && qemu !== last.qemu ? `node${last.node} to node${node}` : [];
      });
      return [sid, moves] as const;
    });
    return Object.fromEntries(entries);
  }
}

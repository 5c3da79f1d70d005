/** Leads one writing VM for each kind of storage through faults, and prints how long each could not write. */

import { columns } from '../command.js';
import { print, type Step } from '../steps.js';
import { interruption } from './checker.js';
import type { StorageCluster } from './cluster.js';
import { type Fault, faultNames, faults } from './faults.js';
import { nodeOf, Vms } from './vms.js';

export interface Downtime {
  readonly fault: string;
  readonly volume: string;
  /** From the fault until the VM writes again. Without a failover, its longest pause. */
  readonly seconds: number;
}

/** Runs the faults with these names, and leaves the cluster as it was. */
export async function storageFaults(
  cluster: StorageCluster,
  step: Step,
  names: readonly string[] = faultNames,
): Promise<Downtime[]> {
  const vms = new Vms(cluster);
  const kinds = cluster.volumes.map(({ name }) => name);
  const rows = [['fault', ...kinds]];
  const downtimes: Downtime[] = [];
  try {
    await step(`a VM starts to write on ${kinds.join(', ')}`, () => start(vms));
    for (const fault of faults.filter(({ name }) => names.includes(name))) {
      if (fault.name === 'panic' && cluster.lab.panic === undefined) {
        print(`skipped${' '.repeat(10)}panic: these nodes have no kernel of their own`);
        continue;
      }
      const { times, hasRebooted } = await step(`${fault.name}: ${fault.sentence}`, () => suffer(vms, fault));
      const results = times.map(({ volume, seconds }) => `${volume} ${seconds} s`).join(', ');
      print(`${' '.repeat(17)}${results}; ${hasRebooted ? 'their node has booted again' : 'no reset'}`);
      rows.push([fault.name, ...times.map(({ seconds }) => `${seconds.toFixed(1)} s`)]);
      downtimes.push(...times);
    }
    const written = [...vms.all];
    await step('the VMs are removed, and their disks have every acknowledged write', () => vms.remove());
    rows.push(['writes checked', ...written.map(({ acks }) => String(acks.length))]);
    print(`\nFrom the fault until the VM writes again; without a failover, its longest pause:\n${columns(rows)}\n`);
    return downtimes;
  } finally {
    vms.close();
  }
}

async function start(vms: Vms): Promise<void> {
  await vms.checkResets();
  for (const volume of vms.cluster.volumes) {
    const { sid } = await vms.define(volume, 1);
    await vms.change('/v1/resources', { sid });
  }
  await vms.untilSteady();
}

/** Brings the VMs to the node that has most of them, and returns it. */
async function gather(vms: Vms): Promise<number> {
  const count = (node: number) => vms.all.filter((vm) => nodeOf(vm) === node).length;
  const node = vms.cluster.lab.machines.reduce((best, each) => (count(each) > count(best) ? each : best));
  const sinceMs = performance.now();
  await vms.moveTo(node);
  await vms.untilSteady();
  await vms.checkResets();
  checkRestarts(vms, sinceMs, 0);
  return node;
}

async function suffer(vms: Vms, { name, course, isFailover, mayKill }: Fault) {
  const { cluster } = vms;
  await vms.change('/v1/options', { uselessNodes: mayKill ? 'all' : 'move' });
  const node = await gather(vms);
  const sinceMs = performance.now();
  await course({ cluster, vms, node, others: cluster.lab.othersOf(node) });
  await vms.untilSteady();
  await vms.checkDisks();
  const rebooted = await vms.checkResets(isFailover ? [node] : []);
  checkRestarts(vms, sinceMs, isFailover ? 1 : 0);
  if (mayKill) await vms.change('/v1/options', { uselessNodes: 'move' });
  const times = vms.all.map(({ volume, acks }): Downtime => {
    const { pauseMs, resumedAfterMs } = interruption(acks, sinceMs);
    return {
      fault: name,
      volume: volume.name,
      seconds: Math.round((isFailover ? resumedAfterMs : pauseMs) / 100) / 10,
    };
  });
  return { times, hasRebooted: rebooted.length > 0 };
}

function checkRestarts(vms: Vms, sinceMs: number, allowed: number): void {
  for (const { sid, acks } of vms.all) {
    const { restarts } = interruption(acks, sinceMs);
    if (restarts > allowed) throw new Error(`restarts of ${sid}: ${restarts}, but at most ${allowed} may happen`);
  }
}

/** The faults of the storage scenario, and what must follow from each. */

import { setTimeout as sleep } from 'node:timers/promises';
import { nodeFaults, repair } from '../runner/node-faults.js';
import { untilRun } from '../runner/rolling-reboot.js';
import type { StorageCluster } from './cluster.js';
import type { Vms } from './vms.js';

export interface Scene {
  readonly cluster: StorageCluster;
  readonly vms: Vms;
  /** Runs all VMs when the fault begins. */
  readonly node: number;
  readonly others: readonly number[];
}

export interface Fault {
  readonly name: string;
  readonly sentence: string;
  /** The VMs may be restarted once, and their node may be reset. Otherwise neither may happen. */
  readonly isFailover?: true;
  /** It runs with `on-degraded=restart`, the only setting under which a storage fault can cost a VM its RAM. */
  readonly mayKill?: true;
  /** Causes the fault, waits for its outcome, and repairs it. */
  readonly course: (scene: Scene) => Promise<void>;
}

/** The default fence bound. */
const fenceMs = 60_000;
/** A VM is killed after up to three minutes, and starts elsewhere two minutes later, or after a reset of its node. */
const evacuationMs = 360_000;
/** Longer than Holdfast waits before it kills a VM, and than the NFS lease and the iSCSI replacement timeout. */
const outageMs = 190_000;
/** The longest time between two retransmissions of TCP. */
const reconnectMs = 120_000;

export const faults: readonly Fault[] = [
  {
    name: 'migration',
    sentence: 'the VMs migrate live to another node, and back',
    course: async ({ vms, node, others: [other = node] }) => {
      await vms.moveTo(other);
      await vms.untilSteady();
      await vms.moveTo(node);
    },
  },
  nodeLoss('power-loss'),
  nodeLoss('isolation'),
  {
    name: 'storage-one',
    sentence: 'their node loses the storage, with on-degraded=restart',
    isFailover: true,
    mayKill: true,
    course: failover(({ cluster, node }) => cluster.cutStorage([node]), evacuationMs),
  },
  {
    name: 'storage-all',
    sentence: `all nodes lose the storage for ${outageMs / 1_000} s, with on-degraded=restart`,
    mayKill: true,
    course: outage,
  },
  { name: 'rolling-reboot', sentence: "'holdfast cluster reboot' reboots each node in turn", course: rollingReboot },
  nodeLoss('panic'),
];

export const faultNames = faults.map(({ name }) => name);

function nodeLoss(name: keyof typeof nodeFaults): Fault {
  const { text, strike } = nodeFaults[name];
  const course = failover(async ({ cluster, node }) => {
    if (name === 'power-loss') await cluster.beforePowerLoss?.(node);
    await strike(cluster.lab, node);
    if (name === 'power-loss') await cluster.afterPowerLoss?.(node);
  }, fenceMs);
  return { name, sentence: `their node ${text}`, isFailover: true, course };
}

function failover(strike: (scene: Scene) => Promise<void>, waitMs: number): Fault['course'] {
  return async (scene) => {
    const { cluster, vms, node, others } = scene;
    await strike(scene);
    await vms.untilWriting(others, waitMs);
    await repair(cluster.lab, node);
    await cluster.afterBoot?.(node);
  };
}

async function outage({ cluster, vms }: Scene): Promise<void> {
  const { lab } = cluster;
  await cluster.cutStorage(lab.machines);
  const endMs = performance.now() + outageMs;
  await vms.untilStatus('the status to name the outage for each VM', async () => {
    const affected = (await lab.status(1))?.lostSupplies.flatMap(({ sids }) => sids);
    return vms.all.every(({ sid }) => affected?.includes(sid));
  });
  await sleep(Math.max(0, endMs - performance.now()));
  const unaffected = vms.all.find(({ acks }) => acks.some(({ atMs }) => atMs > endMs - outageMs / 2));
  if (unaffected !== undefined) throw new Error(`${unaffected.sid} has acknowledged writes without its storage`);
  await cluster.lab.heal();
  await vms.untilWriting(lab.machines, reconnectMs);
}

async function rollingReboot({ cluster: { lab, patienceMs }, vms }: Scene): Promise<void> {
  await lab.shell(1, 'holdfast cluster reboot --yes');
  // Each turn has an evacuation, a shutdown and a boot.
  await untilRun(lab, 'the end of the run', ({ phase }) => phase === 'done', 3 * lab.machines.length * patienceMs);
  const rebooted = await vms.checkResets(lab.machines);
  if (rebooted.length < lab.machines.length) throw new Error(`only ${rebooted.length} nodes have rebooted`);
}

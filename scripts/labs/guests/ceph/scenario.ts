/** Runs the storage scenario on Ceph. */

import type { Step } from '../../steps.js';
import type { StorageCluster, Volume } from '../../storage/cluster.js';
import { storageFaults } from '../../storage/scenario.js';
import { patienceMs } from '../guests.js';
import type { GuestLab } from '../lab.js';
import { Ceph } from './ceph.js';

export async function cephFaults(lab: GuestLab, step: Step, names: readonly string[]): Promise<void> {
  const ceph = await step('Ceph starts', () => Ceph.start(lab));
  const volume = await step('the recipe of holdfast-storage(7) runs as printed', () => ceph.followManual());
  await storageFaults(await storageCluster(lab, [volume]), step, names);
  await ceph.stop();
}

export async function storageCluster(lab: GuestLab, volumes: readonly Volume[]): Promise<StorageCluster> {
  return {
    lab,
    volumes,
    observer: await lab.clientHost(),
    patienceMs,
    // The kernel outlives the node, and would close its connections.
    beforePowerLoss: (node) => lab.cut(node),
    cutStorage: async (nodes) => {
      for (const node of nodes) await lab.cut(node, 'server');
    },
  };
}

/** The scenarios that lead writing VMs through the faults of ../storage on the full hosts. */

import assert from 'node:assert/strict';
import { print, type Step } from '../steps.js';
import type { StorageCluster, Volume } from '../storage/cluster.js';
import { type Downtime, storageFaults } from '../storage/scenario.js';
import { eventually, type HostLab, patienceMs } from './lab.js';
import { bmcPassword, nodes, storageServer } from './rack.js';
import { prepareVolumes, recipe, type VolumeName } from './volumes.js';

export interface StorageOptions {
  readonly faults: readonly string[];
  readonly volumes: readonly VolumeName[];
}

export function clusterOf(lab: HostLab, volumes: readonly Volume[]): StorageCluster {
  const wereCut = new Set<number>();
  return {
    lab,
    volumes,
    observer: { address: '10.77.0.254', enter: lab.enter },
    patienceMs,
    afterBoot: async (node) => {
      // A node that has booted without its storage may have given up its logins and mounts.
      if (wereCut.delete(node)) await lab.shell(node, 'systemctl start open-iscsi.service remote-fs.target');
    },
    cutStorage: (cut) => {
      for (const node of cut) wereCut.add(node);
      return lab.cut(storageServer, cut);
    },
  };
}

function setUp(lab: HostLab, step: Step, names: readonly VolumeName[]): Promise<Volume[]> {
  return step('the recipes of holdfast-storage(7) work', () => prepareVolumes(lab, names));
}

/** With the defaults of Holdfast and of the servers. */
export async function storage(lab: HostLab, step: Step, { faults, volumes }: StorageOptions): Promise<Downtime[]> {
  const cluster = clusterOf(lab, await setUp(lab, step, volumes));
  const afterPowerLoss = async (node: number) => {
    if (volumes.includes('nfs4')) await seeLockWait(lab, node);
  };
  return storageFaults({ ...cluster, afterPowerLoss }, step, faults);
}

/** The server's lease outlasts the fence bound. So the start has to wait and say why, and must not fail. */
async function seeLockWait(lab: HostLab, lost: number): Promise<void> {
  const [survivor = lost] = lab.othersOf(lost);
  let said: string | undefined;
  await eventually('vm:nfs4 to fail over', async () => {
    const vm = (await lab.status(survivor))?.services.find(({ sid }) => sid === 'vm:nfs4');
    if (vm === undefined) return false;
    assert(vm.state !== 'error' && vm.failedNodes.length === 0, `a start of vm:nfs4 has failed: ${vm.detail}`);
    said = vm.waitsFor?.includes('/mnt/nfs4/') ? vm.waitsFor : said;
    return vm.running && vm.node !== `node${lost}`;
  });
  assert(said !== undefined, 'the status has never said that vm:nfs4 waits for its lock');
  print(`${' '.repeat(17)}vm:nfs4 has waited: ${said}`);
}

/** A power loss, with the NFS lease that the manual recommends. */
export async function shortLease(lab: HostLab, step: Step, { volumes }: StorageOptions): Promise<Downtime[]> {
  const cluster = clusterOf(lab, await setUp(lab, step, volumes));
  await step('the NFS server gets a short lease', async () => {
    await lab.onAllNodes('umount --all --types nfs4');
    await lab.shell(storageServer, recipe('A shorter lease', 'server'));
    await lab.onAllNodes('mount --all');
  });
  return storageFaults(cluster, step, ['power-loss']);
}

/** The same with fence devices. */
export async function powerFencing(lab: HostLab, step: Step, options: StorageOptions): Promise<Downtime[]> {
  await step('the BMCs are added and validated', async () => {
    await lab.shell(1, `echo ${bmcPassword} | holdfast fence scan --add --ssh username=holdfast`);
    for (const node of nodes) {
      const [other = node] = lab.othersOf(node);
      const device = (await lab.status(other))?.fenceDevices.find((each) => each.node === `node${node}`);
      if (device?.state !== 'validated') await lab.shell(other, `holdfast fence validate node${node} --yes`);
      await lab.untilWhole();
    }
  });
  return shortLease(lab, step, options);
}

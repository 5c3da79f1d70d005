/** The scenario `lvm`: one node changes a shared volume group behind the back of the node that starts a VM. */

import assert from 'node:assert/strict';
import type { Step } from '../steps.js';
import { volumeBytes } from '../storage/cluster.js';
import { Vms } from '../storage/vms.js';
import { bootSector, writerXml } from '../storage/writer.js';
import { eventually, type HostLab } from './lab.js';
import { nodes } from './rack.js';
import { clusterOf } from './storage.js';
import { createVolumeGroup, logicalVolume } from './volumes.js';

const sid = 'vm:shop';
const create = (name: string) => `lvcreate --activate n --zero n --size ${volumeBytes}b --name ${name} vms`;
/** Where in the LUN a node's kernel believes the volume to be. */
const mapping = 'dmsetup table vms-shop';

export async function lvm(lab: HostLab, step: Step): Promise<void> {
  await step('the nodes share a volume group', async () => {
    await createVolumeGroup(lab);
    await removeVolumes(lab);
  });
  const vms = new Vms(clusterOf(lab, []));
  try {
    await vms.checkResets();
    await newVolume(lab, vms, step);
    await staleMapping(lab, vms, step, 'mail', `holdfast start ${sid}`);
    await staleMapping(lab, vms, step, 'news', `holdfast set ${sid} --state ignored`, 'virsh start shop');
    await vms.remove();
    await step("'add' names a thin pool", () => thinPool(lab));
    await removeVolumes(lab);
    await vms.checkResets();
  } finally {
    vms.close();
  }
}

async function removeVolumes(lab: HostLab): Promise<void> {
  await lab.onAllNodes('vgchange --activate n vms');
  await lab.shell(1, "lvremove --yes --select 'lv_name != db' vms");
}

async function newVolume(lab: HostLab, vms: Vms, step: Step): Promise<void> {
  await step('a volume that node1 creates after the boot of node2 can be used there', async () => {
    await lab.shell(1, create('shop'));
    await vms.define(logicalVolume(lab, 'shop'), 2);
    await lab.shell(2, `holdfast add ${sid} --node node2`);
    await vms.untilWriting([2]);
    await vms.untilSteady();
    const check = () => lab.shell(1, `holdfast check ${sid} || :`);
    await eventually("'check' to say yes three times", async () => (await check()).match(/: yes/g)?.length === 3);
    await untilActiveOn(lab, [2]);
  });
  await step('after lvextend, a live migration refreshes it on node3, and deactivates it on node2', async () => {
    const size = async () => Number(await lab.shell(3, 'blockdev --getsize64 /dev/vms/shop'));
    await lab.shell(3, 'lvchange --activate y vms/shop');
    await lab.shell(2, `lvextend --size ${2 * volumeBytes}b vms/shop; virsh blockresize shop vda ${2 * volumeBytes}b`);
    assert.equal(await size(), volumeBytes);
    await vms.moveTo(3);
    await vms.untilSteady();
    assert.equal(await size(), 2 * volumeBytes);
    assert.match(await lab.shell(3, 'virsh domstate shop --reason'), /migrated/);
    await untilActiveOn(lab, [3]);
  });
}

/**
 * node1 restores the volume to other extents, and gives the old ones to `other`. These still hold the VM's disk, so a
 * start through node3's old mapping would boot and write.
 */
async function staleMapping(lab: HostLab, vms: Vms, step: Step, other: string, ...start: string[]): Promise<void> {
  await step('a stop deactivates it', async () => {
    await vms.change(`/v1/resources/${sid}/stop`);
    await eventually('the VM to stop', async () => (await lab.status(3))?.services[0]?.state === 'stopped');
    await untilActiveOn(lab, []);
    await vms.checkDisks();
  });
  await step(`'${start.at(-1)}' on a node with a stale mapping writes to the right volume`, async () => {
    const stale = await lab.shell(3, `lvchange --activate y vms/shop; ${mapping}`);
    await lab.shell(1, `lvremove --yes vms/shop; ${create(other)}; ${create('shop')}`);
    await vms.all[0]?.volume.create(await bootSector());
    await lab.shell(
      1,
      `lvchange --activate y vms/${other} vms/shop
      dd if=/dev/vms/${other} of=/dev/vms/shop bs=1M count=8 iflag=direct oflag=direct
      lvchange --activate n vms/shop`,
    );
    await vms.checkDisks();
    const digest = () => lab.shell(1, `dd if=/dev/vms/${other} bs=1M count=8 iflag=direct | cksum`);
    const before = await digest();
    assert.equal(await lab.shell(3, mapping), stale);
    await lab.shell(3, start.join('\n'));
    await vms.untilWriting([3]);
    assert.equal(await digest(), before, `the VM has written into vms/${other}`);
    await vms.checkDisks();
    await lab.shell(3, `holdfast set ${sid} --state started`);
    await vms.untilSteady();
  });
}

async function thinPool(lab: HostLab): Promise<void> {
  await lab.shell(1, 'lvcreate --yes --size 64M --thinpool pool --virtualsize 32M --name small vms');
  await lab.shell(1, `virsh define /dev/stdin <<'END'\n${writerXml(logicalVolume(lab, 'small'))}END`);
  assert.match(await lab.shell(1, 'holdfast add vm:small --state stopped 2>&1'), /thin pool/);
  await lab.shell(1, 'holdfast remove vm:small');
  await eventually('the VM to be removed', async () => (await lab.status(1))?.services.length === 0);
  await lab.onAllNodes('virsh undefine small || :');
}

async function untilActiveOn(lab: HostLab, wanted: readonly number[]): Promise<void> {
  await eventually(`the volume to be active only on the nodes [${wanted}]`, async () => {
    const tables = await lab.onAllNodes('dmsetup table');
    return nodes.every((node, i) => tables[i]?.includes('vms-shop:') === wanted.includes(node));
  });
}

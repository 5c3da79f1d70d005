/** A VM from virt-install is backed up with virtnbdbackup while it moves, and keeps its snapshots and its cloud-init seed. */

import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { createBootDisk } from './boot-sector.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';
import { images, mountImages } from './shared-images.js';

export const backupPackages = ['virtinst', 'virtnbdbackup', 'xorriso'];

const seed = '/var/lib/libvirt/images/db-seed.iso';
/** Data is written in this many places, each with its number as the content. */
const places = [1, 2, 3, 4, 5, 6];
/** The cluster stores a checkpoint within this time. */
const storedMs = 5_000;

export async function backups(lab: GuestLab, step: Step): Promise<void> {
  await step('the nodes mount shared storage', () => mountImages(lab));
  await cloudInit(lab, step);
  const image = await step('virt-install creates a VM whose seed is on node1 only, and it is added', async () => {
    const data = 'mkdir /tmp/seed; echo "instance-id: db" >/tmp/seed/meta-data; touch /tmp/seed/user-data';
    await lab.shell(1, `${data}; xorriso -as mkisofs -volid cidata -joliet -rock -output ${seed} /tmp/seed`);
    await install(lab, 'db', '--disk', `${seed},device=cdrom`);
    return readFileSync(lab.inside(1, seed));
  });
  const expectSeed = async (node: number): Promise<void> => {
    const isInserted = (await lab.run(node, 'virsh', 'domblklist', 'db')).includes(seed);
    const file = lab.inside(node, seed);
    if (!isInserted || !existsSync(file) || !readFileSync(file).equals(image))
      throw new Error(`node${node} runs the VM without its seed`);
  };
  await step('a snapshot is taken on node1, and reverted on node2 after a live migration', async () => {
    await write(lab, 1, 1);
    await lab.run(1, 'virsh', 'snapshot-create-as', 'db', 'first');
    await write(lab, 1, 6);
    await migrate(lab, 'db', 2);
    await expectSeed(2);
    await lab.run(2, 'virsh', 'snapshot-revert', 'db', 'first');
    await expectData(lab, 2, `${images}/db.qcow2`, [1]);
    await migrate(lab, 'db', 1);
  });
  await step('a full backup is made on node1', async () => {
    await write(lab, 1, 2);
    await backUp(lab, 1, 'full', 'before');
  });
  await step('it migrates to node2, where an incremental backup is made', async () => {
    await write(lab, 1, 3);
    await migrate(lab, 'db', 2);
    await write(lab, 2, 4);
    await backUp(lab, 2, 'inc', 'before');
  });
  const node = await step(
    'node2 loses its power, and the VM has its seed and its records on another node',
    async () => {
      await write(lab, 2, 5);
      await sleep(storedMs);
      await lab.powerOff(2);
      const next = await untilRunning(lab, 'db', lab.othersOf(2));
      await expectSeed(next);
      await lab.run(next, 'virsh', 'snapshot-info', 'db', 'first');
      await lab.run(next, 'virsh', 'checkpoint-info', 'db', 'virtnbdbackup.0');
      return next;
    },
  );
  // The crash has invalidated the bitmaps. Debian 12's virtnbdbackup would define a lost checkpoint again for an incremental one.
  await step('a full backup is made there', () => backUp(lab, node, 'full', 'after'));
  await lab.boot(2);
  await lab.untilWhole(patienceMs);
  await step('both backups are restored, and have the right data', async () => {
    // Of mixed nodes, node2 has the newer virtnbdbackup.
    await restore(lab, 2, 'before', [1, 2, 3, 4]);
    await restore(lab, 2, 'after', [1, 2, 3, 4, 5]);
  });
  await remove(lab, 'db');
}

/** virt-install gives such a seed to the first boot only, and deletes its file at once. */
async function cloudInit(lab: GuestLab, step: Step): Promise<void> {
  await step(
    "a VM from 'virt-install --cloud-init' migrates, and the dry run names the seed that it drops",
    async () => {
      await install(lab, 'cloud', '--cloud-init', 'disable=on');
      const isNamed = async () =>
        (await lab.run(1, 'holdfast', 'migrate', 'vm:cloud', 'node2', '--dry-run')).includes('cloudinit.iso');
      await until('the dry run to name the seed', isNamed, patienceMs);
      await migrate(lab, 'cloud', 2);
    },
  );
  await remove(lab, 'cloud');
}

/** Creates a VM on node1, and adds it. Debian 12's virtnbdbackup skips block devices, so its disk is a file. */
async function install(lab: GuestLab, name: string, ...more: readonly string[]): Promise<void> {
  const disk = `${images}/${name}.qcow2`;
  await createBootDisk(lab, 1, disk, places.length + 1);
  const hardware = '--memory 64 --virt-type qemu --machine pc-i440fx-7.2 --cpu qemu64 --network none --graphics none';
  const options = `--name ${name} --import --osinfo generic --noautoconsole ${hardware}`.split(' ');
  await lab.run(1, 'virt-install', ...options, '--disk', `${disk},driver.type=qcow2,bus=virtio,cache=none`, ...more);
  await lab.run(1, 'holdfast', 'add', `vm:${name}`);
  await untilRunning(lab, name, [1]);
}

async function remove(lab: GuestLab, name: string): Promise<void> {
  await lab.run(1, 'holdfast', 'remove', `vm:${name}`);
  await until(`${name} to be removed`, async () => (await lab.status(1))?.services.length === 0, patienceMs);
}

/** Resolves with the one of these nodes that runs the VM. */
async function untilRunning(lab: GuestLab, name: string, nodes: readonly number[]): Promise<number> {
  let node = 0;
  const runs = async (): Promise<boolean> => {
    node = (await lab.runsOn(`vm:${name}`, nodes)) ?? 0;
    return nodes.includes(node);
  };
  await until(`${name} to run on node ${nodes.join(' or ')}`, runs, patienceMs);
  return node;
}

async function migrate(lab: GuestLab, name: string, node: number): Promise<void> {
  await lab.run(1, 'holdfast', 'migrate', `vm:${name}`, `node${node}`, '--wait');
  const state = (await lab.run(node, 'virsh', 'domstate', name, '--reason')).trim();
  if (state !== 'running (migrated)') throw new Error(`it is ${state} on node${node}`);
}

/** Writes through the guest's own device, so that QEMU tracks it like a write of the guest. */
async function write(lab: GuestLab, node: number, place: number): Promise<void> {
  const device = '/machine/peripheral/virtio-disk0/virtio-backend';
  for (const command of [`write -P ${place} ${place}M 64k`, 'flush'])
    await lab.run(node, 'virsh', 'qemu-monitor-command', 'db', '--hmp', `qemu-io -d ${device} "${command}"`);
}

/** Rejects unless exactly these places have their data. */
async function expectData(lab: GuestLab, node: number, file: string, written: readonly number[]): Promise<void> {
  const reads = places.flatMap((place) => ['-c', `read -P ${written.includes(place) ? place : 0} ${place}M 64k`]);
  await lab.run(node, 'qemu-io', '--read-only', '--force-share', ...reads, file);
}

function backUp(lab: GuestLab, node: number, level: 'full' | 'inc', set: string): Promise<string> {
  return lab.run(node, 'virtnbdbackup', '--domain', 'db', '--level', level, '--output', `/shared/${set}`);
}

async function restore(lab: GuestLab, node: number, set: string, written: readonly number[]): Promise<void> {
  await lab.shell(node, `HOME=/root virtnbdrestore --input /shared/${set} --output /var/tmp/${set}`);
  await expectData(lab, node, `/var/tmp/${set}/db.qcow2`, written);
}

/** The disks of the VMs, on storage that is set up with the recipes of holdfast-storage(7). */

import { type Volume, volumeBytes } from '../storage/cluster.js';
import { eventually, type HostLab } from './lab.js';
import { examplesOf, manualPage } from './manual.js';
import { nodes, storageServer } from './rack.js';
import { deviceOf, targetOf } from './setup.js';

/** The blocks that the lab expects under each heading of the page. */
export const recipes = {
  'NFS 3': ['nodes', 'source'],
  'NFS 4': ['nodes', 'source'],
  'A shorter lease': ['server'],
  'Logging in': ['nodes', 'source'],
  Multipath: ['nodes', 'source'],
  'iSCSI opened by QEMU': ['nodes', 'source'],
  LVM: ['one node', 'nodes', 'source'],
} as const;
export type Heading = keyof typeof recipes;

export function recipe<H extends Heading>(heading: H, part: (typeof recipes)[H][number]): string {
  const parts: readonly string[] = recipes[heading];
  const all = examplesOf(manualPage('holdfast-storage.7'));
  const blocks = all.filter(({ section, isInline }) => section === heading && !isInline);
  const block = blocks[parts.indexOf(part)];
  if (block !== undefined && blocks.length === parts.length) return block.text;
  throw new Error(`'${heading}' in holdfast-storage(7) has ${blocks.length} blocks, but the lab knows ${parts.length}`);
}

/** Runs a part of a recipe on those of the hosts that have not had it. */
async function apply(lab: HostLab, hosts: readonly number[], name: string, script: string): Promise<void> {
  const once = `# ${name}\n[ ! -e 'done: ${name}' ] || exit 0\n${script}\n: >'done: ${name}'\nsync`;
  await Promise.all(hosts.map((host) => lab.shell(host, once)));
}

function applyOnNodes(lab: HostLab, heading: Exclude<Heading, 'A shorter lease'>): Promise<void> {
  return apply(lab, nodes, heading, recipe(heading, 'nodes'));
}

/** Each sets its storage up, and returns a volume on it. */
const kinds = {
  nfs4: (lab) => nfsVolume(lab, 4),
  nfs3: (lab) => nfsVolume(lab, 3),
  lvm: async (lab) => {
    await createVolumeGroup(lab);
    return { ...logicalVolume(lab, 'db'), name: 'lvm' };
  },
  lun: async (lab) => {
    await applyOnNodes(lab, 'Logging in');
    const source = recipe('Logging in', 'source').replace('WWID', await wwidOf(lab, 'plain'));
    return { name: 'lun', type: 'block', source, ...onServer(lab, '/srv/luns/plain') };
  },
  multipath: async (lab) => {
    await applyOnNodes(lab, 'Logging in');
    await applyOnNodes(lab, 'Multipath');
    const wwid = await wwidOf(lab, 'multipath');
    const hasTwoPaths = `dmsetup deps /dev/disk/by-id/dm-uuid-mpath-${wwid} | grep '^2 '`;
    for (const node of nodes) await eventually(`two paths on node${node}`, () => lab.succeeds(node, hasTwoPaths));
    const source = recipe('Multipath', 'source').replace('WWID', wwid);
    return { name: 'multipath', type: 'block', source, ...onServer(lab, '/srv/luns/multipath') };
  },
  iscsi: async (lab) => {
    await applyOnNodes(lab, 'iSCSI opened by QEMU');
    const source = recipe('iSCSI opened by QEMU', 'source').replace('TARGET', targetOf('direct'));
    return { name: 'iscsi', type: 'network', source, ...onServer(lab, '/srv/luns/direct') };
  },
} satisfies Record<string, (lab: HostLab) => Promise<Volume>>;

export type VolumeName = keyof typeof kinds;
export const volumeNames = Object.keys(kinds) as VolumeName[];

export async function prepareVolumes(lab: HostLab, names: readonly VolumeName[]): Promise<Volume[]> {
  const volumes: Volume[] = [];
  for (const name of names) volumes.push(await kinds[name](lab));
  return volumes;
}

async function wwidOf(lab: HostLab, lun: string): Promise<string> {
  return (await lab.shell(1, `/lib/udev/scsi_id --whitelisted ${deviceOf(lun)}`)).trim();
}

async function nfsVolume(lab: HostLab, version: 3 | 4): Promise<Volume> {
  const name = `nfs${version}`;
  await applyOnNodes(lab, `NFS ${version}`);
  return {
    name,
    type: 'file',
    source: recipe(`NFS ${version}`, 'source'),
    ...onServer(lab, `/export/${name}/web.img`),
  };
}

/** Creates the group `vms` with the volume `db`, on a LUN with one path. */
export async function createVolumeGroup(lab: HostLab): Promise<void> {
  await applyOnNodes(lab, 'Logging in');
  await apply(lab, [1], 'volume group', recipe('LVM', 'one node').replace('LUN', deviceOf('lvm')));
  await applyOnNodes(lab, 'LVM');
}

/** A volume that exists in the group `vms`. `create` looks up where it begins, so no mapping on a node is involved. */
export function logicalVolume(lab: HostLab, name: string): Volume {
  let offset = 0;
  const content = () => onServer(lab, '/srv/luns/lvm', offset);
  return {
    name,
    type: 'block',
    source: recipe('LVM', 'source').replace('/db', `/${name}`),
    create: async (bootSector) => {
      const report = await lab.shell(
        1,
        `pvs --noheadings --units b --nosuffix --segments --options pe_start,pvseg_start,vg_extent_size \\
          --select 'vg_name = vms && lv_name = ${name} && seg_start = 0'`,
      );
      const [start = 0, extent = 0, extentBytes] = report.trim().split(/\s+/).map(Number);
      if (extentBytes === undefined) throw new Error(`there is no logical volume vms/${name}`);
      offset = start + extent * extentBytes;
      await content().create(bootSector);
    },
    read: (bytes) => content().read(bytes),
  };
}

/** The content of a volume that lies in a file on the storage server. */
function onServer(lab: HostLab, file: string, offset = 0): Pick<Volume, 'create' | 'read'> {
  const write = `dd of=${file} bs=1M seek=${offset}B conv=notrunc status=none`;
  return {
    create: async (bootSector) => {
      await lab.shell(
        storageServer,
        `${write} if=/dev/zero count=${volumeBytes}B
        echo ${bootSector.toString('base64')} | base64 --decode | ${write}
        sync`,
      );
    },
    read: async (bytes) => {
      const read = `dd if=${file} bs=1M skip=${offset}B count=${bytes}B status=none | base64`;
      return Buffer.from(await lab.shell(storageServer, read), 'base64');
    },
  };
}

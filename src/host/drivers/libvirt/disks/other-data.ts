/** Finds the data of a VM that is neither a file or device of a disk, nor stored by the cluster. */

import { dirname, join } from 'node:path';
import { parseXml, type XmlElement } from '../../../os/xml.js';
import { entryOf, type LocatedEntry, unidentified } from '../../../storage/locations.js';
import type { Identity } from '../../../storage/volume.js';
import { activePools, childOf, type Domain, devicesOf, isWritableDisk } from '../domain.js';
import { attribute, childrenOf, readXml } from '../elements.js';

export interface OtherData {
  /** The directories with its UEFI variables and its TPM state, each with a slash at its end. libvirt creates missing files. */
  readonly directories: readonly string[];
  /** The disks that each node would find on itself, and that have no path. */
  readonly unidentified: readonly LocatedEntry[];
}

export function otherDataOf(definition: string, { variablesFile }: Domain): OtherData {
  const root = parseXml(definition);
  const nvram = childOf(childOf(root, 'os'), 'nvram');
  const variables = variablesFile === null ? nvram?.text.trim() || attribute(nvram, 'source', 'file') : undefined;
  const devices = devicesOf(root);
  const directories = [...(variables ? [dirname(variables)] : []), ...devices.flatMap(tpmDirectoryOf)];
  return {
    directories: directories.map((directory) => directory.replace(/\/*$/, '/')),
    unidentified: devices.flatMap((device) => {
      const found = pathlessDiskOf(device);
      return found === null ? [] : [entryOf(found.name, unidentified(found.storage))];
    }),
  };
}

function tpmDirectoryOf(device: XmlElement): string[] {
  const source = device.name === 'tpm' ? childOf(childOf(device, 'backend'), 'source')?.attributes : undefined;
  const path = source?.get('path');
  return path === undefined ? [] : [source?.get('type') === 'dir' ? path : dirname(path)];
}

function pathlessDiskOf(device: XmlElement): { readonly name: string; readonly storage: string } | null {
  const source = childOf(device, 'source');
  const adapter = device.name === 'hostdev' && !childOf(device, 'readonly') && attribute(source, 'adapter', 'name');
  if (adapter) {
    const address = ['bus', 'target', 'unit'].map((part) => attribute(source, 'address', part));
    return { name: [adapter, ...address].join(':'), storage: 'a SCSI device of its host' };
  }
  if (!isWritableDisk(device)) return null;
  const [type, name = ''] = [device.attributes.get('type'), attribute(device, 'target', 'dev')];
  if (type === 'nvme' || type === 'vhostuser' || type === 'vhostvdpa')
    return { name, storage: `a device of type ${type}` };
  // The monitors of Ceph and the servers of GlusterFS answer for their whole cluster.
  const isNodeLocal = ['nbd', 'iscsi', 'nfs', 'ssh'].includes(source?.attributes.get('protocol') ?? '');
  return isNodeLocal && childrenOf(source, 'host').some(isThisHost) ? { name, storage: 'a server on its host' } : null;
}

export function isThisHost({ attributes }: XmlElement): boolean {
  return attributes.get('transport') === 'unix' || /^(localhost|127\..*|::1)$/.test(attributes.get('name') ?? '');
}

/**
 * Identifies a volume that has no file, by the source of its pool, which each node defines for itself. Returns null if the
 * pool is not active.
 */
export async function identifyPoolVolume(pool: string, volume: string, root: string): Promise<Identity | null> {
  const definition = childOf(await readXml(join(root, activePools, `${pool}.xml`)), 'pool');
  if (definition === undefined) return null;
  const [type, source] = [definition.attributes.get('type'), childOf(definition, 'source')];
  const storage = `the ${type} pool ${pool}`;
  const hosts = childrenOf(source, 'host').map(({ attributes }) => attributes.get('name') ?? '');
  if (hosts.length === 0) return unidentified(storage);
  const name = attribute(source, 'device', 'path') ?? childOf(source, 'name')?.text.trim();
  const backends = hosts.sort().map((host) => `${type}:${host}/${name}/${volume}`);
  return { kind: 'network', storage: `${storage} on ${hosts[0]}`, id: `pool:${backends[0]}`, inode: '', backends };
}

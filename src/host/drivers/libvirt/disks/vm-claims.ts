/** Finds the claims of a VM that the paths in its definition do not show: its UUID, its network disks, and hot-plugged disks. */

import type { Claim } from '../../../../core/state/claim-index.js';
import { isAssigned, type ResourceDefinition } from '../../../../ports/resource-driver.js';
import type { XmlElement } from '../../../os/xml.js';
import { claimsOn } from '../../../storage/claims.js';
import { childOf, type Domain, type Image, readDomain } from '../domain.js';
import { childrenOf } from '../elements.js';
import type { VmHost } from '../vm-host.js';
import { isThisHost } from './other-data.js';
import { pathOf } from './vm-data.js';

export async function claimsOfVm(host: VmHost, resource: ResourceDefinition): Promise<Claim[]> {
  const domain = readDomain(resource.definition);
  const live = isAssigned(resource) ? await imagesInUse(host, domain) : [];
  const defined = new Set(domain.images.filter(({ isExclusive }) => isExclusive).map(pathOf));
  const network = [...domain.images, ...live].flatMap(({ isExclusive, network }) =>
    isExclusive && network ? claimsOnNetworkDisk(network) : [],
  );
  const attached = await host.disks.claimsOn(live.filter((image) => !defined.has(pathOf(image))));
  const disks = new Map([...network, ...attached].map((claim) => [claim.id, claim]));
  return [{ kind: 'workload', id: `the UUID ${domain.uuid}` }, ...disks.values()];
}

/** A running VM keeps a disk that was taken out of its definition, and may have got one with `--live` only. */
async function imagesInUse({ libvirt }: VmHost, { uuid }: Domain): Promise<readonly Image[]> {
  const path = await libvirt.findByUuid(uuid);
  if (path === null || (await libvirt.statusOf(path)).state === 'off') return [];
  return readDomain(await libvirt.liveXmlOf(path)).images;
}

/** Has one claim for each server, because two definitions may list different monitors of one cluster. */
export function claimsOnNetworkDisk(disk: XmlElement): Claim[] {
  const source = childOf(disk, 'source');
  const [protocol, name = ''] = ['protocol', 'name'].map((each) => source?.attributes.get(each));
  const servers = childrenOf(source, 'host');
  // Each node has its own.
  if (protocol !== 'rbd' && protocol !== 'gluster' && servers.some(isThisHost)) return [];
  // The name of an iSCSI target is unique in the world. The kernel's RBD devices have the id without a server.
  const anywhere = `${protocol}:${protocol === 'iscsi' && !name.includes('/') ? `${name}/0` : name}`;
  const ids = servers.map(({ attributes }) => {
    const port = protocol === 'nbd' ? `:${attributes.get('port') ?? 10809}` : '';
    return `${protocol}:${attributes.get('name')}${port}/${name}`;
  });
  const isGlobal = protocol === 'iscsi' || ids.length === 0;
  return claimsOn(isGlobal ? { ids: [anywhere], parents: [] } : { ids, parents: [anywhere] }, 'disk', anywhere);
}

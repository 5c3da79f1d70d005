/** Translates the definition of a network disk into the options with which libvirt lets QEMU open it. */

import type { XmlElement } from '../../../os/xml.js';
import { type NetworkDisk, networkDiskName, secretId } from '../../../storage/network-disks.js';
import { childOf } from '../domain.js';
import { attribute, childrenOf } from '../elements.js';
import { findSecret, secretsDirectory } from '../secrets.js';

/** Returns the disk's name for `Storage`, or a clause that says why only QEMU can open it. */
export async function networkSourceOf(
  disk: XmlElement,
  uuid: string,
  root: string,
): Promise<{ readonly name: string } | { readonly gap: string }> {
  const source = childOf(disk, 'source');
  const protocol = source?.attributes.get('protocol');
  // An NBD server may allow only one client, and end when that leaves.
  if (source === undefined || (protocol !== 'rbd' && protocol !== 'iscsi'))
    return { gap: `QEMU opens it over ${protocol}` };
  const auth = childOf(source, 'auth') ?? childOf(disk, 'auth');
  const secretFile = auth === undefined ? null : await secretFileOf(childOf(auth, 'secret'), root);
  if (secretFile === undefined) return { gap: `its secret has no value in ${secretsDirectory}` };
  const user = auth?.attributes.get('username');
  const access = protocol === 'rbd' ? rbdAccess(source, user) : iscsiAccess(source, user, uuid, disk);
  return { name: networkDiskName({ ...access, secretFile }) };
}

type Access = Omit<NetworkDisk, 'secretFile'>;

function hostsOf(source: XmlElement): { host: string; port: string | undefined }[] {
  return childrenOf(source, 'host').map(({ attributes }) => ({
    host: attributes.get('name') ?? '',
    port: attributes.get('port'),
  }));
}

function rbdAccess(source: XmlElement, user: string | undefined): Access {
  const [pool = '', ...rest] = (source.attributes.get('name') ?? '').split('/');
  const hosts = hostsOf(source);
  const options = {
    driver: 'rbd',
    pool,
    namespace: rest.length > 1 ? rest[0] : undefined,
    image: rest.at(-1),
    snapshot: attribute(source, 'snapshot', 'name'),
    conf: attribute(source, 'config', 'file'),
    // With port 0, librados tries the default ports of both its protocols.
    ...(hosts.length > 0 && { server: hosts.map(({ host, port = '0' }) => ({ host, port })) }),
    ...(user !== undefined && { user, 'auth-client-required': ['cephx', 'none'], 'key-secret': secretId }),
  };
  const [monitor = ''] = hosts.map(({ host }) => host).sort();
  // If the image has a journal, a read takes the exclusive lock from the running VM. Opening it reads only its header.
  return { place: `rbd://${monitor}/${pool}`, options, mayRead: false };
}

function iscsiAccess(source: XmlElement, user: string | undefined, uuid: string, disk: XmlElement): Access {
  const [target = '', lun = '0'] = (source.attributes.get('name') ?? '').split('/');
  const [{ host, port = '3260' } = { host: '' }] = hostsOf(source);
  const portal = `${host.includes(':') ? `[${host}]` : host}:${port}`;
  const options = {
    driver: 'iscsi',
    transport: 'tcp',
    portal,
    target,
    lun: Number(lun),
    // The target may admit only the initiator name of the VM's QEMU.
    'initiator-name': attribute(childOf(source, 'initiator'), 'iqn', 'name') ?? `iqn.2008-11.org.linux-kvm:${uuid}`,
    ...(user !== undefined && { user, 'password-secret': secretId }),
  };
  // A guest that sends SCSI commands itself may have reserved the LUN.
  return { place: `iscsi://${portal}/${target}`, options, mayRead: disk.attributes.get('device') !== 'lun' };
}

async function secretFileOf(reference: XmlElement | undefined, root: string): Promise<string | undefined> {
  const [uuid, usage = '', type = ''] = ['uuid', 'usage', 'type'].map((name) => reference?.attributes.get(name));
  const found = await findSecret(uuid === undefined ? { type, usage } : { uuid }, root);
  return found?.valueFiles.find((file) => file.endsWith('.base64'));
}

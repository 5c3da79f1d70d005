/** The storage and the networks that the agent monitors for a VM, and those that it cannot monitor. */

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { networkName, parseNetworkName } from '../../../ports/guest-networks.js';
import type { HealthNeeds } from '../../../ports/resource-driver.js';
import { uplinksOf } from '../../health/bridges.js';
import { parseXml, plainText, type XmlElement } from '../../os/xml.js';
import { BlockStacks } from '../../storage/block-stack.js';
import { type NetworkDisk, networkDiskName, secretId } from '../../storage/network-disks.js';
import type { Requirements } from './checks/requirements.js';
import { activeNetworks, childOf, devicesOf } from './domain.js';

const secretsDirectory = '/etc/libvirt/secrets';

/** Either the names under which it is monitored, or a clause that says why it is not. */
type Coverage = { readonly names: readonly string[] } | { readonly gap: string };

/** @param root prefix of /etc, /run, /dev and /sys, for tests */
export async function healthNeedsOf(
  definition: string,
  requirements: Requirements,
  root: string,
): Promise<HealthNeeds> {
  const { disks, nics } = await coverageOf(definition, requirements, root);
  const namesIn = (all: readonly Coverage[]) => [
    ...new Set(all.flatMap((each) => ('names' in each ? each.names : []))),
  ];
  return { disks: namesIn(disks), bridges: namesIn(nics) };
}

/** Returns a sentence with a remedy for each disk and each NIC whose loss would not move the VM to another node. */
export async function unmonitoredDevices(
  definition: string,
  requirements: Requirements,
  root: string,
): Promise<string[]> {
  const { disks, nics } = await coverageOf(definition, requirements, root);
  const remedy = "monitor it yourself, or give the VM a health probe with 'holdfast set --probe'";
  const stacks = new BlockStacks(root);
  const remarks: string[] = [];
  for (const disk of disks) {
    if ('gap' in disk) remarks.push(`its disk ${disk.label} is not monitored, because ${disk.gap}: ${remedy}`);
    const [path = ''] = 'names' in disk ? disk.names : [];
    if (!path.startsWith('/dev/') || !(await stacks.of(path))?.isExclusive) continue;
    const cause = 'a read from another node would compete for the device';
    remarks.push(
      `its disk ${disk.label} is monitored only on the node that runs it, because ${cause}: if that node loses it, move the VM yourself`,
    );
  }
  for (const nic of nics) {
    const gap = 'gap' in nic ? nic.gap : await missingUplink(nic.names, root);
    if (gap !== null) remarks.push(`its NIC ${nic.label} is not monitored, because ${gap}: ${remedy}`);
  }
  return remarks;
}

async function missingUplink([name = '']: readonly string[], root: string): Promise<string | null> {
  const { device } = parseNetworkName(name);
  // `check` reports an interface that does not exist.
  return (await uplinksOf(device, join(root, 'sys')))?.length === 0 ? `${device} has no uplink` : null;
}

async function coverageOf(definition: string, requirements: Requirements, root: string) {
  const domain = parseXml(definition);
  const devices = devicesOf(domain);
  const uuid = childOf(domain, 'uuid')?.text.trim() ?? '';
  // A VM does not depend on a CD-ROM or a floppy while it runs.
  const disks = devices
    .filter((each) => each.name === 'disk' && !['cdrom', 'floppy'].includes(each.attributes.get('device') ?? ''))
    .map(async (disk, i) => ({
      label: attribute(disk, 'target', 'dev') ?? `number ${i + 1}`,
      ...(await diskCoverage(disk, uuid, requirements, root)),
    }));
  const nics = devices
    .filter(({ name }) => name === 'interface')
    .map(async (nic, i) => ({
      label: attribute(nic, 'mac', 'address') ?? `number ${i + 1}`,
      ...(await nicCoverage(nic, root)),
    }));
  return { disks: await Promise.all(disks), nics: await Promise.all(nics) };
}

function attribute(parent: XmlElement | undefined, child: string, name: string): string | undefined {
  return childOf(parent, child)?.attributes.get(name);
}

function childrenOf(parent: XmlElement | undefined, name: string): XmlElement[] {
  return parent?.children.filter((child) => child.name === name) ?? [];
}

function readXml(file: string): Promise<XmlElement | undefined> {
  return readFile(file, 'utf8')
    .then(parseXml)
    .catch(() => undefined);
}

// ---- disks ----

async function diskCoverage(
  disk: XmlElement,
  uuid: string,
  requirements: Requirements,
  root: string,
): Promise<Coverage> {
  const from = (name: string) => attribute(disk, 'source', name);
  // Its storage may be read-only on purpose, which would count as a fault.
  if (childOf(disk, 'readonly') !== undefined) return { gap: 'it is read-only' };
  if (from('protocol') !== undefined) return networkDiskCoverage(disk, uuid, root);
  const pool = from('pool') ?? null;
  const file = await requirements.fileOf({ file: from('volume') ?? from('file') ?? from('dev') ?? null, pool });
  if (file !== null) return { names: [file] };
  if (pool !== null)
    return { gap: `the storage pool ${pool} is not active, or its volumes are neither files nor on LVM` };
  return { gap: `it is of the type '${disk.attributes.get('type')}'` };
}

async function networkDiskCoverage(disk: XmlElement, uuid: string, root: string): Promise<Coverage> {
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
  return { names: [networkDiskName({ ...access, secretFile })] };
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

/** Reads libvirt's files, because libvirt does not reveal private secrets, and may hang with the storage. */
async function secretFileOf(reference: XmlElement | undefined, root: string): Promise<string | undefined> {
  const directory = join(root, secretsDirectory);
  const [uuid, usage, type] = ['uuid', 'usage', 'type'].map((name) => reference?.attributes.get(name));
  for (const file of await readdir(directory).catch(() => [])) {
    const [, id] = /^([0-9a-f-]{36})\.base64$/.exec(file) ?? [];
    if (id === undefined) continue;
    if (id === uuid) return join(directory, file);
    const known = usage === undefined ? undefined : childOf(await readXml(join(directory, `${id}.xml`)), 'usage');
    const isNamed = known?.children.some((each) => plainText(each) === usage);
    if (isNamed && known?.attributes.get('type') === type) return join(directory, file);
  }
  return undefined;
}

// ---- NICs ----

async function nicCoverage(nic: XmlElement, root: string): Promise<Coverage> {
  const type = nic.attributes.get('type');
  const from = (name: string) => attribute(nic, 'source', name) ?? '';
  if (type === 'bridge') return bridgeCoverage(from('bridge'), [nic]);
  if (type === 'direct') return { names: [from('dev')] };
  if (type !== 'network') return { gap: `it is of the type '${type}'` };
  const name = from('network');
  const network = childOf(await readXml(join(root, activeNetworks, `${name}.xml`)), 'network');
  if (network === undefined) return { gap: `libvirt's network ${name} is not active` };
  const forward = childOf(network, 'forward');
  const mode = forward === undefined ? 'isolated' : (forward.attributes.get('mode') ?? 'nat');
  const bridge = attribute(network, 'bridge', 'name');
  const [nicOfHost, ...more] = childrenOf(forward, 'interface').flatMap(
    ({ attributes }) => attributes.get('dev') ?? [],
  );
  if (mode === 'bridge' && bridge !== undefined) {
    const isChosen = ({ attributes }: XmlElement): boolean =>
      from('portgroup') === '' ? attributes.get('default') === 'yes' : attributes.get('name') === from('portgroup');
    return bridgeCoverage(bridge, [nic, ...childrenOf(network, 'portgroup').filter(isChosen), network]);
  }
  if (nicOfHost === undefined || !['bridge', 'private', 'vepa', 'passthrough'].includes(mode)) {
    return { gap: `libvirt's network ${name} has the mode '${mode}'` };
  }
  return more.length === 0
    ? { names: [nicOfHost] }
    : { gap: `libvirt's network ${name} picks one of several NICs for it` };
}

/** @param settings the elements that may say how the port is set up, in libvirt's order of precedence */
function bridgeCoverage(bridge: string, settings: readonly XmlElement[]): Coverage {
  if (settings.some((each) => attribute(each, 'virtualport', 'type') === 'openvswitch')) {
    return { gap: `${bridge} belongs to Open vSwitch` };
  }
  const [vlan] = settings.flatMap((each) => childOf(each, 'vlan') ?? []);
  const ids = childrenOf(vlan, 'tag').map(({ attributes }) => Number(attributes.get('id')) || null);
  return { names: (ids.length === 0 ? [null] : ids).map((id) => networkName(bridge, id)) };
}

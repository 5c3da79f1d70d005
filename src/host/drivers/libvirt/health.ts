/** The storage and the networks that the agent monitors for a VM, and those that it cannot monitor. */

import { join } from 'node:path';
import { type Problem, problem } from '../../../core/problem.js';
import { networkName, parseNetworkName } from '../../../ports/guest-networks.js';
import type { HealthNeeds } from '../../../ports/resource-driver.js';
import { uplinksOf } from '../../health/bridges.js';
import { parseXml, type XmlElement } from '../../os/xml.js';
import { BlockStacks } from '../../storage/block-stack.js';
import type { Requirements } from './checks/requirements.js';
import { networkSourceOf } from './disks/network-sources.js';
import { activeNetworks, childOf, devicesOf, uuidIn } from './domain.js';
import { attribute, childrenOf, readXml } from './elements.js';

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
): Promise<Problem[]> {
  const { disks, nics } = await coverageOf(definition, requirements, root);
  const remedy = "monitor it yourself, or give the VM a health probe with 'holdfast set --probe'";
  const stacks = new BlockStacks(root);
  const remarks: Problem[] = [];
  for (const disk of disks) {
    if ('gap' in disk) remarks.push(problem(`its disk ${disk.label} is not monitored, because ${disk.gap}`, remedy));
    const [path = ''] = 'names' in disk ? disk.names : [];
    if (!path.startsWith('/dev/') || !(await stacks.of(path))?.isExclusive) continue;
    const cause = 'a read from another node would compete for the device';
    const gap = `its disk ${disk.label} is monitored only on the node that runs it, because ${cause}`;
    remarks.push(problem(gap, 'if that node loses it, move the VM yourself'));
  }
  for (const nic of nics) {
    const gap = 'gap' in nic ? nic.gap : await missingUplink(nic.names, root);
    if (gap !== null) remarks.push(problem(`its NIC ${nic.label} is not monitored, because ${gap}`, remedy));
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
  const uuid = uuidIn(domain) ?? '';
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
  if (from('protocol') !== undefined) {
    const source = await networkSourceOf(disk, uuid, root);
    return 'gap' in source ? source : { names: [source.name] };
  }
  const pool = from('pool') ?? null;
  const file = await requirements.fileOf({ file: from('volume') ?? from('file') ?? from('dev') ?? null, pool });
  if (file !== null) return { names: [file] };
  if (pool !== null)
    return { gap: `the storage pool ${pool} is not active, or its volumes are neither files nor on LVM` };
  return { gap: `it is of the type '${disk.attributes.get('type')}'` };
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

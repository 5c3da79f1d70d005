/**
 * How a running VM differs from its definition: its size, the CPU that libvirt has chosen for it, and the devices that were
 * attached with `--live` only. A live migration needs these on its target, so the other nodes check them too.
 */

import { parseXml, type XmlElement } from '../../../os/xml.js';
import { edited, unindented } from '../definitions/definition.js';
import { labelOf, sourceOf } from '../definitions/differences.js';
import { childOf, devicesOf, readDomain } from '../domain.js';
import { attribute, childrenOf } from '../elements.js';
import type { Kind, Subject } from './kind.js';
import { asDefined, withRunningSize } from './running-size.js';

/** The devices that need something of their host. */
const hostBound = ['disk', 'interface', 'hostdev', 'filesystem', 'shmem'];

/** QEMU hides the first from a migratable guest, and derives the others from its topology. */
const ofNoHost = ['invtsc', 'ht', 'topoext', 'cmp_legacy'];

export const runningConfiguration: Kind = {
  home: 'none',
  rereadMs: 600_000,
  changesWithStatus: true,
  ifTooLarge: 'the other nodes cannot check whether it can migrate to them: shorten its definition',
  async read(subject) {
    const { vm, path, isOff, stored, libvirt } = subject;
    // It usually gets the same CPU again, so a restart need not change the log.
    if (isOff || path === null) return stateOf(withRunningSize(stored?.toString() ?? asDefined, null, vm.domain));
    const live = unindented(await libvirt.liveXmlOf(path));
    const [defined, root] = [parseXml(vm.cluster.xml), parseXml(live)];
    const machine = attribute(childOf(root, 'os'), 'type', 'machine') ?? '';
    const type = [machine, ''].includes(vm.domain.hardware.machine) ? '' : `<type machine='${machine}'/>`;
    const [cpu, devices] = [await comparableCpuOf(subject, defined, root, live), extraDevices(vm.cluster.xml, live)];
    const flags = cpu + (demandsNoHt(childOf(root, 'cpu')) ? '<no-ht/>' : '');
    const running = `<running>${type}${flags}<devices>${devices}</devices></running>`;
    return stateOf(withRunningSize(running, readDomain(live), vm.domain));
  },
  place: async () => null,
};

function stateOf(running: string): Buffer | null {
  return running === asDefined ? null : Buffer.from(running);
}

/** A comparison that the VM's own node fails says nothing about any other. */
async function comparableCpuOf(subject: Subject, defined: XmlElement, root: XmlElement, live: string): Promise<string> {
  const { virsh, vm, stored } = subject;
  const cpu = await cpuOf(subject, defined, root, live);
  const isKnown = cpu === '' || runningIn(stored).cpu === cpu;
  return isKnown || (await virsh.whyCpuIsLacking(cpu, vm.domain.hardware)) === null ? cpu : '';
}

/** True if the guest has several cores, has not got the flag for that, and libvirt would refuse a CPU that has. */
function demandsNoHt(cpu: XmlElement | undefined): boolean {
  const perSocket = ['dies', 'cores', 'threads'].some((name) => Number(attribute(cpu, 'topology', name)) > 1);
  const hasFlag = childrenOf(cpu, 'feature').some(({ attributes }) => attributes.get('name') === 'ht');
  return cpu?.attributes.get('check') === 'full' && perSocket && !hasFlag;
}

/** Returns the CPU of a running VM as libvirt's `<cpu>`; empty if its definition already names it. */
async function cpuOf({ vm: { domain }, libvirt }: Subject, defined: XmlElement, root: XmlElement, live: string) {
  const [wanted, own] = [childOf(defined, 'cpu'), childOf(root, 'cpu')];
  const isCustom = (cpu: XmlElement | undefined): boolean => (cpu?.attributes.get('mode') ?? 'custom') === 'custom';
  const isAsDefined = [undefined, childOf(own, 'model')?.text].includes(childOf(wanted, 'model')?.text);
  if (isCustom(own)) return isCustom(wanted) && isAsDefined ? '' : modelOf(own, live);
  // libvirt does not spell out a CPU that is passed through, so that of this host stands for it.
  const { emulator, arch, machine, type } = domain.hardware;
  const capabilities = unindented(await libvirt.domainCapabilities(emulator, arch, machine, type));
  const modes = childrenOf(childOf(parseXml(capabilities), 'cpu'), 'mode');
  const host = modes.find(({ attributes }) => attributes.get('name') === 'host-model');
  return modelOf(host, capabilities);
}

function modelOf(cpu: XmlElement | undefined, xml: string): string {
  const isPart = ({ name, attributes }: XmlElement): boolean =>
    ['model', 'vendor', 'feature'].includes(name) && !ofNoHost.includes(attributes.get('name') ?? '');
  const parts = (cpu?.children ?? []).filter(isPart).map((part) => textOf(part, xml));
  return parts.length === 0 ? '' : `<cpu mode='custom' match='exact'>${parts.join('')}</cpu>`;
}

function textOf({ place }: XmlElement, xml: string): string {
  return xml.slice(place.from, place.to);
}

/** Identifies a device by what it needs of its host. libvirt adds much else to a running one. */
function keyOf(device: XmlElement, xml: string): string {
  if (device.name === 'disk') return `${labelOf(device)} ${sourceOf(device) ?? ''}`;
  if (device.name === 'interface') return labelOf(device);
  const source = childOf(device, 'source');
  const ids = ['vendor', 'product'].map((name) => attribute(source, name, 'id') ?? '').join('');
  const address = childOf(source, 'address');
  const target = attribute(device, 'target', 'dir') ?? device.attributes.get('name');
  return `${device.name} ${target ?? (ids || (address && textOf(address, xml)))}`;
}

/** Returns the XML of the devices that the running VM has and its definition lacks. */
export function extraDevices(definition: string, live: string): string {
  const defined = new Set(devicesOf(parseXml(definition)).map((device) => keyOf(device, definition)));
  return devicesOf(parseXml(live))
    .filter((device) => hostBound.includes(device.name) && childOf(device, 'source') !== undefined)
    .filter((device) => !defined.has(keyOf(device, live)))
    .map((device) => textOf(device, live).replace(/<alias [^>]*>| index='\d+'/g, ''))
    .join('');
}

export interface Running {
  /** Null if its definition names its CPU. */
  readonly cpu: string | null;
  /** See `demandsNoHt`. */
  readonly lacksHt: boolean;
  /** Null unless its definition was given another machine type since its start. */
  readonly machine: string | null;
  /** The XML of the devices that its definition lacks. */
  readonly devices: string;
}

export function runningIn(state: Buffer | null): Running {
  const xml = state?.toString() ?? '<running/>';
  const root = parseXml(xml);
  const cpu = childOf(root, 'cpu');
  const devices = devicesOf(root).map((device) => textOf(device, xml));
  return {
    cpu: cpu === undefined ? null : textOf(cpu, xml),
    lacksHt: childOf(root, 'no-ht') !== undefined,
    machine: attribute(root, 'type', 'machine') ?? null,
    devices: devices.join(''),
  };
}

/** Returns a definition with these devices before its own. */
export function withDevices(xml: string, devices: string): string {
  const at = childOf(parseXml(xml), 'devices')?.place.tagTo;
  return at === undefined || devices === '' ? xml : edited(xml, [{ from: at, to: at, by: devices }]);
}

/** Parses the definition of a VM, which libvirt calls a domain (formatdomain.html). */

import { isIP } from 'node:net';
import { dirname } from 'node:path';
import { HoldfastError } from '../../../core/errors.js';
import { parseXml, plainText, type XmlElement, XmlError } from '../../os/xml.js';
import { hostPathsOf, type Need } from './host-paths.js';
import { bytesOf } from './units.js';

export interface Domain {
  readonly uuid: string;
  readonly name: string;
  /** A short description for operators; empty if it has none. */
  readonly title: string;
  readonly cpus: number;
  /** 0 if it has no size that libvirt would accept. */
  readonly memoryMiB: number;
  /** Its writable disks, excluding removable media. */
  readonly disks: readonly Disk[];
  /** Everything that QEMU opens as a disk or a medium, excluding backing files. */
  readonly images: readonly Image[];
  /** The host directories that it writes to, each with a slash at its end. */
  readonly directories: readonly string[];
  readonly hasVirtiofs: boolean;
  /** Only such a disk can have checkpoints. */
  readonly hasQcow2: boolean;
  /** The IP addresses of its host on which its consoles and character devices listen. */
  readonly listenAddresses: readonly string[];
  /** The file with its firmware; empty for the default. */
  readonly loader: string;
  /** The backing files that the definition lists. */
  readonly backingFiles: readonly Disk[];
  /** The libvirt secrets that it uses, for instance for Ceph or for an encrypted disk. */
  readonly secrets: readonly Secret[];
  /** The names of its network filters. */
  readonly filters: readonly string[];
  readonly tuning: Tuning;
  /** What a node must have to run it, besides its disks. */
  readonly needs: readonly Need[];
  /** The host USB devices that it uses, as `vendor:product` in hexadecimal. */
  readonly usbDevices: readonly string[];
  /** The file with its UEFI variables, if libvirt keeps one on each node. */
  readonly variablesFile: string | null;
  /** The file with the state of its emulated TPM, relative to libvirt's directory for those; null if it has none there. */
  readonly tpmId: string | null;
  /** A clause that names what prevents its live migration; null if nothing does. */
  readonly immovable: string | null;
  readonly hardware: Hardware;
}

/** A disk is a file, a named volume in a storage pool, or a network disk without a file. */
export interface Disk {
  readonly file: string | null;
  readonly pool: string | null;
  /** The element that defines a network disk. */
  readonly network?: XmlElement;
}

export interface Image extends Disk {
  /** The name of its drive, such as `sda`, if it is a removable medium; otherwise null. */
  readonly drive: string | null;
  readonly isWritten: boolean;
  /** It is written, and not shared with other VMs. */
  readonly isExclusive: boolean;
  /** The VM starts without it. */
  readonly isOptional: boolean;
  /** The last file of its chain in the definition, if that may name another backing file in its header; otherwise null. */
  readonly openEnd: Disk | null;
}

/** libvirt finds a secret by its UUID, or by the type and the name of its usage. */
export type Secret = { readonly uuid: string } | { readonly type: string; readonly usage: string };

export interface Tuning {
  /** The sets of host CPUs and of host NUMA nodes that it is pinned to, such as `0-7,^3`. */
  readonly cpuSets: readonly string[];
  readonly numaSets: readonly string[];
  /** Null if it uses none. Without sizes, it uses the host's default size. */
  readonly hugePages: { readonly sizesKiB: readonly number[]; readonly isForAllMemory: boolean } | null;
}

/** What QEMU has to emulate. */
export interface Hardware {
  /** `kvm` or `qemu`. */
  readonly type: string;
  readonly arch: string;
  readonly machine: string;
  /** The path of QEMU; empty for the default. */
  readonly emulator: string;
  /** The CPU model that the host must support in full, with the XML that asks for it; null if libvirt adapts it. */
  readonly cpu: { readonly model: string; readonly xml: string } | null;
}

/** Where libvirt keeps UEFI variables, unless the definition names another place. */
const variablesDirectory = '/var/lib/libvirt/qemu/nvram';
/** Where libvirt records which of its networks and storage pools are active. */
export const activeNetworks = '/run/libvirt/network';
export const activePools = '/run/libvirt/storage';

/** @throws HF_ARGUMENT if this is not a VM definition as libvirt writes it */
export function readDomain(definition: string): Domain {
  const refuse = (what: string) => new HoldfastError('HF_ARGUMENT', `the VM definition cannot be used: ${what}`);
  let root: XmlElement;
  try {
    root = parseXml(definition);
  } catch (error) {
    if (error instanceof XmlError) throw refuse(error.message);
    throw error;
  }
  const uuid = uuidIn(root);
  const { name, title } = namesIn(root);
  if (root.name !== 'domain' || name === '' || uuid === null) throw refuse('it has no name or no UUID');
  const devices = devicesOf(root);
  const firmware = readFirmware(root, name);
  return {
    uuid,
    name,
    title,
    cpus: Number(textOf(root, 'vcpu')) || 1,
    memoryMiB: Math.ceil(memoryBytesOf(root, devices) / 1024 ** 2) || 0,
    disks: devices.filter(isWritableDisk).map(readDisk),
    images: devices.filter(({ name }) => name === 'disk').map((disk) => readImage(disk, devices)),
    directories: devices.flatMap(writtenDirectoryOf),
    hasVirtiofs: devices.some((device) => attributeOf(childOf(device, 'driver'), 'type') === 'virtiofs'),
    hasQcow2: devices.some((device) => attributeOf(childOf(device, 'driver'), 'type') === 'qcow2'),
    listenAddresses: [...new Set(devices.flatMap(listenAddressesOf))].filter((address) => isIP(address) !== 0),
    loader: textOf(childOf(root, 'os'), 'loader'),
    backingFiles: devices.flatMap(backingChainOf).map(readDisk),
    secrets: devices.flatMap(secretsOf),
    filters: devices.map((device) => attributeOf(childOf(device, 'filterref'), 'filter')).filter((name) => name !== ''),
    tuning: readTuning(root),
    needs: [
      ...firmware.needs,
      ...devices.flatMap((device) => [...needsOf(device, name, devices), ...romOf(device), ...hostPathsOf(device)]),
    ],
    usbDevices: devices.flatMap(usbDevicesOf),
    variablesFile: firmware.variablesFile,
    tpmId: tpmIdOf(devices, uuid),
    immovable: devices.map(whyImmovable).find((why) => why !== null) ?? whyClockIsImmovable(root),
    hardware: readHardware(root, devices, definition),
  };
}

// ---- elements ----

export function childOf(element: XmlElement | undefined, name: string): XmlElement | undefined {
  return element?.children.find((child) => child.name === name);
}

export function devicesOf(root: XmlElement): readonly XmlElement[] {
  return childOf(root, 'devices')?.children ?? [];
}

const maxTitle = 200;

export function namesIn(root: XmlElement): Pick<Domain, 'name' | 'title'> {
  const title = childOf(root, 'title');
  return { name: textOf(root, 'name'), title: title === undefined ? '' : plainText(title).trim().slice(0, maxTitle) };
}

/** Returns the UUID as libvirt prints it; null if there is none. libvirt reads capitals too, and needs no hyphens. */
export function uuidIn(root: XmlElement): string | null {
  const digits = textOf(root, 'uuid').replace(/[- ]/g, '').toLowerCase();
  return /^[0-9a-f]{32}$/.test(digits) ? digits.replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') : null;
}

/** If the VM has NUMA cells, libvirt ignores `<memory>`, and adds up those and the memory modules. */
function memoryBytesOf(root: XmlElement, devices: readonly XmlElement[]): number {
  const sizeOf = (element: XmlElement | undefined): number => bytesOf(element?.text, attributeOf(element, 'unit'));
  const cells = childOf(childOf(root, 'cpu'), 'numa')?.children.filter(({ name }) => name === 'cell') ?? [];
  if (cells.length === 0) return sizeOf(childOf(root, 'memory'));
  return [
    ...cells.map((cell) => bytesOf(attributeOf(cell, 'memory'), attributeOf(cell, 'unit'))),
    ...devices.filter(({ name }) => name === 'memory').map((each) => sizeOf(childOf(childOf(each, 'target'), 'size'))),
  ].reduce((sum, bytes) => sum + bytes);
}

function textOf(element: XmlElement | undefined, name: string): string {
  return childOf(element, name)?.text.trim() ?? '';
}

function attributeOf(element: XmlElement | undefined, name: string): string {
  return element?.attributes.get(name) ?? '';
}

// ---- disks and media ----

/** True for a drive whose medium can be changed while the VM runs. */
function isRemovable(disk: XmlElement): boolean {
  return ['cdrom', 'floppy'].includes(attributeOf(disk, 'device'));
}

/** False for media, too. */
export function isWritableDisk(device: XmlElement): boolean {
  return device.name === 'disk' && !isRemovable(device) && childOf(device, 'readonly') === undefined;
}

/**
 * Returns the file or device in a removable drive if libvirt would refuse to start the VM without it, although the
 * definition does not ask for that. Such a medium is not needed once the VM has a disk: most are left over from its
 * installation.
 */
export function forgottenMedium(device: XmlElement, devices: readonly XmlElement[]): XmlElement | null {
  const source = childOf(device, 'source');
  const hasDisk = devices.some((other) => other.name === 'disk' && !isRemovable(other));
  const isLocal = source?.attributes.has('file') || source?.attributes.has('dev');
  const isForgotten = device.name === 'disk' && isRemovable(device) && hasDisk && isLocal;
  return isForgotten && !source?.attributes.has('startupPolicy') ? (source ?? null) : null;
}

export function readDisk(disk: XmlElement): Disk {
  const source = childOf(disk, 'source')?.attributes;
  if (source?.has('protocol')) return { file: null, pool: null, network: disk };
  const pool = source?.get('pool') ?? null;
  return { file: (pool === null ? (source?.get('file') ?? source?.get('dev')) : source?.get('volume')) ?? null, pool };
}

function readImage(disk: XmlElement, devices: readonly XmlElement[]): Image {
  const last = backingChainOf(disk).at(-1) ?? disk;
  const format = attributeOf(childOf(last, last === disk ? 'driver' : 'format'), 'type');
  // An empty <backingStore/> ends the chain, whatever the header says.
  const isOpen = format === 'qcow2' && childOf(last, 'backingStore') === undefined;
  return {
    ...readDisk(disk),
    drive: isRemovable(disk) ? attributeOf(childOf(disk, 'target'), 'dev') : null,
    isWritten: isWritableDisk(disk),
    isExclusive: isWritableDisk(disk) && childOf(disk, 'shareable') === undefined,
    isOptional: isOptional(disk, devices),
    openEnd: isOpen ? readDisk(last) : null,
  };
}

function isOptional(disk: XmlElement, devices: readonly XmlElement[]): boolean {
  return (
    attributeOf(childOf(disk, 'source'), 'startupPolicy') === 'optional' || forgottenMedium(disk, devices) !== null
  );
}

function backingChainOf(layer: XmlElement): XmlElement[] {
  const below = childOf(layer, 'backingStore');
  return below === undefined || childOf(below, 'source') === undefined ? [] : [below, ...backingChainOf(below)];
}

function writtenDirectoryOf(device: XmlElement): string[] {
  const directory = device.name === 'filesystem' ? attributeOf(childOf(device, 'source'), 'dir') : '';
  return directory === '' || childOf(device, 'readonly') !== undefined ? [] : [directory.replace(/\/*$/, '/')];
}

// ---- what prevents a live migration (qemuMigrationSrcIsAllowed of libvirt) ----

function whyImmovable(device: XmlElement): string | null {
  const type = attributeOf(device, 'type');
  // QEMU unplugs such a NIC during the migration.
  const isUnplugged = attributeOf(childOf(device, 'teaming'), 'type') === 'transient';
  switch (device.name) {
    case 'hostdev':
      return type === 'usb' || isUnplugged ? null : 'it uses a host device';
    case 'interface':
      return type === 'hostdev' && !isUnplugged ? 'it uses a host NIC' : null;
    case 'shmem':
      return attributeOf(device, 'role') === 'master' ? null : 'it shares memory with its host';
    case 'disk':
      return childOf(device, 'transient') === undefined ? null : 'it has a transient disk';
    default:
      return null;
  }
}

function whyClockIsImmovable(root: XmlElement): string | null {
  const named = (parent: string, name: string) =>
    childOf(root, parent)?.children.find((child) => attributeOf(child, 'name') === name);
  const feature = named('cpu', 'invtsc');
  if (feature === undefined || ['disable', 'forbid'].includes(attributeOf(feature, 'policy'))) return null;
  return attributeOf(named('clock', 'tsc'), 'frequency') === ''
    ? 'its CPU has invtsc without a fixed TSC frequency'
    : null;
}

// ---- what a node must have ----

function secretsOf(element: XmlElement): Secret[] {
  // For an emulated TPM, it is an attribute of <encryption>.
  const uuid = attributeOf(element, element.name === 'secret' ? 'uuid' : 'secret');
  if (uuid !== '') return [{ uuid }];
  const usage = element.name === 'secret' ? attributeOf(element, 'usage') : '';
  return usage === '' ? element.children.flatMap(secretsOf) : [{ type: attributeOf(element, 'type'), usage }];
}

function listenAddressesOf({ name, attributes, children }: XmlElement): string[] {
  if (name === 'graphics')
    return [attributes.get('listen') ?? '', ...children.map((child) => attributeOf(child, 'address'))];
  return children.flatMap((child) => (attributeOf(child, 'mode') === 'bind' ? attributeOf(child, 'host') : []));
}

function romOf(device: XmlElement): Need[] {
  const file = attributeOf(childOf(device, 'rom'), 'file');
  return file === ''
    ? []
    : [{ files: [file], problem: `the ROM file ${file} of one of its devices is missing: copy it` }];
}

function readTuning(root: XmlElement): Tuning {
  const setsOf = (elements: readonly (XmlElement | undefined)[], name: string) =>
    elements.map((element) => attributeOf(element, name)).filter((set) => set !== '');
  const pages = childOf(childOf(root, 'memoryBacking'), 'hugepages')?.children;
  const sizeKiB = (page: XmlElement) => Math.ceil(bytesOf(attributeOf(page, 'size'), attributeOf(page, 'unit')) / 1024);
  return {
    cpuSets: setsOf([childOf(root, 'vcpu'), ...(childOf(root, 'cputune')?.children ?? [])], 'cpuset'),
    numaSets: setsOf(childOf(root, 'numatune')?.children ?? [], 'nodeset'),
    hugePages:
      pages === undefined
        ? null
        : {
            sizesKiB: pages.map(sizeKiB).filter(Number.isFinite),
            isForAllMemory: pages.length === 0 || pages.some(({ attributes }) => !attributes.has('nodeset')),
          },
  };
}

function needsOf(device: XmlElement, vmName: string, devices: readonly XmlElement[]): Need[] {
  const source = childOf(device, 'source');
  const from = (name: string) => attributeOf(source, name);
  const need = (problem: string, ...files: string[]): Need[] => [{ files, problem }];
  const pci = childOf(source, 'address');
  if (pci !== undefined && (device.name !== 'hostdev' || attributeOf(device, 'type') === 'pci')) {
    const address = pciAddress(pci);
    const problem = `its PCI device ${address} is missing: keep the VM off this node with a rule`;
    return address === null ? [] : need(problem, `/sys/bus/pci/devices/${address}`);
  }
  switch (device.name) {
    case 'emulator':
      return need(`its emulator ${device.text} is missing: install QEMU`, device.text.trim());
    case 'disk':
      return needsOfDisk(device, vmName, devices);
    case 'interface':
      return needsOfInterface(attributeOf(device, 'type'), from);
    case 'filesystem':
      if (from('dir') === '') return [];
      return need(`its shared directory ${from('dir')} is missing: mount it`, from('dir'));
    case 'tpm':
      return device.children.flatMap((backend) => {
        const path = attributeOf(childOf(backend, 'device'), 'path');
        if (path !== '') return need(`its TPM ${path} is missing: keep the VM off this node with a rule`, path);
        const programs = ['/usr/bin/swtpm', '/usr/local/bin/swtpm'];
        return attributeOf(backend, 'type') === 'emulator'
          ? need('its TPM cannot be emulated: install the packages swtpm and swtpm-tools', ...programs)
          : [];
      });
    case 'hostdev': {
      const uuid = attributeOf(pci, 'uuid');
      const problem = `the mediated device ${uuid} is missing: create it, or keep the VM off this node with a rule`;
      return attributeOf(device, 'type') === 'mdev' ? need(problem, `/sys/bus/mdev/devices/${uuid}`) : [];
    }
    default:
      return [];
  }
}

/** It does not say to create the disk, because the VM would then start without its data. */
export const restoreDisk = 'mount its storage, or restore the file';

function needsOfDisk(disk: XmlElement, vmName: string, devices: readonly XmlElement[]): Need[] {
  const { file, pool } = readDisk(disk);
  if (isOptional(disk, devices)) return [];
  if (pool !== null) {
    const problem = `the storage pool ${pool} is not active: run 'virsh pool-start ${pool}', or define it first`;
    return [{ files: [`${activePools}/${pool}.xml`], problem }];
  }
  if (file === null) return [];
  if (!isRemovable(disk)) return [{ files: [file], problem: `its disk ${file} is missing: ${restoreDisk}` }];
  const drive = attributeOf(childOf(disk, 'target'), 'dev');
  const remedy = `copy it, or run 'virsh change-media ${vmName} ${drive} --eject --config'`;
  return [{ files: [file], problem: `the medium ${file} in its drive is missing: ${remedy}` }];
}

function needsOfInterface(type: string, from: (name: string) => string): Need[] {
  const nic = (name: string) => `/sys/class/net/${name}`;
  if (type === 'bridge' && from('bridge') !== '') {
    return [{ files: [nic(from('bridge'))], problem: `the network bridge ${from('bridge')} is missing: create it` }];
  }
  if (type === 'direct' && from('dev') !== '') {
    const problem = `the network interface ${from('dev')} is missing: rename the right interface`;
    return [{ files: [nic(from('dev'))], problem }];
  }
  const network = from('network');
  if (type !== 'network' || network === '') return [];
  const problem = `libvirt's network ${network} is not active: run 'virsh net-start ${network}', or define it first`;
  return [{ files: [`${activeNetworks}/${network}.xml`], problem }];
}

/** Returns an address in the kernel's notation, such as 0000:01:00.0; null if it is not a PCI address. */
function pciAddress({ attributes }: XmlElement): string | null {
  const digits = (name: string, length: number) =>
    Number(attributes.get(name) ?? Number.NaN)
      .toString(16)
      .padStart(length, '0');
  if (!['bus', 'slot', 'function'].every((name) => attributes.has(name))) return null;
  const domain = attributes.has('domain') ? digits('domain', 4) : '0000';
  return `${domain}:${digits('bus', 2)}:${digits('slot', 2)}.${digits('function', 1)}`;
}

function usbDevicesOf(device: XmlElement): string[] {
  const source = childOf(device, 'source');
  if (attributeOf(device, 'type') !== 'usb' || attributeOf(source, 'startupPolicy') === 'optional') return [];
  const [vendor, product] = ['vendor', 'product'].map((name) => attributeOf(childOf(source, name), 'id').slice(2));
  return vendor && product ? [`${vendor}:${product}`.toLowerCase()] : [];
}

function keepsLocalState(backend: XmlElement): boolean {
  return attributeOf(backend, 'type') === 'emulator' && childOf(backend, 'source') === undefined;
}

function tpmIdOf(devices: readonly XmlElement[], uuid: string): string | null {
  const backend = devices.flatMap(({ name, children }) => (name === 'tpm' ? children : [])).find(keepsLocalState);
  if (backend === undefined) return null;
  return `${uuid}/${attributeOf(backend, 'version') === '1.2' ? 'tpm1.2/tpm' : 'tpm2/tpm2'}-00.permall`;
}

// ---- firmware and hardware ----

export function isSmallOvmf(loader: string): boolean {
  return /\/OVMF_CODE(\.\w+)?\.fd$/.test(loader);
}

const orLargeOvmf =
  ", or where that has only 4 MB firmware, as in Debian 13, change the VM to OVMF_CODE_4M.fd, see 'Firmware' in holdfast-vm(7)";

function readFirmware(root: XmlElement, vmName: string): { variablesFile: string | null; needs: Need[] } {
  const os = childOf(root, 'os');
  const needs = ['loader', 'kernel', 'initrd'].flatMap((name): Need[] => {
    const file = textOf(os, name);
    // Such a name without a directory belongs to a hypervisor other than QEMU.
    if (!file.startsWith('/')) return [];
    const remedy = name === 'loader' ? `install the package ovmf${isSmallOvmf(file) ? orLargeOvmf : ''}` : 'copy it';
    return [{ files: [file], problem: `its ${name} ${file} is missing: ${remedy}` }];
  });
  const loader = childOf(os, 'loader');
  const isUefi = attributeOf(os, 'firmware') === 'efi' || attributeOf(loader, 'type') === 'pflash';
  if (!isUefi || attributeOf(loader, 'stateless') === 'yes') return { variablesFile: null, needs };
  const nvram = childOf(os, 'nvram');
  const source = childOf(nvram, 'source');
  const named = nvram?.text.trim() || attributeOf(source, 'file');
  // Variables on network storage are shared by all nodes.
  if (named === '' && source !== undefined) return { variablesFile: null, needs };
  const file = named || `${variablesDirectory}/${vmName}_VARS.fd`;
  if (dirname(file) === variablesDirectory) return { variablesFile: file, needs };
  // libvirt creates the file at the VM's first start. If the directory is not mounted, it would create a second one.
  const problem = `the directory ${dirname(file)} with its UEFI variables is missing: mount or create it`;
  return { variablesFile: null, needs: [...needs, { files: [dirname(file)], problem }] };
}

function readHardware(root: XmlElement, devices: readonly XmlElement[], definition: string): Hardware {
  const type = childOf(childOf(root, 'os'), 'type');
  const cpu = childOf(root, 'cpu');
  const isExact = attributeOf(cpu, 'mode') === 'custom' && attributeOf(cpu, 'check') !== 'none';
  const model = textOf(cpu, 'model');
  return {
    type: attributeOf(root, 'type'),
    arch: attributeOf(type, 'arch'),
    machine: attributeOf(type, 'machine'),
    emulator: devices.find(({ name }) => name === 'emulator')?.text.trim() ?? '',
    cpu: cpu && isExact && model !== '' ? { model, xml: definition.slice(cpu.place.from, cpu.place.to) } : null,
  };
}

/** Compares two definitions of a VM. */

import type { VmOutline } from '../../../../core/protocol/messages.js';
import { parseXml, plainText, type XmlElement } from '../../../os/xml.js';
import { childOf, devicesOf, isWritableDisk, readDomain } from '../domain.js';
import { type ClusterDefinition, edited, stateKinds, stateNames } from './definition.js';

const maxClauses = 8;
/** Characters. */
const maxSummary = 1_000;

/** One setting or device, with its XML. */
interface Part {
  readonly xml: string;
  /** The part that is safe to show. Every user can read the decisions, and a definition may contain passwords. */
  readonly value: string | null;
}

/** Summarises the changes in a few clauses. */
export function describeChange(before: ClusterDefinition, after: ClusterDefinition): string {
  const [was, is] = [partsOf(before.xml), partsOf(after.xml)];
  const clauses = [...new Set([...is.keys(), ...was.keys()])].flatMap((name) => {
    const [old, now] = [was.get(name), is.get(name)];
    if (now === undefined) return [`${name} removed`];
    if (old === undefined) return [`${name} added${now.value === null ? '' : ` with ${now.value}`}`];
    if (old.xml === now.xml) return [];
    return [
      old.value === now.value ? `${name} changed` : `${name} from ${old.value ?? 'none'} to ${now.value ?? 'none'}`,
    ];
  });
  for (const kind of stateKinds)
    if (before.state[kind] !== after.state[kind]) clauses.push(`${stateNames[kind]} changed`);
  const rest = clauses.length > maxClauses ? [`${clauses.length - maxClauses} more`] : [];
  return [...clauses.slice(0, maxClauses), ...rest].join(', ').slice(0, maxSummary) || 'reordered';
}

function partsOf(xml: string): Map<string, Part> {
  const root = parseXml(xml);
  const parts = new Map<string, Part>([['hypervisor', { xml: xml.slice(0, root.place.tagTo), value: null }]]);
  for (const element of [...root.children.filter(({ name }) => name !== 'devices'), ...devicesOf(root)]) {
    const name = labelOf(element);
    // Devices without a name of their own count as one part.
    const joined = (parts.get(name)?.xml ?? '') + xml.slice(element.place.from, element.place.to);
    parts.set(name, { xml: joined, value: shownValue(element, xml) });
  }
  return parts;
}

export function labelOf(element: XmlElement): string {
  const id = element.name === 'disk' ? targetOf(element) : childOf(element, 'mac')?.attributes.get('address');
  return id === undefined ? element.name : `${element.name} ${id}`;
}

function shownValue(element: XmlElement, xml: string): string | null {
  switch (element.name) {
    case 'memory':
      return `${readDomain(xml).memoryMiB} MiB`;
    case 'name':
    case 'uuid':
    case 'vcpu':
      return plainText(element);
    case 'disk':
    case 'interface':
      return sourceOf(element);
    default:
      return null;
  }
}

function targetOf(disk: XmlElement): string | undefined {
  return childOf(disk, 'target')?.attributes.get('dev');
}

export function sourceOf(device: XmlElement): string | null {
  const attributes = childOf(device, 'source')?.attributes;
  const named = ['file', 'dev', 'pool', 'volume', 'name', 'network', 'bridge'].flatMap(
    (name) => attributes?.get(name) ?? [],
  );
  return named.join('/') || null;
}

/** Names a writable disk that both definitions have, with different sources; null if there is none. */
export function replacedDisk(before: string, after: string): string | null {
  const disksOf = (xml: string): XmlElement[] => devicesOf(parseXml(xml)).filter(isWritableDisk);
  const now = disksOf(after);
  const replaced = disksOf(before).find((disk) =>
    now.some((each) => targetOf(each) === targetOf(disk) && sourceOf(each) !== sourceOf(disk)),
  );
  return replaced === undefined ? null : `source of ${labelOf(replaced)}`;
}

/** libvirt adds these to a definition that lacks them. */
const impliedDevices = /^(emulator|controller|input|memballoon|serial|console|audio|video|watchdog|panic)$/;

/** True if `before` was written by hand, and `after` is what libvirt makes of it. A live migration brings that to light. */
export function isCompletion(before: string, after: string): boolean {
  const essence = (xml: string): string => {
    const { cpus, memoryMiB } = readDomain(xml);
    const devices = devicesOf(parseXml(xml)).filter(({ name }) => !impliedDevices.test(name));
    return JSON.stringify([cpus, memoryMiB, devices.map((each) => `${each.name} ${sourceOf(each)}`).sort()]);
  };
  const isComplete = (xml: string): boolean => devicesOf(parseXml(xml)).some(({ name }) => name === 'emulator');
  return !isComplete(before) && isComplete(after) && essence(before) === essence(after);
}

/** Returns the identity of a VM, and each of its writable disks as `vda on SOURCE`. */
export function outlineOf(xml: string): Omit<VmOutline, 'sid'> {
  const disks = devicesOf(parseXml(xml)).filter(isWritableDisk);
  return { uuid: readDomain(xml).uuid, disks: disks.map((disk) => `${targetOf(disk)} on ${sourceOf(disk)}`) };
}

/**
 * Returns the definition with the disks to which the running VM writes. A transient VM has no definition in which
 * libvirt could record a snapshot or a block copy. The rest of its live XML is not an edit: it lacks changes that wait
 * for the next start, and names this node's CPU.
 */
export function withLiveDisks(xml: string, live: string): string {
  const liveDisks = devicesOf(parseXml(live)).filter(isWritableDisk);
  const edits = devicesOf(parseXml(xml))
    .filter(isWritableDisk)
    .flatMap((disk) => {
      const now = liveDisks.find((each) => targetOf(each) === targetOf(disk));
      if (now === undefined || sourceOf(now) === sourceOf(disk)) return [];
      return [{ from: disk.place.from, to: disk.place.to, by: live.slice(now.place.from, now.place.to) }];
    });
  return edited(xml, edits);
}

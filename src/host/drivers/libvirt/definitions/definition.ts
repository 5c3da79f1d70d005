import { limits } from '../../../../core/state/cluster-state.js';
import type { ResourceDefinition } from '../../../../ports/resource-driver.js';
import { parseXml, type XmlElement } from '../../../os/xml.js';
import { childOf, type Domain, devicesOf, forgottenMedium } from '../domain.js';

/**
 * A VM's definition as the cluster stores it: libvirt's XML, plus an extra element with the UEFI variables, which
 * libvirt keeps in a separate file. libvirt preserves elements that it does not know.
 */
export interface ClusterDefinition {
  readonly xml: string;
  /** Null if the VM has none, or too many. */
  readonly variables: string | null;
}

/** A managed VM, as of one state of the log. */
export interface Vm {
  readonly resource: ResourceDefinition;
  readonly domain: Domain;
  readonly cluster: ClusterDefinition;
}

/** libvirt distinguishes third-party elements by their namespace URI. */
const namespace = 'urn:holdfast:uefi';
const element = 'holdfast:variables';
/**
 * Characters. A new VM needs 200, or 8 000 with Secure Boot. The total size of a cluster's definitions is limited too.
 */
const mostVariables = 40_960;

/** A span of text and its replacement. */
interface Edit {
  readonly from: number;
  readonly to: number;
  readonly by: string;
}

/**
 * Splits a definition from the cluster or from libvirt.
 *
 * The resulting XML has no indentation, which is a quarter of what libvirt writes. It also marks leftover media as
 * optional, so that the VM starts without them: an installation ISO often exists on one node only.
 */
export function splitDefinition(definition: string): ClusterDefinition {
  const text = unindented(definition);
  const root = parseXml(text);
  const edits: Edit[] = [];
  const metadata = childOf(root, 'metadata');
  const own = childOf(metadata, element);
  if (metadata !== undefined && own !== undefined) {
    edits.push({ ...(metadata.children.length === 1 ? metadata : own).place, by: '' });
  }
  const devices = devicesOf(root);
  for (const device of devices) {
    const source = forgottenMedium(device, devices);
    if (source === null) continue;
    const end = source.place.tagTo - (text[source.place.tagTo - 2] === '/' ? 2 : 1);
    edits.push({ from: end, to: end, by: " startupPolicy='optional'" });
  }
  return { xml: edited(text, edits), variables: own?.text.trim() || null };
}

export function unindented(xml: string): string {
  return xml.replace(/(<!\[CDATA\[.*?\]\]>)|>\s+(?=<)/gs, (_, data?: string) => data ?? '>').trim();
}

/** Indents XML as libvirt would print it. */
export function indented(xml: string): string {
  const linesOf = ({ name, place, children }: XmlElement): string[] => {
    const inner = children.map((child) => xml.slice(child.place.from, child.place.to)).join('');
    const tag = xml.slice(place.from, place.tagTo);
    const whole = xml.slice(place.from, place.to);
    // Text and comments stay where they are.
    if (children.length === 0 || whole !== `${tag}${inner}</${name}>`) return [whole];
    return [tag, ...children.flatMap(linesOf).map((line) => `  ${line}`), `</${name}>`];
  };
  return linesOf(parseXml(xml)).join('\n');
}

/** Assembles a definition. Omits the variables if they do not fit. */
export function joinDefinition({ xml, variables }: ClusterDefinition): string {
  if (variables === null || variables.length > mostVariables) return xml;
  const own = `<${element} xmlns:holdfast='${namespace}'>${variables}</${element}>`;
  const root = parseXml(xml);
  const metadata = childOf(root, 'metadata');
  const isOpen = metadata !== undefined && metadata.place.tagTo < metadata.place.to;
  const at = isOpen ? metadata.place.tagTo : root.place.tagTo;
  const joined = edited(xml, [{ from: at, to: at, by: isOpen ? own : `<metadata>${own}</metadata>` }]);
  return joined.length <= limits.definition ? joined : xml;
}

export function edited(text: string, edits: readonly Edit[]): string {
  let result = '';
  let at = 0;
  for (const { from, to, by } of [...edits].sort((a, b) => a.from - b.from)) {
    result += text.slice(at, from) + by;
    at = to;
  }
  return result + text.slice(at);
}

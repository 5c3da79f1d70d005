import { limits } from '../../../../core/state/cluster-state.js';
import { parseXml, type XmlElement } from '../../../os/xml.js';
import { childOf, devicesOf, forgottenMedium } from '../domain.js';

/**
 * The definition of a virtual machine as the cluster keeps it: the XML of libvirt, and in an element of its own what libvirt
 * keeps in a file beside it, the variables of the UEFI firmware. libvirt stores elements that it does not know as well.
 */
export interface ClusterDefinition {
  readonly xml: string;
  /** Null if the machine has none, or too many. */
  readonly variables: string | null;
}

/** libvirt tells the elements of others apart by the URI of their namespace. */
const namespace = 'urn:holdfast:uefi';
const element = 'holdfast:variables';
/**
 * Characters. Those of a new machine take 200, with Secure Boot 8 000. All definitions of a cluster together are limited,
 * too.
 */
const mostVariables = 40_960;

/** A part of a text, and what takes its place. */
interface Edit {
  readonly from: number;
  readonly to: number;
  readonly by: string;
}

/**
 * Takes apart a definition of the cluster or of libvirt.
 *
 * The XML has no indentation, which is a quarter of what libvirt writes. And it tells libvirt to start the machine without
 * a medium that nobody needs any more, if that is missing: an installation disc often lies on one node only.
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

/** Returns XML without indentation as libvirt would print it. */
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

/** Puts a definition together. Leaves out variables for which there is no room. */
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

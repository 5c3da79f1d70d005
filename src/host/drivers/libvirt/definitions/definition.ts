import { HoldfastError } from '../../../../core/errors.js';
import { limits } from '../../../../core/state/cluster-state.js';
import type { Custody, ResourceDefinition } from '../../../../ports/resource-driver.js';
import { parseXml, type XmlElement } from '../../../os/xml.js';
import { childOf, type Domain, devicesOf, forgottenMedium, isSmallOvmf, readDomain } from '../domain.js';

/** The kinds of state that a definition holds (state/table.ts), with what operators call them. */
export const stateNames = {
  variables: 'UEFI variables',
  seed: 'cloud-init seed',
  running: 'running configuration',
  snapshots: 'snapshots',
  checkpoints: 'backup checkpoints',
} as const;
export type StateKind = keyof typeof stateNames;
export const stateKinds = Object.keys(stateNames) as StateKind[];
/** See state/encoding.ts. A kind is absent if the VM has nothing of it. */
export type StoredState = { readonly [Kind in StateKind]?: string };

/** A VM's definition as the cluster stores it: libvirt's XML, plus an element for each kind of state. */
export interface ClusterDefinition {
  readonly xml: string;
  readonly state: StoredState;
}

/** A managed VM, as of one state of the log. */
export interface Vm {
  readonly resource: ResourceDefinition;
  readonly domain: Domain;
  readonly cluster: ClusterDefinition;
}

/** libvirt keeps one third-party element for each namespace URI. */
function namespaceOf(kind: StateKind): string {
  return `urn:holdfast:${kind === 'variables' ? 'uefi' : kind}`;
}

/**
 * Characters. A new VM needs 200, or 8 000 with Secure Boot. The total size of a cluster's definitions is limited too.
 */
export const mostVariables = 40_960;

/** A span of text and its replacement. */
export interface Edit {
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
  const own = stateKinds.flatMap((kind) => {
    const element = childOf(metadata, `holdfast:${kind}`);
    return element === undefined ? [] : { kind, ...element };
  });
  const isAllOwn = metadata !== undefined && own.length > 0 && own.length === metadata.children.length;
  for (const { place } of isAllOwn ? [metadata] : own) edits.push({ ...place, by: '' });
  const devices = devicesOf(root);
  for (const device of devices) {
    const source = forgottenMedium(device, devices);
    if (source === null) continue;
    const end = source.place.tagTo - (text[source.place.tagTo - 2] === '/' ? 2 : 1);
    edits.push({ from: end, to: end, by: " startupPolicy='optional'" });
  }
  const state = own.flatMap(({ kind, text }) => (text.trim() === '' ? [] : [[kind, text.trim()] as const]));
  return { xml: edited(text, edits), state: Object.fromEntries(state) };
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

/** Assembles a definition. Omits the UEFI variables if they do not fit; state/vm-state.ts leaves room for the rest. */
export function joinDefinition({ xml, state }: ClusterDefinition): string {
  const own = stateKinds
    .filter((kind) => state[kind] !== undefined)
    .map((kind) => `<holdfast:${kind} xmlns:holdfast='${namespaceOf(kind)}'>${state[kind]}</holdfast:${kind}>`)
    .join('');
  if (own === '') return xml;
  const root = parseXml(xml);
  const metadata = childOf(root, 'metadata');
  const isOpen = metadata !== undefined && metadata.place.tagTo < metadata.place.to;
  const at = isOpen ? metadata.place.tagTo : root.place.tagTo;
  const joined = edited(xml, [{ from: at, to: at, by: isOpen ? own : `<metadata>${own}</metadata>` }]);
  const { variables, ...others } = state;
  const fits = variables === undefined || (variables.length <= mostVariables && joined.length <= limits.definition);
  return fits ? joined : joinDefinition({ xml, state: others });
}

/** Returns a definition that an operator gives to the cluster. @throws HF_ARGUMENT if it does not fit */
export function fitting(definition: string): string {
  if (definition.length <= limits.definition) return definition;
  const remedy = 'shorten its description or metadata, or merge snapshots';
  throw new HoldfastError('HF_ARGUMENT', `the VM definition is longer than ${limits.definition} characters: ${remedy}`);
}

export function parseVm(resource: ResourceDefinition): Vm {
  return { resource, domain: readDomain(resource.definition), cluster: splitDefinition(resource.definition) };
}

/** Returns the VM after an edit of its XML. */
export function withXml<Own extends Pick<Vm, 'domain' | 'cluster'>>(vm: Own, xml: string): Own {
  if (xml === vm.cluster.xml) return vm;
  const domain = readDomain(xml);
  // A re-created VM inherits nothing, and firmware of another size cannot read the old variables.
  const { variables: _, ...others } = vm.cluster.state;
  const kept = isSmallOvmf(vm.domain.loader) && /_4M/.test(domain.loader) ? others : vm.cluster.state;
  return { ...vm, domain, cluster: { xml, state: domain.uuid === vm.domain.uuid ? kept : {} } };
}

export function custodyOf({ custody }: ResourceDefinition): Custody {
  return custody ?? { role: 'owner', index: 0, ranElsewhereIndex: 0, lateEdit: 'discard' };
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

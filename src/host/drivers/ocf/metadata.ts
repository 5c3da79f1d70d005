/** Reads the meta-data of an OCF resource agent: its parameters, and the times that it recommends for its actions. */

import { parseAgentXml, plainText, type XmlElement, XmlError } from '../../os/xml.js';

/** The parts of an agent's meta-data that Holdfast uses. */
export interface AgentMetaData {
  /** A few words about the agent; empty if it has none. */
  readonly summary: string;
  /** The long description, in one line. */
  readonly description: string;
  readonly parameters: ReadonlyMap<string, AgentParameter>;
  readonly actions: readonly AgentAction[];
}

export interface AgentParameter {
  /** A few words; empty if there are none. */
  readonly summary: string;
  /** The long description, in one line. */
  readonly description: string;
  readonly required: boolean;
  /** Its value identifies what the resource runs. Absent if not. */
  readonly isUnique?: true;
  /** `string`, `integer`, `boolean`, or any other text. */
  readonly type: string;
  readonly default: string | undefined;
}

export interface AgentAction {
  readonly name: string;
  /** Recommended timeout, milliseconds, 1 000 to 3 600 000; undefined if there is none. */
  readonly timeoutMs: number | undefined;
  /** It states a timeout that is not understood. Absent if not. */
  readonly hasUnknownTimeout?: true;
  /** Recommended time between two monitors, milliseconds, 1 000 to 3 600 000; undefined if there is none or it is 0. */
  readonly intervalMs: number | undefined;
  /** Thoroughness of a monitor; 0 for the basic one. */
  readonly depth: number;
  /** Role of the resource for which the entry is meant; undefined for any. */
  readonly role: string | undefined;
}

export const maxMetaDataBytes = 256 * 1024;
const minTimeMs = 1000;
const maxTimeMs = 3_600_000;

/** @throws XmlError */
export function parseMetaData(source: string): AgentMetaData {
  const root = parseAgentXml(source);
  if (root.name !== 'resource-agent') throw new XmlError(`the root element is <${root.name}>, not <resource-agent>`);
  const parameters = new Map<string, AgentParameter>();
  for (const element of grandchildren(root, 'parameters', 'parameter')) {
    parameters.set(attribute(element, 'name'), parseParameter(element));
  }
  const actions = grandchildren(root, 'actions', 'action').map(parseAction);
  return { summary: summaryOf(root), description: textOf(root, 'longdesc'), parameters, actions };
}

const maxSummaryLength = 200;

function summaryOf(element: XmlElement): string {
  return textOf(element, 'shortdesc').slice(0, maxSummaryLength);
}

function textOf(element: XmlElement, name: string): string {
  const found = element.children.find((child) => child.name === name);
  return found === undefined ? '' : plainText(found);
}

/**
 * Returns the entry for an action that applies to a resource without roles. An agent may have several: the given depth
 * is preferred, then depth 0, and any role or the role `Started` to other roles.
 */
export function findAction(metaData: AgentMetaData, name: string, depth = 0): AgentAction | undefined {
  const rank = (action: AgentAction) =>
    (action.depth === depth ? 0 : action.depth === 0 ? 2 : 4) +
    (action.role === undefined || action.role === 'Started' ? 0 : 1);
  return metaData.actions.filter((action) => action.name === name).sort((a, b) => rank(a) - rank(b))[0];
}

/**
 * Parses a time such as `20s`, `500ms` or `20` (seconds), limited to 1 s to 1 h; undefined if it is 0 or not a time.
 */
export function parseTimeMs(text: string | undefined): number | undefined {
  const [, digits = '', unit = ''] = /^\s*(\d{1,9}) *([a-z]*)\s*$/i.exec(text ?? '') ?? [];
  const unitMs = unitsMs.get(unit.toLowerCase());
  if (digits === '' || unitMs === undefined || Number(digits) === 0) return undefined;
  return Math.min(maxTimeMs, Math.max(minTimeMs, Number(digits) * unitMs));
}

/** Pacemaker's units. */
const unitsMs: ReadonlyMap<string, number> = new Map([
  ['', 1000],
  ['s', 1000],
  ['sec', 1000],
  ['ms', 1],
  ['msec', 1],
  ['m', 60_000],
  ['min', 60_000],
  ['h', 3_600_000],
  ['hr', 3_600_000],
]);

function grandchildren(root: XmlElement, group: string, name: string): XmlElement[] {
  return root.children
    .filter((child) => child.name === group)
    .flatMap((child) => child.children.filter((element) => element.name === name));
}

function attribute(element: XmlElement, name: string): string {
  const value = element.attributes.get(name);
  if (value === undefined || value === '') throw new XmlError(`<${element.name}> has no attribute ${name}`);
  return value;
}

function parseParameter(element: XmlElement): AgentParameter {
  const content = element.children.find((child) => child.name === 'content')?.attributes;
  const isSet = (name: string): boolean => ['1', 'true', 'yes'].includes(element.attributes.get(name) ?? '0');
  return {
    summary: summaryOf(element),
    description: textOf(element, 'longdesc'),
    required: isSet('required'),
    ...((isSet('unique') || element.attributes.has('unique-group')) && { isUnique: true }),
    type: content?.get('type') ?? 'string',
    default: content?.get('default'),
  };
}

function parseAction(element: XmlElement): AgentAction {
  const timeout = element.attributes.get('timeout') ?? '';
  const timeoutMs = parseTimeMs(timeout);
  return {
    name: attribute(element, 'name'),
    timeoutMs,
    ...(timeoutMs === undefined && /[1-9]/.test(timeout) && { hasUnknownTimeout: true }),
    intervalMs: parseTimeMs(element.attributes.get('interval')),
    depth: Number(element.attributes.get('depth') ?? 0) || 0,
    role: element.attributes.get('role'),
  };
}

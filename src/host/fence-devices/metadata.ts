/** Reads the metadata of a fence agent: the parameters that it knows. */

import { parseAgentXml, type XmlElement, XmlError } from '../os/xml.js';

export interface AgentParameter {
  /** `string`, `integer`, `boolean`, `second`, `select`, or any other text. */
  readonly type: string;
  /** The values that a parameter of the type `select` may have. */
  readonly choices: readonly string[];
  readonly default: string | undefined;
  readonly isRequired: boolean;
}

export interface AgentMetaData {
  readonly parameters: ReadonlyMap<string, AgentParameter>;
  /** The new names of parameters that are also known by an old one, such as `ip` for `ipaddr`. */
  readonly newNames: ReadonlyMap<string, string>;
}

/** @throws XmlError */
export function parseMetaData(source: string): AgentMetaData {
  const root = parseAgentXml(source);
  if (root.name !== 'resource-agent') throw new XmlError(`the root element is <${root.name}>, not <resource-agent>`);
  const elements = root.children.filter(({ name }) => name === 'parameters').flatMap(({ children }) => children);
  const newNames = new Map<string, string>();
  for (const { attributes } of elements) {
    const oldName = attributes.get('obsoletes');
    if (oldName !== undefined) newNames.set(oldName, attributes.get('name') ?? '');
  }
  const parameters = elements
    .map((element) => [element.attributes.get('name') ?? '', parseParameter(element)] as const)
    .filter(([name]) => !newNames.has(name));
  return { parameters: new Map(parameters), newNames };
}

function parseParameter({ attributes, children }: XmlElement): AgentParameter {
  const content = children.find(({ name }) => name === 'content');
  return {
    type: content?.attributes.get('type') ?? 'string',
    choices: content?.children.map((option) => option.attributes.get('value') ?? '') ?? [],
    default: content?.attributes.get('default'),
    isRequired: attributes.get('required') === '1',
  };
}

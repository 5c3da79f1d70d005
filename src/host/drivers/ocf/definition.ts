/** Checks the definition of an OCF resource: first by itself, then against the meta-data of its agent. */

import { HoldfastError } from '../../../core/errors.js';
import { nearestName } from '../../../core/names.js';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import type { AgentMetaData, AgentParameter } from './metadata.js';

/** The parts of a name such as `ocf:heartbeat:IPaddr2`. Each is safe to use in a path. */
export interface AgentName {
  readonly full: string;
  readonly provider: string;
  readonly agent: string;
}

const sidRule = /^ocf:[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;
/** Excludes slashes and leading dots, so that no name can escape its directory. */
export const componentRule = /^[A-Za-z0-9_][A-Za-z0-9_.-]{0,63}$/;
/** Parameters are environment variables, and agents are mostly shell scripts: only these names work there. */
const parameterRule = /^[A-Za-z_][A-Za-z0-9_]{0,63}$/;
const maxParameters = 256;
const maxValueBytes = 4096;

/** Checks everything that can be checked without the agent. @throws HF_ARGUMENT */
export function checkDefinition(definition: ResourceDefinition): AgentName {
  if (!sidRule.test(definition.sid)) {
    throw malformed(
      `${quote(definition.sid)} is not the name of an OCF resource: write ocf: and 1 to 64 letters, digits, ` +
        `'_', '.' or '-', for example ocf:web`,
    );
  }
  const name = parseAgentName(definition.agent);
  const parameters = Object.entries(definition.parameters);
  if (parameters.length > maxParameters) {
    throw malformed(`${definition.sid} has ${parameters.length} parameters; the limit is ${maxParameters}`);
  }
  for (const [parameter, value] of parameters) {
    if (!parameterRule.test(parameter)) {
      throw malformed(`${quote(parameter)} is not a valid parameter name: use up to 64 letters, digits and '_'`);
    }
    if (value.includes('\0')) throw malformed(`the value of ${parameter} contains a NUL character: remove it`);
    const bytes = Buffer.byteLength(value);
    if (bytes > maxValueBytes) {
      throw malformed(`the value of ${parameter} has ${bytes} bytes; the limit is ${maxValueBytes}`);
    }
  }
  return name;
}

/** @throws HF_ARGUMENT */
export function parseAgentName(full: string): AgentName {
  const [standard, provider = '', agent = '', ...rest] = full.split(':');
  if (standard === 'ocf' && rest.length === 0 && componentRule.test(provider) && componentRule.test(agent)) {
    return { full, provider, agent };
  }
  const hint = standard === 'ocf' && agent === '' && componentRule.test(provider) ? `ocf:heartbeat:${provider}` : '';
  throw malformed(
    `${quote(full)} is not the name of an OCF agent: write ocf:PROVIDER:AGENT, for example ${hint || 'ocf:heartbeat:IPaddr2'}`,
  );
}

/** Checks the parameters against the agent's meta-data. @throws HF_AGENT */
export function checkParameters(definition: ResourceDefinition, metaData: AgentMetaData): void {
  const given = definition.parameters;
  const known = metaData.parameters;
  for (const [name, value] of Object.entries(given)) {
    const parameter = known.get(name);
    if (parameter === undefined) throw refused(definition, describeUnknown(name, [...known.keys()]));
    checkType(definition, name, value, parameter);
  }
  for (const [name, parameter] of known) {
    if (parameter.required && !Object.hasOwn(given, name)) {
      throw refused(definition, `needs the parameter ${name}: give ${name}=VALUE`);
    }
  }
}

function describeUnknown(name: string, known: readonly string[]): string {
  const near = nearestName(name, known);
  const remedy = near === undefined ? `its parameters are ${known.join(', ') || 'none'}` : `did you mean ${near}?`;
  return `has no parameter ${name}: ${remedy}`;
}

interface ContentType {
  readonly pattern: RegExp;
  readonly rule: string;
}

/**
 * The values that ocf_is_true and ocf_is_decimal accept, which most agents use. They silently treat any other value,
 * such as `Yes`, as false.
 */
const contentTypes: ReadonlyMap<string, ContentType> = new Map([
  ['integer', { pattern: /^[+-]?\d{1,19}$/, rule: 'an integer' }],
  [
    'boolean',
    {
      pattern: /^(?:yes|true|1|YES|TRUE|True|ja|on|ON|no|false|0|NO|FALSE|False|nein|off|OFF)$/,
      rule: 'true or false (also yes, no, on, off, 1, 0)',
    },
  ],
]);

function checkType(definition: ResourceDefinition, name: string, value: string, parameter: AgentParameter): void {
  const type = contentTypes.get(parameter.type);
  if (type === undefined || value === '' || type.pattern.test(value) || isMistyped(parameter, type)) return;
  const others = documentedValues(parameter).filter((word) => !type.pattern.test(word));
  if (others.includes(value)) return;
  const rule = [type.rule, ...others.map(quote)].join(' or ');
  throw refused(definition, `requires ${rule} for ${name}, not ${quote(value)}`);
}

/**
 * Some agents declare the wrong type, such as `boolean` for a path. The agent's own default gives that away. Without a
 * default, so does a summary such as "Optional device name", unless it describes a flag, such as "Use the host name".
 */
function isMistyped({ default: preset = '', summary, description }: AgentParameter, type: ContentType): boolean {
  if (preset !== '') return !type.pattern.test(preset);
  return (
    /\b(?:name|list|path)\.?$/i.test(summary) && /^(?:an?|the)(?: \w+)? (?:name|list|path|section)\b/i.test(description)
  );
}

const quotedWord = /["'`]([\w.%+-]{1,32})["'`]/g;

/**
 * Returns the words that the description offers as values: `"safe" : …`, `set to "auto"`, `false or "auto"`. Other
 * quoted words name commands or parameters, and an agent would silently treat them as false.
 */
function documentedValues({ description }: AgentParameter): string[] {
  const values = [...description.matchAll(quotedWord)].filter(({ 0: quoted, index }) => {
    const before = description.slice(Math.max(0, index - 40), index);
    const after = description.slice(index + quoted.length, index + quoted.length + 3);
    return (
      /^(?: ?[:=]| - )/.test(after) ||
      /\b(?:set (?:\w+ ){0,2}to|specify|values? (?:is |are )?:?) ?$/i.test(before) ||
      /\b(?:true|false|yes|no|number|integer)["'`]?(?:,|,? or) $/i.test(before)
    );
  });
  return [...new Set(values.map(([, word = '']) => word))];
}

function malformed(sentence: string): HoldfastError {
  return new HoldfastError('HF_ARGUMENT', sentence);
}

function refused(definition: ResourceDefinition, sentence: string): HoldfastError {
  return new HoldfastError('HF_AGENT', `${definition.sid}: ${definition.agent} ${sentence}`);
}

/** Makes text safe for a message on a terminal: short and without control characters. */
function quote(text: string): string {
  const clean = text.replace(/\p{C}/gu, '?');
  return `'${clean.length <= 80 ? clean : `${clean.slice(0, 77)}...`}'`;
}

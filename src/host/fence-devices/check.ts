/** Checks the parameters of a fence device against its agent's metadata, before any power action. */

import { isIP } from 'node:net';
import { HoldfastError } from '../../core/errors.js';
import { nearestName, parameterNamePattern } from '../../core/names.js';
import { isOn, type Parameters } from './agents.js';
import { knownOf, reserved } from './input.js';
import type { FenceAgent } from './installed-agents.js';
import type { AgentParameter } from './metadata.js';

/**
 * Returns warnings about settings that work, but poorly.
 * @throws HF_ARGUMENT for what no fence device may have, HF_AGENT for what this agent does not accept
 */
export function checkParameters(agent: FenceAgent, given: Parameters): readonly string[] {
  checkValues(agent, given);
  for (const [name, value] of Object.entries(given)) checkParameter(agent, name, value);
  for (const [oldName, name] of agent.metaData.newNames) {
    if (Object.hasOwn(given, oldName) && Object.hasOwn(given, name)) {
      throw malformed(`${oldName} is the old name of ${name}, so only one of them can be set: omit ${oldName}`);
    }
  }
  const parameters = knownOf(given, agent.metaData);
  for (const name of neededBy(agent)) {
    const isGiven = parameters[name] !== undefined || (name === 'password' && 'password_script' in parameters);
    if (!isGiven) throw refused(agent, `needs the parameter ${name}: give ${name}=VALUE`);
  }
  if (agent.kind.protocol === 'ipmi') checkIpmiPassword(agent, parameters);
  const { ip = '', power_timeout: timeout } = parameters;
  return [
    hostNameWarning(ip),
    agent.kind.warningAbout(parameters),
    timeout === undefined ? null : timeoutWarning,
  ].filter((each) => each !== null);
}

export function hostNameWarning(ip: string): string | null {
  return isAddress(ip) ? null : `${ip} is a host name, which cannot be resolved while DNS is down: use the IP address`;
}

const timeoutWarning = 'power_timeout can only shorten the time that Holdfast waits for the device: omit it';

function checkIpmiPassword({ metaData }: FenceAgent, { password = '', lanplus }: Parameters): void {
  const isVersion2 = isOn(lanplus ?? metaData.parameters.get('lanplus')?.default ?? '');
  const [maxBytes, protocol] = isVersion2 ? [20, 'IPMI'] : [16, 'IPMI 1.5 (lanplus=0)'];
  if (Buffer.byteLength(password) <= maxBytes) return;
  throw malformed(
    `password is longer than ${maxBytes} bytes, which ${protocol} does not allow: give the BMC a shorter one`,
  );
}

/** Rejects values that could make an agent take the wrong action, or report a false state. @throws HF_ARGUMENT */
export function checkValues({ kind, metaData }: FenceAgent, given: Parameters): void {
  for (const [name, value] of Object.entries(given)) {
    if (!parameterNamePattern.test(name)) {
      throw malformed("a parameter name is invalid: use letters, digits, '_' and '-'");
    }
    // A line break would inject another parameter, or even another action.
    if (/\p{Cc}/u.test(value)) throw malformed(`${name} contains a control character, such as a line break: remove it`);
    const newName = metaData.newNames.get(name) ?? name;
    const broken = kind.rules.find(([ruled, pattern]) => ruled === newName && !pattern.test(value));
    if (broken !== undefined) throw malformed(`${name} ${broken[2]}`);
  }
}

function checkParameter(agent: FenceAgent, given: string, value: string): void {
  const { metaData, kind } = agent;
  const name = metaData.newNames.get(given) ?? given;
  const why = reserved.get(name);
  if (why !== undefined) throw malformed(`${given} cannot be set, because ${why}: omit it`);
  const unfit = kind.unfit.get(name);
  if (unfit !== undefined) throw malformed(`${given} cannot be set, because ${unfit}`);
  if (given.startsWith('pcmk_')) throw malformed(`${given} is a Pacemaker setting: omit it`);
  const parameter = metaData.parameters.get(name);
  if (parameter === undefined) throw refused(agent, describeUnknown(agent, given));
  checkType(agent, given, value, parameter);
  if (name === 'ip' && !isAddress(value) && !/^[a-z\d][a-z\d.-]*$/i.test(value)) {
    throw malformed(`${given} must be only the address of the device, such as 192.0.2.33`);
  }
}

function isAddress(text: string): boolean {
  return isIP(text.replace(/^\[(.*)\]$/, '$1')) !== 0;
}

function describeUnknown({ metaData, kind }: FenceAgent, name: string): string {
  const known = [...metaData.parameters.keys()].filter((each) => !reserved.has(each) && !kind.unfit.has(each));
  const near = nearestName(name, known);
  return `has no parameter ${name}: ${near === undefined ? `it has ${known.join(', ')}` : `did you mean ${near}?`}`;
}

const types: ReadonlyMap<string, readonly [RegExp, string]> = new Map([
  ['boolean', [/^(?:[01]|yes|no|on|off|true|false)$/i, '1 or 0']],
  ['integer', [/^\d{1,9}$/, 'a whole number']],
  ['second', [/^\d{1,9}$/, 'a number of seconds']],
]);

function checkType(agent: FenceAgent, name: string, value: string, { type, choices }: AgentParameter): void {
  const [pattern, rule] = types.get(type) ?? [];
  if (pattern?.test(value) === false) throw refused(agent, `does not accept the value of ${name}: give ${rule}`);
  const isChoice = choices.some((choice) => choice.toLowerCase() === value.toLowerCase());
  if (type === 'select' && !isChoice) {
    throw refused(agent, `does not accept the value of ${name}: give ${choices.join(' or ')}`);
  }
}

function neededBy({ kind, metaData }: FenceAgent): Set<string> {
  const required = [...metaData.parameters].filter(([name, { isRequired }]) => isRequired && !reserved.has(name));
  return new Set([...kind.needs, ...required.map(([name]) => name)]);
}

function malformed(sentence: string): HoldfastError {
  return new HoldfastError('HF_ARGUMENT', sentence);
}

function refused({ name }: FenceAgent, sentence: string): HoldfastError {
  return new HoldfastError('HF_AGENT', `${name} ${sentence}`);
}

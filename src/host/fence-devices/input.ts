/** Returns the standard input of a fence agent: the action, and the parameters of the device. */

import { isIPv6 } from 'node:net';
import type { PowerAction } from '../../ports/fence-devices.js';
import { type AgentKind, isOn, type Parameters } from './agents.js';
import type { FenceAgent } from './installed-agents.js';
import type { AgentMetaData, AgentParameter } from './metadata.js';
import type { Invocation } from './wrappers.js';

const isTheirs = 'Holdfast decides what is logged to the journal';
/**
 * Parameters that only Holdfast may set, if at all, with the reason as a clause. Some of them would make an agent
 * report a power-off that did not happen.
 */
export const reserved: ReadonlyMap<string, string> = new Map([
  ['action', 'Holdfast chooses the action'],
  ['method', 'with any value but the default, the agent does not verify that the power is off'],
  ['missing_as_off', 'a nonexistent outlet would count as off'],
  ['help', 'the agent would do nothing, and report success'],
  ['version', 'the agent would do nothing, and report success'],
  ['plug_separator', 'each outlet is a separate fence device'],
  ['delay', 'only a quorate partition powers nodes off, so there is no fence race to avoid'],
  ['power_wait', 'Holdfast waits until the power is off, and no longer'],
  ['stonith_status_sleep', 'Holdfast waits until the power is off, and no longer'],
  ['disable_timeout', 'Holdfast limits the time of each action'],
  ['verbose', isTheirs],
  ['verbose_level', isTheirs],
  ['quiet', isTheirs],
  ['debug_file', isTheirs],
  ['use_sudo', 'Holdfast does not need sudo'],
  ['sudo_path', 'Holdfast does not need sudo'],
  ['hexadecimal_kg', 'ipmitool accepts this key only as an argument, which every user of the node can read'],
]);

/** Returns the parameters by their new names, without those that the agent would ignore. */
export function knownOf(parameters: Parameters, { parameters: known, newNames }: AgentMetaData): Parameters {
  const renamed = Object.entries(parameters).map(([name, value]) => [newNames.get(name) ?? name, value] as const);
  return Object.fromEntries(renamed.filter(([name]) => known.has(name)));
}

export interface AgentCall {
  readonly action: PowerAction;
  /** Makes the agent log why it fails, also to the journal. */
  readonly explains: boolean;
  readonly limitMs: number;
}

/** Returns the input lines for an agent. Without `action`, it would power-cycle the node. */
export function inputFor(
  { kind, metaData }: Pick<FenceAgent, 'kind' | 'metaData'>,
  { parameters, hooks }: Invocation,
  { action, explains, limitMs }: AgentCall,
): string {
  // By default, an agent gives up after polling the state 20 times, once a second, however much time the call has.
  const defaults = Object.entries(knownOf({ power_timeout: String(Math.ceil(limitMs / 1_000)) }, metaData));
  const given = Object.entries(parameters).filter(
    ([name, value]) => !reserved.has(name) && !isLeftOut(value, metaData.parameters.get(name)),
  );
  const level: Parameters = explains ? { verbose_level: kind.explainsAt } : {};
  const own = Object.entries(knownOf({ power_wait: '0', ...level, ...hooks }, metaData));
  // An agent uses the last line if a name occurs twice, so the values that it needs from Holdfast come last.
  const lines = [...defaults, ...given, ...own, ['action', action] as const];
  return lines.map(([name, value]) => `${name}="${name === 'ip' ? addressFor(kind, value) : value}"\n`).join('');
}

/** Many agents only check whether an option is present, so 0 would mean true. */
function isLeftOut(value: string, parameter: AgentParameter | undefined): boolean {
  return parameter?.type === 'boolean' && !isOn(value) && !isOn(parameter.default ?? '');
}

/** Operators may write an IPv6 address with or without brackets. */
function addressFor({ needsBrackets }: AgentKind, given: string): string {
  const address = given.replace(/^\[(.*)\]$/, '$1');
  return needsBrackets && isIPv6(address) ? `[${address}]` : address;
}

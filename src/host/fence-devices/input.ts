/** Returns the standard input of a fence agent: the action, and the parameters of the device. */

import { isIPv6 } from 'node:net';
import type { PowerAction } from '../../ports/fence-devices.js';
import { type AgentKind, isOn, type Parameters } from './agents.js';
import type { FenceAgent } from './installed-agents.js';
import type { AgentMetaData, AgentParameter } from './metadata.js';
import type { Invocation } from './wrappers.js';

const isTheirs = 'Holdfast decides what is written into the journal';
/**
 * Parameters that only Holdfast sets, or nobody, with the reason as a clause. With some of them, an agent would say that it has
 * switched a machine off when it has not.
 */
export const reserved: ReadonlyMap<string, string> = new Map([
  ['action', 'Holdfast chooses the action'],
  ['method', 'with any other than the default, the agent does not look whether the power is off'],
  ['missing_as_off', 'an outlet that does not exist would count as off'],
  ['help', 'the agent would do nothing, and report success'],
  ['version', 'the agent would do nothing, and report success'],
  ['plug_separator', 'each outlet is a fence device of its own'],
  ['delay', 'only a cluster with a quorum switches machines off, so nobody has to be slower'],
  ['power_wait', 'Holdfast waits until the power is off, and no longer'],
  ['stonith_status_sleep', 'Holdfast waits until the power is off, and no longer'],
  ['disable_timeout', 'Holdfast limits the time of each action'],
  ['verbose', isTheirs],
  ['verbose_level', isTheirs],
  ['quiet', isTheirs],
  ['debug_file', isTheirs],
  ['use_sudo', 'Holdfast needs no sudo'],
  ['sudo_path', 'Holdfast needs no sudo'],
  ['hexadecimal_kg', 'ipmitool accepts this key only as an argument, which every user of the node can read'],
]);

/** Returns the parameters by their new names, without those that the agent would ignore. */
export function knownOf(parameters: Parameters, { parameters: known, newNames }: AgentMetaData): Parameters {
  const renamed = Object.entries(parameters).map(([name, value]) => [newNames.get(name) ?? name, value] as const);
  return Object.fromEntries(renamed.filter(([name]) => known.has(name)));
}

export interface AgentCall {
  readonly action: PowerAction;
  /** Lets the agent write why it fails, also into the journal. */
  readonly explains: boolean;
  readonly limitMs: number;
}

/** Returns the lines for an agent. Without `action`, it would switch the machine off and on again. */
export function inputFor(
  { kind, metaData }: Pick<FenceAgent, 'kind' | 'metaData'>,
  { parameters, hooks }: Invocation,
  { action, explains, limitMs }: AgentCall,
): string {
  // By default, an agent gives up after 20 readings of the state, one per second, however much time the call has.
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

/** Many agents only ask whether an option is there, so its 0 would mean yes. */
function isLeftOut(value: string, parameter: AgentParameter | undefined): boolean {
  return parameter?.type === 'boolean' && !isOn(value) && !isOn(parameter.default ?? '');
}

/** People may write an IPv6 address with brackets or without. */
function addressFor({ needsBrackets }: AgentKind, given: string): string {
  const address = given.replace(/^\[(.*)\]$/, '$1');
  return needsBrackets && isIPv6(address) ? `[${address}]` : address;
}

/** Says what is wrong with a fence device, from what its agent has written. */

import type { ProcessEnd, ProcessOutput } from '../os/process.js';
import { agentMessage } from '../os/program-message.js';
import type { Parameters } from './agents.js';
import { unknownOutletState } from './wrappers.js';

export const indefiniteState = 'reports a power state that is neither on nor off: check its own status page and log';
const checkWay = 'check its address and the way to it';
type Reason = readonly [RegExp, string];

/**
 * Clauses about the device, by words of the agents and of the programs that they call. The first that fits counts, so those
 * that explain more come first.
 */
const refusals: readonly Reason[] = [
  [new RegExp(unknownOutletState), indefiniteState],
  [/RAKP 2 HMAC is invalid/, 'refuses the password: correct it'],
  [/: unauthorized name|" 401 /, 'refuses the user name or the password: correct them'],
  [/unauthorized role/, 'does not accept its user as an administrator: set privlvl=operator'],
  [
    /Power Control to \S+ failed: Insufficient privilege|" 403 /,
    'does not let its user do that: give the user more rights',
  ],
  [
    /(?:invalid|no matching) \w+ (?:algorithm|suite)/,
    'does not know the cipher suite: set cipher=3, or 17 for a new BMC',
  ],
  [/insufficient resources/, 'has too many users at once: end what else is connected to it, or restart it'],
  [/CERTIFICATE_VERIFY_FAILED/, 'has a certificate that this node does not trust: set ssl_insecure=1'],
  [/" 404 /, 'does not know this machine: correct systems_uri'],
  [/noSuchName|Can't find port/, 'does not know this outlet: correct plug'],
];

/** These explain a failure only if the device has never answered during the call. */
const connectionFailures: readonly Reason[] = [
  [
    /ookup for \S+ failed|Name or service|name resolution|Unknown host/,
    'has a name that nobody knows: set its IP address',
  ],
  [/open socket|Connection refused|is unreachable|No route to host/, `cannot be reached: ${checkWay}`],
  [/Get Auth Capabilities error/, `does not answer: ${checkWay}`],
  [/Unable to establish/, 'does not accept the connection: check username, password and cipher'],
  [/No Response from/, 'does not answer, or not to this community: check ip and community'],
  [/Connection timed out/, `does not answer: ${checkWay}`],
];

/** The line that an agent writes after it has read the state, if it explains itself. */
const hasAnswered = /Chassis Power is o|PowerState is: |DEBUG: \.[\d.]+ [12]\s/;

function reasonIn(output: string, reasons: readonly Reason[]): string | undefined {
  return reasons.find(([pattern]) => pattern.test(output))?.[1];
}

/** Whether the agent has already said why it failed, so that a verbose run would add nothing. */
export function isExplained({ stderr }: ProcessOutput): boolean {
  return reasonIn(stderr, [...refusals, ...connectionFailures]) !== undefined;
}

/** A BMC that shares the NIC of its host is unreachable for a while after the power has changed. Its address is right. */
function problemAfterAnswer(
  end: ProcessEnd & ProcessOutput,
  parameters: Parameters,
  limitMs: number,
): string | undefined {
  const sinceLastAnswer = end.stderr.split(hasAnswered).at(-1) ?? '';
  if (reasonIn(sinceLastAnswer, connectionFailures) !== undefined || /Connection aborted/.test(sinceLastAnswer)) {
    return 'stopped answering before it confirmed the new power state: if it shares a NIC with its host, use its dedicated port';
  }
  const tooSlow = (seconds: number | string) =>
    `answers, but is too slow, and has not changed the power within ${seconds} s`;
  if (end.kind === 'timeout') return `${tooSlow(limitMs / 1_000)}: check its own log`;
  if (!/Timed out waiting to power/.test(end.stderr)) return undefined;
  return `${tooSlow(parameters.power_timeout ?? limitMs / 1_000)}: unset power_timeout`;
}

/** Returns what is wrong as a clause about the device, with the remedy. No password is in it. */
export function problemOf(
  agent: string,
  end: ProcessEnd & ProcessOutput,
  parameters: Parameters,
  limitMs: number,
): string {
  if (end.kind === 'unstartable')
    return `cannot be asked, because ${agent} cannot be run (${end.code}): try again later`;
  const known =
    reasonIn(end.stderr, refusals) ??
    (hasAnswered.test(end.stderr)
      ? problemAfterAnswer(end, parameters, limitMs)
      : reasonIn(end.stderr, connectionFailures));
  if (known !== undefined) return known;
  if (end.kind === 'timeout') return noAnswer(limitMs);
  const how = end.kind === 'exit' ? `exit status ${end.status}` : `killed by ${end.signal}`;
  const message = canBeShown(parameters) ? agentMessage(end.stderr.replace(usageHint, ''), end.stdout, parameters) : '';
  return `cannot be used, because its agent has failed (${message || how}): 'journalctl -t ${agent}' may say more`;
}

export function noAnswer(limitMs: number): string {
  return `has not answered within ${limitMs / 1_000} s: ${checkWay}`;
}

/** The last line of many agents, whatever has happened. */
const usageHint = /^.*Please use '-h' for usage$/gm;

const secrets = ['password', 'passwd', 'community', 'snmp_priv_passwd'];

/**
 * Whether all passwords would be found in what a program has written. Short ones are also parts of other words, and others
 * may have been written with quotes or escapes.
 */
function canBeShown(parameters: Parameters): boolean {
  return secrets.every((name) => /^[\w.-]{4,}$/.test(parameters[name] ?? 'none'));
}

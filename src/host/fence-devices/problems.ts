/** Diagnoses a fence device from the output of its agent. */

import type { ProcessEnd, ProcessOutput } from '../os/process.js';
import { agentMessage } from '../os/program-message.js';
import type { Parameters } from './agents.js';
import { unknownOutletState } from './wrappers.js';

export const indefiniteState = 'reports a power state that is neither on nor off: check its own status page and log';
const checkPath = 'check its address and the network path to it';
type Reason = readonly [RegExp, string];

/**
 * Clauses about the device, by the output of the agents and of the programs that they call. The first match wins, so
 * the more specific ones come first.
 */
const refusals: readonly Reason[] = [
  [new RegExp(unknownOutletState), indefiniteState],
  [/RAKP 2 HMAC is invalid/, 'rejects the password: correct it'],
  [/: unauthorized name|" 401 /, 'rejects the user name or the password: correct them'],
  [/unauthorized role/, 'does not accept its user as an administrator: set privlvl=operator'],
  [
    /Power Control to \S+ failed: Insufficient privilege|" 403 /,
    'does not permit its user to do that: give the user more privileges',
  ],
  [
    /(?:invalid|no matching) \w+ (?:algorithm|suite)/,
    'does not support the cipher suite: set cipher=3, or 17 for a new BMC',
  ],
  [/insufficient resources/, 'has too many sessions: close other connections to it, or restart it'],
  [/CERTIFICATE_VERIFY_FAILED/, 'has a certificate that this node does not trust: set ssl_insecure=1'],
  [/" 404 /, 'does not know this system: correct systems_uri'],
  [/noSuchName|Can't find port/, 'does not know this outlet: correct plug'],
];

/** These explain a failure only if the device has never answered during the call. */
const connectionFailures: readonly Reason[] = [
  [
    /ookup for \S+ failed|Name or service|name resolution|Unknown host/,
    'has a host name that cannot be resolved: use its IP address',
  ],
  [/open socket|Connection refused|is unreachable|No route to host/, `is unreachable: ${checkPath}`],
  [/Get Auth Capabilities error/, `does not answer: ${checkPath}`],
  [/Unable to establish/, 'does not accept the connection: check username, password and cipher'],
  [/No Response from/, 'does not answer, or not to this community: check ip and community'],
  [/Connection timed out/, `does not answer: ${checkPath}`],
];

/** The line that a verbose agent logs after it has read the state. */
const hasAnswered = /Chassis Power is o|PowerState is: |DEBUG: \.[\d.]+ [12]\s/;

function reasonIn(output: string, reasons: readonly Reason[]): string | undefined {
  return reasons.find(([pattern]) => pattern.test(output))?.[1];
}

/** Whether the agent has already said why it failed, so that a verbose run would add nothing. */
export function isExplained({ stderr }: ProcessOutput): boolean {
  return reasonIn(stderr, [...refusals, ...connectionFailures]) !== undefined;
}

/** A BMC that shares its host's NIC is unreachable for a while after a power change, although its address is right. */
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
  if (end.kind === 'timeout') return `${tooSlow(secondsOf(limitMs))}: check its own log`;
  if (!/Timed out waiting to power/.test(end.stderr)) return undefined;
  return `${tooSlow(parameters.power_timeout ?? secondsOf(limitMs))}: unset power_timeout`;
}

/** Returns the problem as a clause about the device, with the remedy. It contains no password. */
export function problemOf(
  agent: string,
  end: ProcessEnd & ProcessOutput,
  parameters: Parameters,
  limitMs: number,
): string {
  if (end.kind === 'unstartable')
    return `cannot be queried, because ${agent} cannot be run (${end.code}): try again later`;
  const known =
    reasonIn(end.stderr, refusals) ??
    (hasAnswered.test(end.stderr)
      ? problemAfterAnswer(end, parameters, limitMs)
      : reasonIn(end.stderr, connectionFailures));
  if (known !== undefined) return known;
  if (end.kind === 'timeout') return noAnswer(limitMs);
  const how = end.kind === 'exit' ? `exit status ${end.status}` : `killed by ${end.signal}`;
  const message = canBeShown(parameters) ? agentMessage(end.stderr.replace(usageHint, ''), end.stdout, parameters) : '';
  return `cannot be used, because its agent failed (${message || how}): see 'journalctl -t ${agent}'`;
}

export function noAnswer(limitMs: number): string {
  return `did not answer within ${secondsOf(limitMs)} s: ${checkPath}`;
}

/** The limit is often what is left of a lease, which is not a round number. */
function secondsOf(limitMs: number): number {
  return limitMs < 1_000 ? limitMs / 1_000 : Math.round(limitMs / 1_000);
}

/** The last line of many agents, whatever has happened. */
const usageHint = /^.*Please use '-h' for usage$/gm;

const secrets = ['password', 'passwd', 'community', 'snmp_priv_passwd'];

/**
 * Whether every password could be reliably found in a program's output. Short ones also occur inside other words, and
 * others may be printed with quotes or escapes.
 */
function canBeShown(parameters: Parameters): boolean {
  return secrets.every((name) => /^[\w.-]{4,}$/.test(parameters[name] ?? 'none'));
}

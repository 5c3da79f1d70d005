/**
 * Wraps the programs that fence agents call. An agent reduces whatever a device says to "on" or "off", so only a wrapper between
 * the two can reject a state that is neither.
 *
 * A wrapper is a shell script in the agent's environment. It needs no executable file, so it works in any installation and sandbox.
 */

import { HoldfastError } from '../../core/errors.js';
import type { Parameters } from './agents.js';
import type { FenceAgent } from './installed-agents.js';

/** What an agent is run with. */
export interface Invocation {
  /** The parameters of the device, by their current names. */
  readonly parameters: Parameters;
  /** Parameters that call the wrappers. They override those of the device. */
  readonly hooks: Parameters;
  readonly environment: Readonly<Record<string, string>>;
}

/** What the wrapper of snmpget prints instead of a state that is neither on nor off. */
export const unknownOutletState = 'HF_OUTLET_STATE_UNKNOWN';

/**
 * fence_apc_snmp uses snmpget only for the state of the outlet, and reports every value but "on" as off. All its PDUs use 1 and 2
 * for the two definite states (APC: on, off; Tripp Lite: off, on), so with these two its answer is right.
 */
const readOutlet = `answer=$("$@") || exit
case \${answer#* } in
  1 | 2) printf '%s\\n' "$answer" ;;
  *) echo ${unknownOutletState}; exit 1 ;;
esac`;

/** @throws HF_AGENT if this version of the agent would bypass a wrapper */
export function invocationOf(agent: FenceAgent, parameters: Parameters): Invocation {
  if (agent.kind.protocol !== 'snmp') return { parameters, hooks: {}, environment: {} };
  const hooks = { snmpget_path: `${shellRunning('HOLDFAST_GET')} ${programOf(agent, parameters, 'snmpget_path')}` };
  checkHooks(agent, hooks);
  return { parameters, hooks, environment: { HOLDFAST_GET: readOutlet } };
}

/** Returns a command that runs the script in this environment variable, with the arguments that follow. */
function shellRunning(variable: string): string {
  return `/bin/sh -c 'eval "$${variable}"' sh`;
}

/** Returns the quoted path of a program that the agent calls. */
function programOf({ metaData }: FenceAgent, parameters: Parameters, name: string): string {
  const path = parameters[name] ?? metaData.parameters.get(name)?.default ?? '';
  return `'${path.replaceAll("'", "'\\''")}'`;
}

function checkHooks({ name, metaData }: FenceAgent, hooks: Parameters): void {
  const missing = Object.keys(hooks).find((hook) => !metaData.parameters.has(hook));
  if (missing === undefined) return;
  throw new HoldfastError('HF_AGENT', `${name} lacks the parameter ${missing}: install fence-agents 4.12 or later`);
}

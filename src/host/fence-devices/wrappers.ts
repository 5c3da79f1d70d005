/**
 * Wraps the programs that fence agents call, for two reasons:
 * - An agent reduces whatever a device says to "on" or "off". Only a wrapper between the two can reject a state that is neither.
 * - An agent passes secrets as arguments, which every user can read in /proc. So the agents that call programs never get a secret:
 *   the programs read it from their environment or from a private file.
 *
 * A wrapper is a shell script in the agent's environment. It needs no executable file, so it works in any installation and sandbox.
 */

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { runProcess } from '../os/process.js';
import type { Parameters } from './agents.js';
import { agentEnvironment, type FenceAgent } from './installed-agents.js';

/** What an agent is run with. */
export interface Invocation {
  /** The parameters of the device, by their current names, without the secrets that the agent would expose. */
  readonly parameters: Parameters;
  /** Parameters that call the wrappers. They override those of the device. */
  readonly hooks: Parameters;
  readonly environment: Readonly<Record<string, string>>;
  /** Removes what was created for the call. Never rejects. */
  readonly cleanUp?: () => Promise<void>;
}

/** What the wrapper of snmpget prints instead of a state that is neither on nor off. */
export const unknownOutletState = 'HF_OUTLET_STATE_UNKNOWN';

/** With -E, ipmitool uses IPMITOOL_PASSWORD instead of the empty password that the agent passes. */
const passwordFromEnvironment = 'exec "$@" -E';

/** Drops the agent's `-c COMMUNITY`, which would override snmp.conf. */
const dropCommunity = `previous=
for argument; do
  shift
  [ "$argument" = -c ] || [ "$previous" = -c ] || set -- "$@" "$argument"
  previous=$argument
done`;

/**
 * fence_apc_snmp uses snmpget only for the state of the outlet, and reports every value but "on" as off. All its PDUs use 1 and 2
 * for the two definite states (APC: on, off; Tripp Lite: off, on), so with these two its answer is right.
 */
const readOutlet = `answer=$("$@") || exit
case \${answer#* } in
  1 | 2) printf '%s\\n' "$answer" ;;
  *) echo ${unknownOutletState}; exit 1 ;;
esac`;

/** @throws HF_AGENT if this version of the agent would bypass a wrapper, or if `password_script` fails */
export async function invocationOf(agent: FenceAgent, parameters: Parameters, limitMs: number): Promise<Invocation> {
  switch (agent.kind.protocol) {
    case 'ipmi':
      return wrapIpmitool(agent, parameters, limitMs);
    case 'snmp':
      return wrapSnmp(agent, parameters);
    case 'redfish':
      return { parameters, hooks: {}, environment: {} };
  }
}

async function wrapIpmitool(agent: FenceAgent, all: Parameters, limitMs: number): Promise<Invocation> {
  const { password = '', password_script: script, ...parameters } = all;
  // ipmitool_path must name a file, but sudo_path can be any command, to which the ipmitool call is appended.
  const hooks = { use_sudo: '1', sudo_path: shellRunning('HOLDFAST_IPMITOOL') };
  checkHooks(agent, hooks);
  const environment = {
    HOLDFAST_IPMITOOL: passwordFromEnvironment,
    IPMITOOL_PASSWORD: script === undefined ? password : await passwordFrom(script, limitMs),
  };
  return { parameters, hooks, environment };
}

/** Runs `password_script` as the agent would: in a shell, and whatever it prints is the password. */
async function passwordFrom(script: string, timeoutMs: number): Promise<string> {
  const { stdout } = await runProcess({
    file: '/bin/sh',
    args: ['-c', 'eval "$HOLDFAST_SCRIPT"'],
    environment: { ...agentEnvironment, HOLDFAST_SCRIPT: script },
    timeoutMs,
    killGraceMs: 0,
    keepBytes: 1024,
    endsGroup: true,
  });
  const password = stdout.trimEnd();
  if (password !== '') return password;
  throw new HoldfastError('HF_AGENT', 'its password_script prints no password on this node: fix the script');
}

/** SNMPv3 passphrases need no handling: only version 1 is allowed, for which the agent does not pass them on. */
async function wrapSnmp(agent: FenceAgent, all: Parameters): Promise<Invocation> {
  const { community = agent.metaData.parameters.get('community')?.default ?? '', ...parameters } = all;
  const wrapped = (name: string, variable: string) => `${shellRunning(variable)} ${programOf(agent, all, name)}`;
  const hooks = {
    community: 'hidden',
    snmpget_path: wrapped('snmpget_path', 'HOLDFAST_SNMPGET'),
    snmpset_path: wrapped('snmpset_path', 'HOLDFAST_SNMP'),
    snmpwalk_path: wrapped('snmpwalk_path', 'HOLDFAST_SNMP'),
  };
  checkHooks(agent, hooks);
  // Only the owner can enter it. systemd's runtime directory is in memory, so fencing does not depend on a disk.
  const directory = await mkdtemp(join(process.env.RUNTIME_DIRECTORY ?? tmpdir(), 'holdfast-snmp-'));
  const cleanUp = () => rm(directory, { recursive: true, force: true }).catch(() => undefined);
  try {
    await writeFile(join(directory, 'snmp.conf'), `defCommunity "${community.replace(/["\\]/g, '\\$&')}"\n`);
  } catch (error) {
    await cleanUp();
    throw error;
  }
  const environment = {
    HOLDFAST_SNMP: `${dropCommunity}\nexec "$@"`,
    HOLDFAST_SNMPGET: `${dropCommunity}\n${readOutlet}`,
    // The last directory takes precedence.
    SNMPCONFPATH: `/etc/snmp:${directory}`,
  };
  return { parameters, hooks, environment, cleanUp };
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

/**
 * The OCF Resource Agent API 1.1 as the driver uses it: where an agent's program is, the environment that it expects,
 * and the meaning of its exit status and its output.
 */

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { HoldfastError } from '../../../core/errors.js';
import { compareText, nearestName } from '../../../core/names.js';
import type { ResourceOperation } from '../../../ports/resource-driver.js';
import { errorCode } from '../../os/process.js';
import { findProgram, type ProgramFile } from '../../os/program-file.js';
import { type AgentName, componentRule } from './definition.js';

export interface AgentDirectories {
  readonly ocfRoot: string;
  /** Directory for the agents' own state, which must not survive a reboot (HA_RSCTMP). */
  readonly runtimeDirectory: string;
}

/** Finds the program of a resource agent. @throws HF_AGENT, which suggests the nearest name that exists */
export async function findAgent(ocfRoot: string, name: AgentName, known?: ProgramFile): Promise<ProgramFile> {
  const path = join(ocfRoot, 'resource.d', name.provider, name.agent);
  try {
    return await findProgram(path, known);
  } catch (error) {
    const code = errorCode(error);
    if (code === 'EISDIR') throw unusable(`${name.full} cannot be run: ${path} is not a regular file`);
    if (code === 'EACCES') throw unusable(`${name.full} cannot be run: ${path} is not executable (EACCES)`);
    if (code !== 'ENOENT' && code !== 'ENOTDIR') throw unusable(`${name.full} cannot be read: ${path} (${code})`);
    throw unusable(`${name.full} is not installed on this node: ${path} does not exist${await suggest(ocfRoot, name)}`);
  }
}

/** Returns the names of all resource agents that can be run, sorted. */
export async function installedAgents(ocfRoot: string): Promise<readonly string[]> {
  const resources = join(ocfRoot, 'resource.d');
  const isNamed = (name: string) => componentRule.test(name);
  const found = (await namesIn(resources)).filter(isNamed).map(async (provider) => {
    const agents = (await namesIn(join(resources, provider))).filter(isNamed);
    const names = agents.map((agent) => ({ full: `ocf:${provider}:${agent}`, provider, agent }));
    const canRun = await Promise.all(
      names.map((name) =>
        findAgent(ocfRoot, name).then(
          () => true,
          () => false,
        ),
      ),
    );
    return names.filter((_, i) => canRun[i]).map(({ full }) => full);
  });
  return (await Promise.all(found)).flat().sort(compareText);
}

/**
 * Finds the full name of the only installed agent with this name. @throws HF_ARGUMENT with the candidates if there are
 * several; HF_AGENT with the nearest name if there is none
 */
export async function findFullName(ocfRoot: string, agent: string): Promise<string> {
  const resources = join(ocfRoot, 'resource.d');
  const installed: { readonly provider: string; readonly agent: string }[] = [];
  for (const provider of await namesIn(resources))
    for (const name of await namesIn(join(resources, provider))) installed.push({ provider, agent: name });
  const full = (each: { readonly provider: string; readonly agent: string }) => `ocf:${each.provider}:${each.agent}`;
  const found = installed.filter((each) => each.agent === agent).map(full);
  const [only] = found;
  if (only !== undefined && found.length === 1) return only;
  if (found.length > 1) {
    throw new HoldfastError('HF_ARGUMENT', `the agent ${agent} may mean ${found.join(' or ')}: use the full name`);
  }
  const near = nearestName(
    agent,
    installed.map((each) => each.agent),
  );
  const meant = installed.filter((each) => each.agent === near).map(full);
  const remedy = near === undefined ? 'install the package that contains it' : `did you mean ${meant.join(' or ')}?`;
  throw unusable(`no resource agent called ${agent} is installed on this node: ${remedy}`);
}

/** Sorted. Empty if there is no such directory. */
async function namesIn(directory: string): Promise<string[]> {
  return (await readdir(directory).catch((): string[] => [])).sort();
}

async function suggest(ocfRoot: string, name: AgentName): Promise<string> {
  const resources = join(ocfRoot, 'resource.d');
  const agent = nearestName(name.agent, await namesIn(join(resources, name.provider)));
  if (agent !== undefined) return `; did you mean ocf:${name.provider}:${agent}?`;
  const providers = await namesIn(resources);
  const provider = providers.includes(name.provider) ? undefined : nearestName(name.provider, providers);
  return provider === undefined
    ? '; install the package that contains it'
    : `; did you mean ocf:${provider}:${name.agent}?`;
}

function unusable(sentence: string): HoldfastError {
  return new HoldfastError('HF_AGENT', sentence);
}

/** systemd's default for services. */
const path = '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * Returns the environment that is the same for every action. A resource agent inherits nothing from holdfastd.
 *
 * The other HA_ variables have defaults in ocf-directories. HA_LOGFACILITY and HA_LOGFILE are left out on purpose:
 * without them an agent logs to standard error, where the driver reads it.
 */
export function baseEnvironment(name: AgentName, directories: AgentDirectories): Record<string, string> {
  return {
    PATH: path,
    LC_ALL: 'C',
    OCF_ROOT: directories.ocfRoot,
    OCF_RA_VERSION_MAJOR: '1',
    OCF_RA_VERSION_MINOR: '1',
    OCF_RESOURCE_TYPE: name.agent,
    OCF_RESOURCE_PROVIDER: name.provider,
    HA_RSCTMP: directories.runtimeDirectory,
    HA_VARRUN: '/var/run',
  };
}

export interface OperationContext {
  readonly operation: string;
  /** Name of the resource without its type. */
  readonly instance: string;
  readonly timeoutMs: number;
  /** Positive for a recurring monitor only. An agent treats a monitor with interval 0 as a probe (ocf_is_probe). */
  readonly intervalMs: number;
  /** The depth of a monitor. */
  readonly checkLevel: number;
  readonly parameters: Readonly<Record<string, string>>;
}

/** Returns the variables that describe one operation. */
export function operationEnvironment(context: OperationContext): Record<string, string> {
  const { operation, instance, timeoutMs, intervalMs, checkLevel, parameters } = context;
  return {
    ...Object.fromEntries(Object.entries(parameters).map(([name, value]) => [`OCF_RESKEY_${name}`, value])),
    OCF_RESOURCE_INSTANCE: instance,
    OCF_RESKEY_CRM_meta_name: operation,
    OCF_RESKEY_CRM_meta_timeout: String(timeoutMs),
    OCF_RESKEY_CRM_meta_interval: String(intervalMs),
    ...(operation === 'monitor' ? { OCF_CHECK_LEVEL: String(checkLevel) } : {}),
  };
}

interface ExitCode {
  readonly meaning: string;
  /** What a monitor operation that exits with this status proves. */
  readonly monitor: ExitOutcome;
}

type ExitOutcome = 'running' | 'stopped' | 'failed' | 'error' | 'unable';

/**
 * From "Exit status codes" of the API; 190 and 191 from Pacemaker's Administration guide.
 *
 * With `unable`, the resource agent has refused to work, for instance because the resource's software was removed. The
 * resource may still be running.
 */
const exitCodes: ReadonlyMap<number, ExitCode> = new Map([
  [0, { meaning: 'success', monitor: 'running' }],
  [1, { meaning: 'generic error', monitor: 'failed' }],
  [2, { meaning: 'invalid parameters', monitor: 'unable' }],
  [3, { meaning: 'action not implemented', monitor: 'unable' }],
  [4, { meaning: 'insufficient permissions', monitor: 'unable' }],
  [5, { meaning: 'required software is not installed', monitor: 'unable' }],
  [6, { meaning: 'not configured correctly', monitor: 'unable' }],
  [7, { meaning: 'not running', monitor: 'stopped' }],
  [8, { meaning: 'running, promoted', monitor: 'running' }],
  [9, { meaning: 'failed, promoted', monitor: 'failed' }],
  [190, { meaning: 'running, degraded', monitor: 'running' }],
  [191, { meaning: 'running, promoted, degraded', monitor: 'running' }],
]);

/** Any other status, such as a shell's 127, means that something is broken. Pacemaker treats it the same way. */
const unknown: ExitCode = { meaning: 'an exit status that OCF does not define', monitor: 'failed' };

/** Describes an exit status, for instance `not running (7)`. */
export function exitMeaning(status: number): string {
  return `${(exitCodes.get(status) ?? unknown).meaning} (${status})`;
}

/**
 * Returns what the exit status of an operation proves. After a failed start, parts of the resource may be running, so
 * it must be stopped. After a failed stop, nothing is known.
 */
export function classifyExit(operation: ResourceOperation, status: number): ExitOutcome {
  const { monitor } = exitCodes.get(status) ?? unknown;
  if (operation === 'monitor' || monitor === 'unable') return monitor;
  if (operation === 'start') return status === 0 ? 'running' : 'failed';
  return status === 0 || status === 7 ? 'stopped' : 'error';
}

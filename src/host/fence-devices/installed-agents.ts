/** Finds the fence agents that are installed on this node, and their metadata. */

import { join } from 'node:path';
import { HoldfastError } from '../../core/errors.js';
import { errorCode, lastingErrors, type ProcessEnd, type ProcessOutput, runProcess } from '../os/process.js';
import { findProgram, KeptDescriptions, type ProgramFile } from '../os/program-file.js';
import { XmlError } from '../os/xml.js';
import { type AgentKind, kindOf, type Parameters } from './agents.js';
import { type AgentMetaData, parseMetaData } from './metadata.js';

export interface FenceAgent {
  readonly name: string;
  readonly path: string;
  readonly kind: AgentKind;
  readonly metaData: AgentMetaData;
}

/** Nothing is inherited: in Pacemaker's environment, for instance, agents have no timeouts. */
export const agentEnvironment = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', LC_ALL: 'C' };

const metaDataLimitMs = 10_000;
const maxMetaDataBytes = 256 * 1024;

export class InstalledAgents {
  readonly #directory: string;
  readonly #metaData = new KeptDescriptions<AgentMetaData>();

  constructor(directory: string) {
    this.#directory = directory;
  }

  /** @throws HF_AGENT if the agent, or a program that it calls, is not installed, or proves nothing */
  async find(name: string, parameters: Parameters): Promise<FenceAgent> {
    const kind = kindOf(name);
    const file = await findInstalled(join(this.#directory, name), name, kind);
    const metaData = await this.#metaData.get(file, () => readMetaData(name, file));
    // Some agents log passwords to the journal if such a program is missing.
    for (const program of kind.programs) {
      const path = parameters[program] ?? metaData.parameters.get(program)?.default;
      if (path !== undefined) await findInstalled(path, `${path}, which ${name} needs,`, kind);
    }
    return { name, path: file.path, kind, metaData };
  }
}

async function findInstalled(path: string, what: string, { packages }: AgentKind): Promise<ProgramFile> {
  try {
    return await findProgram(path);
  } catch (error) {
    const code = errorCode(error);
    if (!lastingErrors.has(code) && code !== 'EISDIR') throw error;
    const why = code === 'ENOENT' ? 'is not installed on this node' : `cannot be run on this node (${code})`;
    throw new HoldfastError('HF_AGENT', `${what} ${why}: run 'apt install ${packages}'`);
  }
}

async function readMetaData(agent: string, { path }: ProgramFile): Promise<AgentMetaData> {
  const end = await callAgent(path, 'action="metadata"\n', metaDataLimitMs);
  if (end.kind === 'timeout') {
    const text = `${agent} has not listed its parameters within ${metaDataLimitMs / 1_000} s: check the load on this node`;
    throw new HoldfastError('HF_AGENT', text);
  }
  const refuse = (why: string) =>
    new HoldfastError(
      'HF_AGENT',
      `${agent} does not list its parameters (${why}): reinstall the package that 'dpkg -S ${path}' names`,
    );
  if (end.kind !== 'exit' || end.status !== 0)
    throw refuse(end.kind === 'exit' ? `exit status ${end.status}` : end.kind);
  try {
    return parseMetaData(end.stdout);
  } catch (error) {
    if (error instanceof XmlError) throw refuse(error.message);
    throw error;
  }
}

/** Runs a fence agent with these lines as its input. At the timeout, the agent and all its children are killed. */
export function callAgent(
  path: string,
  input: string,
  timeoutMs: number,
  environment: Readonly<Record<string, string>> = {},
): Promise<ProcessEnd & ProcessOutput> {
  return runProcess({
    file: path,
    args: [],
    environment: { ...agentEnvironment, ...environment },
    input,
    timeoutMs,
    killGraceMs: 0,
    keepBytes: maxMetaDataBytes,
    endsGroup: true,
  });
}

/**
 * Starts, stops and monitors resources through OCF resource agents. In this folder, "agent" always means a resource
 * agent, and Holdfast's own agent is called holdfastd.
 */

import { mkdir } from 'node:fs/promises';
import { HoldfastError } from '../../../core/errors.js';
import type { Claim } from '../../../core/state/claim-index.js';
import { dependsOnOthers, type LocatedDisks } from '../../../core/state/disk-locations.js';
import { monitorIntervalOf } from '../../../core/state/settings.js';
import type { Finding } from '../../../ports/finding.js';
import { hasKnownData, type ObservedResource } from '../../../ports/observer.js';
import type {
  AgentDescription,
  DriverOutcome,
  OperationResult,
  Precheck,
  ResourceAgents,
  ResourceDefinition,
  ResourceDriver,
  ResourceOperation,
} from '../../../ports/resource-driver.js';
import { isAssigned } from '../../../ports/resource-driver.js';
import {
  type GroupMember,
  lastingErrors,
  type ProcessEnd,
  type ProcessOutput,
  type ProcessRequest,
  runProcess,
} from '../../os/process.js';
import { KeptDescriptions, type ProgramFile } from '../../os/program-file.js';
import { agentMessage } from '../../os/program-message.js';
import { XmlError } from '../../os/xml.js';
import { Storage } from '../../storage/storage.js';
import { DBusError } from '../dbus/messages.js';
import type { HostInspector } from '../footprints/host-inspector.js';
import { locateData } from '../footprints/locations.js';
import { seeOutputOf } from '../outcomes.js';
import type { Systemd } from '../systemd/systemd.js';
import { findBootUnit } from './boot-units.js';
import { claimOnAddress, claimsOnParameters } from './claims.js';
import { type AgentName, checkDefinition, checkParameters, parseAgentName } from './definition.js';
import { locateFileSystem, mountedPathOf } from './file-system.js';
import {
  addressOf,
  type ClusterNodes,
  guardedOutcome,
  lackOfInterface,
  refuseMalformedAddress,
  subnetOf,
  whyTaken,
} from './floating-ip.js';
import { ChildOperations, maxTimeoutMs, type Operations } from './leftovers.js';
import { type AgentMetaData, findAction, maxMetaDataBytes, parseMetaData } from './metadata.js';
import { OcfObserver } from './observer.js';
import { readSource, remarksOn, remarksOnLevel, remarksOnTimeouts } from './remarks.js';
import {
  type AgentDirectories,
  baseEnvironment,
  classifyExit,
  exitMeaning,
  findAgent,
  findFullName,
  installedAgents,
  operationEnvironment,
} from './resource-agent.js';

export interface OcfDriverOptions {
  /** Default `/usr/lib/ocf`. */
  readonly ocfRoot?: string;
  /** Directory for the agents' own state. Created if it does not exist. Default `/run/resource-agents`. */
  readonly runtimeDirectory?: string;
  /** Timeout of the action `meta-data`, milliseconds. Default 10 000. */
  readonly metaDataTimeoutMs?: number;
  /** Time between SIGTERM and SIGKILL after a timeout, milliseconds. Default 5 000. */
  readonly killGraceMs?: number;
  /** Default: child processes. */
  readonly operations?: Operations;
  /** Default: one that runs its programs as child processes. */
  readonly storage?: Storage;
  /** Without it, checks do not look for units that start the same daemon. */
  readonly systemd?: Systemd;
  /** Absent: no daemon has data. `slice` is as in `OcfObserver`. */
  readonly observation?: { readonly inspector: HostInspector; readonly slice: string | null };
  /** Default: none. */
  readonly clusterNodes?: ClusterNodes;
  /** Receives a message about each child process of an earlier holdfastd that is still running. */
  readonly onLeftover?: (text: string) => void;
}

const defaultTimeoutMs = 20_000;
const defaultIntervalMs = 10_000;
const keepBytes = 16 * 1024;
const timeoutSettings = { start: 'timeoutStartS', stop: 'timeoutStopS', monitor: 'timeoutMonitorS' } as const;

export class OcfDriver implements ResourceDriver {
  readonly type = 'ocf';
  readonly agents: ResourceAgents = {
    list: () => installedAgents(this.#directories.ocfRoot),
    named: (name) => findFullName(this.#directories.ocfRoot, name),
    describe: (agent) => this.#describeAgent(agent),
  };
  readonly observer: OcfObserver | undefined;
  readonly subnetOf = subnetOf;
  readonly addressOf = addressOf;
  readonly #directories: AgentDirectories;
  readonly #metaDataTimeoutMs: number;
  readonly #killGraceMs: number;
  readonly #operations: Operations;
  readonly #systemd: Systemd | undefined;
  readonly #storage: Storage;
  readonly #clusterNodes: ClusterNodes;
  readonly #metaData = new KeptDescriptions<AgentMetaData>();
  /** By the full name of an agent. */
  readonly #lastFound = new Map<string, ProgramFile>();
  /** Resources that the last operation found running here. A monitor of any other resource is a probe. */
  readonly #running = new Set<string>();

  constructor(options: OcfDriverOptions = {}) {
    this.#directories = {
      ocfRoot: options.ocfRoot ?? '/usr/lib/ocf',
      runtimeDirectory: options.runtimeDirectory ?? '/run/resource-agents',
    };
    this.#metaDataTimeoutMs = options.metaDataTimeoutMs ?? 10_000;
    this.#killGraceMs = options.killGraceMs ?? 5000;
    this.#systemd = options.systemd;
    const { observation } = options;
    const metaDataOf = ({ agent }: ObservedResource) =>
      this.metaData(parseAgentName(agent), this.#lastFound.get(agent));
    const source = { metaDataOf, isRunning: (sid: string) => this.#running.has(sid) };
    this.observer = observation && new OcfObserver(observation.inspector, source, observation.slice);
    this.#clusterNodes = options.clusterNodes ?? (async () => []);
    this.#storage = options.storage ?? new Storage();
    const report = options.onLeftover ?? (() => undefined);
    this.#operations = options.operations ?? new ChildOperations(this.#directories.ocfRoot, this.#killGraceMs, report);
  }

  /**
   * Checks the names, and the parameters against the agent's meta-data. It does not run the agent's own `validate-all`,
   * because that checks programs and devices which may exist only on the nodes that will run the resource.
   */
  async validate(definition: ResourceDefinition): Promise<void> {
    const name = checkDefinition(definition);
    const metaData = await this.metaData(name);
    for (const action of ['start', 'stop', 'monitor']) {
      if (findAction(metaData, action) === undefined) {
        throw new HoldfastError(
          'HF_AGENT',
          `${name.full} cannot be managed, because it has no ${action} action: use another resource agent`,
        );
      }
    }
    checkParameters(definition, metaData);
    refuseMalformedAddress(definition);
  }

  async claimsOf(definition: ResourceDefinition): Promise<readonly Claim[]> {
    const address = claimOnAddress(definition);
    return address ? [address] : claimsOnParameters(definition, await this.metaData(checkDefinition(definition)));
  }

  async check(definition: ResourceDefinition): Promise<readonly Finding[]> {
    try {
      await findAgent(this.#directories.ocfRoot, checkDefinition(definition));
      // The link of an address that is in use is monitored, and may lose its routes with its carrier.
      const lack = definition.place === 'here' ? null : await lackOfInterface(definition);
      if (lack !== null) return [{ text: lack, effect: 'cannot-run-yet' }];
      return this.#systemd === undefined ? [] : await findBootUnit(this.#systemd, definition);
    } catch (error) {
      if (!(error instanceof HoldfastError)) throw error;
      return [{ text: error.message, effect: 'cannot-run-yet' }];
    }
  }

  harmOf(definition: ResourceDefinition): Promise<string | null> {
    return whyTaken(definition, this.#clusterNodes);
  }

  async precheck(definition: ResourceDefinition, timeoutMs: number): Promise<Precheck | null> {
    const lack = await lackOfInterface(definition);
    if (lack !== null) return { effect: 'obstacle', problem: lack };
    const result = await this.#run('monitor', definition, timeoutMs, `precheck:${definition.sid}`).catch(failure);
    // Only the operator who has asked for the change gets this answer.
    const message = agentMessage(result.failure?.output ?? '', '', definition.parameters);
    const [{ outcome }, detail] = [result, result.detail.replace(seeOutputOf(definition.sid), () => message)];
    if (outcome === 'running' || outcome === 'stopped' || outcome === 'failed') return null;
    // Some agents fail their probe until a requirement has mounted their files.
    if (outcome === 'unable') return dependsOnOthers(definition) ? null : { effect: 'obstacle', problem: detail };
    return { effect: 'unprobed', problem: detail };
  }

  hasDisks(definition: ResourceDefinition): boolean {
    return mountedPathOf(definition) !== null || this.#hasObservedData(definition);
  }

  async locateDisks(definition: ResourceDefinition): Promise<LocatedDisks> {
    if (!this.#hasObservedData(definition)) return locateFileSystem(this.#storage, definition);
    return new Map(await locateData(this.#storage, definition));
  }

  #hasObservedData(definition: ResourceDefinition): boolean {
    return !definition.agent.endsWith(':Filesystem') && hasKnownData(definition);
  }

  async remarks(definition: ResourceDefinition): Promise<readonly string[]> {
    const name = checkDefinition(definition);
    const { path } = await findAgent(this.#directories.ocfRoot, name);
    const [metaData, source] = [await this.metaData(name), await readSource(path)];
    return [
      ...remarksOn(name.full, metaData, source),
      ...remarksOnTimeouts(name.full, metaData),
      ...remarksOnLevel(name.full, levelOf(definition), source),
    ];
  }

  async run(
    operation: ResourceOperation,
    definition: ResourceDefinition,
    timeoutMs?: number,
  ): Promise<OperationResult> {
    const startMs = performance.now();
    const result = await this.#run(operation, definition, timeoutMs).catch(failure);
    if (result.outcome === 'running') this.#running.add(definition.sid);
    else if (result.outcome === 'stopped') this.#running.delete(definition.sid);
    return { ...result, durationMs: Math.round(performance.now() - startMs) };
  }

  /** It is asked along with each operation, which looks the agent up anyway. So a new interval applies from the next one. */
  async monitorIntervalMs(definition: ResourceDefinition): Promise<number> {
    const name = checkDefinition(definition);
    const action = await this.#action('monitor', name, levelOf(definition), this.#lastFound.get(name.full));
    return action?.intervalMs ?? defaultIntervalMs;
  }

  async #describeAgent(agent: string): Promise<AgentDescription> {
    const { summary, parameters } = await this.metaData(parseAgentName(agent));
    const described = [...parameters].map(([name, { description: _, ...parameter }]) => ({
      name,
      ...parameter,
      default: parameter.default ?? null,
    }));
    return { agent, summary, parameters: described };
  }

  /** Returns the meta-data of an agent, which is cached until the agent's file changes. @throws HF_AGENT */
  async metaData(name: AgentName, found?: ProgramFile): Promise<AgentMetaData> {
    const file = found ?? (await findAgent(this.#directories.ocfRoot, name));
    this.#lastFound.set(name.full, file);
    return this.#metaData.get(file, () => this.#readMetaData(name, file));
  }

  async #readMetaData(name: AgentName, file: ProgramFile): Promise<AgentMetaData> {
    const refuse = (what: string) =>
      new HoldfastError(
        'HF_AGENT',
        `the meta-data of ${name.full} cannot be used (${what}): fix or replace ${file.path}`,
      );
    const end = await runProcess({
      file: file.path,
      args: ['meta-data'],
      environment: { ...baseEnvironment(name, this.#directories), OCF_RESOURCE_INSTANCE: name.agent },
      timeoutMs: this.#metaDataTimeoutMs,
      killGraceMs: this.#killGraceMs,
      keepBytes: maxMetaDataBytes,
    });
    if (end.kind !== 'exit' || end.status !== 0)
      throw refuse(describeEnd(end, this.#metaDataTimeoutMs, agentMessage(end.stderr, end.stdout)));
    if (end.truncated) throw refuse(`it is longer than ${maxMetaDataBytes} bytes`);
    try {
      return parseMetaData(end.stdout);
    } catch (error) {
      if (error instanceof XmlError) throw refuse(error.message);
      throw error;
    }
  }

  /**
   * Returns the times that the agent recommends for an action; undefined if there are none or the meta-data is
   * unusable.
   */
  #action(operation: ResourceOperation, name: AgentName, depth: number, file?: ProgramFile) {
    return this.metaData(name, file)
      .then((metaData) => findAction(metaData, operation, depth))
      .catch(() => undefined);
  }

  /** @param queue operations under the same name run one after another */
  async #run(
    operation: ResourceOperation,
    definition: ResourceDefinition,
    givenMs?: number,
    queue = definition.sid,
  ): Promise<DriverOutcome> {
    const name = checkDefinition(definition);
    const guarded = addressOf(definition) && (await guardedOutcome(operation, definition, this.#clusterNodes));
    if (guarded) return guarded;
    const survivors = await this.#operations.settle(queue);
    if (survivors.length > 0) {
      const why = `${survivors.join(', ')}, left by an earlier operation, survived SIGKILL`;
      const detail = `${operation} of ${name.full}: not run, because ${why}; this may require a reboot of the node`;
      return { outcome: 'unclear', detail };
    }
    const file = await findAgent(this.#directories.ocfRoot, name, this.#lastFound.get(name.full));
    const recurring = operation === 'monitor' && this.#running.has(queue);
    // A deep monitor may write, so it must not touch a copy that was found on another node, or that is not running.
    const checkLevel = recurring && isAssigned(definition) ? levelOf(definition) : 0;
    const action = await this.#action(operation, name, checkLevel, file);
    // A timeout of 0 requests a forced stop. OCF has no such action, and an agent that is killed at once stops nothing.
    const limitMs = givenMs || (definition[timeoutSettings[operation]] ?? 0) * 1_000 || undefined;
    const timeoutMs = Math.min(maxTimeoutMs, limitMs ?? action?.timeoutMs ?? defaultTimeoutMs);
    // systemd-tmpfiles creates this directory, but not every host runs it. Without the directory, agents fail
    // obscurely. A recurring monitor follows another operation, which has created it.
    if (!recurring)
      await mkdir(this.#directories.runtimeDirectory, { recursive: true, mode: 0o1755 }).catch(() => undefined);
    const request: ProcessRequest = {
      file: file.path,
      args: [operation],
      environment: {
        ...operationEnvironment({
          operation,
          instance: definition.sid.slice(this.type.length + 1),
          timeoutMs,
          intervalMs: recurring ? monitorIntervalOf(definition, action?.intervalMs ?? defaultIntervalMs) : 0,
          checkLevel,
          parameters: definition.parameters,
        }),
        ...baseEnvironment(name, this.#directories),
      },
      timeoutMs,
      killGraceMs: this.#killGraceMs,
      keepBytes,
    };
    const classified = await this.#operations.run(queue, request, operation === 'monitor').then(
      (end): DriverOutcome => {
        const found = classify(operation, name, end, timeoutMs);
        const isExpected = found.outcome === 'running' || (found.outcome === 'stopped' && operation !== 'start');
        if (isExpected) return found;
        const [exitStatus, output] = [end.kind === 'exit' ? end.status : null, `${end.stdout}\n${end.stderr}`];
        return {
          ...found,
          ...(output.trim() !== '' && { detail: `${found.detail}: ${seeOutputOf(definition.sid)}` }),
          failure: { command: `${file.path} ${operation}`, exitStatus, output },
        };
      },
      (error: unknown) => lost(operation, error),
    );
    if (operation !== 'start' || classified.outcome !== 'unable') return classified;
    // Some resource agents bail out in the middle of a start, and leave running what they have already started.
    const { outcome } = await this.run('monitor', definition);
    return outcome === 'stopped' || outcome === 'unable' ? classified : { ...classified, outcome: 'failed' };
  }
}

function levelOf({ checkLevel = '0' }: ResourceDefinition): number {
  return Number(checkLevel);
}

function classify(
  operation: ResourceOperation,
  name: AgentName,
  end: ProcessEnd & ProcessOutput,
  timeoutMs: number,
): DriverOutcome {
  const detail = `${operation} of ${name.full}: ${describeEnd(end, timeoutMs)}`;
  switch (end.kind) {
    case 'exit':
      return { outcome: classifyExit(operation, end.status), detail };
    case 'unstartable':
      return { outcome: lastingErrors.has(end.code) ? 'unable' : 'unclear', detail };
    case 'signal':
    case 'timeout':
      return { outcome: 'error', detail };
  }
}

/** @param message the words of the agent, if they can have no secret */
function describeEnd(end: ProcessEnd, timeoutMs: number, message = ''): string {
  const quoted = message === '' ? '' : `: ${message}`;
  switch (end.kind) {
    case 'exit':
      return `${exitMeaning(end.status)}${end.status === 0 ? '' : quoted}`;
    case 'signal':
      return `the resource agent was killed by ${end.signal}${describeLeft(end.survivors)}${quoted}`;
    case 'timeout':
      return `timed out after ${timeoutMs / 1000} s and was killed${describeLeft(end.survivors)}${quoted}`;
    case 'unstartable':
      return `the resource agent cannot be run (${end.code})`;
  }
}

function describeLeft(survivors: readonly GroupMember[]): string {
  return survivors.length === 0 ? '' : `; ${survivors.map(({ text }) => text).join(', ')} survived SIGKILL`;
}

/**
 * The operation never began. The cause is the definition, the resource agent, or a transient fault such as an
 * unresponsive systemd.
 */
function failure(error: unknown): DriverOutcome {
  const detail = error instanceof Error ? error.message : String(error);
  const isLasting = error instanceof HoldfastError && !(error instanceof DBusError);
  return { outcome: isLasting ? 'unable' : 'unclear', detail };
}

/** The outcome of an operation is unknown. A monitor and a stop can be retried, but a start may have begun. */
function lost(operation: ResourceOperation, error: unknown): DriverOutcome {
  const classified = failure(error);
  return operation === 'start' ? { outcome: 'error', detail: classified.detail } : classified;
}

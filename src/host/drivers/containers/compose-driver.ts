/**
 * Runs Docker Compose projects from unchanged files.
 *
 * Docker keeps restarting a container by its policy, and Holdfast counts that. The start guard decides whether Docker may: see
 * `bringUp`. A project is stopped and never taken down, because its containers alone refer to their anonymous volumes.
 */

import { isAbsolute, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { HoldfastError } from '../../../core/errors.js';
import type { SupervisedRestarts } from '../../../core/lrm/evidence.js';
import { problem } from '../../../core/problem.js';
import type { Claim } from '../../../core/state/claim-index.js';
import { dependsOnOthers, type LocatedDisks, volumeIn } from '../../../core/state/disk-locations.js';
import type { Finding } from '../../../ports/finding.js';
import { knownDataOf, type ObservedResource, type Observer } from '../../../ports/observer.js';
import {
  type DriverOutcome,
  isAssigned,
  type OperationResult,
  type Precheck,
  type ResourceDefinition,
  type ResourceDriver,
  type ResourceOperation,
} from '../../../ports/resource-driver.js';
import { carryOut, nameOf, running, seeOutputOf, stopped, unable, unclear } from '../outcomes.js';
import { RestartCounts } from '../restart-counts.js';
import { TimeNotes } from '../time-notes.js';
import { bringUp, type ComposeCall, ComposeError, composeLabels, failureOf, resolveProject } from './compose.js';
import { adoptionRemedy, changeAtNextStart, dataLeftBehind } from './compose-adoption.js';
import { ComposeObserver } from './compose-observer.js';
import { createdVolumesOf, type Project, servicesOf } from './compose-project.js';
import type { Container } from './container.js';
import { dataIn, withoutSlash } from './container-data.js';
import type { ContainerHost } from './container-host.js';
import { HealthChecks } from './health-checks.js';
import { endOf, faultOf, serviceContainers } from './project-health.js';
import { stopContainers } from './stopping.js';

/** Times that tests shorten, milliseconds. */
export interface ComposeTimes {
  /** A start may have to pull images. */
  readonly startMs: number;
  /** A project has started once none of its containers has ended for this long. */
  readonly proveMs: number;
  /** The same after one has. Many services exit until their database is up, and rely on their restart policy. */
  readonly settleMs: number;
  /** Docker, or an operator's `docker compose up`, gets this long to start a container again. */
  readonly restartMs: number;
  readonly pollMs: number;
  /** What Compose has said of the files holds for this long. */
  readonly recentMs: number;
}

export interface ComposeDriverOptions extends ContainerHost {
  /** Returns the file that the start guard keeps while the resource may start here. */
  readonly permitOf: (sid: string) => string;
  readonly notesDirectory?: string;
  readonly times?: Partial<ComposeTimes>;
}

const defaultTimes: ComposeTimes = {
  startMs: 600_000,
  proveMs: 1_000,
  settleMs: 10_000,
  restartMs: 5_000,
  pollMs: 250,
  recentMs: 500,
};
/** Docker reports every change. This interval catches missed events. */
const monitorIntervalMs = 60_000;
const nameRule = /^[a-z0-9][a-z0-9_-]*$/;

export function projectWorkload(directory: string): string {
  return `the Compose project in ${directory}`;
}

export class ComposeDriver implements ResourceDriver {
  readonly type = 'compose';
  readonly readsFilesAtStart = true;
  readonly observer: Observer;
  readonly #options: ComposeDriverOptions;
  readonly #health = new HealthChecks();
  /** By sid. The parts of one check or start ask one after the other, and each answer takes a program. */
  readonly #resolved = new Map<
    string,
    { readonly call: ComposeCall; readonly project: Project; readonly atMs: number }
  >();
  readonly #times: ComposeTimes;
  readonly #restarts: RestartCounts;
  /** When a container of each project was last seen to have started. */
  readonly #starts: TimeNotes;
  readonly #running = new Set<string>();

  constructor(options: ComposeDriverOptions) {
    this.#options = options;
    this.#times = { ...defaultTimes, ...options.times };
    this.#restarts = new RestartCounts(options.notesDirectory ?? null, 'container');
    this.#starts = new TimeNotes(options.notesDirectory ?? null, 'compose');
    const source = {
      containersOf: async (resource: ObservedResource) => serviceContainers(await this.#containersOf(resource)),
      projectOf: (resource: ObservedResource) => this.#recentProject(resource),
    };
    this.observer = new ComposeObserver(source, options.traits, options.inspector);
  }

  async claimsOf(resource: ResourceDefinition): Promise<readonly Claim[]> {
    return [{ kind: 'workload', id: projectWorkload(callOf(resource).directory) }];
  }

  async validate(resource: ResourceDefinition): Promise<void> {
    callOf(resource);
  }

  async check(resource: ResourceDefinition): Promise<readonly Finding[]> {
    try {
      const project = await this.#resolve(resource);
      const foreign = (await this.#foreignContainersOf(resource)).filter(({ isActive }) => isActive);
      const change = resource.place === 'elsewhere' ? null : changeAtNextStart(project, foreign);
      if (change !== null) return [{ ...problem(change, adoptionRemedy), effect: 'unsafe' }];
      await this.#refuseLeavingData(resource, project);
      return [];
    } catch (error) {
      return [{ text: lastingMessageOf(error), effect: 'cannot-run-yet' }];
    }
  }

  async precheck(resource: ResourceDefinition): Promise<Precheck | null> {
    const message = await this.#resolveForStart(resource).then(() => null, lastingMessageOf);
    if (message === null) return null;
    // Where it does not run, its files may be on storage that a requirement mounts.
    const mayAppear = dependsOnOthers(resource) && !this.#running.has(resource.sid);
    return mayAppear ? null : { effect: 'obstacle', problem: message };
  }

  /** While it runs here, or if its files cannot be read, the record says where its data is. */
  async locateDisks(resource: ResourceDefinition): Promise<LocatedDisks> {
    const { disks } = this.#options;
    const project = resource.place === 'here' && resource.footprint ? null : await this.#recentProject(resource);
    if (project === null) return disks.locate('docker', knownDataOf(resource), resource);
    return disks.locate('docker', await this.#dataOf(project), resource, createdVolumesOf(project));
  }

  onChange(listener: (sid: string) => void): void {
    this.#options.docker.onEvent((event) => {
      const project = event?.[composeLabels.project];
      for (const sid of event === null ? this.#running : project === undefined ? [] : [`compose:${project}`])
        listener(sid);
    });
  }

  async monitorIntervalMs(): Promise<number> {
    return monitorIntervalMs;
  }

  async run(operation: ResourceOperation, resource: ResourceDefinition, timeoutMs?: number): Promise<OperationResult> {
    const operations = {
      start: () => this.#start(resource, timeoutMs ?? this.#times.startMs),
      stop: () => stopContainers(this.#options.docker, () => this.#containersOf(resource), timeoutMs),
      monitor: () => this.#monitor(resource),
    };
    const result = await carryOut(operation, resource.sid, operations[operation], failure);
    if (result.outcome === 'running') this.#running.add(resource.sid);
    else if (result.outcome === 'stopped') this.#running.delete(resource.sid);
    return result;
  }

  /** Under another name, `docker compose up` by hand would start a second project on the same data. */
  async #resolve(resource: ObservedResource): Promise<Project> {
    const [{ sid }, call] = [resource, callOf(resource)];
    this.#resolved.delete(sid);
    const project = await resolveProject(this.#options.run, call);
    if (project.name !== nameOf(sid)) {
      const remedy = `add it as compose:${project.name}, or set COMPOSE_PROJECT_NAME=${nameOf(sid)} in its .env file`;
      throw new HoldfastError('HF_ARGUMENT', problem(`Compose calls this project ${project.name}`, remedy));
    }
    this.#resolved.set(sid, { call, project, atMs: performance.now() });
    return project;
  }

  /** Resolves with null if Compose cannot read its files. */
  async #recentProject(resource: ObservedResource): Promise<Project | null> {
    const last = this.#resolved.get(resource.sid);
    const isRecent = last !== undefined && performance.now() - last.atMs < this.#times.recentMs;
    if (isRecent && isDeepStrictEqual(last.call, callOf(resource))) return last.project;
    const project = await this.#resolve(resource).catch(lastingMessageOf);
    return typeof project === 'string' ? null : project;
  }

  async #resolveForStart(resource: ResourceDefinition): Promise<Project> {
    const project = await this.#resolve(resource);
    await this.#refuseLeavingData(resource, project);
    return project;
  }

  /** @throws HF_ARGUMENT if a start would replace containers that were created by hand on other data */
  async #refuseLeavingData(resource: ResourceDefinition, project: Project): Promise<void> {
    const left = dataLeftBehind(project, await this.#foreignContainersOf(resource));
    // Once it has been observed, any other data belongs to an old copy.
    const isOwn = (path: string) => resource.footprint?.data.some((each) => (volumeIn(each) ?? each) === path) ?? true;
    if (left === null || !isOwn(left)) return;
    const remedy = `if you have moved the data, run 'docker compose rm' there; otherwise ${adoptionRemedy}`;
    throw new HoldfastError(
      'HF_ARGUMENT',
      problem(`its containers have their data in ${left}, which a start would not mount`, remedy),
    );
  }

  /** An image may declare volumes, as those of databases do. They are known once it has been pulled. */
  async #dataOf(project: Project): Promise<string[]> {
    const all = servicesOf(project).map(async ({ name, image, mounts }) => {
      const declared = (await this.#options.engines.image('docker', image))?.volumes ?? [];
      const anonymous = declared.filter(
        (path) => !mounts.some(({ target }) => withoutSlash(target) === withoutSlash(path)),
      );
      return dataIn(name, [
        ...mounts,
        ...anonymous.map((target) => ({ type: 'volume', source: '', target, isReadOnly: false })),
      ]);
    });
    return [...new Set((await Promise.all(all)).flat())];
  }

  #containersOf({ sid }: ObservedResource): Promise<Container[]> {
    return this.#options.docker.list({ label: [`${composeLabels.project}=${nameOf(sid)}`] });
  }

  /** Returns those that Holdfast has not created. */
  async #foreignContainersOf(resource: ObservedResource): Promise<Container[]> {
    return serviceContainers(await this.#containersOf(resource)).filter((each) => !isGuarded(each));
  }

  async #start(resource: ResourceDefinition, timeoutMs: number): Promise<DriverOutcome> {
    const { run, permitOf } = this.#options;
    const endMs = performance.now() + timeoutMs;
    const project = await this.#resolveForStart(resource);
    const end = await bringUp(run, callOf(resource), project, permitOf(resource.sid), endMs - performance.now());
    if (end.failure !== null) {
      const detail = `'docker compose up' has failed (${end.failure}): ${seeOutputOf(resource.sid)}`;
      return { outcome: 'failed', detail, failure: failureOf('up', end) };
    }
    this.#health.noteStart(resource.sid);
    // Its containers exist now, so no error may pass for a start that has not begun.
    return this.#settle(resource, endMs).catch(({ message }: Error) => ({ outcome: 'error', detail: message }));
  }

  async #settle(resource: ResourceDefinition, endMs: number): Promise<DriverOutcome> {
    const { proveMs, settleMs, pollMs } = this.#times;
    for (let [restarts, settledMs] = [0, performance.now() + proveMs]; ; await sleep(pollMs)) {
      const containers = serviceContainers(await this.#containersOf(resource));
      const fault = faultOf(containers, () => false);
      if (fault !== null) return { outcome: 'failed', detail: fault };
      const total = containers.reduce((sum, each) => sum + each.restarts, 0);
      const [worst] = [...containers].sort((a, b) => b.restarts - a.restarts);
      if (total !== restarts || containers.some(({ isRestarting }) => isRestarting))
        settledMs = performance.now() + settleMs;
      restarts = total;
      if (performance.now() >= (total === 0 ? Math.min(settledMs, endMs) : settledMs)) {
        await this.#restartsIn(resource, containers);
        return this.#health.outcomeOf(resource, 'docker', containers);
      }
      if (worst !== undefined && (performance.now() >= endMs || worst.restarts > mostRestartsInStart))
        return { outcome: 'failed', detail: endOf(worst) };
    }
  }

  async #monitor(resource: ResourceDefinition): Promise<DriverOutcome> {
    const { docker } = this.#options;
    const { restartMs, pollMs } = this.#times;
    const isExpected = isAssigned(resource) && this.#running.has(resource.sid);
    for (const endMs = performance.now() + restartMs; ; await sleep(pollMs)) {
      const all = await this.#containersOf(resource);
      // Those that were created by hand lack the permit.
      for (const each of all) if (each.policy !== 'no' && !isGuarded(each)) await docker.clearPolicy(each);
      const isActive = all.some((each) => each.isActive);
      // Any part of a second copy has to be stopped.
      if (resource.place === 'elsewhere') return isActive ? running : stopped('it is not running');
      if (!isActive && !isAssigned(resource)) return stopped('it is not running');
      const containers = serviceContainers(all);
      const fault = await this.#faultIn(await this.#withPolicies(resource, containers));
      if (fault === null) {
        const health = isAssigned(resource) ? this.#health.outcomeOf(resource, 'docker', containers) : running;
        return health.outcome === 'running' ? { ...health, ...(await this.#restartsIn(resource, containers)) } : health;
      }
      if (!isExpected || performance.now() >= endMs)
        return isActive ? { outcome: 'failed', detail: fault } : stopped(fault);
    }
  }

  /** An adopted container has lost its policy, which says whether it may end. */
  async #withPolicies(resource: ResourceDefinition, containers: readonly Container[]): Promise<readonly Container[]> {
    if (containers.every((each) => each.isActive || isGuarded(each))) return containers;
    const project = await this.#resolve(resource).catch(() => null);
    const policyOf = ({ labels }: Container) =>
      project?.services[labels[composeLabels.service] ?? '']?.restart?.split(':', 1)[0];
    return containers.map((each) => (isGuarded(each) ? each : { ...each, policy: policyOf(each) ?? 'no' }));
  }

  async #faultIn(containers: readonly Container[]): Promise<string | null> {
    if (containers.every(({ isActive }) => isActive)) return faultOf(containers, () => false);
    const { fromMs, toMs } = await this.#options.docker.lastRestart();
    return faultOf(containers, ({ endedMs }) => fromMs > 0 && endedMs >= fromMs && endedMs <= toMs);
  }

  /** A crash often takes other containers with it, so only the one with the most restarts counts. */
  async #restartsIn(
    { sid }: ResourceDefinition,
    containers: readonly Container[],
  ): Promise<{ restarts?: SupervisedRestarts }> {
    const counts = await Promise.all(containers.map(({ name, restarts }) => this.#restarts.since(name, restarts)));
    const count = Math.max(0, ...counts);
    const [beforeMs, startedMs] = [await this.#starts.get(sid), Math.max(...containers.map((each) => each.startedMs))];
    if (startedMs !== beforeMs) await this.#starts.set(sid, startedMs);
    const worst = count === 0 ? undefined : containers[counts.indexOf(count)];
    if (worst !== undefined) return { restarts: { count, supervisor: 'Docker', cause: endOf(worst) } };
    if (beforeMs === null || startedMs <= beforeMs) return {};
    const { fromMs } = await this.#options.docker.lastRestart();
    const wasInterrupted = beforeMs < fromMs && fromMs < startedMs;
    return wasInterrupted ? { restarts: { count: 1, supervisor: 'Docker', cause: 'Docker itself was restarted' } } : {};
  }
}

function isGuarded({ labels }: Container): boolean {
  return labels[composeLabels.services] !== undefined;
}

/** Docker doubles its delay from 0.1 s, so these take about 100 s. */
const mostRestartsInStart = 10;

/** @throws HF_ARGUMENT if the definition is invalid */
function callOf({ sid, agent, parameters }: ObservedResource): ComposeCall {
  const refuse = (sentence: string) => new HoldfastError('HF_ARGUMENT', `${sid} ${sentence}`);
  const { directory = '', file, ...others } = parameters;
  const [unknown] = Object.keys(others);
  if (!nameRule.test(nameOf(sid)))
    throw refuse("is not a valid project name: Compose accepts lower-case letters, digits, '-' and '_'");
  if (agent !== '') throw refuse(`needs no resource agent: omit '${agent}'`);
  if (unknown !== undefined) throw refuse(`has no parameter ${unknown}: it takes directory and file`);
  if (!isAbsolute(directory))
    throw refuse(`needs the absolute path of its project: add directory=/srv/${nameOf(sid)}, for example`);
  return { directory: resolve(directory), files: file?.split(',') ?? [] };
}

/** Rethrows an error that says nothing about the project. */
function lastingMessageOf(error: unknown): string {
  if (!(error instanceof HoldfastError) || error.code === 'HF_BUSY') throw error;
  return error.message;
}

/** What is missing or invalid stays so. Docker may answer again. */
function failure(error: unknown): DriverOutcome {
  const { message } = error as Error;
  const isLasting = error instanceof HoldfastError && (error.code === 'HF_ARGUMENT' || error.code === 'HF_NOT_FOUND');
  if (error instanceof ComposeError && isLasting) return { ...unable(message), failure: error.failure };
  return isLasting ? unable(message) : unclear(message);
}

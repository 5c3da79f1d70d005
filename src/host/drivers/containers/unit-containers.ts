/**
 * Supervises the containers that a unit runs through Docker or Podman. Docker's outlive their unit, and their restart policy
 * would start them without it, so Holdfast removes the policy and takes its place.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { HoldfastError } from '../../../core/errors.js';
import { problem } from '../../../core/problem.js';
import type { Finding } from '../../../ports/finding.js';
import type { DriverOutcome, ResourceDefinition } from '../../../ports/resource-driver.js';
import { within } from '../../os/within.js';
import { running } from '../outcomes.js';
import type { Systemd, UnitState } from '../systemd/systemd.js';
import { startWordsOf } from '../systemd/workload.js';
import { composeLabels } from './compose.js';
import { projectWorkload } from './compose-driver.js';
import type { Container } from './container.js';
import { type Docker, DockerError } from './docker.js';
import { type EngineCommand, engineCommandsIn, isRunBy } from './engine-command.js';
import type { Engines } from './engines.js';
import { HealthChecks } from './health-checks.js';
import { faultOf, serviceContainers } from './project-health.js';
import { stopContainers } from './stopping.js';

/** Times that tests shorten, milliseconds. */
export interface UnitContainerTimes {
  /** A hung engine holds up the monitor of a running unit no longer than this. */
  readonly answerMs: number;
  /** The client of an active unit gets this long to start its container, unless it has to pull the image. */
  readonly appearMs: number;
  /** A project has started once none of its containers has ended for this long. */
  readonly proveMs: number;
  readonly pollMs: number;
}

const defaultTimes: UnitContainerTimes = { answerMs: 2_000, appearMs: 10_000, proveMs: 1_000, pollMs: 100 };
/** With a delay that doubles, these take about 100 s. */
const mostRestartsInStart = 10;

export class UnitContainers {
  readonly #systemd: Systemd;
  readonly #docker: Docker;
  readonly #engines: Engines;
  readonly #times: UnitContainerTimes;
  readonly #health = new HealthChecks();
  /** As last read, by the name under which each unit is managed. */
  readonly #known = new Map<string, { readonly sid: string; readonly commands: readonly EngineCommand[] }>();
  /** By sid, the names of the containers whose policy says that they are servers. */
  readonly #servers = new Map<string, Set<string>>();
  /** The resources with a health check of Podman, which sends Holdfast no events. */
  readonly #polled = new Set<string>();

  constructor(systemd: Systemd, docker: Docker, engines: Engines, times: Partial<UnitContainerTimes> = {}) {
    this.#systemd = systemd;
    this.#docker = docker;
    this.#engines = engines;
    this.#times = { ...defaultTimes, ...times };
  }

  /** Returns none if its start command runs no containers. */
  async read(sid: string, unit: string, state: UnitState): Promise<readonly EngineCommand[]> {
    const lines = await startWordsOf(this.#systemd, state);
    const runsAny = lines.some((words) => engineCommandsIn(words, '/').length > 0);
    // A prefix marks a directory that may be missing.
    const own = runsAny ? String(await this.#systemd.property(state, 'Service', 'WorkingDirectory')) : '';
    const commands = lines.flatMap((words) => engineCommandsIn(words, own.replace(/^[!-]/, '') || '/'));
    this.#known.set(unit, { sid, commands });
    return commands;
  }

  workloadsOf(commands: readonly EngineCommand[]): string[] {
    return commands.flatMap((each) => (each.kind === 'compose' ? projectWorkload(each.projectDirectory) : []));
  }

  needsPolling(sid: string): boolean {
    return this.#polled.has(sid);
  }

  onChange(listener: (sid: string) => void): void {
    this.#docker.onEvent((event) => {
      const container = event && { name: event.name ?? '', image: event.image ?? '', labels: event };
      const isMeant = (each: EngineCommand) => each.engine === 'docker' && (!container || isRunBy(each, container));
      for (const { sid, commands } of this.#known.values()) if (commands.some(isMeant)) listener(sid);
    });
  }

  /** Returns the containers of these commands, also those that have ended. */
  async find(commands: readonly EngineCommand[]): Promise<Container[]> {
    const ofCommand = async (command: EngineCommand): Promise<Container[]> => {
      if (command.kind === 'compose')
        return this.#docker.list({ label: [`${composeLabels.directory}=${command.projectDirectory}`] });
      if (command.engine === 'podman') return this.#engines.containers('podman', command.names);
      return command.names.length === 0 ? [] : this.#docker.list({ name: command.names });
    };
    const all = await Promise.all(
      commands.map(async (each) => (await ofCommand(each)).filter((one) => isRunBy(each, one))),
    );
    return all.flat();
  }

  /** Podman's policy cannot be removed, and neither can that of a container which has no name to find it by. */
  findingsOn(lasting: readonly Container[]): Finding[] {
    const restarted = lasting.find(({ policy }) => policy !== 'no');
    if (restarted === undefined) return [];
    const cause = `the restart policy '${restarted.policy}' may start its container ${restarted.name} at boot, even if it runs elsewhere`;
    return [{ ...problem(cause, 'create the container without --restart'), effect: 'unsafe' }];
  }

  /** Returns the outcome for a unit that has just become active, once its containers are up. */
  async afterStart(resource: ResourceDefinition, unit: string, state: UnitState): Promise<DriverOutcome> {
    const commands = await this.read(resource.sid, unit, state);
    if (!commands.some(isFindable)) return running;
    this.#health.noteStart(resource.sid);
    const { appearMs, proveMs, pollMs } = this.#times;
    const isProject = commands.some(({ kind }) => kind === 'compose');
    const endMs = performance.now() + appearMs;
    for (let [restarts, settledMs] = [0, performance.now() + (isProject ? proveMs : 0)]; ; await sleep(pollMs)) {
      const all = await this.#withoutPolicies(resource.sid, commands);
      // Many services of a project exit until their database is up, and rely on their policy.
      const crashed = isProject
        ? all.filter((each) => hasEndedInRun(each, endMs - appearMs) && each.exitCode !== 0)
        : [];
      if (crashed.length > 0 && restarts < mostRestartsInStart) {
        await sleep(pollMs * 2 ** restarts++);
        for (const each of crashed) await this.#docker.start(each);
        settledMs = performance.now() + 10 * proveMs;
      } else if (performance.now() >= (all.some(({ isActive }) => isActive) ? settledMs : endMs))
        return this.#outcomeOf(resource, commands, all, true);
    }
  }

  /** Returns the outcome for a running unit. */
  async monitor(resource: ResourceDefinition, unit: string, state: UnitState): Promise<DriverOutcome> {
    const commands = await this.read(resource.sid, unit, state);
    if (!commands.some(isFindable)) return running;
    const listing = this.#withoutPolicies(resource.sid, commands);
    listing.catch(() => undefined);
    // The next monitor tries again.
    const all = (await within(this.#times.answerMs, listing)) ?? [];
    const hasMain = all.length > 0 && Number(await this.#systemd.property(state, 'Service', 'MainPID')) !== 0;
    // A client in the foreground may still be creating its containers, and ends with them.
    return this.#outcomeOf(resource, commands, all, hasMain && all.every(({ isActive }) => !isActive));
  }

  /** Returns the names of the Docker containers that run although their unit does not. */
  async leftOver(sid: string, unit: string, state: UnitState): Promise<string[]> {
    const all = await this.#withoutPolicies(sid, ofDocker(await this.read(sid, unit, state)));
    return all.flatMap(({ name, isActive }) => (isActive ? name : []));
  }

  /** Stops what the unit has left behind. Returns null if that is nothing. */
  async stop(unit: string, timeoutMs?: number): Promise<DriverOutcome | null> {
    const { sid = '', commands: all = [] } = this.#known.get(unit) ?? {};
    const commands = ofDocker(all);
    if (!(await this.#withoutPolicies(sid, commands)).some(({ isActive }) => isActive)) return null;
    return stopContainers(this.#docker, () => this.find(commands), timeoutMs);
  }

  #outcomeOf(
    resource: ResourceDefinition,
    commands: readonly EngineCommand[],
    all: readonly Container[],
    isEarly: boolean,
  ) {
    const { sid } = resource;
    const isChecked = commands.some(({ engine }) => engine === 'podman') && all.some(({ health }) => health !== '');
    if (isChecked) this.#polled.add(sid);
    else if (all.length > 0) this.#polled.delete(sid);
    const started = serviceContainers(all).filter(({ startedMs }) => startedMs > 0);
    const withPolicy = started.map((each) =>
      this.#servers.get(sid)?.has(each.name) ? { ...each, policy: 'always' } : each,
    );
    const fault = isEarly || started.length === 0 ? null : faultOf(withPolicy, () => false);
    if (fault !== null) return { outcome: 'failed', detail: fault } as const;
    return this.#health.outcomeOf(resource, commands[0]?.engine ?? 'docker', started);
  }

  /** Returns the containers, and keeps Docker from starting them at boot. An engine that does not answer has none. */
  async #withoutPolicies(sid: string, commands: readonly EngineCommand[]): Promise<Container[]> {
    const [own, others] = await Promise.all([
      this.find(ofDocker(commands)).catch(noneIfSilent),
      this.find(commands.filter(({ engine }) => engine !== 'docker')).catch(noneIfSilent),
    ]);
    for (const each of own.filter(({ policy }) => policy !== 'no')) {
      if (each.policy !== 'on-failure') this.#servers.set(sid, new Set(this.#servers.get(sid)).add(each.name));
      await this.#docker.clearPolicy(each).catch(noneIfSilent);
    }
    return [...own, ...others];
  }
}

export function isFindable(command: EngineCommand): boolean {
  return command.kind === 'compose' || command.names.length > 0;
}

function ofDocker(commands: readonly EngineCommand[]): EngineCommand[] {
  return commands.filter(({ engine }) => engine === 'docker');
}

/** A container of an earlier run may be waiting for its turn. @param sinceMs by `performance.now()` */
function hasEndedInRun({ isActive, endedMs }: Container, sinceMs: number): boolean {
  return !isActive && endedMs >= Date.now() - (performance.now() - sinceMs) - 5_000;
}

/** The unit's own stop command is the evidence for its stop. The engine's answer can only add to that. */
function noneIfSilent(error: unknown): never[] {
  if (error instanceof DockerError || error instanceof HoldfastError) return [];
  throw error;
}

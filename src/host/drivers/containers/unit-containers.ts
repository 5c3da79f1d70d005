/**
 * The containers that a unit runs through Docker or Podman. Docker's outlive their unit, and their restart policy starts them
 * without it.
 */

import { HoldfastError } from '../../../core/errors.js';
import { problem } from '../../../core/problem.js';
import type { LocatedDisks } from '../../../core/state/disk-locations.js';
import type { Finding } from '../../../ports/finding.js';
import type { DriverOutcome, ResourceDefinition } from '../../../ports/resource-driver.js';
import type { CommandRunner } from '../../os/process.js';
import type { Systemd, UnitState } from '../systemd/systemd.js';
import { startWordsOf } from '../systemd/workload.js';
import { composeLabels, dataOf, type Project, resolveProject } from './compose.js';
import { projectWorkload } from './compose-driver.js';
import type { ContainerDisks } from './container-data.js';
import { type Container, type Docker, DockerError } from './docker.js';
import { type ComposeCommand, type EngineCommand, engineCommandIn } from './engine-command.js';
import { stopContainers } from './stopping.js';

export class UnitContainers {
  readonly #systemd: Systemd;
  readonly #docker: Docker;
  readonly #disks: ContainerDisks;
  readonly #run: CommandRunner;
  /** As last read, by the name under which each unit is managed. */
  readonly #known = new Map<string, { readonly sid: string; readonly command: EngineCommand | null }>();

  constructor(systemd: Systemd, docker: Docker, disks: ContainerDisks, run: CommandRunner) {
    this.#systemd = systemd;
    this.#docker = docker;
    this.#disks = disks;
    this.#run = run;
  }

  /** Returns null if the unit runs no containers. */
  async read(sid: string, unit: string, state: UnitState): Promise<EngineCommand | null> {
    const lines = await startWordsOf(this.#systemd, state);
    const runsAny = lines.some((words) => engineCommandIn(words, '/') !== null);
    // A prefix marks a directory that may be missing.
    const own = runsAny ? String(await this.#systemd.property(state, 'Service', 'WorkingDirectory')) : '';
    const command = lines.map((words) => engineCommandIn(words, own.replace(/^[!-]/, '') || '/')).find(Boolean) ?? null;
    this.#known.set(unit, { sid, command });
    return command;
  }

  /** False if it is known to run none. */
  mayRunAny(unit: string): boolean {
    return this.#known.get(unit)?.command !== null;
  }

  workloadsOf(command: EngineCommand | null): string[] {
    return command?.kind === 'compose' ? [projectWorkload(command.projectDirectory)] : [];
  }

  onChange(listener: (sid: string) => void): void {
    this.#docker.onEvent((event) => {
      for (const { sid, command } of this.#known.values())
        if (command !== null && (event === null || isPartOf(command, event.name ?? '', event))) listener(sid);
    });
  }

  async findingsOn(command: EngineCommand | null): Promise<Finding[]> {
    if (command === null || (command.endsWithContainer && isFindable(command))) return [];
    const [policy, remedy] =
      command.kind === 'run'
        ? [command.policy, 'remove the option --restart from the unit']
        : [await this.#policyIn(command), `manage the project as compose:NAME directory=${command.projectDirectory}`];
    if (policy === 'no') return [];
    const cause = `the restart policy '${policy}' may start a container of it at boot, even if it runs elsewhere`;
    return [{ ...problem(cause, remedy), effect: 'unsafe' }];
  }

  async locate(command: EngineCommand | null, resource: ResourceDefinition): Promise<LocatedDisks> {
    if (command === null) return new Map();
    if (command.kind === 'run')
      return this.#disks.locate(command.engine, [{ ...command, name: command.name || command.image }], resource);
    const project = await this.#projectOf(command);
    return this.#disks.locate('docker', project && dataOf(project), resource);
  }

  /**
   * Keeps Docker from starting them at boot. Returns the names of those that run without their unit.
   * @param isRunning the unit is. A hung Docker must not hold up its monitor then
   */
  async watch(sid: string, unit: string, state: UnitState, isRunning: boolean): Promise<string[]> {
    const names = this.#watch(await this.read(sid, unit, state));
    if (!isRunning) return names;
    // The next monitor tries again.
    names.catch(() => undefined);
    return [];
  }

  /** Stops what the unit has left behind. Returns null if that is nothing. */
  async stop(unit: string, timeoutMs?: number): Promise<DriverOutcome | null> {
    const command = this.#known.get(unit)?.command ?? null;
    if ((await this.#watch(command)).length === 0) return null;
    return stopContainers(this.#docker, () => this.#find(command), timeoutMs);
  }

  async #watch(command: EngineCommand | null): Promise<string[]> {
    const all = await this.#find(command).catch(noneIfSilent);
    const restarted = command?.endsWithContainer ? all.filter(({ policy }) => policy !== 'no') : [];
    for (const each of restarted) await this.#docker.clearPolicy(each).catch(noneIfSilent);
    return all.flatMap(({ name, isActive }) => (isActive ? name : []));
  }

  async #policyIn(command: ComposeCommand): Promise<string> {
    const services = Object.values((await this.#projectOf(command))?.services ?? {});
    return services.map(({ restart = 'no' }) => restart).find((policy) => policy !== 'no') ?? 'no';
  }

  /** Has only the services of the unit. Null: its files are on storage that is not mounted here, or need the unit's environment. */
  async #projectOf({ call, services }: ComposeCommand): Promise<Project | null> {
    try {
      const project = await resolveProject(this.#run, call);
      const own = Object.entries(project.services).filter(([name]) => services.length === 0 || services.includes(name));
      return { ...project, services: Object.fromEntries(own) };
    } catch (error) {
      if (error instanceof HoldfastError && error.code === 'HF_ARGUMENT') return null;
      throw error;
    }
  }

  async #find(command: EngineCommand | null): Promise<Container[]> {
    if (command === null || !isFindable(command)) return [];
    const filters =
      command.kind === 'run'
        ? { name: [command.name] }
        : { label: [`${composeLabels.directory}=${command.projectDirectory}`] };
    return (await this.#docker.list(filters)).filter(({ name, labels }) => isPartOf(command, name, labels));
  }
}

function isFindable(command: EngineCommand): boolean {
  return command.kind === 'compose' || (command.engine === 'docker' && command.name !== '');
}

/** Several units may run parts of one directory. */
function isPartOf(command: EngineCommand, name: string, labels: Readonly<Record<string, string>>): boolean {
  if (command.kind === 'run') return command.engine === 'docker' && name === command.name;
  const { projectDirectory, project, file, services } = command;
  return (
    labels[composeLabels.directory] === projectDirectory &&
    // These belong to a resource of the type `compose`.
    labels[composeLabels.services] === undefined &&
    (project === undefined || labels[composeLabels.project] === project) &&
    (file === undefined || labels[composeLabels.files]?.split(',')[0] === file) &&
    (services.length === 0 || services.includes(labels[composeLabels.service] ?? ''))
  );
}

/** The unit's own stop command is the evidence for its stop. Docker's answer can only add to that. */
function noneIfSilent(error: unknown): never[] {
  if (error instanceof DockerError || error instanceof HoldfastError) return [];
  throw error;
}

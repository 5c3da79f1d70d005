/** Observes the services that systemd runs: by their processes, or through the engine that runs their containers. */

import { basename, join } from 'node:path';
import type { LocatedDisks } from '../../../core/state/disk-locations.js';
import type { Finding } from '../../../ports/finding.js';
import type {
  DeclaredData,
  Depth,
  Difference,
  Observation,
  ObservedResource,
  Observer,
} from '../../../ports/observer.js';
import type { Storage } from '../../storage/storage.js';
import type { UnitContainerObserver } from '../containers/unit-container-observer.js';
import { mayHoldData } from '../footprints/data-paths.js';
import type { HostInspector } from '../footprints/host-inspector.js';
import { locateData } from '../footprints/locations.js';
import { newRunMemory, type RunMemory } from '../footprints/process-data.js';
import { pidsIn } from '../footprints/processes.js';
import { nameOf } from '../outcomes.js';
import type { Systemd, UnitState } from './systemd.js';
import { directoriesOf, factsOf, filesOf, type UnitFacts, type UnitFiles } from './unit-facts.js';
import { namesIn, type Workload, workloadOf } from './workload.js';

export interface UnitObserverOptions {
  readonly systemd: Systemd;
  readonly storage: Storage;
  readonly inspector: HostInspector;
  readonly containers: UnitContainerObserver;
  /** True if the unit is a resource of its own. */
  readonly isResource: (unit: string) => boolean;
  /** Default `/sys/fs/cgroup`. */
  readonly controlGroups?: string;
}

/** One run of a unit. */
interface Run {
  readonly state: UnitState;
  readonly facts: UnitFacts;
  readonly workload: Workload;
  readonly memory: RunMemory;
  files?: UnitFiles;
  /** Repeats the last look at its directories. */
  searchAgain?: () => Promise<Observation>;
}

/** The next look follows as soon. */
const youngS = 2;
const containerPrograms = ['docker', 'docker-compose', 'podman', 'conmon'];

export class UnitObserver implements Observer {
  readonly #options: UnitObserverOptions;
  /** By sid. Each question to systemd costs more than the scan of a process, so routine looks ask none. */
  readonly #runs = new Map<string, Run>();

  constructor(options: UnitObserverOptions) {
    this.#options = options;
  }

  async observe(resource: ObservedResource, depth: Depth): Promise<Observation | null> {
    const { systemd, inspector, containers, controlGroups = '/sys/fs/cgroup' } = this.#options;
    const run = (depth === 'routine' && this.#runs.get(resource.sid)) || (await this.#readRun(resource, depth));
    if (run === null) return null;
    const { state, facts, workload, memory } = run;
    const hasJustStarted = depth === 'urgent' && Date.now() / 1_000 - facts.sinceS < youngS;
    // dpkg would hold up a start. The footprint of a failover has the directories of the package already.
    if (depth !== 'urgent' || (resource.footprint === undefined && !hasJustStarted))
      run.files ??= await filesOf(systemd, state);
    const { own = [], packaged = [] } = run.files ?? {};
    const unit = { sid: resource.sid, name: unitOf(resource), state, sinceS: facts.sinceS, files: own };
    const processes = await inspector.processes.scan(
      facts.groups.flatMap((group) => pidsIn(join(controlGroups, group))),
    );
    const runsContainers = processes.some(({ exe }) => containerPrograms.includes(basename(exe)));
    const ofContainers = runsContainers || workload.place !== 'inside' ? await containers.observe(unit, depth) : null;
    if (ofContainers !== null && (workload.place === 'engine' || (await containers.areAllItRuns(unit))))
      return { ...ofContainers, data: [...ofContainers.data, ...facts.stateDirectories] };
    const ofUnit = await inspector.packages.owning(packaged);
    const packageDirectories = ofUnit.flatMap(({ stateDirectories }) => stateDirectories);
    const surroundings = { ...facts, packageDirectories };
    const seen = await inspector.data.observe(processes, { ...surroundings, hasJustStarted }, memory);
    if (depth === 'urgent') run.searchAgain = () => inspector.data.observe(processes, surroundings, memory);
    // The version of sh or sleep is of no interest.
    const isCompared = depth !== 'urgent' && (packaged.length > 0 || seen.data.length > 0);
    const ofProgram = await inspector.packages.owning(
      isCompared
        ? processes
            .slice(0, 1)
            .map(({ exe }) => exe.replace(/ \(deleted\)$/, ''))
            .filter(Boolean)
        : [],
    );
    const unknown = seen.unknown ?? (ofContainers === null ? await this.#whyHidden(run, processes.length) : undefined);
    return {
      data: [...seen.data, ...(ofContainers?.data ?? [])],
      ...(unknown !== undefined && { unknown }),
      traits: [
        ...seen.traits,
        ...(ofContainers?.traits ?? []),
        ...(await inspector.advisoryTraits(own, [...ofUnit, ...ofProgram], depth)),
      ],
    };
  }

  async observeStop({ sid }: ObservedResource): Promise<Observation | null> {
    const searchAgain = this.#runs.get(sid)?.searchAgain;
    this.#runs.delete(sid);
    return searchAgain?.() ?? null;
  }

  async differencesFrom(resource: ObservedResource, depth: Depth, hasRunHere: boolean): Promise<Difference[]> {
    const { inspector, containers } = this.#options;
    if (resource.footprint === undefined) return [];
    const ofContainers = await containers.differencesFrom(resource, unitOf(resource), hasRunHere);
    return hasRunHere ? ofContainers : [...ofContainers, ...(await inspector.differencesFrom(resource, depth))];
  }

  provide(_resource: ObservedResource, difference: Difference): Promise<void> {
    return this.#options.containers.provide(difference);
  }

  async declaredData(resource: ObservedResource): Promise<DeclaredData> {
    const { systemd, inspector, containers } = this.#options;
    const state = await this.#stateOf(resource);
    if (state === null) return { data: [], mayHaveMore: false };
    const [{ stateDirectories, givenDirectories }, ofContainers, fragment] = await Promise.all([
      directoriesOf(systemd, state),
      containers.declaredData(resource.sid, unitOf(resource), state),
      systemd.property(state, 'Unit', 'FragmentPath'),
    ]);
    const packages = await inspector.packages.owning(
      [String(fragment)].filter((file) => /^(\/usr)?\/lib\//.test(file)),
    );
    // Not every package that has data lists a directory for it.
    const mayHaveMore = ofContainers !== null || packages.length > 0 || givenDirectories.some(mayHoldData);
    return { data: [...stateDirectories, ...(ofContainers ?? [])], mayHaveMore };
  }

  async locateDisks(resource: ObservedResource): Promise<LocatedDisks> {
    const { storage, containers } = this.#options;
    return (await containers.locateDisks(resource, unitOf(resource))) ?? new Map(await locateData(storage, resource));
  }

  /** Returns what may start its containers outside Holdfast's control. */
  findingsOn(resource: ObservedResource, state: UnitState): Promise<Finding[]> {
    return this.#options.containers.findingsOn(resource.sid, unitOf(resource), state);
  }

  /** Returns null unless it is an active service. */
  async #readRun(resource: ObservedResource, depth: Depth): Promise<Run | null> {
    const { systemd, isResource } = this.#options;
    const [before, state] = [this.#runs.get(resource.sid), await this.#stateOf(resource)];
    this.#runs.delete(resource.sid);
    if (state === null || state.active === 'inactive' || state.active === 'failed') return null;
    const [facts, workload] = await Promise.all([factsOf(systemd, state, isResource), workloadOf(systemd, state)]);
    const { memory = newRunMemory(), files } = before?.facts.sinceS === facts.sinceS ? before : {};
    const run = { state, facts, workload, memory, ...(files && depth === 'urgent' && { files }) };
    this.#runs.set(resource.sid, run);
    return run;
  }

  async #stateOf(resource: ObservedResource): Promise<UnitState | null> {
    const unit = unitOf(resource);
    const state = unit.endsWith('.service') ? await this.#options.systemd.stateOf(unit) : null;
    return state?.load === 'loaded' ? state : null;
  }

  /** Returns why a unit without containers of its own may have a workload outside its control group. */
  async #whyHidden({ state, workload }: Run, processCount: number): Promise<string | undefined> {
    if (workload.place === 'engine')
      return `it runs through ${workload.client}, and nothing shows what that has started`;
    if (workload.place === 'inside' || processCount > 0) return undefined;
    const earlier = await namesIn(this.#options.systemd, state, 'After');
    return earlier.includes('docker.service') ? 'nothing shows which containers its script has started' : undefined;
  }
}

function unitOf({ sid, parameters }: ObservedResource): string {
  return parameters.unit ?? nameOf(sid);
}

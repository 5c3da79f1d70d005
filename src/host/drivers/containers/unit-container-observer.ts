/** Observes the containers of a unit, and compares another node with them. */

import { type LocatedDisks, volumeIn } from '../../../core/state/disk-locations.js';
import type { Trait } from '../../../core/state/footprint.js';
import type { Finding } from '../../../ports/finding.js';
import {
  type Depth,
  type Difference,
  knownDataOf,
  type Observation,
  type ObservedResource,
} from '../../../ports/observer.js';
import type { Systemd, UnitState } from '../systemd/systemd.js';
import { namesIn, startWordsOf } from '../systemd/workload.js';
import { composeLabels } from './compose.js';
import type { Container, Engine } from './container.js';
import { dataIn, deviceOf, type VolumeSettings } from './container-data.js';
import type { ContainerHost } from './container-host.js';
import { ContainerObservation } from './container-observation.js';
import { containerTrait } from './container-traits.js';
import { type EngineCommand, engineCommandsIn, isReferenceTo } from './engine-command.js';
import { engineIn } from './images.js';
import { serviceContainers } from './project-health.js';
import type { UnitContainers } from './unit-containers.js';

export interface RunningUnit {
  readonly sid: string;
  /** The name under which it is managed. */
  readonly name: string;
  readonly state: UnitState;
  /** When it was started, by the wall clock. */
  readonly sinceS: number;
  /** The files that define it. */
  readonly files: readonly string[];
}

interface Found {
  readonly engine: Engine;
  readonly containers: readonly Container[];
  /** The unit does not create them. */
  readonly areGiven: boolean;
}

const builtInNetworks = ['host', 'none', 'bridge', 'podman', 'pasta', 'slirp4netns'];

export class UnitContainerObserver {
  readonly #systemd: Systemd;
  readonly #host: ContainerHost;
  readonly #units: UnitContainers;
  readonly #observation: ContainerObservation;

  constructor(systemd: Systemd, host: ContainerHost, units: UnitContainers) {
    this.#systemd = systemd;
    this.#host = host;
    this.#units = units;
    this.#observation = new ContainerObservation(host.traits, host.inspector);
  }

  /** Returns null if no container is known to be the unit's. */
  async observe(unit: RunningUnit, depth: Depth): Promise<Observation | null> {
    const found = await this.#find(unit);
    if (found === null) return null;
    const { files } = unit;
    const seen = await this.#observation.of(unit.sid, found, depth, {
      files,
      ownTraits: () => this.#traitsOf(unit, found),
    });
    // The image of a container that exists does not follow its tag.
    return found.areGiven ? { ...seen, traits: seen.traits.filter(({ kind }) => kind !== 'image') } : seen;
  }

  /** False for a program that runs containers beside its own work. */
  async areAllItRuns({ sid, name, state }: RunningUnit): Promise<boolean> {
    return (await this.#units.read(sid, name, state)).length > 0;
  }

  /** Returns the data of the containers that are left from an earlier run; null if the unit runs none. */
  async declaredData(sid: string, unit: string, state: UnitState): Promise<string[] | null> {
    const commands = await this.#units.read(sid, unit, state);
    if (commands.length === 0) return null;
    const containers = serviceContainers(await this.#units.find(commands.filter(({ kind }) => kind !== 'run')));
    return containers.flatMap(({ name, labels, mounts }) => dataIn(labels[composeLabels.service] ?? name, mounts));
  }

  /** Returns null if the unit is not known to run containers. */
  async locateDisks(resource: ObservedResource, unit: string): Promise<LocatedDisks | null> {
    const paths = knownDataOf(resource);
    if (!paths.some((path) => volumeIn(path) !== null)) return null;
    const state = await this.#systemd.stateOf(unit);
    const engine =
      (await this.#units.read(resource.sid, unit, state))[0]?.engine ?? engineIn(resource.footprint?.traits);
    return this.#host.disks.locate(engine ?? 'docker', paths, resource, await this.#createdVolumesOf(resource, state));
  }

  async differencesFrom(resource: ObservedResource, unit: string, hasRunHere: boolean): Promise<Difference[]> {
    const { traits = [] } = resource.footprint ?? {};
    const engine = engineIn(traits);
    if (engine === null) return [];
    // On its own node, anything else that has changed was meant.
    if (hasRunHere)
      return this.#host.traits.differencesFrom(
        engine,
        traits.filter(({ kind }) => kind === 'image'),
        true,
      );
    const state = await this.#systemd.stateOf(unit);
    const text = await this.#commandTextOf(state);
    const unnamed = traits.filter(({ kind, name }) => kind === 'argument' && !text.includes(name));
    // A volume with a device has data, which the data rule compares.
    const needed = traits.filter(({ kind, value }) => kind !== 'volume' || value === '');
    return [
      ...unnamed.map((trait) => ({ trait, found: null })),
      ...(await this.#host.traits.differencesFrom(engine, needed, false)),
    ];
  }

  provide({ trait }: Difference): Promise<void> {
    return this.#host.traits.images.provide(trait);
  }

  async findingsOn(sid: string, name: string, state: UnitState): Promise<Finding[]> {
    const commands = await this.#units.read(sid, name, state);
    const isLasting = (each: EngineCommand) =>
      each.kind !== 'compose' && (each.engine === 'podman' || each.names.length === 0);
    if (state.active !== 'active' || !commands.some(isLasting)) return [];
    const sinceS = Number(await this.#systemd.property(state, 'Unit', 'InactiveExitTimestamp')) / 1e6;
    return this.#units.findingsOn((await this.#find({ sid, name, state, sinceS, files: [] }))?.containers ?? []);
  }

  /** The command lines of its processes show what a script or a variable hides. */
  async #find({ sid, name, state, sinceS }: RunningUnit): Promise<Found | null> {
    const declared = await this.#units.read(sid, name, state);
    const named = serviceContainers(await this.#units.find(declared));
    const found = (all: readonly EngineCommand[], containers: readonly Container[]): Found => ({
      engine: all[0]?.engine ?? 'podman',
      containers,
      areGiven: all.length > 0 && all.every(({ kind }) => kind === 'start'),
    });
    if (named.length > 0) return found(declared, named);
    const lines = (await this.#systemd.processes(state.id)).map((line) =>
      line.replace(/^\d+ \(|\)$|"/g, '').split(' '),
    );
    const monitored = lines.flatMap((words) => (words[0]?.endsWith('conmon') && words[words.indexOf('-c') + 1]) || []);
    if (monitored.length > 0) return found([], await this.#host.engines.containers('podman', monitored));
    const commands = [...declared, ...lines.flatMap((words) => engineCommandsIn(words, '/'))];
    const containers = [...(await this.#units.find(commands)), ...(await this.#unnamedOf(commands, sinceS))];
    return containers.length === 0 ? null : found(commands, containers);
  }

  /** Another container from the same image may be among them, which at worst adds data. */
  async #unnamedOf(commands: readonly EngineCommand[], sinceS: number): Promise<Container[]> {
    const words = commands.flatMap((each) =>
      each.kind === 'run' && each.engine === 'docker' && each.names.length === 0 ? each.words : [],
    );
    const all = words.length === 0 ? [] : await this.#host.docker.list({ status: ['running'] });
    return all.filter(
      ({ image, startedMs }) => startedMs >= sinceS * 1_000 && words.some((word) => isReferenceTo(word, image)),
    );
  }

  async #traitsOf({ state }: RunningUnit, { engine, containers, areGiven }: Found): Promise<Trait[]> {
    const mounts = containers.flatMap((each) => each.mounts).filter(({ source }) => source !== '');
    const [text, preparation] = await Promise.all([this.#commandTextOf(state), this.#preparationTextOf(state)]);
    const projects = containers.flatMap(({ labels }) => labels[composeLabels.project] ?? []);
    const isCreated = (name: string) =>
      preparation.includes(name) || projects.some((each) => name.startsWith(`${each}_`));
    const networks = containers
      .flatMap((each) => each.networks)
      .filter((name) => !builtInNetworks.includes(name) && !isCreated(name));
    const written = mounts.filter(({ isReadOnly }) => !isReadOnly).map(({ source }) => source);
    const names = mounts.flatMap(({ type, source }) => (type === 'volume' ? source : []));
    const volumes = await this.#host.engines.volumes(engine, [...new Set(names)]);
    const ofVolume = (volume: (typeof volumes)[number]): Trait | [] => {
      const value = written.includes(volume.name) ? deviceOf(volume) : '';
      const isNeeded = value !== '' || !(written.includes(volume.name) || isCreated(volume.name));
      return isNeeded ? { kind: 'volume', name: volume.name, value } : [];
    };
    const named = [...written, ...containers.map(({ image }) => image)].filter((word) => text.includes(word));
    return [
      ...(areGiven ? containers.map((each) => containerTrait(engine, each)) : []),
      ...networks.map((name) => ({ kind: 'network', name, value: '' }) as const),
      ...volumes.flatMap(ofVolume),
      ...named.map((name) => ({ kind: 'argument', name, value: '' }) as const),
    ];
  }

  /** Returns the recorded volumes that this node's commands name together with their device, and so create at the start. */
  async #createdVolumesOf({ footprint }: ObservedResource, state: UnitState): Promise<Map<string, VolumeSettings>> {
    const volumes = footprint?.traits.filter(({ kind, value }) => kind === 'volume' && value !== '') ?? [];
    const text =
      volumes.length === 0 ? '' : `${await this.#commandTextOf(state)} ${await this.#preparationTextOf(state)}`;
    const created = volumes.filter(({ name, value }) =>
      [name, ...value.split(':')].every((part) => text.includes(part)),
    );
    return new Map(created.map(({ name, value: device }) => [name, { driver: 'local', options: { device } }]));
  }

  async #commandTextOf(state: UnitState): Promise<string> {
    return (await startWordsOf(this.#systemd, state)).flat().join(' ');
  }

  /** Quadlet has a unit of its own for each volume and each network. */
  async #preparationTextOf(state: UnitState): Promise<string> {
    if (state.load !== 'loaded') return '';
    const helpers = (await namesIn(this.#systemd, state, 'Requires')).filter((name) =>
      /-(volume|network)\.service$/.test(name),
    );
    const ofHelpers = await Promise.all(
      helpers.map(async (name) => this.#commandTextOf(await this.#systemd.stateOf(name))),
    );
    return [...(await startWordsOf(this.#systemd, state, 'ExecStartPre')).flat(), ...ofHelpers].join(' ');
  }
}

/** Observes Compose projects, and compares a node with what the next start of one would need. */

import type { Trait } from '../../../core/state/footprint.js';
import type {
  DeclaredData,
  Depth,
  Difference,
  Observation,
  ObservedResource,
  Observer,
} from '../../../ports/observer.js';
import type { HostInspector } from '../footprints/host-inspector.js';
import { type Project, prerequisitesOf, servicesOf } from './compose-project.js';
import type { Container } from './container.js';
import { ContainerObservation } from './container-observation.js';
import type { ContainerTraits } from './container-traits.js';
import { missingService } from './project-health.js';

/** What the driver finds out about a resource. */
export interface ProjectSource {
  containersOf(resource: ObservedResource): Promise<readonly Container[]>;
  /** Resolves with null if Compose cannot read the files here, which the driver reports. */
  projectOf(resource: ObservedResource): Promise<Project | null>;
}

export class ComposeObserver implements Observer {
  readonly #source: ProjectSource;
  readonly #traits: ContainerTraits;
  readonly #host: HostInspector;
  readonly #observation: ContainerObservation;

  constructor(source: ProjectSource, traits: ContainerTraits, host: HostInspector) {
    this.#source = source;
    this.#traits = traits;
    this.#host = host;
    this.#observation = new ContainerObservation(traits, host);
  }

  async observe(resource: ObservedResource, depth: Depth): Promise<Observation | null> {
    const containers = await this.#source.containersOf(resource);
    if (containers.length === 0) return null;
    const { isComplete, ...seen } = await this.#observation.of(resource.sid, { engine: 'docker', containers }, depth);
    // An operator may be recreating it, and have removed some containers.
    return isComplete && containers.some(({ isActive }) => isActive) && missingService(containers) === undefined
      ? { ...seen, isComplete }
      : seen;
  }

  async differencesFrom(resource: ObservedResource, depth: Depth, hasRunHere: boolean): Promise<Difference[]> {
    const project = await this.#source.projectOf(resource);
    const recorded = resource.footprint?.traits ?? [];
    // What was filled on its last node has to be so here.
    const asRecorded = (needed: Trait) =>
      (!hasRunHere && recorded.find(({ kind, name }) => kind === needed.kind && name === needed.name)) || needed;
    const needed = project === null ? [] : prerequisitesOf(project).map(asRecorded);
    const images = recorded.filter(({ kind }) => kind === 'image');
    const unused = images.filter(
      ({ name }) => project !== null && !servicesOf(project).some(({ image }) => image === name),
    );
    const own = await this.#traits.differencesFrom(
      'docker',
      [...needed, ...images.filter((each) => !unused.includes(each))],
      hasRunHere,
    );
    if (hasRunHere || (depth === 'urgent' && unused.length === 0)) return own;
    const files = await this.#host.fileDifferencesFrom(resource, depth !== 'routine');
    // If its last node has the same files, another image is an update that awaits its restart.
    const outdated = files.length === 0 ? [] : unused;
    return [
      ...own,
      ...outdated.map(({ name }) => ({ trait: { kind: 'argument', name, value: '' }, found: null }) as const),
      ...files,
    ];
  }

  /** The driver reads its data from its files, but only this node's images are known to fit that data. */
  async declaredData(): Promise<DeclaredData> {
    return { data: [], mayHaveMore: true };
  }

  provide(_resource: ObservedResource, { trait }: Difference): Promise<void> {
    return this.#traits.images.provide(trait);
  }
}

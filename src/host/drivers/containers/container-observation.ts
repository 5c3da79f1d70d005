/** Turns what an engine says about the containers of a resource into its footprint. */

import { resolve } from 'node:path';
import type { Trait } from '../../../core/state/footprint.js';
import type { Depth, Observation } from '../../../ports/observer.js';
import type { HostInspector } from '../footprints/host-inspector.js';
import { composeLabels, permitTarget } from './compose.js';
import type { Container, Engine } from './container.js';
import { dataIn } from './container-data.js';
import { type ContainerTraits, readOnlySourcesIn } from './container-traits.js';

export class ContainerObservation {
  readonly #traits: ContainerTraits;
  readonly #host: HostInspector;
  /** By sid. A container keeps its image and its mounts as long as it exists. */
  readonly #last = new Map<string, { readonly ids: string; readonly traits: readonly Trait[] }>();

  constructor(traits: ContainerTraits, host: HostInspector) {
    this.#traits = traits;
    this.#host = host;
  }

  /**
   * @param files those that define the resource, apart from the files of a Compose project
   * @param ownTraits finds the traits that depend on how the resource creates its containers
   */
  async of(
    sid: string,
    { engine, containers }: { readonly engine: Engine; readonly containers: readonly Container[] },
    depth: Depth,
    { files = [], ownTraits }: { readonly files?: readonly string[]; readonly ownTraits?: () => Promise<Trait[]> } = {},
  ): Promise<Observation> {
    const ids = containers
      .map(({ id }) => id)
      .sort()
      .join();
    const sources = readOnlySourcesIn(
      containers.flatMap(({ mounts }) => mounts).filter(({ target }) => target !== permitTarget),
    );
    const last = this.#last.get(sid);
    const find = async () => [
      ...(await Promise.all(containers.map((each) => this.#traits.images.traitOf(engine, each)))),
      ...(await this.#traits.sourceTraits(sources)),
      ...((await ownTraits?.()) ?? []),
    ];
    const traits = last?.ids === ids && depth !== 'thorough' ? last.traits : await find();
    this.#last.set(sid, { ids, traits });
    const projects = containers.flatMap(({ labels }) => labels[composeLabels.directory] ?? []);
    // What is mounted from anywhere else may be a library of films.
    const settings = sources.filter((path) => ['/etc', ...projects].some((top) => path.startsWith(`${top}/`)));
    const roots = [...files, ...containers.flatMap(projectFilesOf), ...settings.flatMap((path) => [path, `${path}/`])];
    return {
      data: containers.flatMap(({ name, labels, mounts }) => dataIn(labels[composeLabels.service] ?? name, mounts)),
      traits: [...traits, ...(await this.#host.advisoryTraits(roots, [], depth))],
      isComplete: true,
    };
  }
}

function projectFilesOf({ labels }: Container): string[] {
  const [directory, files = ''] = [labels[composeLabels.directory], labels[composeLabels.files]];
  if (directory === undefined) return [];
  return [...files.split(','), '.env'].filter((file) => !/^-?$/.test(file)).map((file) => resolve(directory, file));
}

/** What containers need from their node besides their data: images, read-only mounts, volumes and networks. */

import { createHash } from 'node:crypto';
import type { Trait } from '../../../core/state/footprint.js';
import type { Difference } from '../../../ports/observer.js';
import type { Scripts } from '../footprints/scripts.js';
import type { Container, Engine, Mount } from './container.js';
import { isOfWorkload, withoutSlash } from './container-data.js';
import type { Engines } from './engines.js';
import { Images } from './images.js';

/** Prints `empty` or `filled` for each path that exists, and then the path. */
const sourcesScript = String.raw`find -H "$@" -maxdepth 0 \( -type d -empty -printf 'empty %p\0' -o -printf 'filled %p\0' \)`;

/** Returns the paths that these mounts only read. */
export function readOnlySourcesIn(mounts: readonly Mount[]): string[] {
  const sources = mounts.filter((mount) => mount.type === 'bind' && mount.isReadOnly && isOfWorkload(mount));
  return [...new Set(sources.map(({ source }) => withoutSlash(source)))];
}

/** The trait of a container that each node has to create for itself. */
export function containerTrait(engine: Engine, { name, imageId, mounts }: Container): Trait {
  const lines = mounts.map(({ source, target, isReadOnly }) => `${source} ${target} ${isReadOnly}`).sort();
  const digest = createHash('sha256')
    .update([imageId, ...lines].join('\0'))
    .digest('hex');
  return { kind: 'container', name, value: `${engine} ${digest.slice(0, 12)}` };
}

export class ContainerTraits {
  readonly images: Images;
  readonly #engines: Engines;
  readonly #scripts: Scripts;

  constructor(engines: Engines, scripts: Scripts) {
    this.images = new Images(engines);
    this.#engines = engines;
    this.#scripts = scripts;
  }

  async sourceTraits(paths: readonly string[]): Promise<Trait[]> {
    const states = await this.#statesOf(paths);
    return paths.map((name) => ({ kind: 'source', name, value: states.get(name) === 'filled' ? '' : 'empty' }));
  }

  /** Compares those of the traits that are about containers. */
  async differencesFrom(engine: Engine, traits: readonly Trait[], hasRunHere: boolean): Promise<Difference[]> {
    const ofKind = (kind: Trait['kind']) => traits.filter((trait) => trait.kind === kind);
    const namesOf = (kind: Trait['kind']) => ofKind(kind).map(({ name }) => name);
    const missing = (kind: Trait['kind'], present: readonly string[]): Difference[] =>
      ofKind(kind).flatMap((trait) => (present.includes(trait.name) ? [] : { trait, found: null }));
    const [sources, volumes, networks, containers, images] = await Promise.all([
      this.#statesOf(namesOf('source')),
      this.#engines.volumes(engine, namesOf('volume')),
      namesOf('network').length === 0 ? [] : this.#engines.networks(engine),
      this.#engines.containers(engine, namesOf('container')),
      Promise.all(ofKind('image').map((trait) => this.images.differenceFrom(trait, hasRunHere))),
    ]);
    const ofSource = (trait: Trait): Difference | [] => {
      const found = sources.get(trait.name) ?? null;
      // The engine may have created the directory for an earlier start.
      return found === 'filled' || found === trait.value ? [] : { trait, found };
    };
    const ofContainer = (trait: Trait): Difference | [] => {
      const own = containers.find(({ name }) => name === trait.name);
      const found = own === undefined ? null : containerTrait(engine, own).value;
      return found === trait.value ? [] : { trait, found };
    };
    return [
      ...ofKind('source').flatMap(ofSource),
      ...missing(
        'volume',
        volumes.map(({ name }) => name),
      ),
      ...missing('network', networks),
      ...ofKind('container').flatMap(ofContainer),
      ...images.filter((each) => each !== null),
    ];
  }

  async #statesOf(paths: readonly string[]): Promise<Map<string, string>> {
    const output = paths.length === 0 ? '' : await this.#scripts.run('sources', sourcesScript, paths);
    return new Map([...output.matchAll(/(\w+) ([^\0]*)\0/g)].map(([, state = '', path = '']) => [path, state]));
  }
}

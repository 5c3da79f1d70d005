/**
 * Makes the image of a container follow it. A tag stands for whatever a node has pulled last, and an older release must not run
 * on the data that a newer one has converted.
 */

import type { Trait } from '../../../core/state/footprint.js';
import type { Difference } from '../../../ports/observer.js';
import type { Container, Engine } from './container.js';
import type { Engines, Image } from './engines.js';

/** The value of a trait. `digest` is empty if no registry has the image. */
interface RecordedImage {
  readonly engine: Engine;
  readonly id: string;
  readonly builtMs: number;
  readonly digest: string;
}

function recordedIn({ value }: Trait): RecordedImage {
  const [engine, id = '', built, digest = ''] = value.split(' ');
  return { engine: engine === 'podman' ? 'podman' : 'docker', id, builtMs: Number(built), digest };
}

/** Returns the engine whose containers have made these traits; null if none has. */
export function engineIn(traits: readonly Trait[] = []): Engine | null {
  const trait = traits.find(({ kind }) => kind === 'image' || kind === 'container');
  return trait === undefined ? null : recordedIn(trait).engine;
}

export class Images {
  readonly #engines: Engines;
  /** By id. Only the images that have run here are asked for. */
  readonly #known = new Map<string, Image>();

  constructor(engines: Engines) {
    this.#engines = engines;
  }

  async traitOf(engine: Engine, { image: name, imageId: id }: Container): Promise<Trait> {
    const image = this.#known.get(id) ?? (await this.#engines.image(engine, id));
    if (image !== null) this.#known.set(id, image);
    const { builtMs = 0, digests = [] } = image ?? {};
    const repository = name.replace(/(:[^/@]*)?(@.*)?$/, '');
    const digest = digests.find((each) => each.startsWith(`${repository}@`)) ?? digests[0] ?? '';
    return { kind: 'image', name, value: [engine, id, builtMs, digest].join(' ') };
  }

  /** @param hasRunHere a newer image on that node is an update. An older one was put there for another resource */
  async differenceFrom(trait: Trait, hasRunHere: boolean): Promise<Difference | null> {
    const recorded = recordedIn(trait);
    const { engine, id, builtMs, digest } = recorded;
    const tagged = await this.#engines.image(engine, trait.name);
    // Docker's two image stores give one image different ids.
    if (tagged?.id === id || tagged?.digests.includes(digest)) return null;
    if (hasRunHere && (tagged === null || tagged.builtMs >= builtMs)) return null;
    const found = tagged?.id ?? null;
    if ((await this.#localName(recorded)) !== null) return { trait, found, supply: 'local' };
    return { trait, found, ...(digest !== '' && { supply: 'remote' }) };
  }

  /** Points the tag at the recorded image, so that a later restart here does not return to the old one. */
  async provide(trait: Trait): Promise<void> {
    const recorded = recordedIn(trait);
    const local = await this.#localName(recorded);
    if (local === null) await this.#engines.pull(recorded.engine, recorded.digest);
    if (!trait.name.includes('@')) await this.#engines.tag(recorded.engine, local ?? recorded.digest, trait.name);
  }

  /** Returns null if this node does not have it. */
  async #localName({ engine, id, digest }: RecordedImage): Promise<string | null> {
    for (const name of [id, digest].filter(Boolean)) if (await this.#engines.image(engine, name)) return name;
    return null;
  }
}

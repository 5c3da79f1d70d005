/** Finds the storage behind all that a VM writes to or builds on, for the comparison with the cluster's record. */

import type { LocatedDisks } from '../../../../core/state/disk-locations.js';
import type { ResourceDefinition } from '../../../../ports/resource-driver.js';
import { claimed, claimsOn } from '../../../storage/claims.js';
import { entryOf, identityOf, type LocatedEntry, locatePath } from '../../../storage/locations.js';
import type { Storage } from '../../../storage/storage.js';
import type { Identity, Volume } from '../../../storage/volume.js';
import type { Requirements } from '../checks/requirements.js';
import type { Disk, Domain, Image } from '../domain.js';
import { identifyPoolVolume, otherDataOf } from './other-data.js';

/** The volumes that an operation has found already, by `pathOf`. Finding them again would double its processes. */
export type KnownVolumes = ReadonlyMap<string, Volume>;

/** A pool may have a different directory on each node, or be inactive, so a volume is identified by its name. */
export function pathOf({ pool, file }: Disk): string {
  return pool === null ? (file ?? '') : `${pool}/${file}`;
}

export class VmData {
  readonly #storage: Storage;
  readonly #requirements: Requirements;
  readonly #root: string;

  constructor(storage: Storage, requirements: Requirements, root: string) {
    this.#storage = storage;
    this.#requirements = requirements;
    this.#root = root;
  }

  /** Rejects if the storage does not answer. */
  async locate(resource: ResourceDefinition, domain: Domain, known: KnownVolumes): Promise<LocatedDisks> {
    const other = otherDataOf(resource.definition, domain);
    const locate = (disks: readonly Disk[]) =>
      Promise.all(disks.flatMap((disk) => (disk.file === null ? [] : this.#locateDisk(disk, known))));
    const unlisted = (await this.#requirements.unlistedBackingFiles(domain)).map((file) => ({ file, pool: null }));
    const [written, backing, directories] = await Promise.all([
      this.locateWritten(domain.images, known),
      locate([...domain.backingFiles, ...unlisted]),
      Promise.all([...domain.directories, ...other.directories].map((path) => locatePath(this.#storage, path))),
    ]);
    const ownStorage = new Set(written.map(({ found }) => found?.storage));
    const withContent = async ({ path, found, volume }: Located): Promise<LocatedEntry> => {
      // A file beside the VM's own disks is shared or not as they are, and reading it would prove nothing more.
      const mayBeCopy = found !== null && found.kind !== 'network' && !ownStorage.has(found.storage);
      if (!mayBeCopy || volume?.mount === undefined || resource.unsharedDisks === 'replicated')
        return entryOf(path, found);
      return entryOf(path, { ...found, content: await this.#storage.digests.contentOf(volume.label) });
    };
    const entries = [...written.map(({ path, found }) => entryOf(path, found)), ...directories, ...other.unidentified];
    return new Map([...entries, ...(await Promise.all(backing.map(withContent)))]);
  }

  /** Finds those of the images that are written to, with the claims on the ones that are not shareable. */
  locateWritten(images: readonly Image[], known: KnownVolumes): Promise<Located[]> {
    const locate = async (image: Image): Promise<Located> => {
      const located = await this.#locateDisk(image, known);
      const { path, volume, found } = located;
      if (!image.isExclusive || found === null) return located;
      if (volume !== undefined) return { ...located, found: await claimed(volume, found, 'disk', path) };
      return { path, found: { ...found, claims: claimsOn({ ids: found.backends ?? [], parents: [] }, 'disk', path) } };
    };
    return Promise.all(images.filter(({ isWritten, file }) => isWritten && file !== null).map(locate));
  }

  async #locateDisk(disk: Disk, known: KnownVolumes): Promise<Located> {
    const path = pathOf(disk);
    const file = await this.#requirements.fileOf(disk);
    if (file === null) return { path, found: await identifyPoolVolume(disk.pool ?? '', disk.file ?? '', this.#root) };
    const volume = known.get(path) ?? (await this.#storage.volumeOf(file));
    return { path, volume, found: await identityOf(volume) };
  }
}

interface Located {
  readonly path: string;
  readonly found: Identity | null;
  readonly volume?: Volume;
}

/** Finds the storage behind the volumes and bind mounts of containers, for the comparison with the cluster's record. */

import { dirname } from 'node:path';
import { type LocatedDisks, ownStorage, volumeIn, volumePath } from '../../../core/state/disk-locations.js';
import type { ObservedResource } from '../../../ports/observer.js';
import {
  entryOf,
  identifyMountSource,
  identityOf,
  isVolatile,
  type LocatedEntry,
  serverIn,
  unidentified,
} from '../../storage/locations.js';
import type { Storage } from '../../storage/storage.js';
import type { Identity } from '../../storage/volume.js';
import { locateData } from '../footprints/locations.js';
import type { Engine, Mount } from './container.js';
import type { Engines, Volume } from './engines.js';

export type VolumeSettings = Pick<Volume, 'driver' | 'options'>;

/** Published files mount these without `:ro`. They describe the host, and are no data. */
const ofHost = /^\/etc\/(localtime|timezone|machine-id)$/;
const logsAndCaches = /^\/(var\/(log|cache)(\/|$)|(var\/)?tmp\/?$)/;

/** False for what every host has, or what does not outlast a boot. */
export function isOfWorkload({ type, source }: Mount): boolean {
  return type === 'volume' || (type === 'bind' && !isVolatile(source) && !ofHost.test(source));
}

/** Returns the paths of the data in these mounts. @param name that of their container, for its anonymous volumes */
export function dataIn(name: string, mounts: readonly Mount[]): string[] {
  const isData = ({ source, target, isReadOnly }: Mount) =>
    !isReadOnly && !logsAndCaches.test(source) && !logsAndCaches.test(target) && !/^(\/var)?\/run(\/|$)/.test(target);
  return mounts
    .filter((mount) => isOfWorkload(mount) && isData(mount))
    .map(({ type, source, target }) =>
      type === 'bind' ? withoutSlash(source) : volumePath(source || `${name}:${withoutSlash(target)}`),
    );
}

export function withoutSlash(path: string): string {
  return path.replace(/(.)\/+$/, '$1');
}

/** Returns the device, directory or export that a volume mounts; empty if it is a directory of its engine. */
export function deviceOf({ options: { device = '', o = '' } }: VolumeSettings): string {
  return device.startsWith(':') ? (/(?:^|,)addr=([^,]+)/.exec(o)?.[1] ?? '') + device : device;
}

export class ContainerDisks {
  readonly #storage: Storage;
  readonly #engines: Engines;

  constructor(storage: Storage, engines: Engines) {
    this.#storage = storage;
    this.#engines = engines;
  }

  /** @param created by name, the settings of the volumes that a start would create. Any other is a directory on this node */
  async locate(
    engine: Engine,
    paths: readonly string[],
    resource: ObservedResource,
    created: ReadonlyMap<string, VolumeSettings> = new Map(),
  ): Promise<LocatedDisks> {
    const { hasRun = false } = resource;
    const entries: LocatedEntry[] = [];
    for (const entry of await locateData(this.#storage, resource, paths))
      entries.push(entry[1] !== null || hasRun ? entry : await this.#asCreated(entry));
    const names = paths.flatMap((path) => volumeIn(path) ?? []);
    // Only the path of an anonymous volume has a colon.
    const present = await this.#engines.volumes(
      engine,
      names.filter((name) => !name.includes(':')),
    );
    for (const name of names) {
      const found = present.find((each) => each.name === name);
      const identity = name.includes(':') ? ownStorage : await this.#identify(name, found, created.get(name), hasRun);
      entries.push(entryOf(volumePath(name), identity));
    }
    return new Map(entries);
  }

  /** The engine creates a missing directory. Before the first start, it is known to be local if its parent is. */
  async #asCreated(entry: LocatedEntry): Promise<LocatedEntry> {
    const parent = await identityOf(await this.#storage.volumeOf(`${dirname(entry[0])}/`));
    return parent?.kind === 'root' && !parent.isEmpty ? entryOf(entry[0], ownStorage) : entry;
  }

  /** A volume that exists keeps the settings with which it was created. */
  async #identify(
    name: string,
    found: Volume | undefined,
    created: VolumeSettings | undefined,
    hasRun: boolean,
  ): Promise<Identity | null> {
    const settings = found ?? created ?? { driver: 'local', options: {} };
    if (settings.driver !== 'local') return unidentified(`the volume driver ${settings.driver}`);
    const [device, { type = '', o = '' }] = [deviceOf(settings), settings.options];
    if (type === 'tmpfs') return null;
    if (/^\/[^/]/.test(device))
      return identifyMountSource(this.#storage, device, { name: volumePath(name), type, options: o });
    if (device !== '') return serverIn(device) ?? unidentified(device);
    if (found === undefined) return hasRun ? null : ownStorage;
    const { isEmpty: _, ...identity } = (await identifyMountSource(this.#storage, found.directory)) ?? ownStorage;
    return identity;
  }
}

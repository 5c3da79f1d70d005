/** Finds the storage behind the volumes and bind mounts of containers, for the comparison with the cluster's record. */

import { dirname } from 'node:path';
import * as z from 'zod';
import { HoldfastError } from '../../../core/errors.js';
import { type LocatedDisks, ownStorage, volumeIn, volumePath } from '../../../core/state/disk-locations.js';
import type { ResourceDefinition } from '../../../ports/resource-driver.js';
import type { CommandRunner } from '../../os/process.js';
import { runProgram } from '../../os/programs.js';
import {
  entryOf,
  identifyMountSource,
  identityOf,
  isVolatile,
  type LocatedEntry,
  locateBindSource,
  serverIn,
  unidentified,
} from '../../storage/locations.js';
import type { Storage } from '../../storage/storage.js';
import type { Identity } from '../../storage/volume.js';

export type Engine = 'docker' | 'podman';

interface VolumeSettings {
  readonly driver: string;
  readonly options: Readonly<Record<string, string>>;
}

export interface Mount {
  /** `bind` and `volume` may have data. */
  readonly type: string;
  /** A path, or the name of a volume. Empty for an anonymous one. */
  readonly source: string;
  readonly target: string;
  readonly isReadOnly: boolean;
  /** How the volume is created if it is missing. Default: as a directory on this node. */
  readonly created?: VolumeSettings;
}

export interface ContainerData {
  readonly name: string;
  /** Empty if it is not known. */
  readonly image: string;
  readonly mounts: readonly Mount[];
}

const volumesSchema = z.array(
  z.object({
    Name: z.string(),
    Driver: z.string(),
    Mountpoint: z.string(),
    Options: z.record(z.string(), z.string()).nullish(),
  }),
);
const imagesSchema = z.array(
  z.object({ Config: z.object({ Volumes: z.record(z.string(), z.unknown()).nullish() }).nullish() }),
);

/** Published files mount these without `:ro`. They describe the host, and are no data. */
const ofHost = /^\/etc\/(localtime|timezone|machine-id)$/;
const answerMs = 20_000;

export class ContainerDisks {
  readonly #storage: Storage;
  readonly #run: CommandRunner;

  constructor(storage: Storage, run: CommandRunner) {
    this.#storage = storage;
    this.#run = run;
  }

  /** @param given null if their files cannot be read, in which case it looks for what the cluster has recorded */
  async locate(
    engine: Engine,
    given: readonly ContainerData[] | null,
    resource: ResourceDefinition,
  ): Promise<LocatedDisks> {
    const { hasRun, diskLocations = [] } = resource;
    const containers = given ?? diskLocations.map(({ path }) => containerWith(path));
    const mounts = containers.flatMap((each) => each.mounts).filter(({ isReadOnly }) => !isReadOnly);
    const binds = new Set(
      mounts.flatMap(({ type, source }) => (type === 'bind' ? source.replace(/(.)\/+$/, '$1') : [])),
    );
    const named = mounts.filter(({ type, source }) => type === 'volume' && source !== '');
    const entries: LocatedEntry[] = [];
    for (const source of binds)
      if (!isVolatile(source) && !ofHost.test(source)) entries.push(await this.#locateBind(source, hasRun));
    const volumes = await this.#inspectVolumes(engine, named);
    for (const { source, created } of named)
      entries.push(
        entryOf(volumePath(source), await this.#identifyVolume(source, volumes.get(source), created, hasRun)),
      );
    for (const container of containers)
      for (const target of await this.#anonymousIn(engine, container))
        entries.push(entryOf(volumePath(`${container.name}:${target}`), ownStorage));
    return new Map(entries);
  }

  /** The engine creates a missing directory. Before the first start, it is known to be local if its parent is. */
  async #locateBind(source: string, hasRun = false): Promise<LocatedEntry> {
    if (source.includes('${')) return entryOf(source, unidentified('a path with a variable'));
    const entry = await locateBindSource(this.#storage, source);
    if (entry[1] !== null || hasRun) return entry;
    const parent = await identityOf(await this.#storage.volumeOf(`${dirname(source)}/`));
    return parent?.kind === 'root' && !parent.isEmpty ? entryOf(entry[0], ownStorage) : entry;
  }

  /** A volume that exists keeps the settings with which it was created. */
  async #identifyVolume(
    name: string,
    found: z.output<typeof volumesSchema>[number] | undefined,
    created: VolumeSettings = { driver: 'local', options: {} },
    hasRun = false,
  ): Promise<Identity | null> {
    const { driver, options } = found === undefined ? created : { driver: found.Driver, options: found.Options ?? {} };
    if (driver !== 'local') return unidentified(`the volume driver ${driver}`);
    const { type = '', device = '', o = '' } = options;
    if (type === 'tmpfs') return null;
    if (/^\/[^/]/.test(device))
      return identifyMountSource(this.#storage, device, { name: volumePath(name), type, options: o });
    const address = device.startsWith(':') ? (/(?:^|,)addr=([^,]+)/.exec(o)?.[1] ?? '') : '';
    if (device !== '') return serverIn(address + device) ?? unidentified(device);
    if (found === undefined) return hasRun ? null : ownStorage;
    const { isEmpty: _, ...identity } = (await identifyMountSource(this.#storage, found.Mountpoint)) ?? ownStorage;
    return identity;
  }

  async #inspectVolumes(engine: Engine, mounts: readonly Mount[]) {
    const present = mounts.length === 0 ? [] : (await this.#ask(engine, 'volume', 'ls', '--quiet')).split('\n');
    const names = present.filter((name) => mounts.some(({ source }) => source === name));
    const all =
      names.length === 0 ? [] : volumesSchema.parse(JSON.parse(await this.#ask(engine, 'volume', 'inspect', ...names)));
    return new Map(all.map((each) => [each.Name, each]));
  }

  /** An image may declare volumes, as those of databases do. They are known once it has been pulled. */
  async #anonymousIn(engine: Engine, { image, mounts }: ContainerData): Promise<string[]> {
    const own = mounts.flatMap(({ type, source, target }) => (type === 'volume' && source === '' ? target : []));
    const end = image === '' ? null : await this.#try(engine, ['image', 'inspect', '--', image]);
    const [found] = end?.failure === null ? imagesSchema.parse(JSON.parse(end.stdout)) : [];
    const isMounted = (path: string) =>
      mounts.some(({ target }) => target.replace(/\/+$/, '') === path.replace(/\/+$/, ''));
    return [...own, ...Object.keys(found?.Config?.Volumes ?? {}).filter((path) => !isMounted(path))];
  }

  async #ask(engine: Engine, ...args: readonly string[]): Promise<string> {
    const { failure, stdout } = await this.#try(engine, args);
    if (failure === null) return stdout;
    throw new HoldfastError('HF_BUSY', `${engine} cannot list its volumes (${failure}): make sure that it works`);
  }

  #try(engine: Engine, args: readonly string[]) {
    return runProgram({ name: engine, file: engine, args, timeoutMs: answerMs, keepBytes: 4 * 1024 * 1024 }, this.#run);
  }
}

/** Returns a container whose only data has this recorded path. No volume has a colon in its name. */
function containerWith(path: string): ContainerData {
  const volume = volumeIn(path);
  const [, name = '', target = ''] = /^([^:]*):(.*)$/s.exec(volume ?? '') ?? [];
  const source = target === '' ? (volume ?? path) : '';
  return {
    name,
    image: '',
    mounts: [{ type: volume === null ? 'bind' : 'volume', source, target, isReadOnly: false }],
  };
}

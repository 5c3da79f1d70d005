/** Finds the storage behind a mount unit and behind a container, for the comparison with the cluster's record. */

import { join } from 'node:path';
import * as z from 'zod';
import { isDirectory, type LocatedDisks } from '../../../core/state/disk-locations.js';
import { claimed } from '../../storage/claims.js';
import {
  entryOf,
  identifyMountSource,
  isVolatile,
  locateBindSource,
  pathOfMountSource,
  serverIn,
} from '../../storage/locations.js';
import type { Storage } from '../../storage/storage.js';
import type { Systemd } from './systemd.js';
import { valuesIn } from './unit-files.js';

const machines = '/var/lib/machines';
/** systemd-nspawn trusts `Bind=` only in these, and reads the first file that it finds. */
const settingsDirectories = ['/etc/systemd/nspawn', '/run/systemd/nspawn'];

/** Each node has its own unit file, which may name another device, so the entry has the name of the unit. */
export async function locateMount(systemd: Systemd, storage: Storage, unit: string): Promise<LocatedDisks> {
  const state = await systemd.stateOf(unit);
  // The property `What` changes with the mount: for a bind mount, it names the device below the directory.
  const fragment = z.string().parse(await systemd.property(state, 'Unit', 'FragmentPath'));
  const dropIns = z.array(z.string()).parse(await systemd.property(state, 'Unit', 'DropInPaths'));
  const files = [fragment, ...dropIns].filter(Boolean);
  const [source = '', type = '', options = ''] = await Promise.all(
    ['What', 'Type', 'Options'].map(async (key) => (await valuesIn(files, key)).at(-1)),
  );
  const mount = { name: unit, type, options };
  const path = pathOfMountSource(source);
  return new Map([entryOf(unit, path === null ? serverIn(source) : await identifyMountSource(storage, path, mount))]);
}

/**
 * @param image the path that systemd-machined has for it; null if it has none
 * @param root prefix of /etc and /run, for tests
 */
export async function locateContainer(
  storage: Storage,
  name: string,
  image: string | null,
  root: string,
): Promise<LocatedDisks> {
  const locateSource = (source: string, asFile = source) => locateBindSource(storage, source, asFile);
  const files = settingsDirectories.map((directory) => join(root, directory, `${name}.nspawn`));
  const binds = (await valuesIn(files, 'Bind')).map((bind) =>
    (bind.split(/(?<!\\):/, 1)[0] ?? '').replaceAll('\\:', ':'),
  );
  const kept = binds.filter((source) => source.startsWith('/') && !isVolatile(source));
  const top = image === null ? locateSource(join(machines, name), join(machines, `${name}.raw`)) : locateSource(image);
  // A container mounts an image, but only uses a directory.
  const own = top.then(async ([path, found]) =>
    found === null || isDirectory(found)
      ? entryOf(path, found)
      : entryOf(path, await claimed(await storage.volumeOf(path), found, 'disk', path)),
  );
  return new Map(await Promise.all([own, ...kept.map((source) => locateSource(source.replace(/\/+$/, '')))]));
}

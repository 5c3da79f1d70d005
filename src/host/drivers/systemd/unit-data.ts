/** Finds the storage behind a mount unit and behind a container, for the comparison with the cluster's record. */

import { join } from 'node:path';
import * as z from 'zod';
import type { LocatedDisks } from '../../../core/state/disk-locations.js';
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
  const source = (await valuesIn([fragment, ...dropIns].filter(Boolean), 'What')).at(-1) ?? '';
  const path = pathOfMountSource(source);
  return new Map([entryOf(unit, path === null ? serverIn(source) : await identifyMountSource(storage, path))]);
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
  const own = image === null ? locateSource(join(machines, name), join(machines, `${name}.raw`)) : locateSource(image);
  return new Map(await Promise.all([own, ...kept.map((source) => locateSource(source.replace(/\/+$/, '')))]));
}

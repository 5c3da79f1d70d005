/** Reads what systemd knows about where a service runs and writes. It stays the same until the service is started again. */

import { dirname } from 'node:path';
import * as z from 'zod';
import type { Surroundings } from '../footprints/process-data.js';
import { partsOf } from './parts.js';
import type { Systemd, UnitState } from './systemd.js';

export interface UnitFacts extends Omit<Surroundings, 'packageDirectories' | 'hasJustStarted'> {
  /** Its control group, and those of its own parts. */
  readonly groups: readonly string[];
}

/** The files that define a unit. */
export interface UnitFiles {
  /** Its file, if a package has installed that. */
  readonly packaged: readonly string[];
  /** The administrator's files, and their directories with a final slash. */
  readonly own: readonly string[];
}

const texts = z.array(z.string());

export async function directoriesOf(systemd: Systemd, state: UnitState) {
  const read = (name: string) => systemd.property(state, 'Service', name);
  const [names, workPlace, writable, isDynamic] = await Promise.all(
    ['StateDirectory', 'WorkingDirectory', 'ReadWritePaths', 'DynamicUser'].map(read),
  );
  // With a dynamic user, /var/lib has only a link, which the first start creates.
  const top = isDynamic === true ? '/var/lib/private' : '/var/lib';
  // A prefix marks a directory that may be missing.
  const given = [z.string().parse(workPlace), ...texts.parse(writable)].map((each) =>
    each.replace(/^[!+-]+|(?<=.)\/+$/g, ''),
  );
  return {
    stateDirectories: texts.parse(names).map((name) => `${top}/${name}`),
    givenDirectories: given.filter((each) => each.startsWith('/')),
    hasDynamicUser: isDynamic === true,
  };
}

/** @param isResource such a unit is observed by itself */
export async function factsOf(
  systemd: Systemd,
  state: UnitState,
  isResource: (unit: string) => boolean,
): Promise<UnitFacts> {
  const parts = (await partsOf(systemd, state, isResource)).flatMap((part) => (part.isOwn ? part.state : []));
  const services = [state, ...parts.filter(({ id }) => id.endsWith('.service'))];
  const [startedUs, groups, directories] = await Promise.all([
    systemd.property(state, 'Unit', 'InactiveExitTimestamp'),
    Promise.all(services.map((each) => systemd.property(each, 'Service', 'ControlGroup'))),
    Promise.all(services.map((each) => directoriesOf(systemd, each))),
  ]);
  return {
    groups: texts.parse(groups).filter(Boolean),
    stateDirectories: directories.flatMap((each) => each.stateDirectories),
    givenDirectories: directories.flatMap((each) => each.givenDirectories),
    hasDynamicUser: directories.some((each) => each.hasDynamicUser),
    sinceS: Number(startedUs) / 1e6,
  };
}

/** What is below /run comes from a generator, whose source counts instead. */
export async function filesOf(systemd: Systemd, state: UnitState): Promise<UnitFiles> {
  const [fragment, source, dropIns, environment] = await Promise.all([
    ...['FragmentPath', 'SourcePath', 'DropInPaths'].map((name) => systemd.property(state, 'Unit', name)),
    systemd.property(state, 'Service', 'EnvironmentFiles'),
  ]);
  const files = texts.parse([fragment, source]);
  const settings = z
    .array(z.tuple([z.string(), z.boolean()]))
    .parse(environment)
    .map(([file]) => file);
  const directories = [`/etc/systemd/system/${state.id}.d`, ...texts.parse(dropIns).map(dirname)].map(
    (each) => `${each}/`,
  );
  const isPackaged = (file: string) => /^(\/usr)?\/lib\//.test(file);
  const isOwn = (file: string) => file.startsWith('/') && !isPackaged(file) && !/^(\/var)?\/run\//.test(file);
  return {
    packaged: files.filter(isPackaged),
    own: [...new Set([...files, ...settings, ...directories])].filter(isOwn),
  };
}

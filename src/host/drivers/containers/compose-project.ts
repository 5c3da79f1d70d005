/** A Compose project as `docker compose config` describes it, and what follows from that for its next start. */

import * as z from 'zod';
import type { Trait } from '../../../core/state/footprint.js';
import type { Mount } from './container.js';
import type { VolumeSettings } from './container-data.js';
import { readOnlySourcesIn } from './container-traits.js';

const optional = z.exactOptional;
/** Compose prints a dollar sign as it is written in its files. */
const plain = z.string().transform((text) => text.replaceAll('$$', '$'));
const external = optional(z.unknown());
const files = optional(z.record(z.string(), z.object({ file: optional(plain) })));

export const projectSchema = z.object({
  name: z.string(),
  services: z.record(
    z.string(),
    z.object({
      image: optional(z.string()),
      restart: optional(z.string()),
      scale: optional(z.int()),
      deploy: optional(z.object({ replicas: optional(z.int()) })),
      tmpfs: optional(z.array(z.string())),
      volumes: optional(
        z.array(
          z.object({ type: z.string(), source: optional(plain), target: plain, read_only: optional(z.boolean()) }),
        ),
      ),
    }),
  ),
  volumes: optional(
    z.record(
      z.string(),
      z.object({
        name: plain,
        external,
        driver: optional(z.string()),
        driver_opts: optional(z.record(z.string(), z.coerce.string())),
      }),
    ),
  ),
  networks: optional(z.record(z.string(), z.object({ name: plain, external }))),
  secrets: files,
  configs: files,
});

export type Project = z.output<typeof projectSchema>;

export interface ProjectService {
  readonly name: string;
  readonly image: string;
  readonly mounts: readonly Mount[];
}

/** Leaves out those that are scaled to zero. */
export function servicesOf({ name: project, services, volumes = {} }: Project): ProjectService[] {
  return Object.entries(services).flatMap(([name, service]) => {
    const { image = `${project}-${name}`, scale, deploy, tmpfs = [], volumes: mounted = [] } = service;
    if ((scale ?? deploy?.replicas) === 0) return [];
    const mounts = mounted.map(({ type, source = '', target, read_only: isReadOnly = false }) => {
      return { type, source: (type === 'volume' ? volumes[source]?.name : undefined) ?? source, target, isReadOnly };
    });
    const inMemory = tmpfs.map((each) => ({
      type: 'tmpfs',
      source: '',
      target: each.split(':', 1)[0] ?? '',
      isReadOnly: false,
    }));
    return { name, image, mounts: [...mounts, ...inMemory] };
  });
}

/** By name, the settings with which Compose creates a missing volume. */
export function createdVolumesOf({ volumes = {} }: Project): Map<string, VolumeSettings> {
  const own = Object.values(volumes).filter((each) => !each.external);
  return new Map(own.map(({ name, driver = 'local', driver_opts: options = {} }) => [name, { driver, options }]));
}

/** Returns the files of its secrets and configs, which Compose mounts without listing them among the volumes. */
export function grantedFilesOf({ secrets = {}, configs = {} }: Project): string[] {
  return [...Object.values(secrets), ...Object.values(configs)].flatMap(({ file }) => file ?? []);
}

/** Returns what a node must have, because Compose does not create it, or would create an empty directory in its place. */
export function prerequisitesOf(project: Project): Trait[] {
  const mounts = servicesOf(project).flatMap((each) => each.mounts);
  // Another service of the project may fill it.
  const isWritten = (path: string) =>
    mounts.some(({ source, isReadOnly }) => !isReadOnly && `${path}/`.startsWith(`${source}/`) && source !== '');
  const sources = new Set([
    ...readOnlySourcesIn(mounts).filter((path) => !isWritten(path)),
    ...grantedFilesOf(project),
  ]);
  const externalIn = (all: Project['networks'] = {}) =>
    Object.values(all).flatMap((each) => (each.external ? each.name : []));
  return [
    ...[...sources].map((name) => ({ kind: 'source', name, value: 'empty' }) as const),
    ...externalIn(project.volumes).map((name) => ({ kind: 'volume', name, value: '' }) as const),
    ...externalIn(project.networks).map((name) => ({ kind: 'network', name, value: '' }) as const),
  ];
}

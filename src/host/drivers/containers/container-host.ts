/** The container engines of this node, with all that the drivers ask of them. */

import type { CommandRunner } from '../../os/process.js';
import type { Storage } from '../../storage/storage.js';
import type { HostInspector } from '../footprints/host-inspector.js';
import { ContainerDisks } from './container-data.js';
import { ContainerTraits } from './container-traits.js';
import type { Docker } from './docker.js';
import { Engines } from './engines.js';

export interface ContainerHost {
  readonly docker: Docker;
  readonly engines: Engines;
  readonly disks: ContainerDisks;
  readonly traits: ContainerTraits;
  readonly inspector: HostInspector;
  readonly run: CommandRunner;
}

export function containerHost(
  docker: Docker,
  storage: Storage,
  inspector: HostInspector,
  run: CommandRunner,
): ContainerHost {
  const engines = new Engines(run);
  const traits = new ContainerTraits(engines, inspector.scripts);
  return { docker, engines, disks: new ContainerDisks(storage, engines), traits, inspector, run };
}

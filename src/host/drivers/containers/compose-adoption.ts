/**
 * Compares the containers that someone else has created with what Holdfast's next start would make of their project. They may
 * come from other files or variables than Compose finds by itself.
 */

import { volumeIn } from '../../../core/state/disk-locations.js';
import { composeLabels, permitTarget } from './compose.js';
import { grantedFilesOf, type Project, servicesOf } from './compose-project.js';
import type { Container, Mount } from './container.js';
import { dataIn, withoutSlash } from './container-data.js';

export const adoptionRemedy = 'put its variables and profiles into its .env file, and name all its files with file=';

/** Returns the first difference, as a clause; null if there is none. */
export function changeAtNextStart(project: Project, containers: readonly Container[]): string | null {
  const services = servicesOf(project);
  for (const { labels, mounts } of containers) {
    const name = labels[composeLabels.service];
    const declared = services.find((each) => each.name === name)?.mounts.filter(isNamed);
    if (declared === undefined) return `its running service ${name} would be left out of its next start`;
    const lost = mounts.filter(isNamed).find((mount) => !isInProject(project, mount));
    if (lost !== undefined)
      return `its service ${name} has ${lost.source} as ${lost.target}, which its next start would not mount`;
    const added = declared.find((mount) => !mounts.some((each) => isSameMount(each, mount)));
    if (added !== undefined)
      return `its next start would give the service ${name} ${added.source} as ${added.target}, which it lacks now`;
  }
  return null;
}

/** Returns the data of these containers that the project's next start would leave behind; null if there is none. */
export function dataLeftBehind(project: Project, containers: readonly Container[]): string | null {
  const mounts = containers
    .flatMap((each) => each.mounts)
    .filter((each) => isNamed(each) && !isInProject(project, each));
  const [path] = dataIn('', mounts);
  return path === undefined ? null : (volumeIn(path) ?? path);
}

function isNamed({ type, source, target }: Mount): boolean {
  return (type === 'bind' || type === 'volume') && source !== '' && target !== permitTarget;
}

/** With `volumes_from`, a container also has the mounts of another service. */
function isInProject(project: Project, mount: Mount): boolean {
  const isDeclared = servicesOf(project).some(({ mounts }) => mounts.some((each) => isSameMount(each, mount)));
  return isDeclared || grantedFilesOf(project).includes(mount.source);
}

function isSameMount(a: Mount, b: Mount): boolean {
  return withoutSlash(a.source) === withoutSlash(b.source) && withoutSlash(a.target) === withoutSlash(b.target);
}

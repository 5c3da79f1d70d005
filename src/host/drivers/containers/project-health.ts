/** Judges from its containers whether a Compose project is running properly. */

import { composeLabels } from './compose.js';
import type { Container } from './container.js';

/** Leaves out those of `docker compose run`. */
export function serviceContainers(all: readonly Container[]): Container[] {
  return all.filter(({ labels }) => labels[composeLabels.isOneOff] !== 'True');
}

/**
 * Returns what is wrong with the project, as a clause; null if nothing is.
 * @param wasStoppedWithDocker such a server also exits with 0, and would be taken for a job
 */
export function faultOf(
  containers: readonly Container[],
  wasStoppedWithDocker: (each: Container) => boolean,
): string | null {
  for (const container of containers) {
    if (container.isActive) continue;
    if (wasStoppedWithDocker(container)) return `Docker was restarted, and has not started ${container.name} again`;
    if (container.startedMs === 0) return `its container ${container.name} has not started`;
    if (!isFinishedJob(container, containers)) return endOf(container);
  }
  const missing = missingService(containers);
  if (missing !== undefined) return `the container of its service ${missing} was removed`;
  return containers.some(({ isActive }) => isActive) ? null : 'none of its containers is running';
}

/** Returns a service that Holdfast has created with these containers, and that has none now. */
export function missingService(containers: readonly Container[]): string | undefined {
  const present = new Set(containers.map(({ labels }) => labels[composeLabels.service]));
  const expected = containers.flatMap(({ labels }) => labels[composeLabels.services]?.split(',') ?? []);
  return expected.find((service) => !present.has(service));
}

/** A server exits with 0 too, on SIGTERM. It shows by its policy, its ports, or a service that waits for its health. */
function isFinishedJob({ exitCode, policy, hasPorts, labels }: Container, all: readonly Container[]): boolean {
  const asServer = `,${labels[composeLabels.service]}:service_healthy:`;
  const isAwaited = all.some((other) => `,${other.labels[composeLabels.dependsOn]}`.includes(asServer));
  return exitCode === 0 && (policy === 'no' || policy === 'on-failure') && !hasPorts && !isAwaited;
}

/** Docker forgets the exit status as soon as the container runs again. */
export function endOf({ name, exitCode, lackedMemory, isActive, isRestarting }: Container): string {
  const status = isActive && !isRestarting ? '' : ` with status ${exitCode}`;
  return `its container ${name} ${lackedMemory ? 'ran out of memory' : `exited${status}`}: see 'docker logs ${name}'`;
}

/** Stops a set of Docker containers. It needs neither Compose nor a project's files, whose storage may be gone. */

import { list } from '../../../core/text.js';
import type { DriverOutcome } from '../../../ports/resource-driver.js';
import { forcedOff, stopped } from '../outcomes.js';
import { composeLabels } from './compose.js';
import type { Container } from './container.js';
import type { Docker } from './docker.js';

/** The limit for containers whose grace period has none. */
const longestMs = 3_600_000;
/** 128 plus SIGKILL. */
const killed = 137;
const mostAttempts = 3;

/** Each gets its own grace period, but no more than is left of the timeout. Dependants stop first. */
export async function stopContainers(
  docker: Docker,
  find: () => Promise<readonly Container[]>,
  timeoutMs = longestMs,
): Promise<DriverOutcome> {
  const endMs = performance.now() + timeoutMs;
  const attempts = new Map<string, number>();
  const stop = (container: Container): Promise<void> => {
    attempts.set(container.id, (attempts.get(container.id) ?? 0) + 1);
    const leftS = Math.floor((endMs - performance.now()) / 1_000);
    if (leftS <= 0 && !container.isRestarting) return docker.kill(container);
    return docker.stop(container, Math.max(0, container.graceS < 0 ? leftS : Math.min(leftS, container.graceS)));
  };
  for (;;) {
    const all = await find();
    const active = all.filter(({ isActive }) => isActive);
    const stuck = active.find(({ id }) => (attempts.get(id) ?? 0) >= mostAttempts);
    if (stuck !== undefined) return { outcome: 'error', detail: `its container ${stuck.name} keeps running` };
    if (active.length === 0)
      return outcomeOf(all.filter(({ id, exitCode }) => attempts.has(id) && exitCode === killed));
    const next = active.filter((each) => !active.some((other) => dependsOn(other, each)));
    const stops = (next.length === 0 || performance.now() >= endMs ? active : next).map(stop);
    // No stop may continue in the background after another one has thrown.
    await Promise.allSettled(stops);
    await Promise.all(stops);
  }
}

function outcomeOf(forced: readonly Container[]): DriverOutcome {
  if (forced.length === 0) return stopped('it has stopped');
  return forcedOff(`${list(forced.map(({ name }) => name))} did not stop in time, and had to be killed`);
}

/** The label lists `SERVICE:CONDITION:RESTART`. */
function dependsOn({ labels }: Container, other: Container): boolean {
  const required = (labels[composeLabels.dependsOn] ?? '').split(',').map((each) => each.split(':', 1)[0]);
  return required.includes(other.labels[composeLabels.service]);
}

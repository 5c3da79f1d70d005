/** Checks that the status of every node agrees with the world, once the cluster has settled. */

import type { ServiceStatus, StatusReport } from '../../../status/report.js';
import type { Task } from '../../../status/tasks.js';
import type { SimNode } from '../../world/node.js';
import { reportsOf } from '../../world/reports.js';
import type { World } from '../../world/world.js';
import type { Pleas } from '../excuses.js';
import type { Verdict } from '../verdict.js';

export function checkStatus(world: World, verdict: Verdict, pleasOf: (sid: string) => Pleas): void {
  verdict.exercised.add('status-untrue');
  for (const node of world.nodes) {
    const [status, name] = [statusOf(node), node.name];
    if (status === null) continue;
    const alarm = (text: string, pleas?: Pleas): void =>
      verdict.alarm('status-untrue', `the status of ${name} ${text}`, pleas);
    for (const each of status.nodes) {
      const isUp = world.nodes.some((other) => other.nodeId === each.nodeId && other.agent !== null);
      if (isUp !== (each.state === 'online')) alarm(`shows ${each.name} as ${each.state}`);
    }
    for (const { sid, kind, state, to } of latestTasks(world, node, status)) {
      const isThere = world.where(sid).some((place) => place.name === to);
      const isShownRunning = status.services.some((each) => each.sid === sid && each.running && each.detail === null);
      if (state === 'running' && isShownRunning) alarm(`has a task in progress for ${sid}, which needs none: ${kind}`);
      if (state === 'done' && isShownRunning && !isThere)
        alarm(`ends the tasks of ${sid} with a ${kind} to ${to}, where it does not run`, pleasOf(sid));
    }
    for (const sid of Object.keys(world.state.services)) {
      const shown = status.services.find((each) => each.sid === sid);
      const truth = world
        .where(sid)
        .map((place) => place.name)
        .join(' ');
      if (shown === undefined) alarm(`lacks ${sid}`);
      else if (!agrees(shown, truth))
        alarm(
          `shows ${sid} as ${shown.state} on ${shown.node} (${shown.detail}), and it runs on ${truth || 'no node'}`,
          pleasOf(sid),
        );
    }
  }
}

/** Returns the task that has last changed each resource. A node that has fetched a snapshot lacks that of some. */
function latestTasks(world: World, { agent }: SimNode, { services }: StatusReport): Task[] {
  const all = agent?.tasks.list(agent.node.log.committed, () => services) ?? [];
  const latest = new Map([...all].reverse().map((task) => [task.sid, task]));
  return [...latest.values()].filter(
    ({ sid, index }) => index === null || index > (world.state.services[sid]?.uid ?? index),
  );
}

/** True if none of these nodes has a status that shows that other one as online, with a usable vote. */
export function isWarnedOf(world: World, nodeId: number, byIds: readonly number[]): boolean {
  return byIds.every((id) => {
    const shown = statusOf(world.node(id))?.nodes.find((each) => each.nodeId === nodeId);
    return shown?.state !== 'online' || shown.voteProblem !== undefined;
  });
}

function statusOf(node: SimNode): StatusReport | null {
  return node.agent && reportsOf(node, node.agent).status();
}

/** A resource that should run and does not has to come with a reason. */
function agrees({ state, node, running, detail, requested }: ServiceStatus, truth: string): boolean {
  if (state === 'ignored') return !running;
  if (running && detail === null) return truth === node;
  const isDown = state === 'stopped' || state === 'request_start' || state === 'recovery';
  return (!isDown || truth === '') && (requested !== 'started' || detail !== null);
}

/** Decides what a resource is doing, and describes that. No display looks at its state and flags for this. */

import type { ServiceFacts, ServiceStatus, StatusFacts } from './report.js';
import { isCertain, isShutDownOnPurpose } from './running.js';
import { type Activity, activities } from './states.js';

export function activityOf(service: ServiceFacts, status: StatusFacts): Activity {
  // The resource may have failed over since this node lost its quorum.
  if (!status.cluster.quorate) return 'unknown';
  const { state, requested } = service;
  if (state === 'error') return 'failed';
  if (state === 'ignored') return 'unmanaged';
  if (state === 'fence' || !isCertain(service, status)) return 'unknown';
  switch (state) {
    case 'started':
      return whileStarted(service);
    case 'migrate':
      return 'migrating';
    case 'relocate':
      return 'relocating';
    case 'request_stop':
      return 'stopping';
    case 'freeze':
      return 'frozen';
    default:
      return requested === 'started' && !service.isRemoving && !isShutDownOnPurpose(status) ? 'waiting' : 'stopped';
  }
}

function whileStarted({ hasFailed, running, isPaused, isWarmingUp }: ServiceFacts): Activity {
  if (hasFailed) return 'restarting';
  if (!running) return 'starting';
  return isPaused ? 'paused' : isWarmingUp ? 'warming-up' : 'running';
}

type Described = Pick<ServiceStatus, 'activity' | 'node' | 'target'>;

/** For a table, such as `running` or `migrating to node2`. */
export function activityText({ activity, target }: Described): string {
  const isMoving = activity === 'migrating' || activity === 'relocating';
  return activities[activity].words + (isMoving && target !== null ? ` to ${target}` : '');
}

/** Returns the node on which it runs or may be running; null if there is none. */
export function placeOf({ activity, node }: Described): string | null {
  return activity === 'stopped' || activity === 'waiting' ? null : node;
}

/** Follows the name of the resource, such as `is running on node1`. */
export function activityClause(service: Described): string {
  const { activity } = service;
  const place = activity === 'migrating' || activity === 'relocating' ? null : placeOf(service);
  const words = activity === 'unknown' ? 'may or may not be running' : `is ${activityText(service)}`;
  return place === null ? words : `${words} on ${place}`;
}

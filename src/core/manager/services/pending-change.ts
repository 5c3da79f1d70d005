/** When a stopped resource gets the agent and the parameters that were set while it ran (state/pending-change.ts). */

import { sometimes } from '../../marks.js';
import type { Command, ServiceRecord } from '../../state/cluster-state.js';
import type { Round } from '../round.js';
import { isKnownToBeStopped, reprobe } from './probes.js';

/**
 * Afterwards no probe can find a run with the old parameters, so all nodes look for one last time. The caller has dealt
 * with those that they have found. Returns null if the change has to wait.
 */
export function applyIfStopped(resource: ServiceRecord, round: Round): Command | null {
  if (!resource.isProbing) return reprobe(resource, round);
  if (!isKnownToBeStopped(resource, round)) return null;
  sometimes('change-applied');
  return { type: 'service-change-applied', sid: resource.sid, expectUid: resource.uid };
}

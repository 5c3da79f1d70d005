/** Words for what fence devices do to a node. */

import type { NodeView } from '../history.js';
import { label } from './labels.js';

/** The cause on the timeline when a fence device has proved that a lost node is off. */
export const shot = label('fencedByDevice');

/** True for a lost node that its device powers off before its lease expires. */
export function isBeingPowerFenced({ switching }: NodeView): boolean {
  return switching === 'soon' || switching === 'off';
}

/** Returns the mark for a step of a power cycle in the log; null if the step ends the cycle. */
export function markOf(phase: unknown): string | null {
  if (phase === 'off') return label('poweringOff');
  return phase === 'on' || phase === 'undo' ? label('poweringOn') : null;
}

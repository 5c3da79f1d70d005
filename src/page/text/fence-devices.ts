/** Words for what fence devices do with the machine of a node. */

import type { NodeView } from '../view.js';
import { label } from './labels.js';

/** The cause on the time line when a fence device has proved that a lost node is off. */
export const shot = label('fencedByDevice');
export const poweredOff = label('poweringOff');
export const poweredOn = label('poweringOn');
export const silent = label('deviceSilent');

/** True for a lost node that does not live to see the end of its lease, because its device switches it off before. */
export function isBeingPowerFenced({ switching }: NodeView): boolean {
  return switching === 'soon' || switching === 'off';
}

/** Returns what a step of a power cycle in the log begins; null: it ends the cycle. */
export function markOf(phase: unknown): string | null {
  if (phase === 'off') return poweredOff;
  return phase === 'on' || phase === 'undo' ? poweredOn : null;
}

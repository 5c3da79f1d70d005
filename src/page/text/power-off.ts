/** Says in a few words whether a node in maintenance may be rebooted. */

import type { NodeView } from '../view.js';

export interface RebootAdvice {
  readonly tone: 'good' | 'notable' | 'bad';
  readonly text: string;
}

export function rebootAdvice({ maySwitchOff, hasOtherGuests }: NonNullable<NodeView['powerOff']>): RebootAdvice {
  if (maySwitchOff === null) return { tone: 'notable', text: 'Do not reboot yet' };
  if (!maySwitchOff) return { tone: 'bad', text: 'Do not reboot' };
  return hasOtherGuests
    ? { tone: 'notable', text: 'A reboot stops its unmanaged guests' }
    : { tone: 'good', text: 'Safe to reboot' };
}

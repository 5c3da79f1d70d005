/** Says in a few words whether a node in maintenance may be rebooted. */

import { list, plural } from '../../core/text.js';
import type { NodeView } from '../history.js';

export interface RebootAdvice {
  readonly tone: 'good' | 'notable' | 'bad';
  readonly text: string;
}

export function rebootAdvice({
  maySwitchOff,
  hasOtherGuests,
  needed,
  frozen,
}: NonNullable<NodeView['powerOff']>): RebootAdvice {
  if (maySwitchOff === null) return { tone: 'notable', text: 'Do not reboot yet' };
  if (!maySwitchOff) return { tone: 'bad', text: 'Do not reboot' };
  if (hasOtherGuests) return { tone: 'notable', text: 'A reboot stops its unmanaged guests' };
  if (frozen.length > 0) return { tone: 'notable', text: 'Take DRBD down before a reboot' };
  return needed.length > 0
    ? { tone: 'notable', text: `Reboot it only while ${list(needed)} ${plural(needed.length, 'is', 'are')} up` }
    : { tone: 'good', text: 'Safe to reboot' };
}

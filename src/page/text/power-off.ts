/** Says in a few words whether a node in maintenance may be rebooted. */

import { list, plural } from '../../core/text.js';
import type { NodeStatus, StatusReport } from '../../status/report.js';
import { isUp } from '../../status/running.js';
import { frozenWithout, maySwitchOff, neededMeanwhile } from '../../status/verdicts/power-off.js';
import type { DetailLine } from './node-details.js';

export function rebootAdvice(node: NodeStatus, status: StatusReport): DetailLine {
  const { maySwitchOff: isSafe } = maySwitchOff(status, node.name);
  if (isSafe === null) return { tone: 'notable', text: 'Do not reboot yet' };
  if (!isSafe) return { tone: 'bad', text: 'Do not reboot' };
  if (isUp(node) && node.otherGuests) return { tone: 'notable', text: 'A reboot stops its unmanaged guests' };
  if (frozenWithout(status, node.name).length > 0) return { tone: 'notable', text: 'Take DRBD down before a reboot' };
  const needed = neededMeanwhile(status, node);
  return needed.length > 0
    ? { tone: 'notable', text: `Reboot it only while ${list(needed)} ${plural(needed.length, 'is', 'are')} up` }
    : { tone: 'good', text: 'Safe to reboot' };
}

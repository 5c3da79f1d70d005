/** For a `LocalControl` on a simulated agent, which has no daemon around it to make these reports. */

import type { Reports } from '../../control/local-control.js';
import { AssertionError } from '../../core/errors.js';

function notHere(): never {
  throw new AssertionError('a simulated agent is not asked for this report');
}

export const noReports: Reports = {
  status: notHere,
  summary: notHere,
  timing: notHere,
  resets: notHere,
  acknowledgeResets: notHere,
  testNotifications: notHere,
};

/**
 * After a gap in its quorum, a node cannot know whether a peer has continued alone with the device's vote (§3). The
 * peer's heartbeats show that it has not, long before the next view may begin.
 */

import { stampOf } from '../../fencing/lease.js';
import { confirmPeer } from '../../log/quorum-hold.js';
import type { Heartbeat } from '../../protocol/messages.js';
import { hasDevice } from '../../state/electorate.js';
import type { ClusterPart } from '../local-node.js';

/** Must be called for each heartbeat that echoes one of this node's. */
export function confirmAfterGap(
  { replica: { view, hold }, lease, electorate }: ClusterPart,
  fromId: number,
  { epoch, enteredEpoch }: Heartbeat,
  echo: Heartbeat['echoes'][number],
): void {
  if (view?.isEstablished !== true || hold.brokenEpoch < view.epoch || !hasDevice(electorate)) return;
  if (epoch !== view.epoch || enteredEpoch !== view.epoch || echo.incarnation !== lease.incarnation) return;
  const echoedMs = stampOf(lease, echo.seq);
  if (echoedMs !== null) confirmPeer(hold, fromId, epoch, echoedMs);
}

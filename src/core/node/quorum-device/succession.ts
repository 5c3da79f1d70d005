/**
 * Passes the hold on to the next agent of this boot (§3). Without it, a restart during the wait for the device's timeouts
 * would cost the only proof that this node has the newest log. The time without an agent counts as missing proofs.
 */

import type { InheritedHold } from '../../log/quorum-hold.js';
import { hasDevice } from '../../state/electorate.js';
import type { LocalNode } from '../local-node.js';

/** Returns what the next agent may rely on if this one ends now; null if there is nothing, or if it needs nothing. */
export function holdToPassOn({ cluster, log, membership, options }: LocalNode): InheritedHold | null {
  if (cluster === null) return options.inheritedHold ?? null;
  const { isAwaited, provedMs, unbrokenEpoch, confirmed, connectionId } = cluster.replica.hold;
  if (!hasDevice(cluster.electorate) || !isAwaited || (unbrokenEpoch === 0 && confirmed.size === 0)) return null;
  // The stores then prove the newest log, see `knowLastView`.
  if (log.record.storingIds?.every((nodeId) => membership.quorum?.members.includes(nodeId))) return null;
  return {
    provedMs,
    unbrokenEpoch,
    confirmed: [...confirmed],
    ...(connectionId !== undefined && { connectionId }),
  };
}

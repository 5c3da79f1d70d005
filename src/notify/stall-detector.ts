import { isInquorate } from '../core/log/membership.js';
import { slotLifeMs } from '../core/node/heartbeat-disk/exchange.js';
import type { LocalNode } from '../core/node/local-node.js';
import { stallOf } from '../core/node/progress.js';
import { linkReports } from '../core/node/pulses.js';
import { isQuorum } from '../core/state/electorate.js';
import { isolationOf } from '../status/isolation.js';

/** Tracks whether the cluster can commit, as seen from this node. */
export class StallDetector {
  /** The cluster cannot commit now, whatever the reason. */
  areMissing = false;
  /** All nodes see the same fault, and one of them sends the notification. */
  isNotifier = true;
  /** No node reaches another over the network. */
  #lacksNetwork = false;

  /** Call this once a second. */
  look(node: LocalNode): void {
    const { cluster } = node;
    if (cluster === null) return;
    const { selfId, electorate, connected, replica, links, isolation, disk } = cluster;
    // The last pulse was sent less than two seconds ago.
    const nowMs = links.sentMs;
    const isAlone = replica.view === null && isolation.others === null;
    // If the disk fails too, the network is still down.
    this.#lacksNetwork = isAlone && (this.#lacksNetwork || isolationOf(node, cluster, nowMs)?.kind === 'no-network');
    if (this.#lacksNetwork) {
      const isHeard = (atMs: number | null): boolean => atMs !== null && nowMs - atMs < slotLifeMs;
      this.isNotifier = [...disk.slots].every(([nodeId, { atMs }]) => nodeId > selfId || !isHeard(atMs));
      this.areMissing = true;
      return;
    }
    const reports = linkReports(cluster, nowMs);
    // Older agents do not send this notification, and do not report on large packets either.
    this.isNotifier = reports.every(({ nodeId, large }) => nodeId >= selfId || large === undefined);
    if (!connected) {
      const others = reports.filter(({ nodeId, inRing }) => inRing && nodeId !== selfId);
      this.areMissing = !isQuorum(
        electorate,
        others.map(({ nodeId }) => nodeId),
      );
      return;
    }
    // A node without quorum has its own notification, and does not know whether the others can commit.
    this.areMissing = !isInquorate(node.membership) && stallOf(node, cluster) !== null;
  }
}

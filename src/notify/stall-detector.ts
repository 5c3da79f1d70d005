import { isInquorate } from '../core/log/membership.js';
import { slotLifeMs } from '../core/node/heartbeat-disk/exchange.js';
import type { LocalNode } from '../core/node/local-node.js';
import { stallOf } from '../core/node/progress.js';
import { linkReports } from '../core/node/pulses.js';
import { isQuorum } from '../core/state/electorate.js';
import { isolationOf } from '../status/isolation.js';

/** Watches whether the cluster can decide anything, as far as this node can tell. */
export class Decisions {
  /** Nothing can be decided now, whatever the reason. */
  areMissing = false;
  /** All nodes see the same trouble, and one of them tells people about it. */
  isNotifier = true;
  /** No node hears another over the network. */
  #lacksNetwork = false;

  /** Call this once a second. */
  look(node: LocalNode): void {
    const { cluster } = node;
    if (cluster === null) return;
    const { selfId, electorate, connected, replica, links, isolation, disk } = cluster;
    // The last pulse was sent less than two seconds ago.
    const nowMs = links.sentMs;
    const isAlone = replica.view === null && isolation.others === null;
    // A failure of the disk as well does not bring the network back.
    this.#lacksNetwork = isAlone && (this.#lacksNetwork || isolationOf(node, cluster, nowMs)?.kind === 'no-network');
    if (this.#lacksNetwork) {
      const isHeard = (atMs: number | null): boolean => atMs !== null && nowMs - atMs < slotLifeMs;
      this.isNotifier = [...disk.slots].every(([nodeId, { atMs }]) => nodeId > selfId || !isHeard(atMs));
      this.areMissing = true;
      return;
    }
    const reports = linkReports(cluster, nowMs);
    // Agents of earlier versions do not tell about this, and do not report large packets either.
    this.isNotifier = reports.every(({ nodeId, large }) => nodeId >= selfId || large === undefined);
    if (!connected) {
      const others = reports.filter(({ nodeId, inRing }) => inRing && nodeId !== selfId);
      this.areMissing = !isQuorum(
        electorate,
        others.map(({ nodeId }) => nodeId),
      );
      return;
    }
    // A node without quorum has a message of its own, and does not know what the others decide.
    this.areMissing = !isInquorate(node.membership) && stallOf(node, cluster) !== null;
  }
}

/** Derives an incident and a notification from each archive on this node's disk, so that no restart loses them. */

import { hasCaughtUp } from '../core/log/replica.js';
import type { LocalNode } from '../core/node/local-node.js';
import type { Notice } from '../core/protocol/effects.js';
import { copyState } from '../core/state/cluster-state.js';
import type { Loss } from '../core/state/configured.js';
import { nodeName } from '../core/state/electorate.js';
import { lossText } from '../incidents/lost-changes.js';
import type { ArchiveIncident, ArchiveNote, Archives } from '../ports/archives.js';
import type { Clock } from '../ports/clock.js';

export interface ArchivePorts {
  /** If absent, archives are not reported. */
  readonly archives?: Archives;
  /** Records an incident, unless it is known. */
  readonly noteArchive?: (incident: ArchiveIncident) => void;
  readonly clock: Clock;
  readonly log: { warn(detail: object, text: string): void };
}

/** The notification has been sent by then. An agent that ends earlier leaves it to the next one. */
const settleMs = 10_000;
/** A replica that keeps diverging in the same way pages only this often. */
const repeatMs = 3_600_000;

const causes: Readonly<Record<ArchiveNote['reason'], string>> = {
  forced: 'quorum was forced',
  diverged: 'it had diverged from the other replicas',
  solitary: 'the host was a cluster of its own',
  foreign: 'it belonged to another cluster',
  forked: 'its side of a forced quorum was given up',
};

const isOfOtherCluster = ({ reason }: ArchiveNote): boolean => reason === 'foreign' || reason === 'solitary';

export class ArchiveReports {
  readonly #node: LocalNode;
  readonly #ports: ArchivePorts;
  readonly #notice: (notice: Notice) => void;
  readonly #reported = new WeakSet<ArchiveNote>();
  /** By name; null while the archive is being compared. */
  readonly #compared = new Map<string, Loss | null>();
  #last: { readonly subject: string; readonly atMs: number } | null = null;

  constructor(node: LocalNode, ports: ArchivePorts, notice: (notice: Notice) => void) {
    this.#node = node;
    this.#ports = ports;
    this.#notice = notice;
  }

  advance(): void {
    const { archives } = this.#ports;
    const { cluster } = this.#node;
    if (archives === undefined || archives.notes.length === 0 || cluster === null) return;
    // What happened before this host left another cluster is none of this cluster's incidents.
    for (const note of archives.notes.slice(Math.max(0, archives.notes.findLastIndex(isOfOtherCluster)))) {
      if (this.#reported.has(note)) continue;
      const loss = note.loss ?? this.#compared.get(note.name);
      if (loss === undefined && hasCaughtUp(cluster.replica)) this.#compare(archives, note);
      if (loss == null) continue;
      if (note.reason !== 'forced' || loss.count > 0)
        this.#report(note, loss, nodeName(cluster.configured, cluster.selfId));
      this.#reported.add(note);
      if (!note.isSettled) this.#ports.clock.after(settleMs, () => archives.settle(note.name, loss).catch(this.#warn));
    }
  }

  readonly #warn = (error: Error): void => this.#ports.log.warn({ err: error }, error.message);

  #compare(archives: Archives, note: ArchiveNote): void {
    this.#compared.set(note.name, null);
    archives
      .compare(note.name, copyState(this.#node.log.committed), !isOfOtherCluster(note))
      .catch((error: Error): Loss => {
        this.#warn(error);
        return { count: 1, changes: ['unknown, because the archive cannot be read'], digest: note.atMs };
      })
      .then((loss) => this.#compared.set(note.name, loss));
  }

  #report({ name: archive, atMs, reason, isSettled }: ArchiveNote, loss: Loss, node: string): void {
    const id = `${node}-${atMs}-${reason}`;
    const title = `the log of ${node} was replaced, because ${causes[reason]}`;
    this.#ports.noteArchive?.({ id, atMs, node, title, archive, loss });
    const [subject, nowMs] = [`${reason} ${loss.digest}`, this.#ports.clock.bootMs()];
    if (isSettled || (this.#last?.subject === subject && nowMs - this.#last.atMs < repeatMs)) return;
    const lost = lossText(node, archive, loss);
    this.#notice({
      kind: 'store',
      level: 'warn',
      text: `${title}: ${lost}`,
      detail: { archive, incident: id, title, lost },
    });
    this.#last = { subject, atMs: nowMs };
  }
}

/**
 * While Proxmox VE's HA manager is in charge, adds to the incident of a lost node when Holdfast would have recovered its
 * guests, and when Proxmox VE did.
 */

import type { IncidentBook } from '../incidents/book.js';
import type { Observation } from '../incidents/record.js';
import { type ClusterView, hostOf } from './cluster-view.js';
import type { Snapshot } from './files/snapshot.js';

/** The states in which Proxmox VE recovers a guest that was running. */
const runningStates: readonly string[] = ['started', 'migrate', 'relocate', 'fence', 'recovery'];

interface Loss {
  readonly sids: readonly string[];
  readonly lastHeardMs: number;
  observed: Observation | null;
}

export class Observer {
  readonly #incidents: Pick<IncidentBook, 'open' | 'observe'>;
  /** By the id of the incident. */
  readonly #losses = new Map<string, Loss>();

  constructor(incidents: Pick<IncidentBook, 'open' | 'observe'>) {
    this.#incidents = incidents;
  }

  follow(view: ClusterView, { managerStatus: { services }, onlineNodes }: Snapshot, nowMs: number): void {
    const open = this.#incidents.open().filter(({ kind, isPlanned }) => kind === 'node' && !isPlanned);
    for (const id of this.#losses.keys()) if (!open.some((record) => record.id === id)) this.#losses.delete(id);
    for (const { id, node } of open) {
      const host = hostOf(view, node);
      // If only its agent is down, nothing has failed.
      if (!view.isCurrent || host?.heardAgoMs == null || onlineNodes.has(host.name)) continue;
      const isOnLost = (sid: string): boolean => services[sid]?.node === node;
      const loss = this.#losses.get(id) ?? {
        sids: Object.keys(services).filter(
          (sid) => isOnLost(sid) && runningStates.includes(services[sid]?.state ?? ''),
        ),
        lastHeardMs: Math.round(nowMs - host.heardAgoMs),
        observed: null,
      };
      this.#losses.set(id, loss);
      const { sids, lastHeardMs, observed } = loss;
      if (sids.length === 0 || nowMs < lastHeardMs + view.takeoverMs || observed?.recoveredAfterMs !== undefined)
        continue;
      const isRecovered = !sids.some(isOnLost);
      if (observed !== null && !isRecovered) continue;
      const recovery = isRecovered && { recoveredAfterMs: Math.round(nowMs - lastHeardMs) };
      loss.observed = { guests: sids.length, provedAfterMs: view.takeoverMs, ...recovery };
      this.#incidents.observe(id, loss.observed);
    }
  }
}

/** Keeps services away from nodes that lack their storage or their network. `barredBy` in placement/situation.ts enforces it. */

import type { LoadReport } from '../log/messages.js';
import type { CompiledRules } from '../placement/rules.js';
import type { ClusterState } from '../state/cluster-state.js';
import { supplySuspicions, supplyTroubles, wordsForLack } from './supplies.js';

/** The services that must not come to one node, each with the reason. `PlacementNode` says how the two kinds differ. */
export interface SupplyBars {
  readonly barred: Map<string, string>;
  readonly lacking: Map<string, string>;
}

/** Returns the bars by node id. A node that lacks nothing is left out. */
export function supplyBars(
  loads: ReadonlyMap<number, LoadReport>,
  { services }: ClusterState,
  { bundles }: CompiledRules,
): ReadonlyMap<number, SupplyBars> {
  const all = new Map<number, SupplyBars>();
  const barsOf = (nodeId: number): SupplyBars => {
    const bars = all.get(nodeId) ?? { barred: new Map(), lacking: new Map() };
    all.set(nodeId, bars);
    return bars;
  };
  // A mate that went there would pull the service after it.
  const withMates = (sid: string): readonly string[] =>
    (services[sid]?.requested === 'started' ? bundles.get(sid)?.sids : undefined) ?? [sid];
  for (const { kind, name, nodeId, better, sids, lastsS } of supplyTroubles(loads)) {
    const isElsewhere = better.length > 0 && lastsS !== null;
    // A network that no node has is no reason to start nowhere. A start on storage that hangs would block libvirt.
    if (!isElsewhere && kind !== 'storage') continue;
    const { barred, lacking } = barsOf(nodeId);
    const trouble = wordsForLack({ kind, name });
    for (const sid of sids) {
      barred.set(sid, `its ${trouble}`);
      if (!isElsewhere) continue;
      lacking.set(sid, `its ${trouble}`);
      for (const mate of withMates(sid)) {
        if (!lacking.has(mate)) lacking.set(mate, `it is kept together with ${sid}, whose ${trouble}`);
      }
    }
  }
  // A node that may fail again is still better than one that has failed, or that is lost.
  const runsWellElsewhere = (sid: string, nodeId: number): boolean => {
    const { state, running, nodeId: hostId = null } = services[sid] ?? {};
    if (state !== 'started' || !running || hostId === null || hostId === nodeId) return false;
    return loads.has(hostId) && all.get(hostId)?.lacking.has(sid) !== true;
  };
  for (const { name, nodeId, sids } of supplySuspicions(loads)) {
    const { barred } = barsOf(nodeId);
    const text = `that node's connection to ${name} has failed recently: wait until that has worked for ten minutes`;
    for (const sid of sids.flatMap(withMates)) {
      if (!barred.has(sid) && runsWellElsewhere(sid, nodeId)) barred.set(sid, text);
    }
  }
  return all;
}

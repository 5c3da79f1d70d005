/** Keeps resources off nodes that lack their storage or network. `barredBy` in placement/situation.ts enforces it. */

import type { CompiledRules } from '../../placement/rules.js';
import type { NodeReport } from '../../protocol/messages.js';
import type { ClusterState } from '../../state/cluster-state.js';
import { healthFaults, recentHealthFaults, wordsForLack } from './faults.js';

/**
 * The resources that must not be placed on one node, each with the reason. `PlacementNode` says how the two kinds
 * differ.
 */
export interface HealthBars {
  readonly barred: Map<string, string>;
  readonly lacking: Map<string, string>;
}

type Loads = ReadonlyMap<number, NodeReport>;

/** Returns the bars by node id. Healthy nodes are omitted. */
export function healthBars(loads: Loads, state: ClusterState, rules: CompiledRules): ReadonlyMap<number, HealthBars> {
  const all = new Map<number, HealthBars>();
  for (const { kind, name, nodeId, better, sids, lastsS, error } of healthFaults(loads)) {
    const isElsewhere = better.length > 0 && lastsS !== null;
    // A network that every node has lost must not prevent a start. A start on hung storage would block libvirt.
    if (!isElsewhere && kind !== 'storage') continue;
    const bars = all.get(nodeId) ?? { barred: new Map(), lacking: new Map() };
    all.set(nodeId, bars);
    const fault = wordsForLack({ kind, name, error });
    for (const sid of sids) {
      bars.barred.set(sid, `its ${fault}`);
      if (!isElsewhere) continue;
      bars.lacking.set(sid, `its ${fault}`);
      for (const mate of withMates(sid, state, rules)) {
        if (!bars.lacking.has(mate)) bars.lacking.set(mate, `it is kept together with ${sid}, whose ${fault}`);
      }
    }
  }
  return all;
}

/**
 * Returns a function that says why a running resource should not move to a node; null if there is no objection. Most
 * such moves can wait, so the node first has to show that its storage and networks work.
 * `isToJoin`: the move would join colocated resources, which waits only while the resource itself might not work there.
 */
export function healthDoubts(
  loads: ReadonlyMap<number, Pick<NodeReport, 'supplies'>>,
  state: ClusterState,
  rules: CompiledRules,
  members: ReadonlyMap<number, unknown>,
): (nodeId: number, sid: string, isToJoin: boolean) => string | null {
  const doubts = new Map<number, Map<string, string>>();
  const doubt = (nodeId: number, sids: readonly string[], text: string): void => {
    const ofNode = doubts.get(nodeId) ?? new Map<string, string>();
    doubts.set(nodeId, ofNode);
    for (const sid of sids) for (const each of withMates(sid, state, rules)) ofNode.set(each, text);
  };
  for (const { name, nodeId, sids } of recentHealthFaults(loads)) {
    const text = `that node's connection to ${name} failed recently: wait until it has been healthy for ten minutes`;
    doubt(nodeId, sids, text);
  }
  const present = healthFaults(loads, 0).filter(
    ({ kind, better, isSingledOut }) => kind === 'storage' || better.length > 0 || isSingledOut === true,
  );
  for (const fault of present) doubt(fault.nodeId, fault.sids, `its ${wordsForLack(fault)}`);
  const isWatched = [...loads.values()].some(
    ({ supplies }) => supplies !== undefined && supplies.storage.length + supplies.bridges.length > 0,
  );
  // After a restart of all agents, none reports storage that hangs, but a VM's definition shows that there may be some.
  const isLooking = (nodeId: number, sid: string): boolean =>
    (isWatched || Boolean(state.services[sid]?.definition)) &&
    (!loads.has(nodeId) || loads.get(nodeId)?.supplies?.isLooking === true);
  // A resource that is not running cannot wait.
  const runsElsewhere = (sid: string, nodeId: number): boolean => {
    const { state: now, running, nodeId: hostId = null } = state.services[sid] ?? {};
    return now === 'started' && running === true && hostId !== null && hostId !== nodeId && members.has(hostId);
  };
  return (nodeId, sid, isToJoin) => {
    const counts = !isToJoin || present.some((fault) => fault.nodeId === nodeId && fault.sids.includes(sid));
    const text = (counts ? doubts.get(nodeId)?.get(sid) : undefined) ?? (isLooking(nodeId, sid) ? stillProbing : null);
    return text !== null && runsElsewhere(sid, nodeId) ? text : null;
  };
}

const stillProbing = 'that node has not checked its VM storage and networks yet: wait a moment';

/** A colocated resource that moved to a node would pull the resource after it. */
function withMates(sid: string, { services }: ClusterState, { bundles }: CompiledRules): readonly string[] {
  return (services[sid]?.requested === 'started' ? bundles.get(sid)?.sids : undefined) ?? [sid];
}

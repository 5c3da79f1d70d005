/** The commands that shut down and start the whole cluster (§9). They leave the requested states as they are. */

import { type ApplyResult, type ClusterState, type Command, done, refuse } from '../cluster-state.js';
import { haltReboot, shutDownProblem } from './rolling-reboot.js';

/** A second request replaces the settings of the first, and includes the nodes that have come up since. */
export function beginShutdown(
  state: ClusterState,
  { type: _, ...settings }: Command & { type: 'cluster-shutdown' },
  index: number,
): ApplyResult {
  if (state.disarm !== null) {
    const remedy = "run 'holdfast arm' first, or stop the resources and power off the nodes manually";
    return refuse('HF_CONFLICT', `a disarmed cluster cannot be shut down, because it stops no resources: ${remedy}`);
  }
  const online = Object.values(state.nodes).filter((node) => node.state === 'online');
  const earlier = state.shutdown?.boots.filter(({ nodeId }) => isAbsent(state, nodeId)) ?? [];
  const boots = [...earlier, ...online.map(({ nodeId, bootId }) => ({ nodeId, bootId }))];
  state.shutdown = { ...settings, phase: 'stopping', index, boots };
  haltReboot(state, shutDownProblem);
  return done;
}

export function finishShutdown(state: ClusterState, expectIndex: number): ApplyResult {
  if (state.shutdown?.index !== expectIndex || state.shutdown.phase !== 'stopping') return changed;
  state.shutdown = { ...state.shutdown, phase: 'stopped' };
  return done;
}

export function beginStart(state: ClusterState, nodeWaitS: number, index: number): ApplyResult {
  if (state.shutdown === undefined) return refuse('HF_EXISTS', 'the cluster is not shut down: nothing was changed');
  const boots = state.shutdown.boots.filter(({ nodeId }) => isAbsent(state, nodeId));
  state.shutdown = { ...state.shutdown, phase: 'starting', index, nodeWaitS, boots };
  return done;
}

export function finishStart(state: ClusterState, expectIndex: number): ApplyResult {
  if (state.shutdown?.index !== expectIndex || state.shutdown.phase !== 'starting') return changed;
  delete state.shutdown;
  return done;
}

/** A node that is lost again after its return is lost like any other, and nothing waits for it. */
export function noteReturn(state: ClusterState, nodeId: number): void {
  if (state.shutdown?.phase !== 'starting') return;
  state.shutdown = { ...state.shutdown, boots: state.shutdown.boots.filter((each) => each.nodeId !== nodeId) };
}

function isAbsent({ nodes }: ClusterState, nodeId: number): boolean {
  return nodes[nodeId]?.state === 'unknown' || nodes[nodeId]?.state === 'fence';
}

const changed = refuse('HF_CONFLICT', 'the cluster was shut down or started in the meantime');

/** The commands of a rolling reboot (§10). They change nothing but its record, and the maintenance of the current node. */

import { type Problem, problem } from '../../problem.js';
import { startFirst } from '../cluster-shutdown.js';
import { type ApplyResult, type ClusterState, done, refuse } from '../cluster-state.js';
import {
  type ActiveReboot,
  activeReboot,
  currentNodeId,
  isHeldForReboot,
  type RebootCommand,
  type RollingReboot,
  rebootCommand,
  turnPhases,
} from '../rolling-reboot.js';
import { mayRun } from '../service-states.js';

type Of<Type extends RebootCommand['type']> = RebootCommand & { readonly type: Type };

export function applyRebootCommand(state: ClusterState, command: RebootCommand, index: number): ApplyResult {
  if (command.type === 'rolling-reboot-start') return start(state, command, index);
  if (command.type === 'rolling-reboot-cleaned') return noteCleaned(state, command);
  const run = activeReboot(state);
  if (run === undefined)
    return refuse('HF_NOT_FOUND', "no rolling reboot is in progress: 'holdfast cluster reboot' starts one");
  if ('expectStep' in command && (command.expectStep !== run.step || run.pause !== null)) return changed;
  switch (command.type) {
    case 'rolling-reboot-pause':
      state.rollingReboot = { ...run, pause: run.pause ?? { by: 'operator' } };
      return done;
    case 'rolling-reboot-halt':
      haltReboot(state, command.problem);
      return done;
    case 'rolling-reboot-resume':
      return resume(state, run, command.skips, index);
    case 'rolling-reboot-cancel':
      state.rollingReboot = ended(state, breakOffTurn(state, run), 'cancelled', index);
      return done;
    case 'rolling-reboot-step':
      if (command.completed !== run.phase) return changed;
      state.rollingReboot = afterStep(state, run, command, index);
      return done;
  }
}

const changed = refuse('HF_CONFLICT', 'the rolling reboot has changed in the meantime');

/** Pauses a run that is in progress. It keeps an earlier reason. */
export function haltReboot(state: ClusterState, reason: Problem): void {
  const run = activeReboot(state);
  if (run?.pause === null) state.rollingReboot = { ...run, pause: { by: 'manager', problem: reason } };
}

export const disarmedProblem = problem('the cluster was disarmed', "run 'holdfast arm'");
export const shutDownProblem = problem('the cluster was shut down', "run 'holdfast cluster start'");

/** Returns the refusal of a run while the manager moves no resources; null if it does. */
function refusalToRun({ disarm, shutdown }: ClusterState): ApplyResult | null {
  const cause = 'no node can be evacuated while the cluster is';
  if (disarm !== null) return refuse('HF_CONFLICT', `${cause} ${disarm.phase}: run 'holdfast arm' first`);
  if (shutdown?.phase === 'starting') return refuse('HF_BUSY', `${cause} starting: wait until it has started`);
  return shutdown === undefined ? null : refuse('HF_CONFLICT', `${cause} shut down: ${startFirst}`);
}

function start(state: ClusterState, { type: _, ...request }: Of<'rolling-reboot-start'>, index: number): ApplyResult {
  const { nodeIds } = request;
  const last = state.rollingReboot;
  if (activeReboot(state) !== undefined) {
    const remedy = `follow it with 'holdfast cluster reboot --status', or end it with '${rebootCommand.cancel}'`;
    return refuse('HF_EXISTS', `a rolling reboot is already in progress: ${remedy}`);
  }
  // Those hooks would undo what the hooks of the new run do.
  const busy = last?.cleanupIds.map((nodeId) => state.nodes[nodeId]).find((node) => node?.state === 'online');
  if (busy !== undefined) {
    const cause = `${busy.name} has not finished the after-run hooks of the last rolling reboot`;
    return refuse('HF_BUSY', `${cause}: see 'holdfast cluster reboot --status'`);
  }
  if (nodeIds.length === 0 || new Set(nodeIds).size < nodeIds.length || nodeIds.some((id) => !(id in state.nodes)))
    return refuse(
      'HF_ARGUMENT',
      "a rolling reboot needs nodes of this cluster, each once: 'holdfast status' lists them",
    );
  const refusal = refusalToRun(state);
  if (refusal !== null) return refusal;
  const counts = resourcesByNode(state);
  state.rollingReboot = {
    ...request,
    ...newTurn,
    ...presentOf(state),
    index,
    step: index,
    position: 0,
    skippedIds: [],
    shares: Object.values(state.nodes).map(({ nodeId }) => ({ nodeId, resources: counts.get(nodeId) ?? 0 })),
    pause: null,
    leftIds: last?.leftIds ?? [],
    cleanupIds: [],
  };
  return done;
}

const newTurn = { phase: 'waiting', ownsMaintenance: false, baseline: null } as const;

/** Counts the resources that each node runs, or is about to get. */
export function resourcesByNode({ services }: ClusterState): Map<number, number> {
  const counts = new Map<number, number>();
  for (const { state, nodeId, targetId } of Object.values(services)) {
    const onId = mayRun(state) ? (targetId ?? nodeId) : null;
    if (onId !== null) counts.set(onId, (counts.get(onId) ?? 0) + 1);
  }
  return counts;
}

/** What an operator accepts as it is, by starting or resuming a run. */
function presentOf({ nodes, services }: ClusterState): Pick<RollingReboot, 'boots' | 'downSids'> {
  const down = Object.values(services).filter(
    ({ requested, running, state }) =>
      requested === 'started' && !running && state !== 'migrate' && state !== 'relocate',
  );
  return {
    boots: Object.values(nodes).map(({ nodeId, bootId }) => ({ nodeId, bootId })),
    // The order of the keys differs between replicas.
    downSids: down.map(({ sid }) => sid).sort(),
  };
}

function resume(state: ClusterState, run: ActiveReboot, skips: boolean, step: number): ApplyResult {
  if (run.pause === null) {
    const remedy = "pause it first with 'holdfast cluster reboot --pause'";
    return skips ? refuse('HF_CONFLICT', `a running rolling reboot skips no node: ${remedy}`) : done;
  }
  const refusal = refusalToRun(state);
  if (refusal !== null) return refusal;
  const present = { ...presentOf(state), pause: null, step };
  const nodeId = currentNodeId(run);
  if (skips && nodeId !== null) {
    const skipped = { ...breakOffTurn(state, run), ...present, skippedIds: [...run.skippedIds, nodeId] };
    state.rollingReboot = nextTurn(skipped);
  } else if (run.phase === 'rebooting') {
    // The node may have rebooted meanwhile, and must not do so again.
    const boots = present.boots.map(
      (each) => run.boots.find((old) => old.nodeId === nodeId && each.nodeId === nodeId) ?? each,
    );
    state.rollingReboot = { ...run, ...present, boots };
  } else {
    // Much may have changed during the pause, so everything is checked again.
    const phase = run.phase === 'evacuating' || run.phase === 'preparing' ? 'waiting' : run.phase;
    state.rollingReboot = { ...run, ...present, phase };
  }
  return done;
}

function afterStep(
  state: ClusterState,
  run: ActiveReboot,
  command: Of<'rolling-reboot-step'>,
  step: number,
): RollingReboot {
  if (run.phase === 'refilling') return ended(state, run, 'done', step);
  const nodeId = currentNodeId(run) ?? 0;
  const node = state.nodes[nodeId];
  const phase = turnPhases[turnPhases.indexOf(run.phase) + 1];
  if (phase === undefined) {
    if (run.ownsMaintenance) setMaintenanceOf(state, nodeId, false);
    return nextTurn({ ...run, step });
  }
  const next = { ...run, phase, step };
  if (phase === 'evacuating' && node?.maintenance === false) {
    setMaintenanceOf(state, nodeId, true);
    return { ...next, ownsMaintenance: true };
  }
  // After a resumption, the node may already have lost what it had.
  if (phase === 'preparing') return { ...next, baseline: run.baseline ?? command.baseline ?? null };
  if (phase !== 'checking' || node === undefined) return next;
  return { ...next, boots: run.boots.map((each) => (each.nodeId === nodeId ? { nodeId, bootId: node.bootId } : each)) };
}

function nextTurn(run: RollingReboot): RollingReboot {
  const position = run.position + 1;
  return { ...run, ...newTurn, position, phase: position < run.nodeIds.length ? 'waiting' : 'refilling' };
}

/** A node whose hooks may have begun is not known to be fit, so it stays in maintenance until an operator has looked at it. */
function breakOffTurn(state: ClusterState, run: ActiveReboot): RollingReboot {
  const nodeId = currentNodeId(run);
  if (nodeId === null || !run.ownsMaintenance) return run;
  if (run.baseline !== null) return { ...run, leftIds: [...run.leftIds, nodeId] };
  setMaintenanceOf(state, nodeId, false);
  return run;
}

function ended(state: ClusterState, run: RollingReboot, phase: 'done' | 'cancelled', step: number): RollingReboot {
  const cleanupIds = Object.values(state.nodes).flatMap((node) => (node.state === 'gone' ? [] : node.nodeId));
  return { ...run, ...newTurn, phase, step, cleanupIds, pause: null, boots: [], shares: [], downSids: [] };
}

function noteCleaned(state: ClusterState, { expectStep, nodeId }: Of<'rolling-reboot-cleaned'>): ApplyResult {
  const run = state.rollingReboot;
  if (run?.step !== expectStep) return changed;
  state.rollingReboot = { ...run, cleanupIds: run.cleanupIds.filter((each) => each !== nodeId) };
  return done;
}

function setMaintenanceOf(state: ClusterState, nodeId: number, maintenance: boolean): void {
  const node = state.nodes[nodeId];
  if (node !== undefined) state.nodes[nodeId] = { ...node, maintenance };
}

/**
 * Follows an operator's change of a node's maintenance. One who enables it takes it over from the run. Returns the refusal
 * of ending it in the node's turn; null if the change may be made.
 */
export function followMaintenance(state: ClusterState, nodeId: number, enabled: boolean): ApplyResult | null {
  const run = state.rollingReboot;
  if (run === undefined) return null;
  const isHeld = isHeldForReboot(state, nodeId);
  if (isHeld && !enabled) {
    const cause = `${state.nodes[nodeId]?.name} is in maintenance for a rolling reboot`;
    return refuse('HF_BUSY', `${cause}: wait for its turn to end, or run '${rebootCommand.cancel}' first`);
  }
  const leftIds = run.leftIds.filter((each) => each !== nodeId);
  state.rollingReboot = { ...run, leftIds, ownsMaintenance: run.ownsMaintenance && !isHeld };
  return null;
}

/** Describes a rolling reboot, for the status, `holdfast cluster reboot`, the page and the warnings. */

import type { ManagerInput } from '../../core/manager/input.js';
import { waitOf } from '../../core/manager/rolling-reboot/phases.js';
import { isAboutToReboot } from '../../core/manager/rolling-reboot/waits.js';
import type { Round } from '../../core/manager/round.js';
import type { ClusterPart, LocalNode } from '../../core/node/local-node.js';
import { type Problem, problem, withoutRemedy } from '../../core/problem.js';
import type { NodeReport } from '../../core/protocol/messages.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import {
  type ActivePhase,
  type ActiveReboot,
  activeReboot,
  currentNodeId,
  type RollingReboot,
  rebootCommand,
} from '../../core/state/rolling-reboot.js';
import { counted, list, plural } from '../../core/text.js';
import type { Found } from '../warnings/found.js';
import { leftInMaintenance, type RollingRebootStatus } from './report.js';

/** Returns that of the run in progress, or else of the last one; null if there never was one. */
export function rollingRebootStatus(round: Round): RollingRebootStatus | null {
  const { state, loads, members } = round.input;
  const { rollingReboot: run } = state;
  if (run === undefined) return null;
  const active = activeReboot(state);
  const currentId = active && currentNodeId(active);
  const nodes = run.nodeIds.map((nodeId, at): RollingRebootStatus['nodes'][number] => {
    const name = nameIn(state, nodeId);
    if (at < run.position) return { name, state: run.skippedIds.includes(nodeId) ? 'skipped' : 'done' };
    return { name, state: active === undefined ? 'skipped' : nodeId === currentId ? 'current' : 'pending' };
  });
  const wait = active?.pause === null ? waitOf(round, active) : null;
  // The summary says so.
  const isObvious = run.phase === 'rebooting' && wait?.kind === 'waiting' && !members.has(currentId ?? 0);
  return {
    id: run.index,
    phase: run.phase,
    node: currentId == null ? null : nameIn(state, currentId),
    nodes,
    summary: active === undefined ? outcomeOf(run, nodes) : progressOf(round.input, active),
    waitsFor: wait === null || isObvious ? null : withoutRemedy(wait.problem),
    pause: active?.pause
      ? { ...pauseOf(state, active), by: active.pause.by, fix: reasonOf(active)?.remedy ?? null }
      : null,
    leftInMaintenance: leftIn(state),
    cleanups: run.cleanupIds.flatMap((nodeId) => {
      const [node, isOnline] = [state.nodes[nodeId], members.has(nodeId)];
      if (node === undefined || node.state === 'gone') return [];
      return { node: node.name, isOnline, problem: cleanupFailure(run, loads.get(nodeId))?.text ?? null };
    }),
  };
}

function nameIn({ nodes }: ClusterState, nodeId: number): string {
  return nodes[nodeId]?.name ?? `node id ${nodeId}`;
}

const doing: Readonly<Record<ActivePhase, (node: string) => string>> = {
  waiting: (node) => `${node} is next`,
  evacuating: (node) => `${node} is being evacuated`,
  preparing: (node) => `${node} is preparing for its reboot`,
  rebooting: (node) => `${node} is rebooting`,
  checking: (node) => `${node} is back, and is being checked`,
  refilling: () => 'all turns are over, and the nodes are getting their resources back',
};

function progressOf(input: ManagerInput, run: ActiveReboot): string {
  const nodeId = currentNodeId(run);
  const turn = nodeId === null ? '' : ` (node ${run.position + 1} of ${run.nodeIds.length})`;
  const name = nameIn(input.state, nodeId ?? 0);
  if (run.pause === null && isAboutToReboot(input, run)) return `${name} is about to reboot${turn}`;
  if (run.pause === null) return doing[run.phase](name) + turn;
  return `the rolling reboot is paused ${nodeId === null ? 'after the last node' : `at ${name}`}${turn}`;
}

function outcomeOf({ phase }: RollingReboot, nodes: RollingRebootStatus['nodes']): string {
  const named = (wanted: string): string[] => nodes.flatMap(({ name, state }) => (state === wanted ? name : []));
  const [done, skipped] = [named('done'), named('skipped')];
  if (phase === 'cancelled')
    return `the rolling reboot was cancelled after ${done.length} of ${counted(nodes.length, 'node')}`;
  // A node may have rebooted before its turn was skipped.
  const parts = [
    done.length > 0 && `${list(done)} ${plural(done.length, 'has', 'have')} rebooted`,
    skipped.length > 0 && `an operator has cut short the turn of ${list(skipped)}`,
  ];
  return `the rolling reboot is complete: ${parts.filter(Boolean).join(', and ')}`;
}

function reasonOf({ pause }: ActiveReboot): Problem | null {
  return pause?.by === 'manager' ? pause.problem : null;
}

function pauseOf(state: ClusterState, run: ActiveReboot): Problem {
  const { resume, cancel } = rebootCommand;
  const reason = reasonOf(run);
  if (reason === null) return problem('an operator has paused the rolling reboot', `run '${resume}', or '${cancel}'`);
  const nodeId = currentNodeId(run);
  const skip = nodeId === null ? '' : `, with --skip to continue without ${nameIn(state, nodeId)}`;
  const first = reason.remedy === undefined ? 'when that is solved, run' : `${reason.remedy}; then run`;
  return problem(`the rolling reboot has paused, because ${withoutRemedy(reason)}`, `${first} '${resume}'${skip}`);
}

function leftIn(state: ClusterState): string[] {
  const left = (state.rollingReboot?.leftIds ?? []).flatMap((nodeId) => state.nodes[nodeId] ?? []);
  return left.flatMap(({ name, maintenance, state }) => (maintenance && state !== 'gone' ? name : []));
}

function cleanupFailure(run: RollingReboot, report: NodeReport | null | undefined): Problem | null {
  const answer = report?.reboot?.answer;
  return answer?.step === run.step && answer.wait?.kind === 'failed' ? answer.wait.problem : null;
}

// ---- warnings ----

export function pauseWarning({ log: { committed } }: LocalNode): Found | null {
  const run = activeReboot(committed);
  return run?.pause ? pauseOf(committed, run) : null;
}

export function leftWarnings({ log }: LocalNode): Found[] {
  return leftIn(log.committed).map((node) => ({ ...leftInMaintenance(node), node }));
}

export function cleanupWarnings({ peers }: ClusterPart, { committed }: LocalNode['log']): Found[] {
  const { rollingReboot: run } = committed;
  return (run?.cleanupIds ?? []).flatMap((nodeId) => {
    const failure = run && cleanupFailure(run, peers.get(nodeId)?.load);
    return failure == null ? [] : { ...failure, node: nameIn(committed, nodeId) };
  });
}

/** Plans the pause, the resumption and the cancellation of a rolling reboot. */

import { type PlayedReboot, playRest, restartsText } from '../../core/explain/rolling-reboot.js';
import type { ManagerInput } from '../../core/manager/input.js';
import { isAboutToReboot, missingNode } from '../../core/manager/rolling-reboot/waits.js';
import { withoutRemedy } from '../../core/problem.js';
import type { ClusterState } from '../../core/state/cluster-state.js';
import { nodeName } from '../../core/state/electorate.js';
import { type ActiveReboot, activeReboot, currentNodeId, expectedBoot } from '../../core/state/rolling-reboot.js';
import { leftInMaintenance } from '../../status/rolling-reboot/report.js';
import { managerInputOf } from '../controlled-agent.js';
import { fulfilled, type PlannedChange, planned, type RowContext } from './planned-change.js';
import { downWarnings, plannedTurns, previewOf, stateAfter, surveys } from './rolling-reboot.js';

export function planRebootPause({ state }: RowContext): PlannedChange {
  const command = { type: 'rolling-reboot-pause' } as const;
  if (activeReboot(state)?.pause != null) return fulfilled('', command);
  return planned('', command, stillUnderWay(state, stateAfter(state, command)));
}

/** Nothing in the rest of the run refuses a resumption, because the run checks each turn itself. The preview says where it would stop. */
export async function planRebootResume(context: RowContext, skips: boolean): Promise<PlannedChange> {
  const { state, agent } = context;
  const command = { type: 'rolling-reboot-resume', skips } as const;
  const after = stateAfter(state, command);
  if (activeReboot(state)?.pause === null) return fulfilled('', command);
  const input = { ...managerInputOf(agent), state: after };
  const ofTurn = skips ? [...stillUnderWay(state, after), ...staysDown(state, input)] : rebootsAgain(state);
  const warnings = [...ofTurn, ...downWarnings(after)];
  const run = activeReboot(after);
  if (run === undefined) return planned('', command, warnings);
  const { played, end } = foreseeableRest(input, run);
  const turns = plannedTurns(input, played, await surveys(context, []));
  return {
    ...planned(
      '',
      command,
      end === null || context.isReal ? warnings : [...warnings, `the plan ends here, because ${end}`],
    ),
    preview: previewOf(after, played, { turns, refill: played.refill, omitted: [] }),
  };
}

function currentNode(state: ClusterState) {
  const run = activeReboot(state);
  const node = run && state.nodes[currentNodeId(run) ?? 0];
  return run && node && { run, node };
}

function staysDown(before: ClusterState, { state, members }: ManagerInput): string[] {
  const skipped = currentNode(before)?.node;
  if (skipped === undefined || members.has(skipped.nodeId) || currentNode(state) === undefined) return [];
  return [`${skipped.name} is down, so two nodes will be down at a time, and its fault may strike the next one too`];
}

function rebootsAgain(state: ClusterState): string[] {
  const { run, node } = currentNode(state) ?? {};
  if (!run || !node || run.phase === 'rebooting' || run.phase === 'checking') return [];
  if (expectedBoot(run, node.nodeId) === node.bootId) return [];
  return [`${node.name} has rebooted by other means, and reboots again in its turn, unless you skip it`];
}

/** `end` says why the run would wait or pause after the turns that are returned; null if it would be complete. */
function foreseeableRest(input: ManagerInput, run: ActiveReboot): { played: PlayedReboot; end: string | null } {
  const played = playRest(input, run);
  const cut = (count: number, end: string) => ({
    played: { ...played, turns: played.turns.slice(0, count), refill: [] },
    end,
  });
  const nodeId = currentNodeId(run);
  const missing = missingNode(input, run);
  if (missing !== null) return cut(0, withoutRemedy(missing.problem));
  // Its reports after the reboot decide what can move to it.
  if (nodeId !== null && (run.phase === 'checking' || (run.phase === 'rebooting' && !isAboutToReboot(input, run))))
    return cut(0, `${nodeName(input.electorate, nodeId)} has to be back and fit before the next node begins`);
  for (const [at, { obstacle, unaccepted }] of played.turns.entries()) {
    const cause = obstacle?.text ?? restartsText(unaccepted);
    if (cause !== null) return cut(at, cause);
  }
  return { played, end: null };
}

export function planRebootCancel({ state }: RowContext): PlannedChange {
  const command = { type: 'rolling-reboot-cancel' } as const;
  if (activeReboot(state) === undefined) return fulfilled('', command);
  return planned('', command, stillUnderWay(state, stateAfter(state, command)));
}

/** Returns what the command cannot call back in the current turn, and the maintenance that it leaves. */
function stillUnderWay(before: ClusterState, after: ClusterState): string[] {
  const { run, node } = currentNode(before) ?? {};
  const current = node && after.nodes[node.nodeId];
  if (run === undefined || current === undefined) return [];
  const { name, nodeId, maintenance } = current;
  const isLeft = after.rollingReboot?.leftIds.includes(nodeId);
  const isRunning = run.pause === null;
  return [
    run.phase === 'evacuating' && maintenance && `${name} stays in maintenance, so its resources keep leaving it`,
    run.phase === 'preparing' && `any hook that is still running on ${name} is left to finish`,
    run.phase === 'rebooting' && isRunning && `${name} may have begun its reboot already`,
    isLeft && leftInMaintenance(name).text,
  ].filter((each) => typeof each === 'string');
}

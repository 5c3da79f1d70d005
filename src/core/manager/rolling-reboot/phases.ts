/** Advances a rolling reboot (§10). The table says what each phase waits for, and when the run pauses instead. */

import { sometimes } from '../../marks.js';
import { problem, withoutRemedy } from '../../problem.js';
import { bounded } from '../../protocol/rolling-reboot.js';
import type { Command } from '../../state/cluster-state.js';
import {
  type ActivePhase,
  type ActiveReboot,
  activeReboot,
  currentNodeId,
  expectedBoot,
  type RollingReboot,
} from '../../state/rolling-reboot.js';
import { durationText } from '../../text.js';
import type { Round } from '../round.js';
import { baselineOf, unfitness } from './fitness.js';
import {
  answerOf,
  awaitedAnswer,
  leftoverHook,
  minuteMs,
  missingNode,
  patienceMs,
  unsettledResources,
  type Wait,
  waitFor,
} from './waits.js';

type Condition = (round: Round, run: RollingReboot, nodeId: number) => Wait | null;

interface Phase {
  /** The phase is complete when none of these has a wait, and no node is missing. */
  readonly awaits: readonly Condition[];
  /** The run pauses if the phase takes longer. */
  readonly limitMs: number;
}

const hourMs = 60 * minuteMs;

/** agent/rolling-reboot/turn.ts has what the node does in each phase before it answers. */
export const phases: Readonly<Record<ActivePhase, Phase>> = {
  // A backup, a resync of DRBD, a large migration or the recovery of Ceph may take hours.
  waiting: { awaits: [leftoverHook, unsettledResources, awaitedAnswer, uncheckedTargets], limitMs: 6 * hourMs },
  evacuating: { awaits: [awaitedAnswer, unsettledResources, incompleteReports], limitMs: 6 * hourMs },
  preparing: { awaits: [awaitedAnswer, unsettledResources], limitMs: 2 * hourMs },
  // A server may test its memory for a quarter of an hour.
  rebooting: { awaits: [nextBoot], limitMs: 30 * minuteMs },
  checking: { awaits: [awaitedAnswer, unfitness], limitMs: 10 * minuteMs },
  refilling: { awaits: [unsettledResources], limitMs: 6 * hourMs },
};

function incompleteReports(round: Round, _: RollingReboot, nodeId: number): Wait | null {
  if (baselineOf(round.input, nodeId) !== null) return null;
  return waitFor('unready', `${round.nameOf(nodeId)} is still checking its storage and networks`);
}

/** Resources would crowd onto the first node that has checked its storage, and not go where the plan has said. */
function uncheckedTargets(round: Round, run: RollingReboot): Wait | null {
  const targetIds = [...round.input.members.keys()].filter((nodeId) => !round.nodeOf(nodeId)?.maintenance);
  return targetIds.map((nodeId) => incompleteReports(round, run, nodeId)).find((wait) => wait !== null) ?? null;
}

function nextBoot(round: Round, run: RollingReboot, nodeId: number): Wait | null {
  const [record, heartbeat] = [round.nodeOf(nodeId), round.input.members.get(nodeId)];
  const isOnline = record?.state === 'online' && record.bootId === heartbeat?.bootId;
  if (isOnline && record.bootId !== expectedBoot(run, nodeId)) return null;
  const away = waitFor('waiting', `${round.nameOf(nodeId)} is not back from its reboot`, 'check its console');
  return (isOnline ? (unsettledResources(round, run) ?? answerOf(round.input, run, nodeId)?.wait) : null) ?? away;
}

/** Returns what the run waits for; null if its phase is complete. A failure comes before all that may still end well. */
export function waitOf(round: Round, run: ActiveReboot): Wait | null {
  const nodeId = currentNodeId(run) ?? 0;
  const all = [missingNode(round.input, run), ...phases[run.phase].awaits.map((each) => each(round, run, nodeId))];
  const waits = all.filter((wait) => wait !== null);
  // The other conditions mean little while a node is missing.
  return all[0] ?? waits.find(({ kind }) => kind === 'failed') ?? waits[0] ?? null;
}

/** It comes after the round's decisions about resources, because a phase is not complete while they cause more moves. */
export function decideRollingReboot(round: Round): Command[] {
  const { rollingReboot: last } = round.state;
  const run = activeReboot(round.state);
  if (run === undefined) return last === undefined ? [] : cleanups(round, last);
  if (run.pause !== null) return [];
  const wait = waitOf(round, run);
  const { leader, nowMs } = round.input;
  const phaseMs = leader.inOffice.ageMs('rolling reboot', run.step, nowMs);
  const waitMs = leader.inOffice.ageMs('wait of the rolling reboot', `${run.step} ${wait?.kind}`, nowMs);
  const { limitMs } = phases[run.phase];
  if (wait !== null && waitMs >= patienceMs[wait.kind]) return [halt(run, wait, '')];
  if (wait !== null)
    return phaseMs < limitMs ? [] : [halt(run, wait, `it has waited for ${durationText(limitMs)}, and `)];
  if (round.commands.length > 0) return [];
  if (run.phase === 'preparing') sometimes('reboot-granted');
  return [stepOf(round, run)];
}

/** Returns the command that completes the phase. */
export function stepOf({ input }: Pick<Round, 'input'>, run: ActiveReboot): Command {
  const nodeId = currentNodeId(run);
  const baseline = run.phase === 'evacuating' ? baselineOf(input, nodeId ?? 0) : null;
  return {
    type: 'rolling-reboot-step',
    expectStep: run.step,
    completed: run.phase,
    nodeId,
    ...(baseline && { baseline }),
  };
}

/** @param when precedes the cause */
function halt({ step }: ActiveReboot, { problem: found }: Wait, when: string): Command {
  sometimes('reboot-halted');
  const reason = bounded(problem(when + withoutRemedy(found), found.remedy));
  return { type: 'rolling-reboot-halt', expectStep: step, problem: reason };
}

function cleanups({ input }: Round, run: RollingReboot): Command[] {
  return run.cleanupIds.flatMap((nodeId) =>
    answerOf(input, run, nodeId)?.wait === null ? { type: 'rolling-reboot-cleaned', expectStep: run.step, nodeId } : [],
  );
}

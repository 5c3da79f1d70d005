/** What a rolling reboot can wait for, and for how long before it pauses. */

import { type Problem, problem } from '../../problem.js';
import type { RebootAnswer } from '../../protocol/rolling-reboot.js';
import type { ServiceRecord } from '../../state/cluster-state.js';
import { isVoter, nodeName } from '../../state/electorate.js';
import { type ActiveReboot, currentNodeId, expectedBoot, type RollingReboot } from '../../state/rolling-reboot.js';
import { list, plural } from '../../text.js';
import { isWanted, type ManagerInput, resourcesOf } from '../input.js';
import type { Round } from '../round.js';

export const minuteMs = 60_000;

/** How long each kind of wait may last. The limit of its phase applies too. */
export const patienceMs = {
  /** Only an operator can end it. */
  failed: 0,
  /** The restart of an agent, as in an upgrade, takes less. */
  absent: minuteMs,
  /** A node that joins, or a service that is still starting, can make a refusal wrong for a while. */
  refused: 2 * minuteMs,
  /** A resource may take five minutes to pass its health probe, and may be tried on several nodes. */
  unready: 15 * minuteMs,
  /** Something is in progress, such as a migration or the recovery of Ceph. */
  waiting: Number.POSITIVE_INFINITY,
} as const;

export interface Wait {
  readonly kind: keyof typeof patienceMs;
  readonly problem: Problem;
}

export function waitFor(kind: Wait['kind'], cause: string, remedy?: string): Wait {
  return { kind, problem: problem(cause, remedy) };
}

/**
 * Returns why no node may reboot now, because one is missing or has been; null if none is. A node in maintenance may be down
 * on purpose. The verdict on a power-off says whether the cluster can do without both.
 */
export function missingNode(input: ManagerInput, run: ActiveReboot): Wait | null {
  const currentId = currentNodeId(run);
  if (currentId !== null && !isVoter(input.electorate, currentId))
    return waitFor('failed', `${input.state.nodes[currentId]?.name ?? 'a node'} is no longer part of the cluster`);
  const waits = input.electorate.nodes.flatMap(({ nodeId }) => {
    // The kernel that has kept a node from returning must not reach the others without an operator's word.
    const isUnexplained = run.leftIds.includes(nodeId) && !run.skippedIds.includes(nodeId);
    const mayBeOff = input.state.nodes[nodeId]?.maintenance && !isUnexplained;
    const isExcused = nodeId === currentId ? run.phase === 'rebooting' : mayBeOff;
    return (isExcused ? null : absenceOf(nodeId, input, run)) ?? [];
  });
  return waits.find(({ kind }) => kind === 'failed') ?? waits[0] ?? null;
}

function absenceOf(nodeId: number, { state, members, electorate }: ManagerInput, run: ActiveReboot): Wait | null {
  const [record, heartbeat, name] = [state.nodes[nodeId], members.get(nodeId), nodeName(electorate, nodeId)];
  if (heartbeat === undefined || record?.state !== 'online' || record.bootId !== heartbeat.bootId) {
    const cause = `${name} is unreachable`;
    if (record === undefined) return waitFor('absent', cause, 'wait until it has joined');
    // Its hooks may be upgrading corosync or the agent, and nothing runs there.
    if (nodeId === currentNodeId(run))
      return waitFor(run.phase === 'preparing' ? 'unready' : 'absent', cause, 'bring it back');
    return waitFor(
      'absent',
      cause,
      `bring it back, or run 'holdfast maintenance enable ${name}' if it is down on purpose`,
    );
  }
  if ((expectedBoot(run, nodeId) ?? record.bootId) !== record.bootId)
    return waitFor('failed', `${name} has rebooted unexpectedly`, `find the cause with 'holdfast why --node ${name}'`);
  if (heartbeat.lrm.leaving) return waitFor('absent', `${name} is shutting down`, 'wait until it is back');
  // A watchdog may fail only when the first resource arms it. The next node would get the same kernel.
  const hadResources = run.shares.some((each) => each.nodeId === nodeId && each.resources > 0);
  if (heartbeat.lrm.canRun || !hadResources || run.phase === 'checking') return null;
  return waitFor('refused', `${name} cannot run resources`, "see 'holdfast status' there");
}

/** True if the current node may reboot, and has not gone down yet. */
export function isAboutToReboot({ members }: ManagerInput, run: ActiveReboot): boolean {
  const nodeId = currentNodeId(run) ?? 0;
  return run.phase === 'rebooting' && members.has(nodeId) && members.get(nodeId)?.bootId === expectedBoot(run, nodeId);
}

/** A turn that was broken off may have left a hook running. That may restart corosync, while the node's vote is counted on. */
export function leftoverHook({ input }: Round, run: RollingReboot, currentId: number): Wait | null {
  const isBusy = (nodeId: number): boolean => input.members.has(nodeId) && answerOf(input, run, nodeId)?.wait !== null;
  const busyId = run.leftIds.find((nodeId) => nodeId !== currentId && isBusy(nodeId));
  if (busyId === undefined) return null;
  const cause = `${nodeName(input.electorate, busyId)} may still be running a hook from its last turn`;
  return waitFor('waiting', cause, 'wait for it, or end its process there');
}

/** Returns the wait for the resources that ran at the request, and are moving or not ready now; null if there are none. */
export function unsettledResources(round: Round, run: RollingReboot): Wait | null {
  const wereDown = new Set(run.downSids);
  const isReady = ({ sid, state, running }: ServiceRecord): boolean =>
    state === 'started' && running && !round.warmingUp.has(sid) && !round.down.has(sid);
  const isMoving = ({ state, order }: ServiceRecord): boolean =>
    state === 'migrate' || state === 'relocate' || (state === 'started' && order !== null);
  // One that is wanted and stays stopped requires a resource that an operator has stopped.
  const isAwaited = (each: ServiceRecord): boolean =>
    isWanted(each) && each.state !== 'stopped' && !wereDown.has(each.sid);
  const open = resourcesOf(round.input).filter((each) => isMoving(each) || (isAwaited(each) && !isReady(each)));
  const about = (some: readonly ServiceRecord[], what: string): string =>
    `${list(some.map(({ sid }) => sid))} ${plural(some.length, 'is', 'are')} ${what}`;
  const failed = open.filter(({ state }) => state === 'error');
  if (failed.length > 0) return waitFor('failed', about(failed, 'in the error state'), "see 'holdfast status'");
  const moving = open.filter(isMoving);
  if (moving.length > 0) return waitFor('waiting', about(moving, 'moving'));
  return open.length === 0 ? null : waitFor('unready', about(open, 'not ready'), "see 'holdfast status'");
}

/** Returns what that node has answered to the current step; undefined if nothing yet. */
export function answerOf(
  { members, loads }: ManagerInput,
  run: RollingReboot,
  nodeId: number,
): RebootAnswer | undefined {
  const answer = members.has(nodeId) ? loads.get(nodeId)?.reboot?.answer : undefined;
  return answer?.step === run.step ? answer : undefined;
}

/** Returns what the current node still waits for; null once it has done its part of the phase. */
export function awaitedAnswer(round: Round, run: RollingReboot, nodeId: number): Wait | null {
  const answer = answerOf(round.input, run, nodeId);
  if (answer === undefined) return waitFor('unready', `${round.nameOf(nodeId)} has not reported its progress yet`);
  return answer.wait;
}

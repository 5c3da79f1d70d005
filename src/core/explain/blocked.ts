/**
 * Finds the resources that should leave their node and cannot, and says why. Powering off a drained node would kill
 * them. A resource that is already moving, or queued for a move, is not blocked.
 */

import { isWanted, type ManagerInput, movesLive, resourcesOf } from '../manager/input.js';
import { backOffLeftMs, failedRounds } from '../manager/planner/back-off.js';
import { queryOf } from '../manager/planner/intents.js';
import { mayBeRelocated } from '../manager/planner/planner.js';
import type { Round } from '../manager/round.js';
import { attemptsLeft } from '../manager/services/moves.js';
import { evictionOf } from '../placement/objections.js';
import { situationOf } from '../placement/query.js';
import { whyStuck } from '../placement/reasons.js';
import { aside, type Problem, problem } from '../problem.js';
import { isShutDown } from '../state/cluster-shutdown.js';
import type { ServiceRecord } from '../state/cluster-state.js';
import { lacksOnlyIgnored } from '../state/dependencies.js';
import { counted, durationText } from '../text.js';

interface Cause {
  /** A clause that could follow "because". */
  readonly reason: string;
  /** Why the last move has failed, in the words of the log. `reason` quotes it. */
  readonly error?: string;
  /** What the operator can do about it, as a clause. Absent if it resolves by itself. */
  readonly remedy?: string | undefined;
  /** A failed move is retried within this time. */
  readonly retryInS?: number;
  /** What the operator can do instead of waiting, as a clause. */
  readonly shortcut?: string;
  /** When it is stopped and restarted on another node, if its migrations keep failing. It follows "restarted". */
  readonly restart?: string;
}

/** A migration that has failed this often is unlikely to succeed without an operator. */
const hopelessRounds = 3;

export interface BlockedResource extends Cause {
  readonly sid: string;
}

/** Returns the reachable nodes that are in maintenance or about to shut down. */
export function nodesToEmpty({ members, state }: Pick<ManagerInput, 'members' | 'state'>): number[] {
  return [...members].flatMap(([nodeId, { lrm }]) =>
    state.nodes[nodeId]?.maintenance === true || lrm.leaving ? nodeId : [],
  );
}

/** Returns the blocked resources by node id. Most nodes are not being drained, and cost nothing. */
export function blockedResources(round: Round): ReadonlyMap<number, readonly BlockedResource[]> {
  const blocked = new Map<number, BlockedResource[]>(nodesToEmpty(round.input).map((nodeId) => [nodeId, []]));
  if (blocked.size === 0) return blocked;
  for (const resource of resourcesOf(round.input)) {
    const ofNode = resource.nodeId === null ? undefined : blocked.get(resource.nodeId);
    const cause = ofNode === undefined ? null : causeOf(resource, round);
    if (cause !== null) ofNode?.push({ sid: resource.sid, ...cause });
  }
  return blocked;
}

/** Returns the running resources that break a strict rule and cannot move, each with a sentence that says why. */
export function misplacedResources(round: Round): Map<string, string> {
  const { placement } = round;
  const misplaced = new Map<string, string>();
  for (const resource of round.recordsOf([...round.input.rules.sets.keys()])) {
    const host = resource.state === 'started' && isWanted(resource) ? placement.node(resource.nodeId) : null;
    const breach = host?.unavailable === null ? evictionOf(placement, resource.sid, host) : null;
    const cause = breach && whyStuck(situationOf(placement, queryOf({ cause: 'rule', resource })));
    if (cause) misplaced.set(resource.sid, `${breach.reason}, but it cannot move, because ${cause.reason}`);
  }
  return misplaced;
}

/** Returns the VMs that are not on a preferred node because their migration is expected to fail, each with the cause. */
export function withheldFailbacks(round: Round): Map<string, string> {
  const { placement } = round;
  const withheld = new Map<string, string>();
  const sids = placement.nodes.flatMap(({ migrationRefusals, migrationObstacles }) => [
    ...(migrationRefusals?.keys() ?? []),
    ...(migrationObstacles?.keys() ?? []),
  ]);
  for (const { sid, state, nodeId } of round.recordsOf([...new Set(sids)])) {
    const [host, set] = [placement.node(nodeId), placement.setOf(sid)];
    const [best = []] = placement.classes(set.choice);
    if (state !== 'started' || host?.unavailable !== null || !set.failback || best.includes(host)) continue;
    const refusal = host.migrationRefusals?.get(sid);
    const reports = best.flatMap(({ name, migrationObstacles }) => {
      const obstacle = migrationObstacles?.get(sid);
      return obstacle === undefined ? [] : `${name} reports that ${obstacle}`;
    });
    const cause = refusal === undefined ? reports[0] : problem(refusal.reason, refusal.remedy).text;
    if (cause !== undefined) withheld.set(sid, cause);
  }
  return withheld;
}

/** Returns why the resource cannot leave its node now; null if it can, or if the node is not being drained. */
export function whyBlocked(resource: ServiceRecord, round: Round): Cause | null {
  return nodesToEmpty(round.input).includes(resource.nodeId ?? 0) ? causeOf(resource, round) : null;
}

function causeOf(resource: ServiceRecord, round: Round): Cause | null {
  const { sid, state } = resource;
  const { disarm } = round.state;
  const host = round.hostOf(resource);
  if (host === undefined || isShutDown(round.state)) return null;
  if (state === 'error') return whyErrorStays(resource, round);
  if (state !== 'started' && state !== 'freeze' && state !== 'ignored') return null;
  if (disarm !== null) return { reason: `the cluster is ${disarm.phase}`, remedy: "run 'holdfast arm'" };
  // Under this shutdown policy, the resources wait for the node to return.
  if (state !== 'ignored') return host.lrm.mode === 'restart' ? null : whyNotMoved(resource, round);
  const remedy = `stop it there, and run 'holdfast set ${sid} --state stopped'`;
  return { reason: 'it is unmanaged and may still be running there', remedy };
}

function whyNoOtherNode(resource: ServiceRecord, { placement }: Round): Cause | null {
  return whyStuck(situationOf(placement, queryOf({ cause: 'drain', resource })));
}

/** A blocker that ends by itself, such as a backup, may still take hours. */
function awaitedBlocker(resource: ServiceRecord, round: Round): Cause | null {
  for (const { sid } of [resource, ...round.membersOf(resource)]) {
    const blocker = round.placement.node(resource.nodeId)?.migrationBlockers?.get(sid);
    if (blocker === undefined) continue;
    const { reason, shortcut } = blocker;
    return { reason: sid === resource.sid ? reason : `${sid}: ${reason}`, ...(shortcut !== undefined && { shortcut }) };
  }
  return null;
}

function whyNotMoved(resource: ServiceRecord, round: Round): Cause | null {
  const lost = round.lostRequirement(resource);
  // It is about to be stopped.
  if (!isWanted(resource) || (lost !== null && !lacksOnlyIgnored(round.state, resource))) return null;
  if (lost !== null && (round.basesOf(resource).length > 0 || !movesLive(resource, round.hostOf(resource))))
    return { reason: lost, remedy: `have Holdfast manage that again, or stop ${resource.sid}` };
  const cause = whyNoOtherNode(resource, round) ?? awaitedBlocker(resource, round);
  const isBackingOff = (member: ServiceRecord): boolean =>
    member.state === 'started' && backOffLeftMs(member, round.input) > 0;
  const failed = [resource, ...round.membersOf(resource)].find(isBackingOff) ?? resource;
  const isMoved = resource.state === 'started' && round.hostOf(resource)?.lrm.mode !== 'shutdown';
  const leftMs = isMoved ? backOffLeftMs(failed, round.input) : 0;
  if (cause !== null || leftMs === 0) return cause;
  const error = `${failed === resource ? '' : `${failed.sid}: `}${failed.reason}`;
  const delay = { reason: `its next move is delayed${aside(error)}`, error, retryInS: Math.ceil(leftMs / 1_000) };
  return { ...delay, ...(movesLive(failed, round.hostOf(failed)) && afterFailedMigration(failed, round)) };
}

/** Says whether the drain is going to restart a VM that fails to migrate, or leaves that to the operator. */
function afterFailedMigration(vm: ServiceRecord, round: Round): Omit<Cause, 'reason'> {
  if (mayBeRelocated(vm, round)) {
    const left = Math.max(1, attemptsLeft(vm, round));
    const failures = counted(left, 'more attempt fails', 'more attempts fail');
    return { restart: `if ${failures}, or ${durationText(vm.timeoutMigrateS * 1_000)} after the first` };
  }
  const shortcut = `restart it on another node with 'holdfast relocate ${vm.sid} NODE'`;
  return failedRounds(vm, round.input) < hopelessRounds ? { shortcut } : { remedy: `fix that, or ${shortcut}` };
}

function whyErrorStays(resource: ServiceRecord, round: Round): Cause | null {
  const { sid, stopFailed, nodeId } = resource;
  const { options, disarm } = round.state;
  const host = round.nameOf(nodeId);
  if (stopFailed && round.toReset?.nodeId === nodeId) {
    return { reason: `it cannot be stopped, so ${host} is about to reset itself` };
  }
  if (stopFailed) {
    const reason = `it is in the error state and may still be running there, since ${host} could not stop it`;
    return { reason, remedy: `stop it manually, or see 'holdfast explain ${sid}'` };
  }
  const reason = 'it is in the error state and may still be running there';
  if (!isWanted(resource)) return null;
  const isTriedAgain = options.retryErrors && disarm === null && whyNoOtherNode(resource, round) === null;
  return isTriedAgain
    ? { reason: `${reason} until it is retried` }
    : { reason, remedy: `run 'holdfast disable ${sid}'` };
}

export function sentenceOn(blocked: BlockedResource, node: string): Problem {
  const { sid, reason, error, remedy, retryInS, shortcut, restart } = blocked;
  if (remedy !== undefined) return problem(`${sid} cannot leave ${node}, because ${reason}`, remedy, error);
  const wait = retryInS === undefined ? 'wait' : `wait for the next attempt within ${retryInS} s`;
  const cause = `${sid} cannot leave ${node} yet, because ${reason}`;
  if (restart !== undefined) return problem(cause, `${wait}; it is restarted on another node ${restart}`, error);
  return problem(cause, shortcut === undefined ? wait : `${wait}, or ${shortcut}`, error);
}

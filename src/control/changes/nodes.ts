/** Checks requested moves, and requested changes to nodes, and turns them into commands. */

import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import { compileRules } from '../../core/placement/compiled-rules.js';
import type { ColocationSet } from '../../core/placement/rules.js';
import { nameOfChoice } from '../../core/placement/rules.js';
import { problem } from '../../core/problem.js';
import type { Obstacle } from '../../core/protocol/messages.js';
import { isRestartPending } from '../../core/state/apply/resources.js';
import type { ClusterState, NodeRecord, Order, ServiceRecord } from '../../core/state/cluster-state.js';
import { lostRequirement } from '../../core/state/dependencies.js';
import { mayRun, type ServiceState } from '../../core/state/service-states.js';
import { serviceNamed } from '../known-names.js';
import { knownNode, nameById } from '../known-nodes.js';
import { type ChangeContext, fulfilled, type PlannedChange, planned, ruleInput } from './planned-change.js';
import { movedFor } from './stacks.js';
import { tpmWarnings } from './tpm.js';
import { refuseColdMove } from './unstored.js';

export function planConfirmOff({ state, livesOutside }: ChangeContext, node: string): PlannedChange {
  const record = knownNode(state, node);
  const { nodeId, name, bootId } = record;
  if (record.state === 'online') {
    const former = Object.values(state.nodes).find((other) => other.name === name && mayHold(state, other));
    const remedy =
      former === undefined ? 'check the name' : `the previous host with that name is '${nameById(former)}'`;
    throw new HoldfastError('HF_CONFLICT', `${name} is online, so it is not powered off: ${remedy}`);
  }
  const command = { type: 'node-fenced', nodeId, bootId, proof: 'operator' } as const;
  if (isOff(state, record)) return fulfilled(name, command);
  if (livesOutside(nodeId)) {
    const why = `${name} is isolated, but its agent still sends heartbeats, so it is up and may be running resources`;
    throw new HoldfastError('HF_CONFLICT', `${why}: power it off first`);
  }
  return planned(name, command);
}

/** True if the node is unreachable, and may still run a resource. */
function mayHold({ services }: ClusterState, { nodeId, bootId, state, fencedBootIds }: NodeRecord): boolean {
  if (state === 'online' || fencedBootIds.includes(bootId)) return false;
  return Object.values(services).some((service) => service.nodeId === nodeId && service.bootId === bootId);
}

/** True if the node was declared fenced, and has left no unmanaged resource running. */
function isOff({ services }: ClusterState, { nodeId, bootId, fencedBootIds }: NodeRecord): boolean {
  const isUnwatched = (service: ServiceRecord): boolean =>
    service.nodeId === nodeId && service.bootId === bootId && !mayRun(service.state);
  return fencedBootIds.includes(bootId) && !Object.values(services).some(isUnwatched);
}

/** The end of a job was measured to reach the other nodes within 3 s. */
const jobReport = { pollMs: 100, polls: 50 };

class JobInTheWay extends HoldfastError {}

/** A script may ask for a move as soon as its backup has ended, so a job is a reason to refuse only if it stays reported. */
export async function planMoveAfterJob(...move: Parameters<typeof planMove>): Promise<PlannedChange> {
  for (let polls = 0; ; polls++) {
    try {
      return planMove(...move);
    } catch (error) {
      if (!(error instanceof JobInTheWay) || polls === jobReport.polls) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, jobReport.pollMs));
    move[0].agent?.refresh?.();
  }
}

export function planMove(context: ChangeContext, sid: string, node: string, kind: Order['kind']): PlannedChange {
  const service = serviceNamed(context.state, movedFor(context.state, sid));
  const target = knownNode(context.state, node);
  if (context.state.disarm !== null) {
    const text = `${service.sid} cannot be moved while the cluster is disarmed: run 'holdfast arm' first`;
    throw new HoldfastError('HF_CONFLICT', text);
  }
  if (isRestartPending(context.state, service))
    throw new HoldfastError('HF_CONFLICT', `${service.sid} is being restarted: wait until it is running`);
  refuseUnmovable(service);
  const command = { type: 'resource-move', sid: service.sid, kind, nodeId: target.nodeId } as const;
  const { order } = service;
  // A request of the other kind replaces one that has not begun.
  const isRepeated = order === null || order.kind === kind;
  if (isRepeated && (order?.nodeId ?? service.targetId ?? service.nodeId) === target.nodeId)
    return fulfilled(service.sid, command);
  refuseTarget(context, service, target);
  const { state, nodeNames, draft } = context;
  const rules = draft?.links.inputAround(state, [service.sid], nodeNames) ?? ruleInput(state, nodeNames);
  const set = compileRules(rules).sets.get(service.sid);
  refuseRestart(context, service, kind, set);
  for (const each of set?.sids ?? [service.sid]) {
    refuseAbort(context, each, kind);
    const member = context.state.services[each];
    if (member?.running && (kind === 'relocate' || !migratesLive(context, member)))
      refuseColdMove(context, member, target.nodeId);
  }
  // A stopped resource takes only the stopped members of its set along.
  const follows = (other: string): boolean =>
    service.state !== 'stopped' || context.state.services[other]?.state === 'stopped';
  const others = (set?.sids ?? []).filter(
    (other) => other !== service.sid && !isOn(context, other, target) && follows(other),
  );
  return {
    command,
    subject: service.sid,
    warnings: [
      ...obstacleWarnings(context, service, target, kind),
      ...failureWarnings(context, set?.sids ?? [service.sid], target),
      ...liveWarnings(context, service, kind),
      ...(kind === 'migrate' && mayRun(service.state) ? [] : tpmWarnings(context, service, target.nodeId)),
      ...returnWarnings(context, set, target),
    ],
    comigrated: others,
  };
}

export function planCancel({ state }: ChangeContext, name: string): PlannedChange {
  const { sid, state: now, nodeId, targetId, order } = serviceNamed(state, name);
  const nameOf = (id: number | null): string => state.nodes[id ?? 0]?.name ?? `node ${id}`;
  if (now === 'relocate') {
    const text = `${sid} is being stopped, to start on ${nameOf(targetId)}: move it back once it is running there`;
    throw new HoldfastError('HF_CONFLICT', text);
  }
  const command = { type: 'resource-move', sid, kind: 'migrate', nodeId: nodeId ?? 0 } as const;
  if (now !== 'migrate' && order !== null)
    throw new HoldfastError('HF_CONFLICT', `the move of ${sid} has not begun yet: cancel it once it has`);
  if (now !== 'migrate' || order?.nodeId === nodeId) return fulfilled(sid, command);
  const again = `${nameOf(nodeId)} is in maintenance, so the move will be retried soon`;
  return planned(sid, command, state.nodes[command.nodeId]?.maintenance ? [again] : []);
}

/** The states in which a resource cannot be moved, with the reason and what to do instead. */
const unmovable: Readonly<Partial<Record<ServiceState, string>>> = {
  fence: 'its node is lost: it will fail over as soon as that is safe',
  recovery: 'it is being recovered: move it once it is running again',
  freeze: 'it is waiting for its node: move it when the node is back',
  error: "it is in error: fix the cause, then run 'holdfast retry'",
  ignored: "it is not managed: move it by hand, or run 'holdfast set' with --state started first",
};

function refuseUnmovable(service: ServiceRecord): void {
  const { sid, removing, state, requested } = service;
  if (removing) throw new HoldfastError('HF_CONFLICT', `${sid} cannot be moved because it is being removed`);
  const why = unmovable[requested === 'ignored' ? 'ignored' : state];
  if (why !== undefined) throw new HoldfastError('HF_CONFLICT', `${sid} cannot be moved because ${why}`);
}

/** A resource keeps running on a requirement that is ignored, but could not be started again. */
function refuseRestart(context: ChangeContext, service: ServiceRecord, kind: Order['kind'], set?: ColocationSet): void {
  const lost = service.running ? lostRequirement(context.state, service) : null;
  const hasBase = service.requires.some((sid) => set?.sids.includes(sid));
  if (lost === null || (kind === 'migrate' && !hasBase && migratesLive(context, service))) return;
  const remedy = `have Holdfast manage that again, or stop ${service.sid}`;
  throw new HoldfastError('HF_CONFLICT', problem(`${service.sid} cannot be moved, because ${lost}`, remedy));
}

/** A live migration waits for a user's job, but a stop would abort it. Proxmox VE locks such a guest itself. */
function refuseAbort(context: ChangeContext, sid: string, kind: Order['kind']): void {
  const service = context.state.services[sid];
  if (!service?.running || service.definition === '' || (kind === 'migrate' && migratesLive(context, service))) return;
  const report = context.agent?.node.cluster?.peers.get(service.nodeId ?? 0)?.load;
  const blocker = report?.migrationBlockers?.find((each) => each.sid === sid);
  if (blocker === undefined) return;
  const cause = `${sid} cannot be stopped for a move, because ${blocker.reason}`;
  throw new JobInTheWay('HF_CONFLICT', problem(cause, 'wait until that has ended, or abort it with virsh'));
}

/** A preview names for itself what concerns only the move. */
function obstacleWarnings(
  context: ChangeContext,
  { sid }: ServiceRecord,
  target: NodeRecord,
  kind: Order['kind'],
): string[] {
  const isMet = ({ concerns }: Obstacle): boolean =>
    concerns === undefined || (context.isReal && (concerns !== 'migration' || kind === 'migrate'));
  return context
    .obstaclesOf(target.nodeId, sid)
    .filter(isMet)
    .map(({ text }) => `on ${target.name}, ${text}`);
}

/** The operator may have fixed the cause, so the move is tried. */
function failureWarnings({ state }: ChangeContext, sids: readonly string[], { nodeId, name }: NodeRecord): string[] {
  const failed = sids.filter((sid) => state.services[sid]?.failedNodeIds.includes(nodeId));
  return failed.map((sid) => `${sid} has failed on ${name} before`);
}

function refuseTarget(
  { objectionTo }: ChangeContext,
  { sid, nodeId, targetId }: ServiceRecord,
  target: NodeRecord,
): void {
  const { name } = target;
  if ((targetId ?? nodeId) === target.nodeId) {
    const text = `${sid} is about to leave ${name}, because a move was requested: move it back when that is over`;
    throw new HoldfastError('HF_CONFLICT', text);
  }
  const objection = objectionTo(sid, target.nodeId);
  if (objection === undefined) return;
  const remedy = objection.remedy === undefined ? 'choose another node' : `${objection.remedy}, or choose another node`;
  throw new HoldfastError(
    'HF_CONFLICT',
    problem(`${sid} cannot be moved to ${name}, because ${objection.reason}`, remedy),
  );
}

function isOn({ state }: ChangeContext, sid: string, { nodeId }: NodeRecord): boolean {
  const service = state.services[sid];
  return service?.nodeId === nodeId && service.targetId === null;
}

function migratesLive({ lrmOf }: ChangeContext, { sid, nodeId, drbd }: ServiceRecord): boolean {
  return drbd === undefined && (lrmOf(nodeId ?? 0)?.migratesLive.includes(typeOf(sid)) ?? true);
}

function liveWarnings(context: ChangeContext, service: ServiceRecord, kind: string): string[] {
  if (kind !== 'migrate' || service.nodeId === null || !mayRun(service.state)) return [];
  if (migratesLive(context, service)) return [];
  const why =
    service.drbd !== undefined && typeOf(service.sid) === 'vm'
      ? 'a live migration needs two DRBD primaries, and a link failure at the switch-over could freeze it for good'
      : 'its type does not support live migration';
  return [`${service.sid} will be stopped and restarted, because ${why}`];
}

/** Warns if a rule prefers other nodes, one of which is online, because the resource would fail back to it. */
function returnWarnings({ state }: ChangeContext, set: ColocationSet | undefined, { name }: NodeRecord): string[] {
  const choice = set?.choice ?? null;
  const online = new Set(Object.values(state.nodes).flatMap((node) => (node.state === 'online' ? node.name : [])));
  const classes = choice?.classes.map((names) => names.filter((each) => online.has(each))) ?? [];
  const best = classes.find((names) => names.length > 0) ?? [];
  if (choice === null || set?.failback !== true || best.length === 0 || best.includes(name)) return [];
  return [`${nameOfChoice(choice)} prefers ${best.join(', ')}, so the resource will fail back automatically`];
}

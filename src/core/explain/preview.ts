/**
 * Previews a change: applies it to a copy of the state and runs the manager until nothing is left to do, as if every
 * node carried out each request instantly.
 */

import { isWanted, type ManagerInput, resourcesOf } from '../manager/input.js';
import { LeaderState } from '../manager/leader.js';
import { decide } from '../manager/manager.js';
import { indexed } from '../manager/resource-index.js';
import { Round } from '../manager/round.js';
import { objectionToRequest } from '../manager/services/moves.js';
import { compareSids } from '../names.js';
import { addedNotes } from '../placement/compiled-rules.js';
import type { Reason } from '../placement/filters.js';
import type { Heartbeat, LrmResult } from '../protocol/messages.js';
import { apply } from '../state/apply/apply.js';
import { type ClusterState, type Command, copyState, type ServiceRecord } from '../state/cluster-state.js';
import { seeksNode } from '../state/service-states.js';
import { type BlockedResource, blockedResources, misplacedResources } from './blocked.js';
import { whyWaiting } from './explanation.js';

export interface Place {
  readonly node: string | null;
  readonly state: string;
}

export interface PreviewedMove {
  readonly sid: string;
  readonly from: string | null;
  readonly to: string | null;
  /** `migrate` is a live migration; `relocate` stops it and starts it on the other node. */
  readonly how: 'start' | 'stop' | 'migrate' | 'relocate';
  readonly reason: string;
}

export interface Preview {
  /** Why the change would be refused; null if it would be accepted. */
  readonly refused: string | null;
  /** The resources whose node or state would change, as they are now. */
  readonly before: Readonly<Record<string, Place>>;
  /** The same resources after the change. */
  readonly after: Readonly<Record<string, Place>>;
  /** In the order in which they would happen. */
  readonly moves: readonly PreviewedMove[];
  /** Resources that should run and would find no node. */
  readonly unplaced: readonly { readonly sid: string; readonly reason: string }[];
  /** Resources that would be blocked on a node being drained, unless they are blocked already. */
  readonly staying: readonly (BlockedResource & { readonly node: string })[];
  /** For instance rules that would no longer be in force. */
  readonly warnings: readonly string[];
}

/** If the manager still has something to do after this many rounds, it will never finish. */
const roundsLimit = 500;

/**
 * Previews commands. The commands of a step are applied together, once the previous step has played out. Time stands
 * still in a preview, so it does not show what happens only after a delay or a timeout.
 *
 * A large change takes seconds to preview, so this yields after each manager round to let the agent do other work.
 */
export function* previewSteps(
  present: ManagerInput,
  steps: readonly (readonly Command[])[],
): Generator<undefined, Preview> {
  // The live state keeps changing while the generator is suspended.
  const before = copyState(present.state);
  const input = { ...present, state: before, ...indexed(before) };
  const state = copyState(input.state);
  const moves: PreviewedMove[] = [];
  const indexes = Object.values(state.services).flatMap(({ uid, addedIndex }) => [uid, addedIndex]);
  let lastIndex = Math.max(state.configurationIndex, state.armedIndex, state.disarm?.index ?? 0, ...indexes);
  let hasSettled = true;
  for (const commands of steps) {
    for (const command of commands) {
      const result = apply(state, command, ++lastIndex);
      if (!result.ok)
        return { refused: result.message, before: {}, after: {}, moves: [], unplaced: [], staying: [], warnings: [] };
    }
    for (let round = 0; round < roundsLimit; round++) {
      const decisions = decide(inputFor(input, state));
      hasSettled = decisions.length === 0;
      if (hasSettled) break;
      for (const command of decisions) {
        const move = moveOf(state, command);
        if (apply(state, command, ++lastIndex).ok && move !== null) moves.push(move);
      }
      yield;
    }
  }
  const [first, final] = [new Round(input), new Round(inputFor(input, state))];
  const unsettled = hasSettled ? [] : ['the cluster would not settle: some resources would keep moving'];
  return {
    refused: null,
    ...changesOf(input.state, state),
    moves,
    unplaced: unplacedOf(final),
    staying: newlyBlocked(first, final),
    warnings: [...warningsOf(input, final.input), ...newlyMisplaced(first, final), ...unsettled],
  };
}

/** Returns why the planner would refuse a requested move in this state, which need not be the committed one. */
export function objectionIn(input: ManagerInput, state: ClusterState, sid: string, nodeId: number): Reason | undefined {
  const { placement } = new Round(state === input.state ? input : inputFor(input, state));
  // Moves that were requested earlier go first.
  for (const { sid: other, order } of Object.values(state.services))
    if (order !== null && other !== sid && placement.resource(other)?.occupies) placement.move(other, order.nodeId);
  return objectionToRequest(placement, sid, nodeId);
}

/** Returns what the leader would know if every node had done what the state asks of it. */
function inputFor(input: ManagerInput, state: ClusterState): ManagerInput {
  const [answers, all] = [answersOf(state), Number.MAX_SAFE_INTEGER];
  const members = new Map<number, Heartbeat>();
  for (const [nodeId, heartbeat] of input.members) {
    const { looking: _, ...report } = heartbeat.lrm;
    const strays = report.strays.filter((sid) => mayStillBeStray(input.state, state, sid));
    const mode = state.disarm?.phase === 'disarmed' ? 'disarm' : report.mode === 'disarm' ? 'active' : report.mode;
    const done = { results: answers.get(nodeId) ?? [], probedThrough: all, lookedThrough: all, active: true };
    members.set(nodeId, { ...heartbeat, commitIndex: all, lrm: { ...report, ...done, strays, mode } });
  }
  return { ...input, state, ...indexed(state), members, leader: new LeaderState() };
}

/** A stray remains one until the manager assigns it to a node. */
function mayStillBeStray(before: ClusterState, now: ClusterState, sid: string): boolean {
  const [old, present] = [before.services[sid], now.services[sid]];
  return present !== undefined && (old === undefined || old.nodeId === present.nodeId || seeksNode(present.state));
}

function answersOf(state: ClusterState): Map<number, LrmResult[]> {
  const answers = new Map<number, LrmResult[]>();
  for (const { sid, uid, nodeId, state: at, running } of Object.values(state.services)) {
    const outcome = at === 'started' && running ? undefined : answerTo[at];
    if (outcome === undefined || nodeId === null) continue;
    answers.set(nodeId, [...(answers.get(nodeId) ?? []), { sid, uid, outcome, detail: '' }]);
  }
  return answers;
}

const answerTo: { readonly [state in ServiceRecord['state']]?: LrmResult['outcome'] } = {
  started: 'running',
  request_stop: 'stopped',
  relocate: 'stopped',
  migrate: 'left',
};

function moveOf(state: ClusterState, command: Command): PreviewedMove | null {
  if (command.type !== 'service-state') return null;
  const resource = state.services[command.sid];
  if (resource === undefined) return null;
  const { sid, reason } = command;
  const [at, to] = [nameIn(state, resource.nodeId), nameIn(state, command.targetId)];
  if (command.state === 'request_stop') return { sid, from: at, to: null, how: 'stop', reason };
  if (command.state === 'migrate' || command.state === 'relocate')
    return { sid, from: at, to, how: command.state, reason };
  const starts = command.state === 'started' && (seeksNode(resource.state) || resource.state === 'freeze');
  return starts ? { sid, from: null, to: nameIn(state, command.nodeId), how: 'start', reason } : null;
}

function nameIn(state: ClusterState, nodeId: number | null): string | null {
  return nodeId === null ? null : (state.nodes[nodeId]?.name ?? `node ${nodeId}`);
}

function changesOf(old: ClusterState, now: ClusterState): Pick<Preview, 'before' | 'after'> {
  const before: Record<string, Place> = {};
  const after: Record<string, Place> = {};
  const sids = new Set([...Object.keys(old.services), ...Object.keys(now.services)]);
  for (const sid of [...sids].sort(compareSids)) {
    const [was, is] = [old.services[sid], now.services[sid]];
    if (was?.state === is?.state && was?.nodeId === is?.nodeId) continue;
    if (was !== undefined) before[sid] = { node: nameIn(old, was.nodeId), state: was.state };
    if (is !== undefined) after[sid] = { node: nameIn(now, is.nodeId), state: is.state };
  }
  return { before, after };
}

function unplacedOf(round: Round): Preview['unplaced'] {
  return resourcesOf(round.input)
    .filter((resource) => isWanted(resource) && (seeksNode(resource.state) || resource.state === 'stopped'))
    .map((resource) => ({ sid: resource.sid, reason: whyWaiting(resource, round) ?? 'it is about to be started' }));
}

function newlyBlocked(before: Round, after: Round): Preview['staying'] {
  const known = new Set([...blockedResources(before).values()].flat().map(({ sid, reason }) => sid + reason));
  return [...blockedResources(after)].flatMap(([nodeId, services]) =>
    services
      .filter(({ sid, reason }) => !known.has(sid + reason))
      .map((resource) => ({ ...resource, node: nameIn(after.state, nodeId) ?? '' })),
  );
}

function newlyMisplaced(before: Round, after: Round): string[] {
  const known = misplacedResources(before);
  return [...misplacedResources(after)].flatMap(([sid, why]) => (known.has(sid) ? [] : `${sid}: ${why}`));
}

function warningsOf({ rules: was, unheard }: ManagerInput, { rules: is }: ManagerInput): string[] {
  const notes = addedNotes([...was.dropped, ...was.warnings], [...is.dropped, ...is.warnings]);
  const unknown = 'some nodes have not reported yet, so it is not known what they are running';
  return unheard.size === 0 ? notes : [...notes, unknown];
}

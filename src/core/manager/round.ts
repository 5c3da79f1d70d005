/**
 * One manager round: what the leader knows when it decides, what it has decided so far, and the queries about nodes and
 * resources that several decisions share.
 */

import { assert } from '../errors.js';
import { typeOf } from '../names.js';
import type { PlacementContext } from '../placement/context.js';
import type { NodeSelection } from '../placement/placement.js';
import type { DownService, Heartbeat, HeldService, LrmResult } from '../protocol/messages.js';
import type { ClusterState, Command, NodeRecord, ServiceRecord } from '../state/cluster-state.js';
import { provedDead, unmanagedIsGone } from '../state/cluster-state.js';
import { type Findings, lostRequirement } from '../state/dependencies.js';
import { nodeName } from '../state/electorate.js';
import { isHeldForReboot } from '../state/rolling-reboot.js';
import { mayRun } from '../state/service-states.js';
import { awaitedDependant, isStoppable } from '../state/stop-order.js';
import { isOutgoing, Removals } from '../state/workloads.js';
import { type ManagerInput, pendingOf, resourcesOf } from './input.js';
import { placementOf } from './planner/context.js';
import { asksForReset, nodeToReset, type Unstoppable } from './unstoppable.js';

export class Round {
  readonly input: ManagerInput;
  readonly state: ClusterState;
  /** The resources that are not at rest, in the order in which the manager processes them. */
  readonly pending: readonly ServiceRecord[];
  /** Tracks the decisions of this round, so that each one takes the earlier ones into account. */
  readonly placement: PlacementContext;
  /** The node that has to be drained, because it will be reset for a resource that it cannot stop. */
  readonly toReset: Unstoppable | null;
  /** The boots of the nodes in normal operation, by node id. */
  readonly steadyBoots = new Map<number, string>();
  /** Resources that run, or have left parts, on a node that does not own them, each with one such node. */
  readonly strays = new Map<string, number>();
  /** The strays that run on several nodes, with all of those. */
  readonly severalCopies = new Map<string, readonly number[]>();
  readonly remains = new Map<string, number>();
  /** The members' answers to the manager's requests, by node and resource. */
  readonly answers = new Map<number, ReadonlyMap<string, LrmResult>>();
  /** What the nodes report about the resources that are assigned to them, by sid. See `LrmReport`. */
  readonly down = new Map<string, DownService>();
  readonly crashing = new Map<string, DownService>();
  readonly held = new Map<string, HeldService>();
  readonly warmingUp = new Set<string>();
  /** All members have probed every resource that was added up to this log index. */
  probedThrough = Number.POSITIVE_INFINITY;
  /** All members have probed again every resource whose start was requested up to this log index. */
  lookedThrough = Number.POSITIVE_INFINITY;
  readonly removals: Removals;
  /** What this round has found among requirements: those that cannot run, and those that are interrupted. */
  readonly lost: Findings = new Map();
  readonly interrupted: Findings = new Map();

  readonly commands: Command[] = [];
  /** Resources that this round has already decided on. */
  readonly decided = new Set<string>();
  /** Resources that have had a next step, or whose decision was skipped. See agenda.ts. */
  readonly awake = new Set<string>();
  /** Resources for which this round has found no node with enough memory. */
  readonly withoutRoom = new Set<string>();
  /** The same for resources that cannot start yet, and so have no memory reserved. */
  readonly unreserved = new Set<string>();
  /** The nodes on which all waiting resources fit, if it has taken a search to find them. */
  readonly packed: ReadonlyMap<string, number> | undefined;
  /** The node that this round has selected for each start, and why. */
  readonly starts = new Map<string, NodeSelection>();
  /** The VMs that count towards `maxBooting`, including those that this round starts. */
  readonly booting = new Set<string>();
  /** The number of resources that are moving, including those that this round moves. */
  moving = 0;
  /** Returns the resources that stop before this one. A shutdown of the cluster has its own order. */
  dependantsOf = (sid: string): readonly ServiceRecord[] =>
    this.recordsOf([...this.input.index.dependantsOf(sid)]).filter(isStoppable);
  readonly #results = new Map<string, unknown>();

  constructor(input: ManagerInput, packed?: ReadonlyMap<string, number>) {
    this.packed = packed;
    this.input = input;
    this.state = input.state;
    this.pending = pendingOf(input);
    this.removals = new Removals(input.state);
    const isStuck = this.pending.some(asksForReset);
    const withoutStuckNodes = placementOf(input, this.pending);
    this.toReset = isStuck ? nodeToReset(input, resourcesOf(input), withoutStuckNodes) : null;
    this.placement = isStuck && this.toReset === null ? placementOf(input, this.pending, false) : withoutStuckNodes;
    for (const [nodeId, heartbeat] of [...input.members, ...input.newcomers]) this.#noteReport(nodeId, heartbeat);
    for (const resource of this.pending) {
      const { sid, state, running, nodeId } = resource;
      if (isOutgoing(resource)) this.removals.add(resource);
      if (state === 'migrate' || state === 'relocate') this.moving++;
      if (!running && input.members.has(nodeId ?? 0)) this.#noteStart(sid);
    }
    for (const sid of this.warmingUp) this.#noteStart(sid);
  }

  #noteReport(nodeId: number, { bootId, lrm }: Heartbeat): void {
    for (const sid of lrm.strays) this.#noteStray(sid, nodeId);
    for (const sid of lrm.remains ?? []) if (!this.remains.has(sid)) this.remains.set(sid, nodeId);
    this.probedThrough = Math.min(this.probedThrough, lrm.probedThrough);
    this.lookedThrough = Math.min(this.lookedThrough, lrm.lookedThrough ?? Number.POSITIVE_INFINITY);
    if (!this.input.members.has(nodeId)) return;
    this.answers.set(nodeId, new Map(lrm.results.map((result) => [result.sid, result])));
    // A report about a resource that the node no longer owns is stale.
    const owns = (sid: string): boolean => this.state.services[sid]?.nodeId === nodeId;
    for (const down of lrm.down ?? []) if (owns(down.sid)) this.down.set(down.sid, down);
    for (const each of lrm.crashing ?? []) if (owns(each.sid)) this.crashing.set(each.sid, each);
    for (const held of lrm.held ?? []) if (owns(held.sid)) this.held.set(held.sid, held);
    for (const sid of lrm.warmingUp ?? []) if (owns(sid)) this.warmingUp.add(sid);
    const node = this.nodeOf(nodeId);
    const isCurrent = node?.state === 'online' && node.bootId === bootId && !provedDead(this.state, nodeId, bootId);
    const staysUp = lrm.mode === 'active' && !lrm.leaving && this.toReset?.nodeId !== nodeId;
    if (isCurrent && staysUp) this.steadyBoots.set(nodeId, bootId);
  }

  /** Of several copies, the one on the resource's own node counts. An addition names the one to keep in that way. */
  #noteStray(sid: string, nodeId: number): void {
    const [earlier, resource] = [this.strays.get(sid), this.state.services[sid]];
    if (earlier === nodeId) return;
    if (earlier !== undefined) this.severalCopies.set(sid, [...(this.severalCopies.get(sid) ?? [earlier]), nodeId]);
    const isChosen = resource?.nodeId === nodeId && !mayRun(resource.state);
    if (earlier === undefined || isChosen) this.strays.set(sid, nodeId);
  }

  #noteStart(sid: string): void {
    if (this.state.services[sid]?.state === 'started') this.noteBoot(sid);
  }

  noteBoot(sid: string): void {
    if (typeOf(sid) === 'vm') this.booting.add(sid);
  }

  /** Adds the one decision that a round makes about a resource. */
  decide(sid: string, command: Command): void {
    assert(!this.decided.has(sid), `${sid} is decided twice in one round`);
    assert('sid' in command && command.sid === sid, `${command.type} is no decision about ${sid}`);
    this.decided.add(sid);
    this.commands.push(command);
  }

  /** Makes the decision about one resource or topic, unless containment.ts skips it. */
  attempt(subject: string, decision: () => void): void {
    if (this.input.attempt === undefined) decision();
    else this.input.attempt(subject, decision);
  }

  /** Computes something at most once in this round. Each name must stand for one function. */
  once<Result>(name: string, compute: () => Result): Result {
    if (!this.#results.has(name)) this.#results.set(name, compute());
    return this.#results.get(name) as Result;
  }

  // ---- nodes ----

  nodeOf(nodeId: number | null): NodeRecord | undefined {
    return this.state.nodes[nodeId ?? 0];
  }

  nameOf(nodeId: number | null): string {
    return nodeId === null ? 'no node' : (this.nodeOf(nodeId)?.name ?? nodeName(this.input.electorate, nodeId));
  }

  /** True if the node has a lease and an armed watchdog, so that it cannot keep running a resource after it is lost. */
  isProtected(nodeId: number): boolean {
    return this.nodeOf(nodeId)?.state === 'online' && this.input.members.get(nodeId)?.lrm.active === true;
  }

  /** Returns the heartbeat of the resource's node, if that is in the view and still in the boot that owns the resource. */
  hostOf({ nodeId, bootId }: Pick<ServiceRecord, 'nodeId' | 'bootId'>): Heartbeat | undefined {
    const heartbeat = this.input.members.get(nodeId ?? 0);
    return heartbeat?.bootId === bootId ? heartbeat : undefined;
  }

  /** Returns the answer of the resource's node to the current request, if any. */
  answerOfHost(resource: ServiceRecord): LrmResult | undefined {
    const answer = this.hostOf(resource) && this.answers.get(resource.nodeId ?? 0)?.get(resource.sid);
    return answer?.uid === resource.uid ? answer : undefined;
  }

  /** The same for the target of its move. */
  answerOfTarget(resource: ServiceRecord): LrmResult | undefined {
    return this.answerOfHost({ ...resource, nodeId: resource.targetId, bootId: resource.targetBootId });
  }

  /** True if the resource's node is being drained: for maintenance, a shutdown or a reset. */
  isDrained(resource: ServiceRecord): boolean {
    return this.isNodeLeaving(resource) || this.nodeOf(resource.nodeId)?.maintenance === true;
  }

  /** True if the resource's node is about to shut down, or to reset itself. */
  isNodeLeaving(resource: ServiceRecord): boolean {
    return this.toReset?.nodeId === resource.nodeId || this.hostOf(resource)?.lrm.leaving === true;
  }

  /** Returns the node to which the resource returns after maintenance: the first one that it had to leave, if any. */
  originOf(resource: ServiceRecord): number | null {
    if (!this.placement.setOf(resource.sid).failback) return null;
    // A rolling reboot would move everything twice that way, and refills the nodes at its end instead.
    const returns = this.isDrained(resource) && !isHeldForReboot(this.state, resource.nodeId);
    return resource.maintenanceNodeId ?? (returns ? resource.nodeId : null);
  }

  // ---- resources ----

  recordsOf(sids: readonly string[]): ServiceRecord[] {
    return sids.flatMap((sid) => this.state.services[sid] ?? []);
  }

  /** Returns for how long this leader has seen the resource in its current state. */
  ageMs({ sid, uid }: ServiceRecord): number {
    return this.input.leader.inOffice.ageMs(sid, uid, this.input.nowMs);
  }

  /** The same within the current view. */
  ageInViewMs({ sid, uid }: ServiceRecord): number {
    return this.input.leader.inView.ageMs(sid, uid, this.input.nowMs);
  }

  /** True if the resource has been in its state for `waitMs` in this view. If not, a round is due at that time. */
  hasWaitedInView(resource: ServiceRecord, waitMs: number): boolean {
    const { leader, nowMs } = this.input;
    const leftMs = waitMs - this.ageInViewMs(resource);
    if (leftMs > 0) leader.dueMs = Math.min(leader.dueMs, nowMs + leftMs);
    return leftMs <= 0;
  }

  /** True if the resource may have been left running, unmanaged, on a node that is now unreachable. */
  mayRunUnreachable({ nodeId, bootId }: ServiceRecord): boolean {
    return nodeId !== null && !this.input.members.has(nodeId) && !unmanagedIsGone(this.state, nodeId, bootId);
  }

  /** Returns the members of the resource's colocation set, including this one. */
  membersOf({ sid }: ServiceRecord): ServiceRecord[] {
    return this.recordsOf(this.placement.setOf(sid).sids);
  }

  /** Returns the members that the resource requires: the lower parts of its stack, or what a rule keeps beside it. */
  basesOf({ sid, requires }: ServiceRecord): ServiceRecord[] {
    return this.recordsOf(requires.filter((each) => this.placement.setOf(sid).sids.includes(each)));
  }

  /** Returns why a requirement of the resource cannot run, as a clause; null if all can. */
  lostRequirement(resource: ServiceRecord): string | null {
    return lostRequirement(this.state, resource, this.lost);
  }

  /** True if the resource's stop has to wait. The manager itself stops these dependants, on whichever node they are. */
  awaitsDependants({ sid }: ServiceRecord): boolean {
    const dependants = this.dependantsOf(sid).map((record) => ({ record, activity: 'active' as const }));
    return awaitedDependant('request', dependants, 0) !== undefined;
  }

  /** True if its stop waits for a dependant that cannot be stopped. */
  isStopBlocked({ sid }: ServiceRecord): boolean {
    return this.state.services[this.held.get(sid)?.by ?? '']?.stopFailed === true;
  }
}

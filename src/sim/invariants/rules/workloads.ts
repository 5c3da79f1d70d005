/** Order, time and memory: resources start and stop in order, no operation starves, and no node is overcommitted. */

import { isDeepStrictEqual } from 'node:util';
import { typeOf } from '../../../core/names.js';
import type { Entry } from '../../../core/protocol/messages.js';
import type { Command, ServiceRecord } from '../../../core/state/cluster-state.js';
import { partsOf } from '../../../core/state/cluster-state.js';
import { allRequirementsOf } from '../../../core/state/dependencies.js';
import type { SimNode } from '../../world/node.js';
import type { BegunOperation, TruthChange } from '../../world/options.js';
import { migratesLive } from '../../world/resources.js';
import type { World } from '../../world/world.js';
import { type Conditions, linkOf } from '../conditions.js';
import { fitsInMemory } from '../eligibility.js';
import type { Pleas } from '../excuses.js';
import { Spans } from '../spans.js';
import type { Verdict } from '../verdict.js';
import { isAt } from './placement.js';

/**
 * No running resource is left without a monitor for this long, unless it is in a queue of monitors that moves. The longest
 * interval in a random run is 40 s.
 */
const starvedMs = 90_000;
/** A node that has been in a working cluster for this long knows what runs on the others. */
const settledMs = 15_000;
/**
 * A dependant may be unable to stop until its requirement is back, so the manual lets a recovery wait only ten seconds. They
 * begin up to a second before the log asks for the stop.
 */
const recoveryMs = 9_000;

interface Removed {
  readonly record: ServiceRecord;
  /** What may replace it. */
  readonly added: string[];
  /** The running resources that required it. */
  readonly dependants: Set<string>;
}

interface LastOperation {
  /** When it was last seen in progress. The next monitor is due only an interval after its end. */
  seenMs?: number;
  readonly operation: BegunOperation['operation'];
  readonly atMs: number;
  /** By sid, the beginning of the first monitor that was seen in progress while this resource's next one was late. */
  readonly turns: Map<string, number>;
}

export class WorkloadChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #pleasOf: (sid: string) => Pleas;
  /** The node on which Holdfast has started each resource, or to which it has migrated it. What an operator starts is absent. */
  readonly #placed = new Map<string, number>();
  /** The `addedIndex` that each had then. */
  readonly #addedIndexes = new Map<string, number>();
  /** The record with which each was started, until an operator takes it over or the log forgets it. */
  readonly #startedAs = new Map<string, ServiceRecord>();
  /** Its node has to monitor it, and is busy with operations. */
  readonly #competing: Spans<string>;
  /** The log asks for its stop. */
  readonly #stopping: Spans<string>;
  /** By `sid/nodeId`: the last operation that began there. */
  readonly #last = new Map<string, LastOperation>();
  /** The resources that Holdfast has stopped, and that have not run since. */
  readonly #stopped = new Set<string>();
  /** The removed resources that still run. */
  readonly #removed = new Map<string, Removed>();
  /** The nodes that may still run more than fits, because the option `overcommit` has allowed that. */
  readonly #overcommitted = new Set<number>();
  /** Until when that option was on. */
  #overcommitMs = Number.NEGATIVE_INFINITY;

  constructor(world: World, conditions: Conditions, verdict: Verdict, pleasOf: (sid: string) => Pleas) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#pleasOf = pleasOf;
    this.#competing = new Spans(world);
    this.#stopping = new Spans(world);
  }

  /** @param before the resources before the entry */
  noteCommit({ command }: Entry, before: Readonly<Record<string, ServiceRecord>>): void {
    this.#noteOvercommit();
    for (const { sid, state } of Object.values(this.#world.state.services))
      this.#stopping.note(sid, state === 'request_stop');
    // The forced log may lack a removal, which the operator is told.
    if (command.type === 'quorum-forced')
      for (const sid of this.#removed.keys()) if (!this.#world.state.services[sid]?.removing) this.#removed.delete(sid);
    const parts = partsOf(command);
    if (command.type === 'quorum-forced') this.#startedAs.clear();
    for (const part of parts) if ('sid' in part) this.#checkParameters(part.sid, before[part.sid]);
    const added = parts.flatMap((part) => (part.type === 'resource-add' ? part.sid : []));
    for (const part of parts) {
      if (part.type === 'service-forget') this.#checkForgotten(part.sid);
      // It may now need more memory where it runs, or other pages, while another resource is on its way there.
      if (part.type === 'resource-set' && (part.changes.memoryMiB ?? part.changes.definition) !== undefined)
        this.#overcommitted.add(this.#placed.get(part.sid) ?? 0);
      // An operator has taken the order into their own hands.
      if (part.type === 'resource-remove' || part.type === 'service-forget') this.#removed.delete(part.sid);
      if (part.type === 'resource-set' && part.changes.requested === 'ignored') this.#removed.delete(part.sid);
      // A successor that is renamed again passes its wait on.
      if (part.type === 'resource-remove')
        for (const each of this.#removed.values()) if (each.added.includes(part.sid)) each.added.push(...added);
      if (part.type === 'resource-add')
        for (const each of this.#removed.values()) if (isSameWorkload(each.record, part)) each.added.push(part.sid);
      if (part.type === 'resource-set' && part.changes.requires !== undefined)
        for (const { dependants } of this.#removed.values()) dependants.delete(part.sid);
    }
    for (const part of parts) {
      const old = part.type === 'resource-remove' ? before[part.sid] : undefined;
      const isLeftAlone = old?.state === 'freeze' || old?.state === 'ignored';
      if (old === undefined || !(old.state === 'started' || isLeftAlone) || old.removing || old.requested === 'ignored')
        continue;
      // The same batch has told Holdfast to leave it running.
      if (this.#world.state.services[old.sid]?.requested === 'ignored') continue;
      if (!this.#placed.has(old.sid)) continue;
      const dependants = [...this.#placed.keys()].filter((sid) => before[sid]?.requires.includes(old.sid));
      const ordered = new Set(isLeftAlone ? [] : dependants);
      this.#removed.set(old.sid, { record: old, added: [...added], dependants: ordered });
    }
  }

  /** The copy on a paused node that was declared fenced does not count: no agent can know of it. */
  #stillRuns(sid: string): boolean {
    const nodeId = this.#placed.get(sid);
    if (nodeId === undefined) return false;
    const { isDelayed, bootId } = this.#world.node(nodeId);
    return !(isDelayed && this.#world.declarations.some((each) => each.bootId === bootId));
  }

  /** With other parameters, no operation would find the run that has begun with the old ones. */
  #checkParameters(sid: string, before: ServiceRecord | undefined): void {
    const { state } = this.#world;
    const [started, now] = [this.#startedAs.get(sid), state.services[sid]];
    if (started === undefined) return;
    if (now === undefined || before?.requested === 'ignored') this.#startedAs.delete(sid);
    else if (!isDeepStrictEqual(now.parameters, started.parameters) && this.#stillRuns(sid))
      this.#verdict.alarm('order-broken', `${sid} gets new parameters, while it still runs`, this.#pleasOf(sid));
  }

  #checkForgotten(sid: string): void {
    if (this.#removed.has(sid) && this.#stillRuns(sid) && this.#world.state.services[sid] === undefined)
      this.#verdict.alarm('order-broken', `${sid} is forgotten, while it still runs`, this.#pleasOf(sid));
  }

  noteOperation({ nodeId, sid, operation }: BegunOperation): void {
    this.#last.set(`${sid}/${nodeId}`, { operation, atMs: this.#world.nowMs, turns: new Map() });
    if (operation !== 'start' && operation !== 'stop') return;
    const node = this.#world.node(nodeId);
    // A node cannot keep an order that it has not learned of yet.
    const known = node.agent?.node.log.committed.services ?? {};
    const service = known[sid];
    if (service?.nodeId !== nodeId) return;
    if (operation === 'start') this.#checkStart(node, service);
    else if (node.running.has(sid) && service.rescue !== 'kill')
      for (const other of Object.values(known)) {
        const wasStartedOn = service.removing && this.#removed.get(sid)?.dependants.has(other.sid);
        if (wasStartedOn || other.requires.includes(sid)) this.#checkStop(node, sid, other);
      }
  }

  noteTruth({ sid, nodeId, runs, why }: TruthChange): void {
    const { operation } = this.#last.get(`${sid}/${nodeId}`) ?? {};
    const service = this.#world.state.services[sid];
    if (!runs) {
      for (const { dependants } of this.#removed.values()) dependants.delete(sid);
      if (this.#placed.get(sid) === nodeId) this.#placed.delete(sid);
      if (why === 'stopped') this.#stopped.add(sid);
      return;
    }
    this.#stopped.delete(sid);
    const isMigrated = service?.state === 'migrate' && service.targetId === nodeId;
    if (service === undefined || (operation !== 'start' && !isMigrated)) return;
    this.#placed.set(sid, nodeId);
    this.#startedAs.set(sid, service);
    this.#addedIndexes.set(sid, service.addedIndex);
    this.#checkMemory(service, this.#world.node(nodeId));
  }

  /** Call this every two seconds. */
  check(): void {
    const { state, nowMs, resources } = this.#world;
    for (const [sid, nodeId] of this.#placed) {
      const service = state.services[sid];
      const ahead = [...resources.pending].filter((each) => each.nodeId === nodeId && each.isAlive());
      // An idle agent starves nothing. If it has no view, `DecisionChecker` catches that.
      const isDue = service?.state === 'started' && service.nodeId === nodeId && state.disarm === null;
      const last = this.#last.get(`${sid}/${nodeId}`);
      const isBusy = ahead.some((each) => each.sid === sid);
      if (last !== undefined && isBusy) last.seenMs = nowMs;
      this.#competing.note(sid, isDue && ahead.length > 0);
      if (!this.#competing.hasHeld(sid, starvedMs)) continue;
      this.#verdict.exercised.add('operation-starved');
      if (last === undefined || !this.#isSettled([nodeId], starvedMs)) continue;
      if (nowMs - (isBusy ? last.atMs : (last.seenMs ?? last.atMs)) < starvedMs) continue;
      if (ahead.some((each) => typeOf(each.sid) === typeOf(sid) && this.#hasFirstTurn(each, last))) continue;
      const isHung = ahead.some((each) => nowMs - (this.#last.get(`${each.sid}/${nodeId}`)?.atMs ?? 0) > settledMs);
      this.#verdict.alarm(
        'operation-starved',
        `${sid} has not been monitored on node ${nodeId} for ${starvedMs / 1_000} s`,
        {
          'workers-hang': isHung,
        },
      );
    }
  }

  /** `max_workers` limits the monitors, so each of the others may go first once, however slow it is. */
  #hasFirstTurn({ sid, nodeId }: Pick<BegunOperation, 'sid' | 'nodeId'>, { turns }: LastOperation): boolean {
    const running = this.#last.get(`${sid}/${nodeId}`);
    if (running?.operation !== 'monitor') return false;
    if (!turns.has(sid)) turns.set(sid, running.atMs);
    return turns.get(sid) === running.atMs;
  }

  #noteOvercommit(): void {
    const { state, nodes, nowMs } = this.#world;
    if (state.options.overcommit || this.#overcommitMs === Number.POSITIVE_INFINITY)
      this.#overcommitMs = state.options.overcommit ? Number.POSITIVE_INFINITY : nowMs;
    for (const { nodeId, running } of nodes) {
      const isThere = (resource: ServiceRecord): boolean => isAt(resource, nodeId) || running.has(resource.sid);
      // The manager may have decided just before the option was turned off.
      if (nowMs - this.#overcommitMs < settledMs) this.#overcommitted.add(nodeId);
      else if (this.#overcommitted.has(nodeId) && fitsInMemory(state, Object.values(state.services).filter(isThere)))
        this.#overcommitted.delete(nodeId);
    }
  }

  #isSettled(nodeIds: readonly number[], forMs: number): boolean {
    const [ring, ...others] = new Set(
      nodeIds.map((id) => this.#world.nodes.find(({ nodeId }) => nodeId === id)?.corosync.ring),
    );
    return (
      ring != null &&
      others.length === 0 &&
      this.#conditions.healthyQuorums(forMs).some((group) => nodeIds.every((id) => group.includes(id)))
    );
  }

  #checkStart(node: SimNode, { sid, requires, stack }: ServiceRecord): void {
    const { state, resources } = this.#world;
    for (const [old, { added }] of this.#removed) {
      if (added.includes(sid) && this.#stillRuns(old))
        this.#verdict.alarm('order-broken', `${node.name} starts ${sid}, while ${old} still runs`, this.#pleasOf(old));
    }
    for (const required of requires) {
      this.#verdict.exercised.add('order-broken');
      const isBusy = [...resources.pending].some(
        (each) => each.sid === required && each.nodeId === node.nodeId && each.isAlive(),
      );
      if (
        isBusy &&
        this.#last.get(`${required}/${node.nodeId}`)?.operation === 'stop' &&
        state.services[required]?.nodeId === node.nodeId
      )
        this.#verdict.alarm('order-broken', `${node.name} starts ${sid}, while it stops ${required}`);
      const other = state.services[required];
      const pleas = this.#pleasOf(required);
      const hosts = this.#world.where(required);
      const isKnown = other?.nodeId === node.nodeId || this.#isSettled([node.nodeId, other?.nodeId ?? 0], settledMs);
      if (this.#stopped.has(required) && hosts.length === 0 && isKnown)
        this.#verdict.alarm('order-broken', `${node.name} starts ${sid}, although ${required} was stopped`, pleas);
      const isTogether = stack !== '' && other?.stack === stack && other.state === 'started';
      // A restart is not a placement, and parts that migrate live do so one by one.
      const isPlacement =
        this.#stopped.has(sid) && state.services[sid]?.running === false && !migratesLive(typeOf(required));
      if (isTogether && isPlacement && other.nodeId !== node.nodeId && !node.running.has(required))
        this.#verdict.alarm(
          'order-broken',
          `${node.name} starts ${sid}, although ${required} is on another node`,
          pleas,
        );
    }
  }

  #checkStop(node: SimNode, sid: string, dependant: ServiceRecord): void {
    this.#verdict.exercised.add('order-broken');
    const hostId = this.#placed.get(dependant.sid);
    if (hostId === undefined || dependant.nodeId !== hostId || dependant.state === 'ignored') return;
    const host = this.#world.node(hostId);
    if (host !== node && !this.#isSettled([node.nodeId, hostId], settledMs)) return;
    // The wait also runs out while a ring forms, when the log cannot ask for the stop.
    const hasWaited =
      this.#stopping.hasHeld(dependant.sid, recoveryMs) ||
      !this.#conditions.inRing.hasHeld(linkOf(node.nodeId, hostId), recoveryMs);
    this.#verdict.alarm('order-broken', `${node.name} stops ${sid} while ${dependant.sid} runs on ${host.name}`, {
      ...this.#pleasOf(dependant.sid),
      unstoppable: host.hasFailedToStop(dependant.sid) || dependant.state === 'error',
      'recovery-waited': host !== node && this.#lacksRequirement(sid) && hasWaited,
      disarmed: host !== node && dependant.state === 'freeze' && this.#world.state.disarm !== null,
    });
  }

  #lacksRequirement(sid: string): boolean {
    const { state } = this.#world;
    const resource = state.services[sid];
    const isDown = (each: ServiceRecord): boolean => this.#world.where(each.sid).length === 0;
    return resource !== undefined && allRequirementsOf(state, resource).some(isDown);
  }

  #checkMemory({ sid, memoryMiB }: ServiceRecord, node: SimNode): void {
    const { state } = this.#world;
    // What was placed with `overcommit` may be restarted where it is.
    if (memoryMiB === 0 || this.#overcommitted.has(node.nodeId) || !this.#stillRuns(sid)) return;
    this.#verdict.exercised.add('node-overfilled');
    const here = [...this.#placed].flatMap(([each, nodeId]) =>
      nodeId === node.nodeId ? (state.services[each] ?? []) : [],
    );
    // What was ignored since its start shows only in the measured load, which random runs do not have.
    const managed = here.filter(
      (each) => each.state !== 'ignored' && each.addedIndex === this.#addedIndexes.get(each.sid),
    );
    if (!fitsInMemory(state, managed))
      this.#verdict.alarm(
        'node-overfilled',
        `${node.name} has too little memory for ${managed.map((each) => each.sid).join(', ')}`,
        this.#pleasOf(sid),
      );
  }
}

/** An operator has renamed the resource with `remove` and `add`. */
function isSameWorkload(
  removed: ServiceRecord,
  { sid, agent, parameters }: Command & { type: 'resource-add' },
): boolean {
  return sid !== removed.sid && agent === removed.agent && isDeepStrictEqual(parameters, removed.parameters);
}

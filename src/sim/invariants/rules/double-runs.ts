/**
 * A paused node outlives its fencing, and no protocol can keep its resources from running twice. This checks that the
 * survivors report that if they can hear it, and that no node reports a double run that cannot have happened.
 */

import type { Entry } from '../../../core/protocol/messages.js';
import type { Fault } from '../../faults.js';
import type { SimIncidents } from '../../world/incidents.js';
import type { SimNode } from '../../world/node.js';
import type { BegunOperation, TruthChange } from '../../world/options.js';
import type { World } from '../../world/world.js';
import { type Conditions, isRequest } from '../conditions.js';
import type { Pleas } from '../excuses.js';
import type { Verdict } from '../verdict.js';

/** A survivor knows of a commit by then, and no longer takes a packet of the fenced boot for a late one. */
const knownMs = 5_000;
/** From the resume until a survivor has recorded the double run. */
const reportMs = 15_000;
/** An agent may take a resource for active this long after it has ended: until its next monitor, and its next pulse. */
const believedMs = 15_000;

interface Due {
  readonly node: SimNode;
  readonly bootId: string;
  readonly sids: readonly string[];
  readonly resumedMs: number;
  readonly survivors: readonly SimNode[];
}

export class DoubleRunChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #incidents: ReadonlyMap<number, SimIncidents>;
  readonly #pleasOf: (sid: string) => Pleas;
  /** For each fenced boot, when each resource was first assigned to a node afterwards. */
  readonly #startedMs = new Map<string, Map<string, number>>();
  /** By boot, when a resource last ended there, or a start or a stop last began. */
  readonly #activeMs = new Map<string, number>();
  /** The boots that were paused before the others could hear that they had become idle. */
  readonly #pausedUnheard = new Set<string>();
  readonly #judged = new Set<string>();
  #due: Due[] = [];

  constructor(
    world: World,
    conditions: Conditions,
    verdict: Verdict,
    incidents: ReadonlyMap<number, SimIncidents>,
    pleasOf: (sid: string) => Pleas,
  ) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#incidents = incidents;
    this.#pleasOf = pleasOf;
  }

  noteCommit({ command }: Entry): void {
    if (command.type === 'node-fenced' && !this.#startedMs.has(command.bootId))
      this.#startedMs.set(command.bootId, new Map());
    if (command.type !== 'service-found' && (command.type !== 'service-state' || command.state !== 'started')) return;
    for (const started of this.#startedMs.values())
      if (!started.has(command.sid)) started.set(command.sid, this.#world.nowMs);
  }

  noteTruth({ nodeId }: TruthChange): void {
    this.#activeMs.set(this.#world.node(nodeId).bootId, this.#world.nowMs);
  }

  noteOperation({ nodeId, operation }: BegunOperation): void {
    if (operation !== 'monitor') this.#activeMs.set(this.#world.node(nodeId).bootId, this.#world.nowMs);
  }

  /** Call this when the fault has happened. */
  noteFault(fault: Fault): void {
    // It may silence a node that has resumed, or make the survivors forget it.
    if (!isRequest(fault)) this.#due = [];
    if (fault.kind === 'pause') this.#notePause(this.#world.node(fault.node));
    if (fault.kind === 'resume') this.#noteResume(this.#world.node(fault.node));
  }

  #notePause(node: SimNode): void {
    const idleMs = this.#world.nowMs - (this.#activeMs.get(node.bootId) ?? Number.NEGATIVE_INFINITY);
    // A start that has failed may have left something behind.
    const hasRemains = Object.values(this.#world.state.services).some(
      ({ state, bootId }) => state === 'error' && bootId === node.bootId,
    );
    if (idleMs < believedMs || hasRemains) this.#pausedUnheard.add(node.bootId);
  }

  #noteResume(node: SimNode): void {
    const world = this.#world;
    const { bootId } = node;
    const sids = [...node.running].filter((sid) => {
      const startedMs = this.#startedMs.get(bootId)?.get(sid) ?? world.nowMs;
      const isManaged = !node.runningByHand.has(sid) && node.agent?.node.cluster?.lrm.mine.has(sid) === true;
      return isManaged && world.nowMs - startedMs > knownMs && world.where(sid).length > 1;
    });
    if (sids.length === 0 || node.agent === null || node.agentIsStuck || node.hasBug) return;
    const survivors = world.nodes.filter((other) => other !== node && this.#hears(other, node));
    this.#due.push({ node, bootId, sids, resumedMs: world.nowMs, survivors });
  }

  #hears({ nodeId }: SimNode, node: SimNode): boolean {
    const { network, pulseDisk } = this.#world;
    const isClean = network.lossOf(nodeId) + network.lossOf(node.nodeId) === 0 && !network.options.blocksPulses;
    const isOnDisk = (id: number): boolean => this.#conditions.onDisk.hasHeld(id, knownMs);
    const sharesDisk = pulseDisk !== null && isOnDisk(nodeId) && isOnDisk(node.nodeId);
    const isInQuorum = this.#conditions.healthyQuorums(knownMs).some((group) => group.includes(nodeId));
    return isInQuorum && ((isClean && network.isLinked(node.nodeId, nodeId)) || sharesDisk);
  }

  /** Call this every two seconds. */
  check(): void {
    const isOver = ({ resumedMs }: Due): boolean => this.#world.nowMs - resumedMs >= reportMs;
    for (const due of this.#due.filter(isOver))
      for (const survivor of due.survivors) this.#checkReported(due, survivor);
    this.#due = this.#due.filter((due) => !isOver(due));
    for (const [nodeId, { lastBook }] of this.#incidents) {
      for (const { bootId = '', doubleRun } of lastBook?.all() ?? [])
        for (const sid of doubleRun?.sids ?? []) this.#checkTrue(nodeId, bootId, sid);
    }
  }

  #checkReported({ node, bootId, sids }: Due, survivor: SimNode): void {
    if (survivor.agent === null) return;
    this.#verdict.exercised.add('double-run-unreported');
    const records = this.#incidents.get(survivor.nodeId)?.lastBook?.all() ?? [];
    const named = records.flatMap((record) => (record.bootId === bootId ? (record.doubleRun?.sids ?? []) : []));
    const missing = sids.filter((sid) => !named.includes(sid) || !(sid in (survivor.agent?.counts.duplicates ?? {})));
    if (missing.length === 0) return;
    const text = `${survivor.name} can hear ${node.name} after its pause, and does not report that ${missing.join(' ')} ran twice`;
    this.#verdict.alarm('double-run-unreported', text);
  }

  /** A node does not say which of its resources are active. So a report is true if any was, after that start. */
  #checkTrue(nodeId: number, bootId: string, sid: string): void {
    if (this.#judged.has(`${bootId} ${sid}`)) return;
    this.#judged.add(`${bootId} ${sid}`);
    this.#verdict.exercised.add('double-run-invented');
    const world = this.#world;
    const isActive = [...world.nodes, ...world.replaced].some(
      (node) => node.bootId === bootId && (node.running.size > 0 || node.isBusyWith(sid)),
    );
    const activeMs = isActive ? world.nowMs : (this.#activeMs.get(bootId) ?? Number.NEGATIVE_INFINITY);
    const started = this.#startedMs.get(bootId);
    // What was removed may have started again under any name.
    const [firstMs] = world.state.services[sid] === undefined ? (started?.values() ?? []) : [];
    const startedMs = started?.get(sid) ?? firstMs;
    if (startedMs !== undefined && activeMs > startedMs - knownMs) return;
    const text = `${world.node(nodeId).name} reports that ${sid} may have run twice, but ${bootId} ran nothing after it was started elsewhere`;
    this.#verdict.alarm('double-run-invented', text, {
      ...this.#pleasOf(sid),
      'paused-unheard': startedMs !== undefined && this.#pausedUnheard.has(bootId),
    });
  }
}

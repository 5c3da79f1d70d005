/** Checks that every unplanned restart becomes an incident, on its node and on all that work together with it. */

import type { Agent } from '../../../agent/agent.js';
import type { IncidentRecord } from '../../../incidents/record.js';
import { type Fault, newNameOf } from '../../faults.js';
import type { SimIncidents } from '../../world/incidents.js';
import type { SimNode } from '../../world/node.js';
import type { BegunOperation, TruthChange } from '../../world/options.js';
import type { World } from '../../world/world.js';
import type { Conditions } from '../conditions.js';
import type { Verdict } from '../verdict.js';

/** One record covers a minute of a crash loop, and is made by the next monitor. */
const recordedMs = 120_000;
/** Reports are ten seconds apart, and corosync delivers none while it forms a ring. */
const gossipMs = 40_000;

/** What one agent has to record of one resource. */
interface Debt {
  readonly node: SimNode;
  readonly agent: Agent;
  readonly sid: string;
  readonly sinceMs: number;
  readonly forMs: number;
  /** The least number of restarts in its records. */
  readonly total: number;
}

/** A resource has died under this request, and its node had recorded `total` restarts by then. */
interface Crash {
  readonly uid: number;
  readonly total: number;
  readonly bootId: string;
  /** Its node had not seen it run since the crash before. */
  readonly isInOutage: boolean;
}

export class RestartChecker {
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #verdict: Verdict;
  readonly #incidents: ReadonlyMap<number, SimIncidents>;
  // These three are by `sid/nodeId`.
  readonly #crashes = new Map<string, Crash>();
  readonly #lastStarters = new Map<string, Agent | null>();
  readonly #diedMs = new Map<string, number>();
  #debts: Debt[] = [];

  constructor(world: World, conditions: Conditions, verdict: Verdict, incidents: ReadonlyMap<number, SimIncidents>) {
    this.#world = world;
    this.#conditions = conditions;
    this.#verdict = verdict;
    this.#incidents = incidents;
    world.resources.supervisor.onRead = (nodeId, sid, count) => {
      const node = world.node(nodeId);
      const owed = this.#debts
        .filter((debt) => debt.agent === node.agent && debt.sid === sid)
        .map(({ total }) => total);
      if (this.#isOwn(node, sid))
        this.#owe(node, sid, Math.max(this.#totalOn(nodeId, node, sid), ...owed) + count, recordedMs);
    };
  }

  noteTruth({ sid, nodeId, runs, atMs }: TruthChange): void {
    if (!runs) this.#diedMs.set(`${sid}/${nodeId}`, atMs);
  }

  noteFault(fault: Fault): void {
    if (fault.kind !== 'resource-dies' || fault.isRebooting) return;
    const { sid } = fault;
    const { uid = 0, running } = this.#world.state.services[sid] ?? {};
    for (const node of this.#world.nodes)
      if (
        running &&
        this.#diedMs.get(`${sid}/${node.nodeId}`) === this.#world.nowMs &&
        !node.isBusyWith(sid) &&
        this.#isOwn(node, sid)
      )
        this.#crashes.set(`${sid}/${node.nodeId}`, {
          uid,
          total: this.#totalOn(node.nodeId, node, sid),
          bootId: node.bootId,
          isInOutage: this.#recordsOn(node.nodeId, node, sid).some(({ endedMs }) => endedMs === null),
        });
  }

  noteOperation({ nodeId, sid, operation }: BegunOperation): void {
    if (operation !== 'start') return;
    const [key, node] = [`${sid}/${nodeId}`, this.#world.node(nodeId)];
    const [crash, lastStarter] = [this.#crashes.get(key), this.#lastStarters.get(key)];
    this.#lastStarters.set(key, node.agent);
    this.#crashes.delete(key);
    // If an agent ends before it learns that its start has worked, the next one cannot tell a new crash from the old one.
    if (crash === undefined || (crash.isInOutage && lastStarter !== node.agent)) return;
    const isInPlace = node.bootId === crash.bootId && this.#world.state.services[sid]?.uid === crash.uid;
    if (isInPlace) this.#owe(node, sid, crash.total + 1, gossipMs);
  }

  /** Call this every two seconds. */
  check(): void {
    const isDue = ({ sinceMs, forMs }: Debt): boolean => this.#world.nowMs - sinceMs >= forMs;
    for (const debt of this.#debts.filter(isDue)) this.#collect(debt);
    this.#debts = this.#debts.filter((debt) => !isDue(debt));
  }

  #owe(node: SimNode, sid: string, total: number, forMs: number): void {
    const { agent } = node;
    if (agent !== null && this.#incidents.has(node.nodeId))
      this.#debts.push({ node, agent, sid, sinceMs: this.#world.nowMs, forMs, total });
  }

  #collect({ node, agent, sid, forMs, total }: Debt): void {
    // A node that has left the ring because of its bad links hears no gossip, even from those that it still reaches.
    const isInRing = (nodeId: number): boolean => !this.#conditions.aside.heldWithin(nodeId, forMs);
    const group = this.#conditions
      .healthyQuorums(forMs)
      .find((ids) => ids.includes(node.nodeId) && ids.every(isInRing));
    // A monitor that fails or lies may find neither the crash nor the restart.
    if (node.agent !== agent || group === undefined || this.#world.resources.hasFault(sid)) return;
    this.#verdict.exercised.add('restart-unrecorded');
    for (const nodeId of group) {
      const found = this.#totalOn(nodeId, node, sid);
      if (found >= total) continue;
      const text = `${sid} was restarted ${total} times on ${node.name}, and the incidents of node ${nodeId} have ${found}`;
      this.#verdict.alarm('restart-unrecorded', text);
    }
  }

  #isOwn({ bootId }: SimNode, sid: string): boolean {
    const service = this.#world.state.services[sid];
    return service?.state === 'started' && service.bootId === bootId;
  }

  #totalOn(nodeId: number, node: SimNode, sid: string): number {
    return this.#recordsOn(nodeId, node, sid).reduce((sum, { restart }) => sum + (restart?.count ?? 0), 0);
  }

  #recordsOn(nodeId: number, { name }: SimNode, sid: string): IncidentRecord[] {
    const records = this.#incidents.get(nodeId)?.lastBook?.all() ?? [];
    // A record has the name that the node had at the time.
    const names = [name, newNameOf(name)];
    return records.filter((each) => each.sid === sid && names.some((known) => known === each.node));
  }
}

/** What the checks of failover and evacuation remember of the rings, the nodes and the resources. */

import type { ServiceRecord } from '../../../core/state/cluster-state.js';
import { hypervisorsOf } from '../../../core/state/fence-devices.js';
import type { World } from '../../world/world.js';
import type { Conditions, Group } from '../conditions.js';
import { type RulesInForce, rulesInForce } from '../rules/placement.js';
import { Spans } from '../spans.js';

/** A resource that has run for this long after a failed operation has no back-off left from it. */
export const recoveredMs = 20_000;
/** A BMC may carry out a power-off a minute late, and the power-on run that waits for it may begin again with another leader. */
export const lateOffMs = 150_000;

export class OutageHistory {
  /** The largest healthy quorum that is in one ring. */
  group: Group | undefined;
  /** A healthy quorum that has no ring, if there is no `group`. Nothing is decided meanwhile, but the takeover time runs. */
  ringless: Group | undefined;
  /** The time between the last two samples. */
  elapsedMs = 0;
  /** It runs, and the log says so. */
  readonly running: Spans<string>;
  /** It is assigned, and is not running yet. */
  readonly starting: Spans<string>;
  readonly recovering: Spans<string>;
  /** The resources that have left their node outside Holdfast, and have not been running where the log says since. */
  readonly vanished = new Set<string>();
  /** The nodes that have been paused at some time. */
  readonly pausedIds = new Set<number>();
  /** By node: its fence device does not carry out commands. It answers while the node is lost. */
  readonly refusing: Spans<number>;
  readonly answering: Spans<number>;
  /** The node is in `group`, and its power cycle is still open. */
  readonly #cycling: Spans<number>;
  /** By node: corosync has it in the ring of `group`, or does not. */
  readonly #inRing: Spans<number>;
  readonly #outside: Spans<number>;
  readonly #world: World;
  readonly #conditions: Conditions;
  readonly #failedMs: ReadonlyMap<string, number>;
  /** By resource, the time up to which its failed operations no longer explain a delay. */
  readonly #forgottenMs = new Map<string, number>();
  #rules: RulesInForce | null = null;
  #sampledMs = 0;
  /** When `ringless` was last set. A ring may stop delivering, and resume without forming again. */
  #ringlessMs = Number.NEGATIVE_INFINITY;

  /** @param failedMs when an operation on each resource last went wrong */
  constructor(world: World, conditions: Conditions, failedMs: ReadonlyMap<string, number>) {
    this.#world = world;
    this.#conditions = conditions;
    this.#failedMs = failedMs;
    this.running = new Spans(world);
    this.starting = new Spans(world);
    this.recovering = new Spans(world);
    this.refusing = new Spans(world);
    this.answering = new Spans(world);
    this.#cycling = new Spans(world);
    this.#inRing = new Spans(world);
    this.#outside = new Spans(world);
  }

  /** Call this every two seconds, and after each fault. */
  sample(): void {
    const { state, nodes, bmcs, nowMs } = this.#world;
    this.elapsedMs = nowMs - this.#sampledMs;
    this.#sampledMs = nowMs;
    this.#rules = null;
    for (const { nodeId, name, isPaused } of state.fenceDevices === undefined ? [] : nodes) {
      this.refusing.note(nodeId, !bmcs.works(name));
      this.answering.note(nodeId, bmcs.answers(name) && state.nodes[nodeId]?.state !== 'online');
      if (isPaused) this.pausedIds.add(nodeId);
    }
    const [group] = this.inOneRing(0);
    this.group = group;
    [this.ringless] = group === undefined ? this.#conditions.healthyQuorums(0) : [];
    if (this.ringless !== undefined) {
      this.#ringlessMs = nowMs;
      return;
    }
    const ring = group?.[0] === undefined ? undefined : this.#world.node(group[0]).corosync.ring;
    for (const { nodeId, corosync } of nodes) {
      this.#cycling.note(nodeId, state.nodes[nodeId]?.power !== undefined && group?.includes(nodeId) === true);
      this.#inRing.note(nodeId, corosync.ring === ring);
      this.#outside.note(nodeId, corosync.ring !== ring);
    }
    for (const service of Object.values(state.services)) this.#sampleResource(service);
  }

  #sampleResource({ sid, state, running, nodeId }: ServiceRecord): void {
    const { nowMs } = this.#world;
    const hosts = this.#world.where(sid);
    const runs = running && hosts.length > 0;
    this.running.note(sid, state === 'started' && runs);
    this.starting.note(sid, state === 'started' && !runs);
    this.recovering.note(sid, state === 'recovery');
    if (hosts.some((host) => host.nodeId === nodeId)) this.vanished.delete(sid);
    if (state === 'fence' || state === 'recovery') this.#forgottenMs.set(sid, nowMs);
    else if (this.running.hasHeld(sid, recoveredMs)) this.#forgottenMs.set(sid, nowMs - recoveredMs);
  }

  /** Most samples need no rules. */
  get rules(): RulesInForce {
    this.#rules ??= rulesInForce(this.#world.state, this.#world);
    return this.#rules;
  }

  /** Returns how long ago an operation on the resource went wrong. */
  failureAgeMs(sid: string): number {
    return this.#world.nowMs - (this.#failedMs.get(sid) ?? Number.NEGATIVE_INFINITY);
  }

  /** A back-off ends when the resource runs again, and does not follow it from a lost node to the next one. */
  mayBackOff(sid: string): boolean {
    return (this.#failedMs.get(sid) ?? 0) > (this.#forgottenMs.get(sid) ?? 0);
  }

  /**
   * Returns the quorums that have been healthy for `forMs`, and have shared a ring for `ringMs`. `DecisionChecker` checks that
   * they get one.
   */
  inOneRing(forMs: number, ringMs = forMs): Group[] {
    const world = this.#world;
    if (ringMs > 0 && world.nowMs - this.#ringlessMs <= ringMs) return [];
    return this.#conditions.healthyQuorums(forMs).filter((group) => {
      const [ring, ...others] = new Set(group.map((nodeId) => world.node(nodeId).corosync.ring));
      return others.length === 0 && ring?.whole === true && (ringMs === 0 || world.nowMs - ring.freeMs >= ringMs);
    });
  }

  /** True if the node has neither joined nor left the ring of the healthy quorum for that long. */
  isSteady(nodeId: number, forMs: number): boolean {
    return this.#inRing.hasHeld(nodeId, forMs) || this.#outside.hasHeld(nodeId, forMs);
  }

  /** The node is being drained for its reset, or a power-off may still land. Holdfast has a bounded time to rule that out. */
  mayGoOff(nodeId: number): boolean {
    if (this.#world.node(nodeId).agent?.node.cluster?.unstoppable.due) return true;
    return this.#cycling.hasHeld(nodeId) && !this.#cycling.hasHeld(nodeId, lateOffMs);
  }

  hasHypervisor(nodeId: number): boolean {
    const { state } = this.#world;
    return hypervisorsOf(state, nodeId, state.nodes[nodeId]?.bootId ?? '').length > 0;
  }

  /** True if the resource runs on a node that the group can hear, or on one without an agent. */
  isServed(sid: string, group: Group): boolean {
    return this.#world.where(sid).some((node) => {
      const isHeard = node.agent === null || group.some((id) => this.#conditions.mayBeHeard(node, id));
      // Without a hypervisor as its fence device, nothing is promised for a paused node.
      return isHeard && !(node.isPaused && this.hasHypervisor(node.nodeId));
    });
  }
}

/**
 * Runs the manager on a copy of the state until nothing is left to do. Every node carries out each request at once, and
 * succeeds unless it has reported that it cannot. Previews and the loss of a node are forecast in this way, so no
 * prediction has placement rules of its own.
 */

import { healthFaults } from '../manager/health/faults.js';
import type { ManagerInput } from '../manager/input.js';
import { LeaderState } from '../manager/leader.js';
import { decideAll } from '../manager/manager.js';
import { longestDelayMs } from '../manager/planner/back-off.js';
import { ResourceIndex } from '../manager/resource-index.js';
import { movesTriedBeforeStop } from '../manager/services/moves.js';
import type { MigrationRefusal } from '../migration-blocker.js';
import { brokenLink } from '../migration-links.js';
import { missingAddress } from '../migration-network.js';
import type { NodeSelection } from '../placement/placement.js';
import { problem } from '../problem.js';
import type { Heartbeat, LrmMode, LrmResult, Obstacle } from '../protocol/messages.js';
import { apply } from '../state/apply/apply.js';
import { forgetFailures } from '../state/apply/nodes.js';
import {
  type ApplyResult,
  type ClusterState,
  type Command,
  copyState,
  type ServiceRecord,
} from '../state/cluster-state.js';
import { mayRun, seeksNode } from '../state/service-states.js';
import { isStoppable } from '../state/stop-order.js';
import { nodesToEmpty } from './blocked.js';
import { laterLoads } from './later-loads.js';
import { isExpectedToFail } from './obstacles.js';

export interface PreviewedMove {
  readonly sid: string;
  readonly from: string | null;
  readonly to: string | null;
  /** `migrate` is a live migration. `relocate` stops it and starts it on the other node. `adopt`: it runs there already. */
  readonly how: 'start' | 'stop' | 'migrate' | 'relocate' | 'adopt';
  readonly reason: string;
  /** It happens only after a delay or a timeout, which may take minutes. Absent if not. */
  readonly isDelayed?: true;
  /** It would also happen without the change, which only alters its node. Absent if not. */
  readonly isPending?: true;
}

/** If the manager still has something to do after this many rounds, it will never finish. */
const roundsLimit = { least: 2_000, perResource: 4 } as const;
/** Later than every entry of a real log. */
const firstIndex = 2 ** 52;
/** These depend on future measurements, on hours of uptime, or on hooks. A forecast only skips delays. */
const unforeseeable: readonly string[] = ['balancing', 'evacuation expiry', 'crash counts', 'rolling reboot'];

type Answer = Pick<LrmResult, 'outcome'> & { readonly permanent?: true; readonly detail?: string };

export class Forecast {
  readonly state: ClusterState;
  /** In the order in which they would happen. */
  readonly moves: PreviewedMove[] = [];
  /** The planner's choice for the last start of each resource. */
  readonly starts = new Map<string, NodeSelection>();
  /** The resources whose live migration would fail, with the cause. */
  readonly failedMigrations = new Map<string, string>();
  /** The resources whose I/O is frozen. A process that waits for I/O cannot be killed, so their stops never end. */
  readonly frozen = new Set<string>();
  hasSettled = true;
  readonly #present: ManagerInput;
  readonly #index = new ResourceIndex();
  readonly #leader = new LeaderState();
  /** The resources that run on a node to which they are not assigned. */
  readonly #strays: Map<string, number>;
  /** Their last move was an adoption. They need no start, so nothing can prevent one. */
  readonly #adopted = new Set<string>();
  #unindexed: { readonly command: Command }[] = [];
  #loads: ManagerInput['loads'];
  #logIndex = firstIndex;
  #waitedMs = 0;
  /** The log index at which time has last passed. */
  #waitedAtIndex = 0;

  /** @param found the nodes on which resources that are about to be added are running */
  constructor(present: ManagerInput, found: ReadonlyMap<string, number> = new Map()) {
    this.#present = present;
    this.#loads = present.loads;
    this.state = copyState(present.state);
    const reported = [...present.members].flatMap(([nodeId, { lrm }]) =>
      lrm.strays.map((sid) => [sid, nodeId] as const),
    );
    // Nobody probes an ignored resource, but the log knows where it was left running.
    const ignored = Object.values(present.state.services).flatMap((each) =>
      isLeftRunning(each, present.state) && present.members.has(each.nodeId ?? 0)
        ? [[each.sid, each.nodeId ?? 0] as const]
        : [],
    );
    this.#strays = new Map([...ignored, ...reported, ...found]);
  }

  /** Only the leader knows for how long a resource has been waiting. This assumes that it is long, and starts those timers. */
  *begin(): Generator<undefined, void> {
    const input = this.input(-longestDelayMs);
    if (input.index.pending.size === 0 && healthFaults(input.loads).length === 0) return;
    yield;
    decideAll(input);
    this.#leader.agenda = null;
  }

  apply(command: Command): ApplyResult {
    const before = command.type === 'service-state' ? this.state.services[command.sid] : undefined;
    const result = apply(this.state, command, ++this.#logIndex);
    this.#unindexed.push({ command });
    if (result.ok && before !== undefined && command.type === 'service-state') this.#note(before, command);
    return result;
  }

  /** The node keeps its boot id, on which its reports depend. Only the effect of a reboot on placement is played. */
  reboot(nodeId: number): void {
    forgetFailures(this.state, nodeId);
  }

  /** Runs the manager until it waits for nothing but time. Yields after each round, for the agent's own forecasts. */
  *run(): Generator<undefined, void> {
    const limit = roundsLimit.least + roundsLimit.perResource * this.#present.index.order.length;
    for (let round = 0; round < limit; round++) {
      const input = this.input();
      yield;
      const { commands, starts } = decideAll(input);
      if (commands.length === 0) return;
      for (const [sid, selection] of starts) this.starts.set(sid, selection);
      for (const command of commands) this.apply(command);
    }
    this.hasSettled = false;
  }

  /**
   * Also lets the manager's delays pass. It retries a failed migration several times before a drain restarts the VM, or a
   * split set gathers on another node.
   */
  *settle(): Generator<undefined, void> {
    const { members } = this.#present;
    const isDraining = nodesToEmpty({ members, state: this.state }).length > 0;
    yield* this.run();
    const retries = isDraining || this.failedMigrations.size > 0;
    for (let left = retries ? movesTriedBeforeStop.maintenance + members.size : 1; left > 0; left--) {
      if (this.#index.pending.size === 0 && this.#leader.agenda?.awake.size === 0) return;
      this.#waitedMs += longestDelayMs;
      this.#loads = laterLoads(this.#present, this.state);
      this.#waitedAtIndex = this.#logIndex;
      yield* this.run();
      if (this.#logIndex === this.#waitedAtIndex) return;
    }
  }

  /** Returns what the leader would know if every node had done what the state asks of it. */
  input(afterMs = this.#waitedMs): ManagerInput {
    const { state } = this;
    const index = this.#index.follow(state, this.#logIndex, this.#unindexed);
    this.#unindexed = [];
    const pending = index.sorted(state, index.pending);
    const members = new Map([...this.#present.members].map(([id, each]) => [id, this.#heartbeat(id, each, pending)]));
    const attempt = (subject: string, decision: () => void): void => {
      // No time passes for a resource in error, because an automatic retry would only repeat the failure.
      const isRetry = afterMs !== 0 && state.services[subject]?.state === 'error';
      if (!isRetry && !unforeseeable.includes(subject)) decision();
    };
    const nowMs = this.#present.nowMs + afterMs;
    const [loads, leader] = [this.#loads, this.#leader];
    return { ...this.#present, state, index, rules: index.rules, members, loads, nowMs, leader, attempt };
  }

  nameOf(nodeId: number | null): string | null {
    return nodeId === null ? null : (this.state.nodes[nodeId]?.name ?? `node ${nodeId}`);
  }

  #heartbeat(nodeId: number, heartbeat: Heartbeat, pending: readonly ServiceRecord[]): Heartbeat {
    const { looking: _looking, held: _held, down: _down, ...report } = heartbeat.lrm;
    const strays = [...this.#strays].flatMap(([sid, on]) => (on === nodeId && sid in this.state.services ? sid : []));
    const isDisarmed = this.state.disarm?.phase === 'disarmed';
    const isOutOfMaintenance =
      report.mode === 'maintenance' && !report.leaving && !this.state.nodes[nodeId]?.maintenance;
    const mode: LrmMode = isDisarmed
      ? 'disarm'
      : report.mode === 'disarm' || isOutOfMaintenance
        ? 'active'
        : report.mode;
    const results = pending.flatMap((resource) => {
      const answer = this.#answer(resource, nodeId);
      return answer === null ? [] : { sid: resource.sid, uid: resource.uid, detail: '', ...answer };
    });
    // What is warming up now is ready only after the change has had its other effects.
    const isAsBefore = (sid: string): boolean => (this.state.services[sid]?.uid ?? firstIndex) < firstIndex;
    const warmingUp = this.#waitedMs > 0 ? [] : (report.warmingUp ?? []).filter(isAsBefore);
    const all = Number.MAX_SAFE_INTEGER;
    // In a disarmed cluster, no node says whether it could run resources.
    const isArmed = this.#present.state.disarm?.phase === 'disarmed' && !isDisarmed;
    const canRun = report.canRun || (isArmed && !report.leaving && !this.#present.witnessIds.includes(nodeId));
    const lrm = {
      ...report,
      results,
      strays,
      warmingUp,
      mode,
      canRun,
      probedThrough: all,
      lookedThrough: all,
      active: true,
    };
    return { ...heartbeat, commitIndex: all, lrm };
  }

  #answer(resource: ServiceRecord, onId: number): Answer | null {
    const { sid, state, nodeId, targetId, running } = resource;
    // A migration that was under way has failed with its source, and has not begun without its target.
    if (state === 'fence' && targetId !== null && (onId === targetId || onId === nodeId))
      return { outcome: onId === nodeId ? 'running' : 'stopped' };
    if (onId !== nodeId) return null;
    if (state === 'request_stop' || state === 'relocate')
      return this.#awaitsDependants(sid) || this.frozen.has(sid) ? null : { outcome: 'stopped' };
    if (state === 'migrate') {
      const detail = this.#whyMigrationFails(resource);
      return detail === undefined ? { outcome: 'left' } : { outcome: 'running', detail };
    }
    if (state !== 'started' || running) return null;
    const detail = this.#adopted.has(sid) ? undefined : this.#obstacleOn(nodeId, sid);
    return detail === undefined ? { outcome: 'running' } : { outcome: 'error', permanent: true, detail };
  }

  /** A node stops a resource only after its dependants, unless that takes minutes (lrm/order.ts). */
  #awaitsDependants(sid: string): boolean {
    if (this.#waitedAtIndex === this.#logIndex) return false;
    // The loop also visits what it adds to the set.
    const all = new Set(this.#index.dependantsOf(sid));
    for (const each of all) for (const next of this.#index.dependantsOf(each)) all.add(next);
    const records = [...all].flatMap((each) => this.state.services[each] ?? []);
    return records.some((each) => isStoppable(each) && this.#present.members.has(each.nodeId ?? 0));
  }

  #whyMigrationFails({ sid, nodeId, targetId }: ServiceRecord): string | undefined {
    const isForTarget = ({ targets }: MigrationRefusal): boolean =>
      targets?.includes(this.nameOf(targetId) ?? '') ?? true;
    const refusalsOn = (id?: number | null) => this.#present.loads.get(id ?? 0)?.migrationRefusals ?? [];
    // What its present host predicts lies in the VM, so the next one will find it too.
    const predicted = refusalsOn(this.#present.state.services[sid]?.nodeId).filter(({ targets }) => !targets);
    const refusal = [...refusalsOn(nodeId), ...predicted].find((each) => each.sid === sid && isForTarget(each));
    if (refusal !== undefined) return problem(refusal.reason, refusal.remedy).text;
    const found = this.#reportedOn(targetId, sid).find(({ concerns }) => concerns === 'migration');
    if (found !== undefined) return `${this.nameOf(targetId)} reports that ${found.text}`;
    const { migrationLinks } = this.#present.loads.get(nodeId ?? 0) ?? {};
    const link = brokenLink(this.nameOf(nodeId) ?? '', migrationLinks, this.nameOf(targetId) ?? '');
    if (link !== null) return link.text;
    const ends = [nodeId, targetId].map((id) => [this.nameOf(id) ?? '', this.#present.loads.get(id ?? 0)] as const);
    return missingAddress(this.state.options.migrationNetwork, ends)?.text ?? this.#obstacleOn(targetId, sid);
  }

  #obstacleOn(nodeId: number | null, sid: string): string | undefined {
    return this.#reportedOn(nodeId, sid).find(isExpectedToFail)?.text;
  }

  #reportedOn(nodeId: number | null, sid: string): Obstacle[] {
    return this.#present.loads.get(nodeId ?? 0)?.obstacles.filter((each) => each.sid === sid) ?? [];
  }

  #note(before: ServiceRecord, { sid, state, nodeId, targetId, reason }: Command & { type: 'service-state' }): void {
    const isFound = mayRun(state) && this.#strays.get(sid) === nodeId && this.#strays.delete(sid);
    const add = (how: PreviewedMove['how'], fromId: number | null, toId: number | null): void => {
      const [from, to] = [this.nameOf(fromId), this.nameOf(toId)];
      if (how === 'adopt') this.#adopted.add(sid);
      else this.#adopted.delete(sid);
      this.moves.push({ sid, from, to, how, reason, ...(this.#waitedMs > 0 && { isDelayed: true }) });
    };
    if (state === 'request_stop') add('stop', nodeId, null);
    else if (state === 'relocate') add(state, before.nodeId, targetId);
    else if (state === 'migrate') {
      const failure = this.#whyMigrationFails({ ...before, targetId });
      if (failure === undefined) add(state, before.nodeId, targetId);
      else this.failedMigrations.set(sid, failure);
    } else if (state === 'started' && (seeksNode(before.state) || before.state === 'freeze'))
      add(isFound || isKeptByDisarm(before, this.#present.state) ? 'adopt' : 'start', null, nodeId);
  }
}

/** Returns the moves of a forecast that another one, of the cluster without the change, does not have. */
export function causedMoves({ moves }: Forecast, baseline: Forecast): PreviewedMove[] {
  const routesOf = (all: readonly PreviewedMove[]): Map<string, { hows: string; nodes: string }> => {
    const routes = new Map<string, { hows: string; nodes: string }>();
    for (const { sid, how, to } of all) {
      const { hows = '', nodes = '' } = routes.get(sid) ?? {};
      routes.set(sid, { hows: `${hows} ${how}`, nodes: `${nodes} ${to}` });
    }
    return routes;
  };
  const [own, anyway] = [routesOf(moves), routesOf(baseline.moves)];
  return moves.flatMap((move) => {
    const [route, other] = [own.get(move.sid), anyway.get(move.sid)];
    if (route?.hows !== other?.hows) return move;
    return route?.nodes === other?.nodes ? [] : { ...move, isPending: true };
  });
}

/** Returns the resources that are running in this state, and that these moves stop, if only for a while. */
export function interruptedBy(moves: readonly PreviewedMove[], state: ClusterState): string[] {
  const runs = (sid: string): boolean => {
    const resource = state.services[sid];
    return (
      resource !== undefined &&
      (resource.running ||
        resource.state === 'migrate' ||
        isKeptByDisarm(resource, state) ||
        isLeftRunning(resource, state))
    );
  };
  const stops = moves.filter(({ how, isPending }) => !isPending && (how === 'stop' || how === 'relocate'));
  return [...new Set(stops.map(({ sid }) => sid))].filter(runs);
}

function isLeftRunning({ state, nodeId, bootId }: ServiceRecord, { nodes }: ClusterState): boolean {
  return state === 'ignored' && bootId !== null && nodes[nodeId ?? 0]?.bootId === bootId;
}

/** A resource that `disarm` has frozen keeps running, although nothing monitors it. */
function isKeptByDisarm(resource: ServiceRecord, { disarm }: ClusterState): boolean {
  return resource.state === 'freeze' && disarm !== null;
}

/** Runs a forecast in one go. */
export function finished<Result>(steps: Generator<undefined, Result>): Result {
  for (let step = steps.next(); ; step = steps.next()) if (step.done) return step.value;
}

/** Runs the production agent in a world: what the world observes of it, and the process in which it runs. */

import { isDeepStrictEqual } from 'node:util';
import { Agent } from '../../agent/agent.js';
import type { AgentLog } from '../../agent/event-log.js';
import type { AgentPorts } from '../../agent/ports.js';
import { isSettledLeader } from '../../core/log/replica.js';
import { propose } from '../../core/log/replication.js';
import { follow } from '../../core/lrm/follow.js';
import { type Lrm, monitorGapMs } from '../../core/lrm/lrm.js';
import { reconcile } from '../../core/lrm/reconcile.js';
import { answersOf, newsInFull, newsOf } from '../../core/lrm/report.js';
import { agendaOf } from '../../core/manager/agenda.js';
import { resourcesOf } from '../../core/manager/input.js';
import { indexed } from '../../core/manager/resource-index.js';
import { Round } from '../../core/manager/round.js';
import { nextStep } from '../../core/manager/services/services.js';
import type { ClusterPart, NodeEvent, NodeOptions, ShutdownKind } from '../../core/node/local-node.js';
import { isLrmBroken } from '../../core/node/local-node.js';
import { managerInput } from '../../core/node/manager-turn.js';
import { isBusy, parts } from '../../core/node/periodic-work.js';
import { isLeaving } from '../../core/node/shutdown/shutdown.js';
import { newTurn } from '../../core/node/step.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import type { Effect } from '../../core/protocol/effects.js';
import type { Command } from '../../core/state/cluster-state.js';
import { mayPropose } from '../../core/state/proposers.js';
import { wireCodec } from '../../wire/codec.js';

export interface AgentWatch {
  /** The agent knows its place in the cluster by now, so others may grant it leases. */
  readonly onMember: () => void;
  /** Called when an event has changed the agent's log. */
  readonly onLog: (agent: HostedAgent, before: DurableRecord) => void;
  readonly onStale: (what: string) => void;
  readonly hasPlantedBugs: () => boolean;
  readonly onForceRequest: () => void;
  /** Called when promises are settled, or may be soon: their continuations have to run before the next event. */
  readonly settle: () => void;
}

/**
 * The simulator checks once in this many events that the facts which an agent has derived from its state are still true.
 * It counts only events that may change them.
 */
const deriveEvery = 16;
/** Nodes with more resources are not checked, because that would take longer than everything else. */
const mostDerived = 32;

/** The production agent, unchanged except that the world observes it after each event. */
export class HostedAgent extends Agent {
  /** Commit index at which the agent decided to disarm its watchdog, while that is in progress; null otherwise. */
  releasingIndex: number | null = null;
  /** How the agent was asked to stop; null if it was not. */
  stopRequest: ShutdownKind | null = null;
  readonly #watch: AgentWatch;
  readonly #ports: AgentPorts;
  readonly #nowMs: () => number;
  #record: DurableRecord;
  #protection: string | undefined;
  #requests = 0;
  #lrmEvents = 0;
  #ticks = 0;
  #managerEvents = 0;
  #lastRound: object | null = null;
  #checkedIndex = 0;
  #isMember = false;

  constructor(
    options: NodeOptions,
    record: DurableRecord,
    ports: AgentPorts,
    onFailure: (error: Error) => void,
    watch: AgentWatch,
  ) {
    super(options, record, ports, onFailure);
    this.#watch = watch;
    this.#ports = ports;
    this.#nowMs = () => ports.clock.bootMs();
    this.#record = this.node.log.record;
  }

  override dispatch(event: NodeEvent): void {
    if (event.type === 'shutdown') this.stopRequest ??= event.kind;
    if (event.type === 'tick' && ++this.#ticks % deriveEvery === 0) this.#checkSkippedParts();
    super.dispatch(event);
    this.observe();
    const { cluster, log } = this.node;
    if (cluster !== null && !this.#isMember) {
      this.#isMember = true;
      this.#watch.onMember();
    }
    if (cluster !== null && cluster.lrm.resources.size <= mostDerived) this.#sample(cluster, event);
    // The agent sends commands to the watchdog in continuations of promises.
    const protection = cluster?.watchdog.state;
    const isNews = protection !== this.#protection;
    if (isNews) this.releasingIndex = protection === 'releasing' ? log.record.commitIndex : null;
    if (isNews || this.#requests > 0) this.#watch.settle();
    this.#protection = protection;
  }

  /** Runs the periodic work that the coming tick will skip. It must have no effect, and start no timer. */
  #checkSkippedParts(): void {
    const { node } = this;
    const { cluster, bugs } = node;
    const now = { bootMs: Math.floor(this.#nowMs()), wallMs: 0 };
    if (cluster === null || this.#watch.hasPlantedBugs() || bugs.recent.size + bugs.broken.size > 0) return;
    if (this.failed !== null || isBusy(node, cluster, now.bootMs)) return;
    const turn = newTurn(node, cluster, now, []);
    const stateOf = () => [
      ...[cluster.upgrade, cluster.electorateChange, cluster.manager.lastRound, cluster.risks.checkedMs],
      ...[cluster.watchdog.declaredFenced, cluster.shutdownWatch.stopsAll, cluster.steadySinceMs.size],
    ];
    for (const { name, run, dueMs } of parts) {
      if (dueMs(turn) <= now.bootMs) continue;
      const before = stateOf();
      run(turn);
      if (turn.effects.splice(0).length > 0 || stateOf().some((each, i) => each !== before[i]))
        this.#watch.onStale(`the time at which the part "${name}" is due`);
    }
  }

  #sample(cluster: ClusterPart, event: NodeEvent): void {
    const { commitIndex } = this.node.log.record;
    const { lastRound } = cluster.manager;
    const hasCommit = commitIndex !== this.#checkedIndex;
    const hasRound = lastRound !== this.#lastRound;
    this.#checkedIndex = commitIndex;
    this.#lastRound = lastRound;
    if ((hasCommit || event.type === 'outcome') && ++this.#lrmEvents % deriveEvery === 0) {
      // A broken LRM is given up, and no longer follows the log.
      if (!isLrmBroken(this.node)) this.#checkDerived(cluster.lrm);
    }
    if ((hasCommit || hasRound) && isSettledLeader(cluster.replica) && ++this.#managerEvents % deriveEvery === 0)
      this.#checkShortcuts(cluster);
  }

  #checkDerived(lrm: Lrm): void {
    const { answers, mine, incoming, state } = lrm;
    if (answers !== null && answers !== answersOf(lrm)) this.#watch.onStale('its report of the resources');
    if (!isDeepStrictEqual(newsOf(lrm, 'active'), newsInFull(lrm, 'active')))
      this.#watch.onStale('its choice of the resources to report');
    const copy = copyOf(lrm);
    this.#checkNextOperation(copy);
    if (state === null || lrm.index < 0) return;
    copy.state = null;
    follow(copy, state, lrm.index);
    if (!isDeepStrictEqual([mine, incoming], [copy.mine, copy.incoming])) this.#watch.onStale('its list of resources');
  }

  /** @param lrm a copy, which this changes */
  #checkNextOperation(lrm: Lrm): void {
    const { idle } = lrm;
    const nowMs = this.#nowMs();
    if (idle === null || nowMs >= idle.untilMs) return;
    const isDraining = isLeaving(this.node) || lrm.state?.nodes[lrm.selfId]?.maintenance === true;
    const due: Effect[] = [];
    const permission = {
      standing: idle.standing,
      forcedStopMs: null,
      isAwaited: () => true,
      isInView: () => true,
      peerReports: () => [],
      isHandingOver: () => false,
      isOrderManaged: true,
      isDraining,
    };
    lrm.idle = null;
    lrm.nextRoutine = null;
    // A resource may be monitored a little later.
    reconcile(lrm, permission, nowMs - monitorGapMs, due);
    if (due.length > 0) this.#watch.onStale('the time of its next operation');
  }

  /** Checks the manager's index against a new one, and its agenda against a full pass. */
  #checkShortcuts(cluster: ClusterPart): void {
    const kept = managerInput(this.node, cluster, this.#nowMs());
    const input = { ...kept, leader: kept.leader.copy() };
    const round = new Round(input);
    const rebuilt = new Round({ ...input, ...indexed(input.state) });
    const partsOf = ({ input: { index }, placement }: Round) => {
      const { usage, nodes } = placement;
      const loads = usage.nodes.map(({ cpus, ...rest }) => ({ ...rest, cpus: cpus.toFixed(6) }));
      return [
        index.order,
        index.rules,
        index.pending,
        index.resting,
        loads,
        nodes.map(({ nodeId }) => placement.reservedBytes(nodeId)),
      ];
    };
    if (!isDeepStrictEqual(partsOf(round), partsOf(rebuilt)))
      this.#watch.onStale("the manager's index of the resources");
    const agenda = new Set(agendaOf(round));
    for (const resource of resourcesOf(input)) {
      if (!agenda.has(resource) && nextStep(resource, rebuilt) !== null)
        this.#watch.onStale(`the conclusion that ${resource.sid} is at rest`);
    }
  }

  /**
   * Reports changes of the log. Also called during an event, so that a commit is known before anything follows from it.
   */
  observe(): void {
    const { log } = this.node;
    const before = this.#record;
    if (log.record === before) return;
    this.#record = log.record;
    if (log.record.commitIndex !== before.commitIndex) this.#watch.onLog(this, before);
  }

  /**
   * Puts commands into the log at once, bypassing whatever would decide on them in a real cluster. Does nothing unless
   * this agent leads.
   */
  decide(commands: readonly Command[]): void {
    const { cluster } = this.node;
    if (cluster === null) return;
    const { clock, cluster: corosync } = this.#ports;
    const asked = { nodeId: cluster.selfId, requestId: 'simulator' };
    const proposals = commands.map((command) => ({ command, origin: mayPropose('user', command) ? asked : null }));
    const effects: Effect[] = [];
    const turn = newTurn(this.node, cluster, { bootMs: clock.bootMs(), wallMs: clock.wallMs() }, effects);
    propose(cluster.replica, proposals, turn, effects);
    for (const effect of effects) {
      if (effect.type !== 'send') continue;
      for (const part of wireCodec.encode(effect.message, 0, corosync.maxMessageBytes)) corosync.send(part);
    }
  }

  override request(command: Command, user: string | null = null): Promise<number> {
    if (command.type === 'quorum-forced') this.#watch.onForceRequest();
    this.#requests++;
    this.#watch.settle();
    return super.request(command, user).finally(() => {
      this.#requests--;
      this.#watch.settle();
    });
  }
}

/** Returns a copy that may be changed. It shares the cluster state and its records, which nobody changes. */
function copyOf(lrm: Lrm): Lrm {
  const shared = new Set<unknown>([lrm.state, ...lrm.mine.values()]);
  for (const { record } of lrm.resources.values()) shared.add(record);
  return deepCopy(lrm, shared) as Lrm;
}

/** Many times faster than `structuredClone`. */
function deepCopy(value: unknown, shared: ReadonlySet<unknown>): unknown {
  if (typeof value !== 'object' || value === null || shared.has(value)) return value;
  if (Array.isArray(value)) return value.map((each) => deepCopy(each, shared));
  if (value instanceof Set) return new Set(value);
  if (value instanceof Map) return new Map([...value].map(([key, each]) => [key, deepCopy(each, shared)]));
  const copy: Record<string, unknown> = { ...value };
  for (const key in copy) if (typeof copy[key] === 'object') copy[key] = deepCopy(copy[key], shared);
  return copy;
}

/** One process of the agent, which may be stopped by a signal, or have a stalled event loop. */
export class ProcessState {
  alive = true;
  /** By SIGSTOP, which also stops the keeper thread. */
  stopped = false;
  /** The event loop is stalled until this time. */
  stalledUntilMs = 0;
  readonly #nowMs: () => number;
  readonly #settle: () => void;
  #inbox: (() => void)[] = [];

  constructor(nowMs: () => number, settle: () => void) {
    this.#nowMs = nowMs;
    this.#settle = settle;
  }

  get isFree(): boolean {
    return this.alive && !this.stopped && this.stalledUntilMs <= this.#nowMs() && this.#inbox.length === 0;
  }

  get hasWaiting(): boolean {
    return this.#inbox.length > 0;
  }

  /** Runs a callback in the event loop: now, or when the loop resumes. */
  readonly deliver = (run: () => void): void => {
    if (!this.alive) return;
    if (!this.isFree) {
      this.#inbox.push(run);
      return;
    }
    this.#settle();
    run();
  };

  /** Runs the queued callbacks, if the event loop has resumed. */
  catchUp(): void {
    if (!this.alive || this.stopped || this.stalledUntilMs > this.#nowMs()) return;
    const inbox = this.#inbox;
    this.#inbox = [];
    for (const run of inbox) if (this.alive) run();
    this.#settle();
  }

  end(): void {
    this.alive = false;
    this.#inbox = [];
  }
}

export function agentLog(
  report: (level: 'info' | 'warn' | 'error' | 'fatal', detail: object, text: string) => void,
): AgentLog {
  return {
    info: (detail, text) => report('info', detail, text),
    warn: (detail, text) => report('warn', detail, text),
    error: (detail, text) => report('error', detail, text),
    fatal: (detail, text) => report('fatal', detail, text),
  };
}

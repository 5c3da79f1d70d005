import { AssertionError, type ErrorCode, HoldfastError } from '../core/errors.js';
import { whyTooNew } from '../core/log/compatibility.js';
import type { ManagerInput } from '../core/manager/input.js';
import { outlivesBug } from '../core/node/lease-only.js';
import { isLeaseOnly, type LocalNode, type NodeEvent, type NodeOptions, newNode } from '../core/node/local-node.js';
import { managerInput } from '../core/node/manager-turn.js';
import { stallOf } from '../core/node/progress.js';
import { whyNotSetAside } from '../core/node/set-aside.js';
import { nextTickMs, step } from '../core/node/step.js';
import type { Problem } from '../core/problem.js';
import { type BugPart, noteBug } from '../core/protocol/bugs.js';
import type { DurableRecord, ReplacedLog } from '../core/protocol/durable-record.js';
import type { Effect } from '../core/protocol/effects.js';
import type { Message } from '../core/protocol/messages.js';
import { newRequestId } from '../core/protocol/origin.js';
import type { Command } from '../core/state/cluster-state.js';
import type { ClusterConfiguration, ClusterEvent } from '../ports/cluster.js';
import type { FenceDevices } from '../ports/fence-devices.js';
import { EventCounts } from '../status/event-counts.js';
import { bareReportInput } from '../status/input.js';
import { type Losses, LossForecast } from '../status/losses.js';
import type { AgentEvent } from '../status/report.js';
import { statusReport } from '../status/status.js';
import type { Tasks } from '../status/tasks.js';
import { ArchiveReports } from './archive-reports.js';
import type { Checks } from './checks.js';
import { DoubleRuns } from './double-runs.js';
import type { AgentDrbd } from './drbd/drbd.js';
import { ShutdownPreparation, WatchdogCommands } from './effects.js';
import { EventLog } from './event-log.js';
import type { FailedStart } from './failed-starts.js';
import type { HealthWatch } from './health/watch.js';
import type { Decision } from './history.js';
import { HostMonitors } from './host-monitors.js';
import { Interruptions } from './interruptions.js';
import type { AgentLoop } from './loop.js';
import { Messenger } from './messenger.js';
import { NearMisses } from './near-misses.js';
import { Operations } from './operations.js';
import { PendingRequests } from './pending-requests.js';
import type { AgentPorts } from './ports.js';
import { RecordSaver } from './record-saver.js';
import { StartRulings } from './start-guard.js';
import { Succession } from './successor-note.js';

/**
 * The agent of one node: the loop around the core. Every event, from corosync, a disk, a driver, the watchdog, a client
 * or the clock, goes to the core by `dispatch`, and the effects that the core returns go to the ports.
 */
export class Agent {
  readonly node: LocalNode;
  readonly #ports: AgentPorts;
  readonly #requests: PendingRequests;
  readonly #saver: RecordSaver;
  readonly #archiveReports: ArchiveReports;
  #lastArchive: string | null = null;
  readonly #messenger: Messenger;
  readonly #monitors: HostMonitors;
  readonly #operations: Operations;
  #requestNumber = 0;
  #cancelTick: () => void = () => undefined;
  #tickAtMs = Number.POSITIVE_INFINITY;
  /** Null if this node has no watchdog. */
  readonly #watchdogCommands: WatchdogCommands | null;
  readonly #startRulings: StartRulings | undefined;
  readonly #events: EventLog;
  readonly #succession: Succession;
  readonly #doubleRuns: DoubleRuns;
  readonly #interruptions: Interruptions;
  readonly #nearMisses: NearMisses;
  readonly #shutdown = new ShutdownPreparation(() => this.#watchdogCommands?.done ?? Promise.resolve());
  #revision = 0;
  #connected = false;
  #waitingFor: string | null = null;
  /**
   * Set after an exception that no part could contain. The state of the core may be inconsistent, so it gets no more
   * events, and a new agent has to take over.
   */
  #failed: Error | null = null;
  #stopped = false;
  readonly #onFailure: (error: Error) => void;
  readonly checks: Checks;
  readonly drbd: AgentDrbd | undefined;
  readonly #forecast = new LossForecast();
  readonly supplies: HealthWatch;
  readonly counts: EventCounts;
  readonly #logError = (error: Error): void => this.#ports.log.error({ err: error }, error.message);

  constructor(options: NodeOptions, record: DurableRecord, ports: AgentPorts, onFailure: (error: Error) => void) {
    this.#ports = ports;
    this.counts = new EventCounts(Math.round(ports.clock.wallMs()));
    const listener = { event: (event: NodeEvent) => this.dispatch(event), failed: (error: Error) => this.#fail(error) };
    this.#requests = new PendingRequests(ports.clock);
    this.#saver = new RecordSaver(ports.store, {
      ...listener,
      nowMs: () => ports.clock.bootMs(),
      took: (ms) => this.counts.onStored(ms),
      archived: (replaced, name) => {
        this.#lastArchive = name;
        this.#report('archives', () => this.#archived(replaced, name));
      },
    });
    this.#messenger = new Messenger(ports);
    this.#succession = new Succession(ports.successorNote, options.bootId);
    const { wasIdle, hasCrashed, ...inherited } = this.#succession.take();
    this.node = newNode({ ...options, ...inherited }, record);
    this.#onFailure = onFailure;
    this.#events = new EventLog(this.node, ports, this.counts);
    this.#doubleRuns = new DoubleRuns(this.node, ports.incidents, this.counts, this.#events, wasIdle);
    this.#interruptions = new Interruptions(this.node, ports.incidents, ports.clock);
    this.#nearMisses = new NearMisses(this.node, ports, this.counts, hasCrashed);
    this.#archiveReports = new ArchiveReports(this.node, ports, (notice) => this.#events.notice(notice));
    this.#startRulings =
      ports.startGuard && new StartRulings(ports.startGuard, (sid) => this.checks.dataRefusalOf(sid));
    const loop: AgentLoop = {
      node: this.node,
      dispatch: (event) => this.dispatch(event),
      request: (command) => this.request(command),
      noteBug: (part, subject, error) => this.noteBug(part, subject, error),
      report: (subject, run) => this.#report(subject, run),
      status: () => statusReport(bareReportInput(ports.clock, this)),
    };
    this.#monitors = new HostMonitors(loop, ports);
    ({ checks: this.checks, drbd: this.drbd, supplies: this.supplies } = this.#monitors);
    this.#operations = new Operations(loop, ports, this.#monitors, this.counts, this.#events);
    this.#report('history', () => this.#events.replay());
    const { watchdog } = ports;
    this.#watchdogCommands = watchdog && new WatchdogCommands(watchdog, this.node, listener);
  }

  start(): void {
    const { cluster, pulses, pulseDisk, log } = this.#ports;
    const { aside, bootId } = this.node.options;
    const connect = (): void => {
      if (!this.#stopped) cluster.start((event) => this.#onClusterEvent(event));
    };
    for (const driver of this.#ports.drivers.values())
      driver.onChange?.((sid) => this.dispatch({ type: 'changed', sid }));
    this.#monitors.definitions.start();
    pulses.start((fromId, pulse) => this.dispatch({ type: 'pulse', fromId, pulse }));
    pulseDisk?.start((fromId, pulse) => this.dispatch({ type: 'disk-pulse', fromId, pulse }));
    pulseDisk?.follow(this.node.log.committed.options.heartbeatDisk);
    if (aside === null) connect();
    else {
      log.warn({}, 'this node left the ring because of bad links: corosync stays stopped until they recover');
      pulses.configure(aside.configuration);
      this.#configureDisk(aside.configuration);
      this.dispatch({ type: 'configuration', configuration: aside.configuration, isRemembered: true });
      // After a reboot, corosync has started with the node and disrupts the ring again. Nothing runs here yet. If it
      // runs in the same boot, an operator has started it, and stopping it could reset a healthy node.
      if (aside.bootId === bootId) connect();
      else this.#stepAside(aside.returns).finally(connect);
    }
    this.#tick();
  }

  /** The number of events so far. Everything that the agent reports stays the same until the next one, except times. */
  get revision(): number {
    return this.#revision;
  }

  get fenceDevices(): FenceDevices {
    return this.#ports.fenceDevices;
  }

  get connected(): boolean {
    return this.#connected;
  }

  /** Returns why the last save failed, or null if it succeeded. */
  get storeProblem(): Problem | null {
    return this.#saver.problem;
  }

  /** Returns the resources that could not fail over, by node. A small cluster works that out only when it is asked. */
  losses(): Losses {
    if (this.#failed === null && !this.#forecast.needsSteps(this.node)) this.#advanceForecast();
    return this.#forecast.losses;
  }

  get failed(): Error | null {
    return this.#failed;
  }

  /**
   * Returns the input that the manager would get if this node were the leader; null if corosync has not answered yet.
   */
  managerInput(): ManagerInput | null {
    const { cluster } = this.node;
    return cluster && managerInput(this.node, cluster, this.#ports.clock.bootMs());
  }

  /** Passes an event to the core, and executes the effects that it returns. */
  dispatch(event: NodeEvent): void {
    this.#revision += 1;
    if (this.#failed !== null || this.#stopped) return;
    const { clock } = this.#ports;
    try {
      const now = { bootMs: Math.floor(clock.bootMs()), wallMs: clock.wallMs() };
      const effects = step(this.node, event, now);
      this.#report('successor note', () => this.#succession.followHold(this.node));
      this.#ports.pulseDisk?.follow(this.node.log.committed.options.heartbeatDisk);
      if (this.#startRulings)
        this.#report('start guard', () => this.#startRulings?.follow(this.node, effects, now.bootMs));
      this.#report('double runs', () => this.#doubleRuns.follow(event, effects, now.bootMs));
      this.#report('incidents', () => this.#interruptions.follow(event, effects));
      this.#report('near misses', () => this.#nearMisses.follow(event, effects, now.bootMs));
      this.counts.onView(this.node.cluster?.replica.view ?? null);
      this.#carryOutAll(effects);
      const tickAtMs = now.bootMs + this.#nextTickMs(now.bootMs);
      if (event.type === 'tick' || tickAtMs < this.#tickAtMs) this.#planTick(tickAtMs, now.bootMs);
    } catch (error) {
      this.#fail(error instanceof Error ? error : new AssertionError(String(error)));
    }
  }

  /** The core relies on its effects, so after one has thrown it only renews leases. */
  #carryOutAll(effects: readonly Effect[]): void {
    let isBroken = false;
    for (const effect of effects) {
      if (this.#stopped || (isBroken && !outlivesBug(effect))) continue;
      try {
        this.#carryOut(effect);
      } catch (error) {
        // The watchdog has to be in the state that the core has recorded.
        if (effect.type.startsWith('watchdog-')) throw error;
        // In that state, each step would otherwise lose the pulses that follow a failing effect.
        isBroken ||= !isLeaseOnly(this.node);
        this.noteBug('core', '', error);
      }
    }
  }

  #nextTickMs(nowMs: number): number {
    try {
      return nextTickMs(this.node, nowMs);
    } catch (error) {
      this.noteBug('core', '', error);
      return nextTickMs(this.node, nowMs);
    }
  }

  /** Reports an exception from outside the core. The agent keeps working. */
  noteBug(part: BugPart, subject: string, error: unknown): void {
    const effects: Effect[] = [];
    noteBug({ bugs: this.node.bugs, nowMs: this.#ports.clock.bootMs(), effects }, part, subject, error);
    this.#revision += 1;
    for (const effect of effects) this.#carryOut(effect);
  }

  /** Runs work on which neither a lease nor a decision depends. */
  #report(subject: string, run: () => void): void {
    try {
      this.node.bugs.failpoint?.('reporting', subject);
      run();
    } catch (error) {
      this.noteBug('reporting', subject, error);
    }
  }

  /**
   * Submits a command to the log. Resolves with its log index when it is committed. Rejects with HF_OUTCOME_UNKNOWN if
   * the command may still be committed, and with another code if it will not be.
   * @param user who requested it; null for this agent
   */
  request(command: Command, user: string | null = null): Promise<number> {
    if (this.#failed !== null) {
      const why = `this agent has failed (${this.#failed.message})`;
      return rejection('HF_INTERNAL', `nothing was changed because ${why}: restart it`);
    }
    if (this.#stopped) {
      return rejection('HF_NO_QUORUM', 'nothing was changed because this agent is stopping: ask another node');
    }
    const { refusal } = this.#requests;
    if (refusal !== null) return rejection('HF_BUSY', refusal);
    const tooNew = this.whyTooNew(command);
    if (tooNew !== null) return rejection('HF_CONFLICT', tooNew);
    const requestId = newRequestId(this.node.options.incarnation, ++this.#requestNumber, user);
    const answer = this.#requests.add(requestId);
    this.dispatch({ type: 'request', requestId, command });
    return answer;
  }

  /** Returns why the command is too new for the cluster, or null. The leader checks again, but it may be an older agent. */
  whyTooNew(command: Command): string | null {
    const { cluster } = this.node;
    return cluster && whyTooNew(cluster.replica, cluster.peers, command);
  }

  subscribe(listener: (event: AgentEvent) => void): () => void {
    return this.#events.subscribe(listener);
  }

  /**
   * Applies the shutdown policy to this node. Resolves when nothing runs here any more and the watchdog is released.
   * Rejects if a resource could not be stopped, which leaves the watchdog armed, or if this agent does not know what
   * runs here.
   */
  prepareShutdown(kind: 'reboot' | 'poweroff'): Promise<void> {
    if (this.#failed !== null || this.#stopped) {
      return rejection('HF_BUSY', 'this agent has failed or is stopping, so it cannot prepare a shutdown: restart it');
    }
    if (this.node.cluster === null) {
      const why = 'corosync has not answered since it started';
      return rejection('HF_NO_QUORUM', `this agent does not know what runs here, because ${why}: start corosync`);
    }
    const done = this.#shutdown.wait();
    this.dispatch({ type: 'shutdown', kind });
    return done;
  }

  /** Resolves when the log is archived and an empty one is stored, with the name of the archive if there was a log. */
  async setAside(): Promise<string | null> {
    const { cluster } = this.node;
    const busy =
      "nothing was changed because this agent is starting or stopping: check 'holdfast status', and try again";
    if (cluster === null || this.#failed !== null || this.#stopped) throw new HoldfastError('HF_BUSY', busy);
    const refusal = whyNotSetAside(cluster, this.#ports.clock.bootMs());
    if (refusal !== null) throw new HoldfastError('HF_CONFLICT', `nothing was changed because ${refusal.text}`);
    this.#lastArchive = null;
    this.dispatch({ type: 'set-aside' });
    if (!this.#stopped) throw new HoldfastError('HF_BUSY', busy);
    await this.#saver.done;
    const failure = this.failed?.message ?? this.#saver.problem?.text ?? null;
    if (failure !== null) throw new HoldfastError('HF_STORE', `the log was not set aside: ${failure}`);
    return this.#lastArchive;
  }

  /** Oldest first. */
  get failedStarts(): readonly FailedStart[] {
    return this.#operations.failedStarts.items;
  }

  get tasks(): Pick<Tasks, 'list'> {
    return this.#events.tasks;
  }

  /** Returns the latest decisions in the log, newest first. */
  decisions(limit: number): readonly Decision[] {
    return this.#events.history.decisions(limit, (nodeId) => this.#events.nodeName(nodeId));
  }

  /** Returns the latest events with higher numbers, oldest first. */
  eventsAfter(number: number): readonly AgentEvent[] {
    return this.#events.history.after(number);
  }

  /** Stops the agent. Resources keep running, with the watchdog armed; it is released only if nothing runs here. */
  async stop(): Promise<void> {
    this.dispatch({ type: 'shutdown', kind: 'restart' });
    await this.#watchdogCommands?.done;
    this.#stopped = true;
    this.#succession.leave(this.node, this.#doubleRuns.isIdle);
    this.#cancelTick();
    this.#monitors.definitions.stop();
    this.#requests.leaveAllOpen('the agent has stopped');
    this.#shutdown.abandon('the agent has stopped, and can no longer prepare a shutdown: start it again');
    this.#ports.pulses.close();
    this.#ports.pulseDisk?.close();
    this.supplies.close();
    await this.#ports.cluster.close();
  }

  /** Gives the next agent time to take over the watchdog. Called last, because nothing pets the watchdog after it. */
  async handOver(): Promise<void> {
    await this.#watchdogCommands?.handOver(this.#ports.clock.bootMs());
  }

  #tick(): void {
    this.#monitors.publish('periodic');
    this.#report('watchdog', () => this.#watchdogCommands?.look());
    this.#report('checks', () => this.#connected && this.#monitors.advance());
    this.#monitors.publish('afterProxmoxChange');
    this.dispatch({ type: 'tick' });
    this.#report('archives', () => this.#stopped || this.#archiveReports.advance());
    this.#report('forecast', () => this.#forecast.needsSteps(this.node) && this.#advanceForecast());
    this.#report('events', () => this.#logWaiting());
  }

  #advanceForecast(): void {
    this.#report('forecast', () => this.#forecast.advance(this.node, this.#ports.clock.bootMs()));
  }

  #planTick(atMs: number, nowMs: number): void {
    this.#cancelTick();
    this.#tickAtMs = atMs;
    this.#cancelTick = this.#ports.clock.after(atMs - nowMs, () => this.#tick());
  }

  /** Logs why no view can start, once per reason. */
  #logWaiting(): void {
    const { cluster } = this.node;
    const waitingFor = cluster !== null && stallOf(this.node, cluster) !== null ? cluster.replica.waitingFor : null;
    if (waitingFor !== null && waitingFor !== this.#waitingFor) {
      this.#ports.log.warn({}, `the cluster cannot commit yet: ${waitingFor}`);
    }
    this.#waitingFor = waitingFor;
  }

  #fail(error: Error): void {
    if (this.#failed !== null) return;
    this.#failed = error;
    this.#monitors.definitions.stop();
    const next = 'it hands over the watchdog and restarts';
    this.#ports.log.fatal({ err: error }, `this agent has failed (${error.message}): ${next}`);
    this.#requests.leaveAllOpen('the agent has failed');
    this.#shutdown.abandon(`this agent has failed (${error.message}), and can no longer stop resources: restart it`);
    this.#onFailure(error);
  }

  #restart({ reason, record }: Effect & { type: 'restart' }): void {
    this.#stopped = true;
    if (record === null) {
      this.#ports.restart(reason, true);
      return;
    }
    this.#saver.save(record);
    this.#saver.done.then(() => this.#ports.restart(reason, false));
  }

  /** The status socket keeps answering meanwhile, and says why. */
  #leave(forMs: number): void {
    this.#stopped = true;
    this.#ports.cluster.close().catch(this.#logError);
    this.#ports.clock.after(forMs, () => this.#ports.restart('the other nodes may have been upgraded', false));
  }

  #archived({ reason }: ReplacedLog, name: string): void {
    const text = `the log of this node is being replaced (${reason}), and was archived as ${name}`;
    this.#events.notice({ kind: 'store', level: 'warn', text, detail: { archive: name } });
  }

  async #stepAside(returns: number): Promise<void> {
    const configuration = this.node.cluster?.configuration;
    if (configuration === undefined) return;
    const { bootId } = this.node.options;
    await this.#ports.corosync.stop({ configuration, returns, bootId }).catch(this.#logError);
  }

  // ---- events ----

  #onClusterEvent(event: ClusterEvent): void {
    if (event.type === 'message') {
      this.#onMessage(event.nodeId, event.pid, event.data);
      return;
    }
    if (event.type === 'configuration') {
      if (!this.#connected) this.#ports.corosync.forgetStop().catch(this.#logError);
      this.#connected = true;
      this.#ports.pulses.configure(event.configuration);
      this.#configureDisk(event.configuration);
    }
    if (event.type === 'group') for (const { nodeId, pid } of event.left) this.#messenger.forget(nodeId, pid);
    if (event.type === 'disconnected') this.#onDisconnected(event.reason);
    this.dispatch(event);
    // The first heartbeat in a view should carry the load, because the manager may place resources right after it.
    if (event.type === 'configuration') this.#monitors.publish('periodic');
    // If most agents are new to this one, it is this node that was away.
    if (event.type === 'group' && event.joined.length * 2 >= event.members.length)
      this.#monitors.publish('afterRejoin');
  }

  /** The slots of voters are read even if corosync.conf no longer lists them (core/node/heartbeat-disk/exchange.ts). */
  #configureDisk(configuration: ClusterConfiguration): void {
    const { electorate } = this.node.log;
    const voters = [...(electorate?.nodes ?? []), ...(electorate?.former?.nodes ?? [])];
    const unlisted = voters.filter(({ nodeId }) => !configuration.nodes.some((node) => node.nodeId === nodeId));
    this.#ports.pulseDisk?.configure({ ...configuration, nodes: [...configuration.nodes, ...unlisted] });
  }

  #onDisconnected(reason: string): void {
    if (this.node.cluster === null) this.#ports.log.warn({ reason }, `corosync does not answer (${reason}): retrying`);
    this.#connected = false;
    this.#messenger.forgetAll();
    this.#requests.leaveAllOpen('the connection to corosync was lost');
  }

  #onMessage(nodeId: number, pid: number, data: Uint8Array): void {
    const decoded = this.#messenger.receive(nodeId, pid, data);
    if (decoded.type === 'message') {
      const { message } = decoded;
      this.dispatch({ type: 'message', fromId: nodeId, message });
      // An operator's command is waiting for this exchange.
      if (message.type === 'heartbeat' && message.load?.inquiry) this.#monitors.publish('periodic');
      const gossip = message.type === 'heartbeat' && message.load?.incidents;
      // A node without a log cannot tell yet which cluster is its own.
      if (gossip && this.node.log.record.valid && this.node.cluster?.replica.conflicts.get(nodeId)?.kind !== 'foreign')
        this.#report('incidents', () => this.#ports.incidents?.hear(gossip));
    } else if (decoded.type === 'refused') this.dispatch({ type: 'malformed', fromId: nodeId, detail: decoded.detail });
  }

  // ---- effects ----

  #carryOut(effect: Effect): void {
    switch (effect.type) {
      case 'send':
        this.#send(effect.message);
        break;
      case 'pulse':
        this.#ports.pulses.send(effect.toId, effect.pulse);
        break;
      case 'disk-pulse':
        this.#ports.pulseDisk?.write(effect.pulse);
        break;
      case 'corosync-stop':
        this.#stepAside(effect.returns);
        return;
      case 'corosync-start':
        this.#ports.corosync.start().catch(this.#logError);
        return;
      case 'save':
        this.#saver.save(effect.record);
        break;
      case 'archive':
        this.#saver.archive(effect.replaced);
        break;
      case 'restart':
        this.#restart(effect);
        break;
      case 'leave':
        this.#leave(effect.forMs);
        break;
      case 'applied':
        this.#applied(effect);
        break;
      case 'refused':
        this.#requests.reject(effect.requestId, new HoldfastError(effect.code, effect.message));
        break;
      case 'operate':
        this.#operations.operate(effect);
        break;
      case 'power':
        this.#operations.power(effect);
        break;
      case 'power-off':
        this.#ports.powerOff?.().catch(this.#logError);
        break;
      case 'cancel':
        this.#operations.cancel(effect.operationId);
        break;
      case 'last-words':
        this.#ports
          .lastWords()
          .catch((error) =>
            this.#ports.log.warn({ err: error }, 'the cause of the imminent reset could not be stored'),
          );
        return;
      case 'notice':
        this.#report('events', () => this.#events.notice(effect.notice));
        break;
      case 'prepared':
        this.#shutdown.end(effect.clean);
        break;
      default:
        this.#watchdogCommands?.carryOut(effect);
        break;
    }
  }

  #send(message: Message): void {
    if (message.type === 'append') this.counts.onOrdered(message.epoch);
    const result = this.#messenger.send(message);
    // The protocol tolerates lost messages, but a client waits for the answer to its request.
    if (result !== 'sent' && message.type === 'request') this.#rejectUnsent(message.requestId, result);
    else if (result === 'full')
      this.#ports.log.warn(
        { type: message.type },
        `a ${message.type} message was not sent because corosync's queue is full`,
      );
  }

  #rejectUnsent(requestId: string, result: 'full' | 'disconnected'): void {
    const error =
      result === 'full'
        ? new HoldfastError('HF_BUSY', "nothing was changed because corosync's queue is full: try again later")
        : new HoldfastError('HF_NO_QUORUM', 'nothing was changed because corosync is not running: start it');
    this.#requests.reject(requestId, error);
  }

  #applied({ entry, result, touched }: Effect & { type: 'applied' }): void {
    this.#report('history', () => this.#events.logCommand(entry, result, touched));
    this.#monitors.followArrivals();
    if (entry.origin?.nodeId !== this.node.cluster?.selfId || entry.origin === null) return;
    const { requestId } = entry.origin;
    if (result.ok) this.#requests.resolve(requestId, entry.index);
    else this.#requests.reject(requestId, new HoldfastError(result.code, result.message));
  }
}

function rejection(code: ErrorCode, text: string): Promise<never> {
  return Promise.reject(new HoldfastError(code, text));
}

/** Answers the reads of the status socket from this node's agent. Changes are in changes/cluster-changes.ts. */

import { HoldfastError } from '../core/errors.js';
import type { BlockedResource } from '../core/explain/blocked.js';
import type { Explanation } from '../core/explain/explanation.js';
import type { Spread } from '../core/explain/spreading.js';
import { Round } from '../core/manager/round.js';
import { compareText, typeOf } from '../core/names.js';
import { stallOf } from '../core/node/progress.js';
import { compileRules } from '../core/placement/compiled-rules.js';
import type { CompiledRules } from '../core/placement/rules.js';
import type { ForwardedRequest } from '../core/protocol/messages.js';
import { channelNames } from '../core/secrets.js';
import { optionsInEffect } from '../core/state/apply/policies.js';
import type { ClusterState, Group, Rule, ServiceRecord } from '../core/state/cluster-state.js';
import { configuredState } from '../core/state/cluster-state.js';
import { asConfigured } from '../core/state/pending-change.js';
import { type ClusterOptions, settingsOf } from '../core/state/settings.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Incident } from '../incidents/story.js';
import type { ChannelReport } from '../ports/notifier.js';
import type { AgentDescription, ResourceDriver } from '../ports/resource-driver.js';
import { type ShutdownStatus, shutdownStatus } from '../status/cluster-shutdown.js';
import { withFailoverTimes } from '../status/failover-tasks.js';
import { diskReport } from '../status/heartbeat-disk/report.js';
import type { AgentEvent, DiskReport, LossReport, StatusReport } from '../status/report.js';
import { withRestarts } from '../status/restart-tasks.js';
import { rollingRebootStatus } from '../status/rolling-reboot/describe.js';
import type { RollingRebootStatus } from '../status/rolling-reboot/report.js';
import type { Task } from '../status/tasks.js';
import { ClusterChanges } from './changes/cluster-changes.js';
import { type ForcedQuorumPlan, forcedQuorumPlan } from './changes/forced-quorum.js';
import { type HostAccess, noHosts, type PlannedChange, ruleInput } from './changes/planned-change.js';
import { shownGroup, shownRule } from './changes/policies.js';
import { Configuration } from './configuration/configuration.js';
import type {
  AgentControl,
  History,
  NodeReports,
  ProxmoxControl,
  ResourceConfig,
  RuleReport,
  StoredDefinition,
} from './control.js';
import { type ControlledAgent, clusterOf, managedResource, managerInputOf, nodeNamesOf } from './controlled-agent.js';
import { type DecisionAnswer, type DecisionFilter, findDecisions } from './decision-search.js';
import { type CheckedDevice, checkFenceDevices } from './fence-check.js';
import type { GuestList } from './guests.js';
import { groupNamed, ruleNamed } from './known-names.js';
import { NodeRecords } from './node-records.js';
import type { CheckReport, CheckRequest } from './resource-check.js';
import { createWork, type Work, type WorkPorts } from './work.js';
import { inPlace, type Workers } from './workers.js';

/** What the daemon provides besides the agent. */
export interface Reports extends NodeReports {
  readonly testNotifications: () => Promise<readonly ChannelReport[]>;
  /** Absent if they are not recorded. */
  readonly incidents?: Pick<IncidentBook, 'all' | 'tell' | 'changes' | 'acknowledge'>;
}

export class LocalControl implements AgentControl {
  readonly reports: Reports;
  readonly changes: ClusterChanges;
  readonly configuration: Configuration;
  readonly nodeRecords: NodeRecords;
  /** Does the work of a request at once, on this thread. That is for the simulator, whose time stands still meanwhile. */
  readonly work: Work;
  readonly #workers: Workers;
  readonly #agent: ControlledAgent;
  readonly #drivers: ReadonlyMap<string, ResourceDriver>;
  readonly #proxmox: ProxmoxControl | null;
  #test: Promise<readonly ChannelReport[]> | null = null;

  /** @param workersFor by default, the work is done in place */
  constructor(
    agent: ControlledAgent,
    drivers: ReadonlyMap<string, ResourceDriver>,
    reports: Reports,
    proxmox: ProxmoxControl | null = null,
    hosts: HostAccess = noHosts,
    workersFor?: (ports: WorkPorts) => Workers,
  ) {
    this.#agent = agent;
    this.#drivers = drivers;
    this.reports = reports;
    this.#proxmox = proxmox;
    const veto = proxmox === null ? undefined : (change: PlannedChange) => proxmox.refusal(change, this.#state);
    const ports = { agent, drivers, hosts, veto, status: () => reports.status() };
    this.work = createWork(ports);
    this.#workers = workersFor?.(ports) ?? inPlace(this.work);
    this.changes = new ClusterChanges(agent, drivers, { veto, hosts, workers: this.#workers });
    this.configuration = new Configuration(agent, this.#workers);
    this.nodeRecords = new NodeRecords(agent, hosts, {
      resets: () => reports.resets(),
      history: () => this.history(0),
      'failed-starts': () => agent.failedStarts,
      warnings: () => {
        const { warnings, mutedWarnings } = reports.summary();
        return [...reports.health().warnings, ...warnings.filter(({ level }) => level === 'note'), ...mutedWarnings];
      },
    });
  }

  /** Carries out what another node has forwarded. */
  async serve(request: ForwardedRequest): Promise<unknown> {
    return request.kind === 'record' ? this.nodeRecords.serve(request.record) : this.changes.serve(request);
  }

  get revision(): number {
    return this.#agent.revision;
  }

  get isCurrent(): boolean {
    const { node } = this.#agent;
    return node.cluster !== null && stallOf(node, node.cluster) === null;
  }

  proxmox(): ProxmoxControl {
    if (this.#proxmox !== null) return this.#proxmox;
    const cause = 'this is not a Proxmox VE host, or Holdfast was already running resources of its own on it';
    throw new HoldfastError('HF_CONFLICT', `${cause}: see holdfast-proxmox(7)`);
  }

  disks(): DiskReport {
    return diskReport(this.#agent.node.cluster);
  }

  forcedQuorumPlan(): ForcedQuorumPlan {
    return forcedQuorumPlan(this.#agent.node, clusterOf(this.#agent), managerInputOf(this.#agent).nowMs);
  }

  setAside(): Promise<string | null> {
    return this.#agent.setAside();
  }

  rollingReboot(): RollingRebootStatus | null {
    return rollingRebootStatus(new Round(managerInputOf(this.#agent)));
  }

  clusterShutdown(): ShutdownStatus {
    return shutdownStatus(this.#agent.node, clusterOf(this.#agent), managerInputOf(this.#agent).nowMs);
  }

  resources(): readonly ResourceConfig[] {
    return Object.values(this.#state.services)
      .sort((a, b) => (a.sid < b.sid ? -1 : 1))
      .map(configOf);
  }

  resource(sid: string): ResourceConfig {
    return configOf(managedResource(this.#agent, sid));
  }

  definition(name: string): StoredDefinition {
    const service = managedResource(this.#agent, name);
    const { sid, nodeId } = service;
    const definition = this.#drivers.get(typeOf(sid))?.vms?.definitions.show(service);
    if (definition === undefined) {
      const text = `the cluster keeps no definition of ${sid}, because only VMs have one: run 'holdfast config ${sid}' for its settings`;
      throw new HoldfastError('HF_ARGUMENT', text);
    }
    return { sid, owner: this.#state.nodes[nodeId ?? 0]?.name ?? null, definition };
  }

  groups(): readonly Group[] {
    return Object.values(this.#state.groups)
      .sort((a, b) => (a.name < b.name ? -1 : 1))
      .map(shownGroup);
  }

  group(name: string): Group {
    return shownGroup(groupNamed(this.#state, name));
  }

  rules(): readonly RuleReport[] {
    const compiled = this.#compiledRules();
    return Object.values(this.#state.rules)
      .sort((a, b) => (a.id < b.id ? -1 : 1))
      .map((rule) => reportOn(rule, compiled));
  }

  rule(id: string): RuleReport {
    return reportOn(ruleNamed(this.#state, id), this.#compiledRules());
  }

  options(): ClusterOptions {
    return optionsInEffect(this.#state);
  }

  channelNames(): readonly string[] {
    return channelNames(this.#state.channels);
  }

  explain(sid: string, signal?: AbortSignal): Promise<Explanation> {
    return this.#workers.run('read', signal, async (work) => work.explain(sid));
  }

  loss(node: string, signal?: AbortSignal): Promise<LossReport> {
    return this.#workers.run('read', signal, async (work) => work.loss(node));
  }

  spread(interrupts: boolean, signal?: AbortSignal): Promise<Spread> {
    return this.#workers.run('preview', signal, async (work) => work.spread(interrupts));
  }

  async check(request: CheckRequest, user?: string, signal?: AbortSignal): Promise<CheckReport> {
    // A fix changes this host, so it is finished even if its client goes.
    const [lane, until] = request.fix ? (['change', undefined] as const) : (['preview', signal] as const);
    const { report, fixed } = await this.#workers.run(lane, until, async (work) => work.check(request));
    const { sid } = report;
    const stored = this.#state.services[sid]?.definition;
    if (fixed === null || stored === fixed.after) return report;
    if (stored !== fixed.before)
      throw new HoldfastError(
        'HF_CONFLICT',
        `the fixed definition of ${sid} was not stored, because the cluster's copy was changed meanwhile: run 'holdfast check ${sid} --fix' again`,
      );
    await this.#agent.request(
      { type: 'resource-set', sid, changes: { definition: fixed.after }, unset: [] },
      user ?? null,
    );
    return report;
  }

  async fenceDrbdPeer(name: string): Promise<string> {
    const { drbd } = this.#agent;
    if (drbd === undefined) throw new HoldfastError('HF_NOT_FOUND', 'this agent does not manage DRBD: use holdfastd');
    return drbd.recorder.fencePeer(name);
  }

  checkFenceDevices(node: string | null, isLocal = false): Promise<readonly CheckedDevice[]> {
    return checkFenceDevices(this.#agent, node, isLocal);
  }

  guests(): Promise<GuestList> {
    return this.changes.guests.everywhere();
  }

  async agents(): Promise<readonly string[]> {
    const found = await Promise.all([...this.#drivers.values()].map((driver) => driver.agents?.list() ?? []));
    return found.flat().sort(compareText);
  }

  async describeAgent(agent: string): Promise<AgentDescription> {
    const driver = this.#drivers.get(typeOf(agent));
    if (driver?.agents !== undefined) return driver.agents.describe(agent);
    throw new HoldfastError('HF_NOT_FOUND', `this node has no resource agent ${agent}: GET /v1/agents lists them`);
  }

  decisions(filter: DecisionFilter): DecisionAnswer {
    const latest = this.#agent.decisions(Number.POSITIVE_INFINITY);
    return findDecisions(latest, this.reports.incidents?.changes() ?? [], filter, Date.now());
  }

  history(afterNumber: number): History {
    return { agent: this.#agent.node.options.incarnation, events: this.#agent.eventsAfter(afterNumber) };
  }

  /** @param status the present one, if the caller has it already */
  tasks(status?: StatusReport): readonly Task[] {
    const tasks = this.#agent.tasks.list(this.#state, () => (status ?? this.reports.status()).services);
    const records = this.reports.incidents?.all() ?? [];
    return withRestarts(withFailoverTimes(tasks, records), records);
  }

  incidents(sinceMs: number): readonly Incident[] {
    return this.reports.incidents?.tell(sinceMs) ?? [];
  }

  acknowledgeIncidents(ids: readonly string[] | null, user: string): number {
    const { cluster, log } = this.#agent.node;
    const node = log.committed.nodes[cluster?.selfId ?? 0]?.name ?? 'this node';
    return this.reports.incidents?.acknowledge(ids, { user, node }) ?? 0;
  }

  testNotifications(): Promise<readonly ChannelReport[]> {
    this.#test ??= this.reports.testNotifications().finally(() => {
      this.#test = null;
    });
    return this.#test;
  }

  subscribe(listener: (event: AgentEvent) => void): () => void {
    return this.#agent.subscribe(listener);
  }

  previewShutdown(kind: 'reboot' | 'poweroff', signal?: AbortSignal): Promise<readonly BlockedResource[]> {
    return this.#workers.run('preview', signal, async (work) => work.previewShutdown(kind));
  }

  prepareShutdown(kind: 'reboot' | 'poweroff'): Promise<void> {
    return this.#agent.prepareShutdown(kind);
  }

  /** The manager caches them, and recompiles them only after a change. Without corosync there is no manager. */
  #compiledRules(): CompiledRules {
    return this.#agent.managerInput()?.rules ?? compileRules(ruleInput(this.#state, nodeNamesOf(this.#agent)));
  }

  get #state(): ClusterState {
    return this.#agent.node.log.committed;
  }
}

function reportOn(rule: Rule, { dropped, warnings }: CompiledRules): RuleReport {
  return {
    rule: shownRule(rule),
    dropped: dropped.find((note) => note.ruleId === rule.id)?.reason ?? null,
    warnings: warnings.filter((note) => note.ruleId === rule.id).map((note) => note.reason),
  };
}

function configOf(service: ServiceRecord): ResourceConfig {
  const { sid, agent, parameters } = asConfigured(service);
  return { sid, agent, parameters, state: configuredState(service), ...settingsOf(service) };
}

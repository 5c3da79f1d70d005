/**
 * Decides which node sends the notifications about a failure, and when.
 *
 * Every node tracks all alerts, and one of them sends the messages: the node that was the leader when the alert began.
 * If its agent is gone, the current leader takes over and resends the last minute's messages, which may have been lost
 * with it. They keep their id, so that receivers can deduplicate them.
 */

import { hostname } from 'node:os';
import type { Agent } from '../agent/agent.js';
import type { AgentLog } from '../agent/event-log.js';
import { type AdoptedView, leads } from '../core/log/replica.js';
import type { Channels } from '../core/state/cluster-state.js';
import { nodeName } from '../core/state/electorate.js';
import type { IncidentBook } from '../incidents/book.js';
import type { IncidentRecord } from '../incidents/record.js';
import type { Clock } from '../ports/clock.js';
import { type KeptList, listInMemory } from '../ports/kept-list.js';
import type { ChannelReport, Notification, Notifier } from '../ports/notifier.js';
import type { ReportInput } from '../status/input.js';
import type { AgentEvent } from '../status/report.js';
import { statusReport } from '../status/status.js';
import { type Account, type Alert, alertFor, isQuiet, type Knowledge } from './alerts.js';
import { archiveAlert } from './archives.js';
import { shutdownAlert } from './cluster-shutdown.js';
import { DoubleRunMessages } from './double-runs.js';
import { duplicateAlert } from './duplicates.js';
import { interruptionAlert } from './interruptions.js';
import { type OpenAlert, OpenAlerts } from './open-alerts.js';
import { WarningAlerts } from './warnings.js';

export interface NotificationOptions {
  readonly agent: Pick<Agent, 'node' | 'subscribe'>;
  readonly notifier: Notifier;
  /** Records what is not in the log. */
  readonly incidents?: Pick<IncidentBook, 'noteFault' | 'endFaultsOf' | 'all' | 'put'>;
  /** If absent, the next agent does not end the alerts of this one. */
  readonly openAlerts?: KeptList<OpenAlert>;
  readonly input: () => ReportInput;
  readonly clock: Clock;
  readonly log: Pick<AgentLog, 'error'>;
}

interface Followed {
  readonly id: string;
  readonly alert: Alert;
  readonly sinceMs: number;
  /** The incarnation of the agent that sends its notifications. */
  sender: string;
  isNotified: boolean;
}

interface Outgoing {
  readonly notification: Notification;
  readonly isIncident: boolean;
  /** Wall clock at the start of the fault. The notification is delayed, in case the fault clears by itself. */
  readonly beganMs: number;
  readonly atMs: number;
  sender: string;
  isSent: boolean;
}

const pollIntervalMs = 1_000;
/** A new agent has found the faults that persist within this time. */
const recurMs = 60_000;
/** Looking for the cause of an inherited alert may be expensive. */
const inheritedGapMs = 20_000;
const repeatedMs = 60_000;
/** An entry is committed in the view in which it was ordered, or in one soon after. */
const viewsKept = 8;
const maxResources = 100;

export class Notifications {
  readonly #options: NotificationOptions;
  readonly #known: Knowledge;
  readonly #warnings: WarningAlerts;
  #lastIdMs = 0;
  readonly #doubleRuns: DoubleRunMessages | undefined;
  readonly #open: OpenAlerts;
  /** Since when this agent has been a part of the cluster; null while it is not. */
  #inViewSinceMs: number | null = null;
  #inheritedDueMs = 0;
  #followed: Followed[] = [];
  #outgoing: Outgoing[] = [];
  #view: AdoptedView | null = null;
  #knowsItself = false;
  /** The incarnation of the leader of each view that this agent was in, by epoch. */
  readonly #leaders = new Map<number, string>();

  constructor(options: NotificationOptions) {
    this.#options = options;
    this.#known = { node: options.agent.node, status: () => statusReport(options.input()) };
    this.#warnings = new WarningAlerts(this.#known, options.input, (error) => this.#logBug(error));
    this.#open = new OpenAlerts(options.openAlerts ?? listInMemory());
    this.#doubleRuns = options.incidents && new DoubleRunMessages(options.incidents);
  }

  /** @param every repeats a call; by default with a timer of its own */
  start(
    every = (intervalMs: number, poll: () => void): unknown => repeat(this.#options.clock, intervalMs, poll),
  ): void {
    this.#options.agent.subscribe((event) => this.#note(event));
    every(pollIntervalMs, () => this.#poll());
    this.#poll();
  }

  /** Sends a test message through every channel, or through these, and resolves with the results. */
  test(only?: Channels): Promise<readonly ChannelReport[]> {
    const name = this.#name;
    const title = `This is a test message from ${name}`;
    const more = 'You get messages like this when a node or a resource fails, and when it recovers.';
    const id = `${name}-${this.#options.clock.wallMs()}`;
    return this.#options.notifier.test(
      this.#notification({ id, event: 'test', node: name }, 'info', { title, more }),
      only,
    );
  }

  /** Sends what has become due. Runs once a second. */
  #poll(): void {
    try {
      this.#sendDoubleRuns();
      this.#followView();
      this.#endEarlierFaults();
      this.#followWarnings();
      this.#endInherited();
      const { node } = this.#known;
      this.#followed = this.#followed.filter((each) => isQuiet(node, each.alert) || this.#keepsRunning(each));
      this.#send();
    } catch (error) {
      // A bug here must not crash the agent, or flood its log every second.
      this.#followed = [];
      this.#warnings.reset();
      this.#logBug(error);
    }
  }

  #note({ detail }: AgentEvent): void {
    this.#followView();
    if (detail.archive !== undefined && detail.incident !== undefined) {
      // It is sent even while the cluster is disarmed: the lost change may be the one that armed it.
      const alert = archiveAlert(this.#name, detail);
      const sinceMs = this.#options.clock.bootMs();
      this.#keepsRunning({ id: String(detail.incident), alert, sinceMs, sender: this.#self, isNotified: false });
      return;
    }
    // Entries from views without this node were reported by the members of those views. Other events have no epoch.
    const sender = this.#leaders.get(Number(detail.epoch));
    if (sender === undefined && (detail.duplicate ?? detail.interruption) === undefined) return;
    const isKnown = ({ isNotified, alert }: Followed): boolean =>
      (isNotified ? alert.repeats?.(detail) : alert.covers?.(detail)) === true;
    if (this.#followed.some(isKnown)) return;
    if (sender === undefined) {
      const own = duplicateAlert(this.#name, detail) ?? interruptionAlert(this.#known.node, this.#name, detail);
      if (own !== null) this.#follow(`${this.#name}-${this.#options.clock.wallMs()}-${detail.sid}`, own, this.#self);
      return;
    }
    if (detail.command === 'cluster-shutdown') this.#announce(detail, sender);
    const alert = alertFor(this.#known, detail);
    if (alert !== null) this.#follow(`${this.#cluster}-${detail.index}`, alert, sender);
  }

  /** They are sent even while the cluster is disarmed or shut down, because no planned work causes one. */
  #sendDoubleRuns(): void {
    const { notifier, clock } = this.#options;
    const { cluster } = this.#known.node;
    if (cluster === null) return;
    for (const { record, status, account } of this.#doubleRuns?.take(leads(cluster.replica), clock.bootMs()) ?? []) {
      const about = { id: `${this.#cluster}-${record.id}`, event: 'resource-duplicate', node: record.node } as const;
      notifier.send(this.#notification(about, status, account));
    }
  }

  /** It is sent at once, because this node may be about to power off. */
  #announce(detail: AgentEvent['detail'], sender: string): void {
    const { node } = this.#known;
    const alert = shutdownAlert(node, detail, node.log.committed.nodes[Number(detail.by)]?.name ?? 'a node');
    const id = `${this.#cluster}-${detail.index}`;
    const followed = { id, alert, sinceMs: this.#options.clock.bootMs(), sender, isNotified: false };
    if (this.#keepsRunning(followed)) this.#followed.push(followed);
    this.#send();
  }

  /** Corosync must first supply the name of this node. */
  #endEarlierFaults(): void {
    if (this.#knowsItself || this.#known.node.cluster === null) return;
    this.#knowsItself = true;
    this.#options.incidents?.endFaultsOf(this.#name);
  }

  /** An alert whose cause persists is raised again under a new id. Both end together. */
  #endInherited(): void {
    const { clock, notifier, incidents } = this.#options;
    this.#inViewSinceMs =
      this.#known.node.cluster?.replica.view == null ? null : (this.#inViewSinceMs ?? clock.bootMs());
    if (this.#inViewSinceMs === null || clock.bootMs() - this.#inViewSinceMs < recurMs) return;
    if (clock.bootMs() < this.#inheritedDueMs) return;
    this.#inheritedDueMs = clock.bootMs() + inheritedGapMs;
    const lasts = ({ event, node, resources, codes }: OpenAlert): boolean => {
      if (codes !== undefined) return this.#warnings.isOpen(event);
      const open = (incidents?.all() ?? []).filter(({ endedMs, kind }) => endedMs === null && kind !== 'trouble');
      const isAbout = ({ node: lost, sid = '', services = {} }: IncidentRecord): boolean =>
        (node !== null && lost === node) || resources.some((each) => each === sid || each in services);
      return open.some((record) => record.kind === 'outage' || isAbout(record));
    };
    for (const { title, resources, codes, ...about } of this.#open.takeEnded(lasts)) {
      const more = `It was raised before the agent on ${this.#name} was restarted.`;
      const account = { title: `This alert has ended: ${title}`, more, resources, ...(codes && { codes }) };
      const notification = this.#notification(about, 'solved', account);
      notifier.send(notification);
      this.#open.note(notification, true);
    }
  }

  #followWarnings(): void {
    const name = this.#name;
    for (const alert of this.#warnings.look(name)) {
      // Two alerts may begin within a millisecond.
      this.#lastIdMs = Math.max(this.#options.clock.wallMs(), this.#lastIdMs + 1);
      this.#follow(`${name}-${this.#lastIdMs}`, alert, this.#self);
    }
  }

  #logBug(error: unknown): void {
    this.#options.log.error({ err: error }, `an alert could not be sent: ${(error as Error).message}`);
  }

  #follow(id: string, alert: Alert, sender: string): void {
    this.#followed.push({ id, alert, sinceMs: this.#options.clock.bootMs(), sender, isNotified: false });
  }

  /** If the agent that sends an alert has left the cluster, the leader of the new view takes over. */
  #followView(): void {
    const view = this.#known.node.cluster?.replica.view ?? null;
    if (view === null || view === this.#view) return;
    this.#view = view;
    const leader = view.members.find(({ nodeId }) => nodeId === view.leaderId)?.incarnation;
    if (leader === undefined) return;
    this.#leaders.set(view.epoch, leader);
    for (const epoch of [...this.#leaders.keys()].slice(0, -viewsKept)) this.#leaders.delete(epoch);
    for (const item of [...this.#followed, ...this.#outgoing]) {
      if (!view.members.some(({ incarnation }) => incarnation === item.sender)) item.sender = leader;
    }
  }

  /** Sends the start or the end of an alert. Returns false when nothing more remains to be sent. */
  #keepsRunning(followed: Followed): boolean {
    const { alert, sinceMs } = followed;
    // Without a view, this node cannot follow the alert's progress.
    if (!alert.isLocal && this.#known.node.cluster?.replica.view == null) return true;
    if (alert.isOver()) {
      if (followed.isNotified) this.#enqueue(followed, 'solved', alert.end());
      return false;
    }
    const account = followed.isNotified ? null : alert.begin(this.#options.clock.bootMs() - sinceMs);
    if (account === null) return true;
    followed.isNotified = true;
    const { isProblem = true } = account;
    this.#enqueue(followed, isProblem ? 'problem' : 'info', account);
    return isProblem;
  }

  #enqueue({ id, alert, sinceMs, sender }: Followed, status: Notification['status'], account: Account): void {
    const { event, node, isIncident = false } = alert;
    const { clock } = this.#options;
    const beganMs = clock.wallMs() - Math.max(clock.bootMs() - sinceMs, account.ageMs ?? 0);
    const notification = this.#notification({ id, event, node }, status, account);
    this.#open.note(notification, false);
    this.#outgoing.push({ notification, isIncident, beganMs, atMs: clock.bootMs(), sender, isSent: false });
  }

  #notification(
    about: Pick<Notification, 'id' | 'event' | 'node'>,
    status: Notification['status'],
    { title, more, codes, resources = [] }: Account,
  ): Notification {
    return {
      ...about,
      ...(codes && { codes }),
      status,
      cluster: this.#cluster,
      resources: resources.slice(0, maxResources),
      title,
      text: more === '' ? `${title}.` : `${title}.\n${more}`,
      time: new Date(this.#options.clock.wallMs()).toISOString(),
      sender: this.#name,
    };
  }

  #send(): void {
    const { notifier, incidents, clock } = this.#options;
    for (const outgoing of this.#outgoing) {
      if (outgoing.isSent || outgoing.sender !== this.#self) continue;
      outgoing.isSent = true;
      notifier.send(outgoing.notification);
      this.#open.note(outgoing.notification, true);
      if (outgoing.isIncident && this.#isIncident(outgoing.notification))
        incidents?.noteFault(outgoing.notification, outgoing.beganMs);
    }
    this.#outgoing = this.#outgoing.filter(({ atMs }) => clock.bootMs() - atMs < repeatedMs);
  }

  /** Debian starts corosync with a sample cluster of one node, and watchdogs are validated before resources are added. */
  #isIncident({ event, status }: Notification): boolean {
    const { cluster, log } = this.#known.node;
    const isBeingSetUp = event === 'node-unprotected' || cluster?.configuration.nodes.length === 1;
    return status !== 'problem' || !isBeingSetUp || Object.keys(log.committed.services).length > 0;
  }

  get #self(): string {
    return this.#known.node.options.incarnation;
  }

  get #cluster(): string | null {
    return this.#known.node.cluster?.configuration.clusterName ?? null;
  }

  /** Corosync knows the name of this node, but may not be running. */
  get #name(): string {
    const { cluster } = this.#known.node;
    return cluster === null ? hostname() : nodeName(cluster.electorate, cluster.selfId);
  }
}

function repeat(clock: Clock, intervalMs: number, run: () => void): void {
  clock.after(intervalMs, () => {
    repeat(clock, intervalMs, run);
    run();
  });
}

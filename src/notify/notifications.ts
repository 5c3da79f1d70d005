/**
 * Decides who tells people about a failure, and when.
 *
 * Every node follows all alerts, and one of them sends the messages: the node that led when the alert began. If
 * its agent is gone, the present leader goes on in its place, and repeats what was told in the last minute, because the
 * messages may have died with it. They have the same id, so that receivers can drop those that they know.
 */

import { hostname } from 'node:os';
import type { Agent, AgentLog } from '../agent/agent.js';
import type { AdoptedView } from '../core/log/replica.js';
import { nodeName } from '../core/state/electorate.js';
import type { IncidentBook } from '../incidents/book.js';
import type { Clock } from '../ports/clock.js';
import type { ChannelReport, Notification, NotificationEvent, Notifier } from '../ports/notifier.js';
import type { AgentEvent } from '../status/report.js';
import { type Account, type Alert, alertFor, type Knowledge, localAlerts } from './alerts.js';
import { duplicateAlert } from './duplicates.js';
import { Decisions } from './stall-detector.js';

export interface NotificationOptions extends Pick<Knowledge, 'status'> {
  readonly agent: Pick<Agent, 'node' | 'subscribe'>;
  readonly notifier: Notifier;
  /** Keeps what is not in the log. */
  readonly incidents?: Pick<IncidentBook, 'noteFault' | 'endFaultsOf'>;
  readonly clock: Clock;
  readonly log: Pick<AgentLog, 'error'>;
}

interface Followed {
  readonly id: string;
  readonly alert: Alert;
  readonly sinceMs: number;
  /** The incarnation of the agent that tells about it. */
  teller: string;
  isTold: boolean;
}

interface Told {
  readonly notification: Notification;
  /** Wall clock at the beginning of the trouble. People are told later, in case it ends by itself. */
  readonly beganMs: number;
  readonly atMs: number;
  teller: string;
  isSent: boolean;
}

const pollIntervalMs = 1_000;
const repeatedMs = 60_000;
/** An entry is committed in the view in which it was ordered, or in one soon after. */
const viewsKept = 8;
const maxResources = 100;
/** The log does not tell about these. */
const unlogged: readonly NotificationEvent[] = [
  'node-unprotected',
  'no-decisions',
  'mtu-mismatch',
  'store-failed',
  'pulse-disk-failed',
  'fence-device-failed',
  'supply-lost',
  'resource-duplicate',
  'resource-unknown',
];

export class News {
  readonly #options: NotificationOptions;
  readonly #decisions = new Decisions();
  readonly #known: Knowledge;
  #followed: Followed[] = [];
  #told: Told[] = [];
  #view: AdoptedView | null = null;
  #knowsItself = false;
  /** The incarnation of the leader of each view that this agent was in, by epoch. */
  readonly #leaders = new Map<number, string>();

  constructor(options: NotificationOptions) {
    this.#options = options;
    this.#known = { node: options.agent.node, status: options.status, decisions: this.#decisions };
  }

  start(): void {
    this.#options.agent.subscribe((event) => this.#note(event));
    this.#look();
  }

  /** Sends a test message through every channel, and resolves with how that went. */
  test(): Promise<readonly ChannelReport[]> {
    const name = this.#name;
    const title = `This is a test message from ${name}`;
    const more = 'You get such messages when a node or a resource fails, and when it works again.';
    const id = `${name}-${this.#options.clock.wallMs()}`;
    return this.#options.notifier.test(this.#notification({ id, event: 'test', node: name }, 'info', { title, more }));
  }

  /** Tells what has become due, once a second. */
  #look(): void {
    this.#options.clock.after(pollIntervalMs, () => this.#look());
    try {
      this.#followView();
      this.#decisions.look(this.#known.node);
      this.#endEarlierFaults();
      this.#checkThisNode();
      // Nobody is called because of work that has been announced with `disarm`.
      if (this.#known.node.log.committed.disarm === null) {
        this.#followed = this.#followed.filter((followed) => this.#keepsRunning(followed));
      }
      this.#send();
    } catch (error) {
      // A defect here must not end the agent, nor fill its log every second.
      this.#followed = [];
      this.#options.log.error({ err: error }, `people are not told about an alert: ${(error as Error).message}`);
    }
  }

  #note({ detail }: AgentEvent): void {
    this.#followView();
    // Entries from views without this node were told by those who were there. Other events have no epoch.
    const teller = this.#leaders.get(Number(detail.epoch));
    if (teller === undefined && detail.duplicate === undefined) return;
    const isKnown = ({ isTold, alert }: Followed): boolean =>
      (isTold ? alert.repeats?.(detail) : alert.covers?.(detail)) === true;
    if (this.#followed.some(isKnown)) return;
    if (teller === undefined) {
      const own = duplicateAlert(this.#name, detail);
      if (own !== null) this.#follow(`${this.#name}-${this.#options.clock.wallMs()}-${detail.sid}`, own, this.#self);
      return;
    }
    const alert = alertFor(this.#known, detail);
    if (alert !== null) this.#follow(`${this.#cluster}-${detail.index}`, alert, teller);
  }

  /** Corosync has to tell the name of this node first. */
  #endEarlierFaults(): void {
    if (this.#knowsItself || this.#known.node.cluster === null) return;
    this.#knowsItself = true;
    this.#options.incidents?.endFaultsOf(this.#name);
  }

  #checkThisNode(): void {
    const name = this.#name;
    for (const alert of localAlerts(this.#known, name)) {
      const isKnown = this.#followed.some((other) => other.alert.event === alert.event);
      if (isKnown || alert.isOver() || this.#known.node.shutdown !== null) continue;
      this.#follow(`${name}-${this.#options.clock.wallMs()}`, alert, this.#self);
    }
  }

  #follow(id: string, alert: Alert, teller: string): void {
    this.#followed.push({ id, alert, sinceMs: this.#options.clock.bootMs(), teller, isTold: false });
  }

  /** If the agent that tells about something has left the cluster, the leader of the new view takes its place. */
  #followView(): void {
    const view = this.#known.node.cluster?.replica.view ?? null;
    if (view === null || view === this.#view) return;
    this.#view = view;
    const leader = view.members.find(({ nodeId }) => nodeId === view.leaderId)?.incarnation;
    if (leader === undefined) return;
    this.#leaders.set(view.epoch, leader);
    for (const epoch of [...this.#leaders.keys()].slice(0, -viewsKept)) this.#leaders.delete(epoch);
    for (const item of [...this.#followed, ...this.#told]) {
      if (!view.members.some(({ incarnation }) => incarnation === item.teller)) item.teller = leader;
    }
  }

  /** Tells how an alert has begun or ended. Returns false when nothing more is to be told about it. */
  #keepsRunning(followed: Followed): boolean {
    const { alert, sinceMs } = followed;
    // Without a view, this node does not know how it goes on.
    if (!alert.isLocal && this.#known.node.cluster?.replica.view == null) return true;
    if (alert.isOver()) {
      if (followed.isTold) this.#tell(followed, 'solved', alert.end());
      return false;
    }
    const account = followed.isTold ? null : alert.begin(this.#options.clock.bootMs() - sinceMs);
    if (account === null) return true;
    followed.isTold = true;
    const { isProblem = true } = account;
    this.#tell(followed, isProblem ? 'problem' : 'info', account);
    return isProblem;
  }

  #tell({ id, alert, sinceMs, teller }: Followed, status: Notification['status'], account: Account): void {
    const { event, node } = alert;
    const { clock } = this.#options;
    const beganMs = clock.wallMs() - Math.max(clock.bootMs() - sinceMs, account.ageMs ?? 0);
    const notification = this.#notification({ id, event, node }, status, account);
    this.#told.push({ notification, beganMs, atMs: clock.bootMs(), teller, isSent: false });
  }

  #notification(
    about: Pick<Notification, 'id' | 'event' | 'node'>,
    status: Notification['status'],
    { title, more, resources = [] }: Account,
  ): Notification {
    return {
      ...about,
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
    for (const told of this.#told) {
      if (told.isSent || told.teller !== this.#self) continue;
      told.isSent = true;
      notifier.send(told.notification);
      if (unlogged.includes(told.notification.event)) incidents?.noteFault(told.notification, told.beganMs);
    }
    this.#told = this.#told.filter(({ atMs }) => clock.bootMs() - atMs < repeatedMs);
  }

  get #self(): string {
    return this.#known.node.options.incarnation;
  }

  get #cluster(): string | null {
    return this.#known.node.cluster?.configuration.clusterName ?? null;
  }

  /** Corosync knows the name of this node, but it may not run. */
  get #name(): string {
    const { cluster } = this.#known.node;
    return cluster === null ? hostname() : nodeName(cluster.electorate, cluster.selfId);
  }
}

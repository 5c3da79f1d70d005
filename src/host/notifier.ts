/**
 * Sends notifications to the configured command and webhook. Each has its own queue, so a broken one does not block the
 * other.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { type Problem, problem } from '../core/problem.js';
import { commandName, webhookName } from '../core/secrets.js';
import { type Channels, noChannels } from '../core/state/cluster-state.js';
import type { ChannelReport, Notification, Notifier } from '../ports/notifier.js';
import { Attempts, httpStatus } from './os/attempts.js';
import type { CommandRunner } from './os/process.js';

export const notifierLimits = {
  /** A mail program may wait for its server. */
  commandMs: 30_000,
  webhookMs: 10_000,
  /** The delay after a failure. It doubles with each further one. */
  firstPauseMs: 2_000,
  longestPauseMs: 60_000,
  /** A notification is dropped after this time. The network may be what has failed. */
  giveUpMs: 3_600_000,
  queued: 100,
} as const;

type Limits = Readonly<Record<keyof typeof notifierLimits, number>>;

interface ChannelLog {
  warn(detail: object, text: string): void;
  error(detail: object, text: string): void;
}

export interface NotifierOptions {
  readonly log: ChannelLog;
  /** Default: as a child process. */
  readonly run?: CommandRunner;
  readonly limits?: Limits;
  /** Returns the channels of the cluster, which may change at any time. */
  readonly clusterChannels?: () => Channels | undefined;
}

export class HostNotifier implements Notifier {
  readonly #own: Channels;
  readonly #options: NotifierOptions;
  /** By their settings, so that a channel keeps its queue while another one changes, and is not used twice. */
  #known = new Map<string, Channel>();

  /** @param own the channels in this node's holdfast.conf */
  constructor(own: Channels, options: NotifierOptions) {
    this.#own = own;
    this.#options = options;
  }

  /** Returns the current channels, and closes those that were removed. */
  get #channels(): readonly Channel[] {
    const current = new Map<string, Channel>();
    for (const [key, create] of [this.#own, this.#options.clusterChannels?.() ?? noChannels].flatMap(this.#factories))
      current.set(key, current.get(key) ?? this.#known.get(key) ?? create());
    for (const [key, channel] of this.#known) if (!current.has(key)) channel.close();
    this.#known = current;
    return [...current.values()];
  }

  /** Returns the settings of each channel as a key, with a function that creates it. */
  readonly #factories = ({ command, webhook }: Channels): (readonly [string, () => Channel])[] => {
    const { log, run, limits = notifierLimits } = this.#options;
    const all: (readonly [string, () => Channel])[] = [];
    if (command !== null) {
      const create = () =>
        new Channel(commandName(command), toCommand(command, new Attempts(run), limits), log, limits);
      all.push([JSON.stringify(command), create]);
    }
    if (webhook !== null)
      all.push([webhook, () => new Channel(webhookName(webhook), toWebhook(webhook, limits), log, limits)]);
    return all;
  };

  get isConfigured(): boolean {
    return this.#channels.length > 0;
  }

  send(notification: Notification): void {
    for (const channel of this.#channels) channel.send(notification);
  }

  test(notification: Notification, only?: Channels): Promise<readonly ChannelReport[]> {
    const channels = only === undefined ? this.#channels : this.#factories(only).map(([, create]) => create());
    return Promise.all(
      channels.map(async (channel) => ({
        channel: channel.name,
        problem: await channel.try(notification),
      })),
    );
  }

  /** Returns the channels that are failing, as sentences for the status. */
  problems(): readonly Problem[] {
    return this.#channels.flatMap(({ name, problem: cause }) =>
      cause === null
        ? []
        : problem(
            `notifications cannot be sent through the ${name} (${cause})`,
            "fix the channel, then run 'holdfast notify test'",
          ),
    );
  }
}

/** Sends a notification. Resolves with the reason for a failure; null if it was delivered. */
type Send = (notification: Notification) => Promise<string | null>;

function toCommand(
  [file = '', ...args]: readonly string[],
  attempts: Attempts,
  { commandMs: timeoutMs }: Limits,
): Send {
  return (notification) => {
    const environment = { HOLDFAST_TITLE: notification.title, HOLDFAST_TEXT: notification.text };
    return attempts.run('notify', { file, args, environment, input: JSON.stringify(notification), timeoutMs });
  };
}

function toWebhook(url: string, { webhookMs }: Limits): Send {
  const options = { method: 'POST', headers: { 'content-type': 'application/json' } };
  return async (notification) => {
    const status = await httpStatus(url, options, webhookMs, JSON.stringify(notification));
    return status >= 200 && status < 300 ? null : `HTTP status ${status}`;
  };
}

class Channel {
  readonly name: string;
  /** Why the last attempt failed; null if it succeeded. */
  problem: string | null = null;
  readonly #send: Send;
  readonly #log: ChannelLog;
  readonly #limits: Limits;
  readonly #queue: { readonly notification: Notification; readonly sinceMs: number }[] = [];
  #last: Promise<unknown> = Promise.resolve();

  constructor(name: string, send: Send, log: ChannelLog, limits: Limits) {
    this.name = name;
    this.#send = send;
    this.#log = log;
    this.#limits = limits;
  }

  send(notification: Notification): void {
    if (this.#queue.length >= this.#limits.queued) {
      this.#giveUp(notification, `${this.#queue.length} others are queued`);
      return;
    }
    this.#queue.push({ notification, sinceMs: performance.now() });
    if (this.#queue.length === 1) void this.#work();
  }

  /** Stops retrying. The operator has removed the channel, perhaps because it leads to the wrong place. */
  close(): void {
    this.#queue.length = 0;
  }

  /** Makes one attempt, after those in progress. Resolves with the reason for a failure; null on success. */
  try(notification: Notification): Promise<string | null> {
    const attempt = this.#last.then(async () => {
      this.problem = await this.#send(notification).catch((error: Error) => error.message);
      return this.problem;
    });
    this.#last = attempt;
    return attempt;
  }

  async #work(): Promise<void> {
    const { firstPauseMs, longestPauseMs, giveUpMs } = this.#limits;
    let pauseMs = firstPauseMs;
    for (let next = this.#queue[0]; next !== undefined; next = this.#queue[0]) {
      const problem = await this.try(next.notification);
      if (problem !== null && performance.now() - next.sinceMs < giveUpMs) {
        if (pauseMs === firstPauseMs) {
          this.#log.warn({}, `a notification could not be sent (${this.name}), and will be retried: ${problem}`);
        }
        await sleep(pauseMs, undefined, { ref: false });
        pauseMs = Math.min(2 * pauseMs, longestPauseMs);
        continue;
      }
      if (problem !== null) this.#giveUp(next.notification, problem);
      else pauseMs = firstPauseMs;
      this.#queue.shift();
    }
  }

  #giveUp({ title }: Notification, problem: string): void {
    this.#log.error({}, `the notification '${title}' was dropped (${this.name}): ${problem}`);
  }
}

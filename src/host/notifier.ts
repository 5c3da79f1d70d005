/**
 * Sends notifications to the configured command and webhook. Each has its own queue, so a broken one does not block the
 * other.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Problem } from '../core/problem.js';
import type { ChannelReport, Notification, Notifier } from '../ports/notifier.js';
import type { NotifyConfig } from './config.js';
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
}

export class HostNotifier implements Notifier {
  readonly #channels: readonly Channel[];

  constructor({ command, webhook }: NotifyConfig, { log, run, limits = notifierLimits }: NotifierOptions) {
    const channels: Channel[] = [];
    if (command !== null) {
      const send = toCommand(command, new Attempts(run), limits);
      channels.push(new Channel(`command ${command[0]}`, send, log, limits));
    }
    if (webhook !== null) {
      // The rest of the URL is a secret.
      channels.push(new Channel(`webhook ${new URL(webhook).origin}`, toWebhook(webhook, limits), log, limits));
    }
    this.#channels = channels;
  }

  get isConfigured(): boolean {
    return this.#channels.length > 0;
  }

  send(notification: Notification): void {
    for (const channel of this.#channels) channel.send(notification);
  }

  test(notification: Notification): Promise<readonly ChannelReport[]> {
    return Promise.all(
      this.#channels.map(async (channel) => ({
        channel: channel.name,
        problem: await channel.try(notification),
      })),
    );
  }

  /** Returns the channels that are failing, as sentences for the status. */
  problems(): readonly Problem[] {
    return this.#channels.flatMap(({ name, problem }) =>
      problem === null ? [] : [{ text: `notifications cannot be sent (${name}): ${problem}` }],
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

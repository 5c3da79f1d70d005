/** `holdfast maintenance enable NODE --wait`: empties a node, and says whether it may be switched off. */

import { setTimeout as sleep } from 'node:timers/promises';
import type { ChangeAnswer } from '../../api/answers.js';
import { HoldfastError } from '../../core/errors.js';
import { type BlockedResource, sentenceOn } from '../../core/explain/blocked.js';
import { list, plural } from '../../core/text.js';
import type { ServiceStatus, StatusReport } from '../../status/report.js';
import { AgentClient, type Change } from '../kit/agent-client.js';
import { type ChangeOptions, interruptibly } from '../kit/changes.js';
import { type ExitCode, exitCodes, print, printable, printJson, warn } from '../kit/output.js';
import { maySwitchOff, type PowerOffAnswer, servicesOn } from './power-off.js';

export interface WaitOptions extends ChangeOptions {
  readonly waitMs: number;
  /** The pause between two looks at the cluster. */
  readonly lookMs?: number;
}

/** An agent that restarts answers again before that. */
const silenceMs = 30_000;

export async function emptyAndWait(given: string, wanted: Change, options: WaitOptions): Promise<ExitCode> {
  const { json } = options;
  const { name, warnings } = await begin(given, wanted, options);
  const interrupted = new AbortController();
  const interrupt = (): void => interrupted.abort();
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  try {
    const progress = new Progress(name, warnings, json ? async () => true : (line) => print(printable(line)));
    const last = await settled(name, options, progress, interrupted.signal);
    const final = last.maySwitchOff === null ? unfinished(last, interrupted.signal.aborted) : last;
    if (json) await printJson(final);
    else await tell(final);
    if (final.maySwitchOff === true) return exitCodes.done;
    return interrupted.signal.aborted ? exitCodes.interrupted : exitCodes.failed;
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}

interface Begun {
  readonly name: string;
  /** They were printed. */
  readonly warnings: readonly string[];
}

/** Begins the maintenance unless it has begun already, since the question can be asked at any time. */
async function begin(given: string, wanted: Change, { socket, timeoutMs, json }: WaitOptions): Promise<Begun> {
  const message = 'interrupted: the maintenance may or may not have begun; check before you repeat the command';
  try {
    const answer = await interruptibly('the commit', message, commit(new AgentClient(socket), wanted, timeoutMs));
    const name = answer.node ?? given;
    if (!json) {
      await print(printable(`${name} enters maintenance mode: Ctrl-C ends only the wait`));
      for (const warning of answer.warnings) warn(warning);
    }
    return { name, warnings: answer.warnings };
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'HF_EXISTS') return { name: given, warnings: [] };
    throw error;
  }
}

/** Repeats a change that was not made because the cluster had no leader: it soon has one after the loss of a node. */
async function commit(client: AgentClient, { path, body }: Change, timeoutMs: number): Promise<ChangeAnswer> {
  for (const startMs = performance.now(); ; await sleep(500)) {
    const leftMs = timeoutMs - (performance.now() - startMs);
    try {
      return await client.change(path, body, Math.max(1_000, leftMs));
    } catch (error) {
      if (leftMs <= 0 || !(error instanceof HoldfastError) || error.code !== 'HF_NO_QUORUM') throw error;
    }
  }
}

/** Looks at the cluster until there is an answer, the time is over or the user interrupts. */
async function settled(
  name: string,
  { socket, waitMs, lookMs = 1_000 }: WaitOptions,
  progress: Progress,
  signal: AbortSignal,
): Promise<PowerOffAnswer> {
  const client = new AgentClient(socket);
  const startMs = performance.now();
  const askedWallMs = Date.now();
  let heardMs = startMs;
  let last: PowerOffAnswer | null = null;
  for (;;) {
    const isOver = signal.aborted || performance.now() - startMs >= waitMs;
    if (isOver && last !== null) return last;
    const report = await client.get('/v1/status').catch((error: unknown) => {
      if (isOver || performance.now() - heardMs >= silenceMs) throw error;
      return null;
    });
    if (report !== null) {
      heardMs = performance.now();
      const answer = maySwitchOff(report, name, askedWallMs);
      // A node that leaves or joins can make a refusal wrong for a moment.
      const isSure = answer.maySwitchOff === true || answer.answer === last?.answer;
      last = answer;
      if (answer.maySwitchOff !== null && isSure) return answer;
      await progress.note(report, answer);
    }
    await sleep(lookMs, undefined, { signal }).catch(() => undefined);
  }
}

function unfinished(last: PowerOffAnswer, isInterrupted: boolean): PowerOffAnswer {
  const cause = isInterrupted ? 'the wait was interrupted' : 'the time is over';
  const answer = `do not switch ${last.node} off yet, because ${last.answer}; ${cause}, but the maintenance goes on: repeat the command to wait again`;
  return { ...last, maySwitchOff: false, answer };
}

async function tell({ warnings, answer }: PowerOffAnswer): Promise<void> {
  for (const warning of warnings) warn(warning);
  await print(printable(answer));
}

/** Something is printed at least this often. */
const quietMs = 30_000;
/** Whatever ends before that, such as the wait for the next heartbeats, is not worth a line. */
const lastingMs = 3_000;

/** 'holdfast status' names all services that stay. */
const maxNamed = 5;

/** The line is news if its key is. */
interface News {
  readonly key: string;
  readonly line: string;
}

/** Prints what has left the node, and what the others do. */
class Progress {
  readonly #name: string;
  readonly #print: (line: string) => Promise<unknown>;
  readonly #told: Set<string>;
  #toldMs = performance.now();
  #there: readonly string[] = [];
  #answer = { text: '', sinceMs: 0 };

  constructor(name: string, told: readonly string[], print: (line: string) => Promise<unknown>) {
    this.#name = name;
    this.#told = new Set(told);
    this.#print = print;
  }

  async note(report: StatusReport, { remaining, staying, answer, maySwitchOff }: PowerOffAnswer): Promise<void> {
    const nowMs = performance.now();
    const left = this.#there.filter((sid) => !remaining.includes(sid));
    this.#there = remaining;
    if (nowMs - this.#toldMs >= quietMs) this.#told.clear();
    if (answer !== this.#answer.text) this.#answer = { text: answer, sinceMs: nowMs };
    const lines = [
      ...(left.length === 0 ? [] : [`${list(left)} ${plural(left.length, 'has', 'have')} left ${this.#name}`]),
      ...this.#fresh([
        ...moves(report, this.#name),
        ...staying.slice(0, maxNamed).map((each) => stay(each, this.#name)),
      ]),
    ];
    const lasts = maySwitchOff === null && nowMs - this.#answer.sinceMs >= lastingMs;
    if (lines.length === 0 && lasts) lines.push(...this.#fresh([{ key: 'answer', line: answer }]));
    for (const line of lines) await this.#print(line);
    if (lines.length > 0) this.#toldMs = nowMs;
  }

  #fresh(news: readonly News[]): string[] {
    const fresh = news.filter(({ key, line }) => !this.#told.has(key) && !this.#told.has(line));
    for (const { key } of fresh) this.#told.add(key);
    return fresh.map(({ line }) => line);
  }
}

/** Time that passes is no news. */
function stay(service: BlockedResource, name: string): News {
  return { key: service.sid + service.reason, line: sentenceOn(service, name).text };
}

/** Returns a line for each node to which services are moving. */
function moves(report: StatusReport, name: string): News[] {
  const byTarget = new Map<string, ServiceStatus[]>();
  for (const service of servicesOn(report, name)) {
    const { node, target } = service;
    if (target !== null && node === name) byTarget.set(target, [...(byTarget.get(target) ?? []), service]);
  }
  return [...byTarget].map(([to, services]) => {
    const key = `${list(services.map(({ sid }) => sid))} ${plural(services.length, 'is', 'are')} moving to ${to}`;
    const detail = services.length === 1 ? services[0]?.detail : null;
    return { key, line: detail == null ? key : `${key} (${detail})` };
  });
}

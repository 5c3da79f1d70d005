/** `holdfast maintenance enable NODE --wait`: evacuates a node, and reports whether it is safe to power off. */

import { type BlockedResource, sentenceOn } from '../../core/explain/blocked.js';
import { list, plural } from '../../core/text.js';
import type { ServiceStatus, StatusReport } from '../../status/report.js';
import { isReady } from '../../status/running.js';
import { Arrivals, type Readiness, unreadyText } from '../../status/verdicts/arrivals.js';
import { type PowerOffAnswer, servicesOn } from '../../status/verdicts/power-off.js';
import { AgentClient, type Change } from '../kit/agent-client.js';
import { type ExitCode, exitCodes, print, printable, printJson, warn } from '../kit/output.js';
import { commit, unlessMade, type WaitOptions } from '../kit/waiting.js';
import { followVerdict } from './evacuation.js';

export async function emptyAndWait(given: string, wanted: Change, options: WaitOptions): Promise<ExitCode> {
  const { json } = options;
  const begun = await commit(wanted, options).catch(unlessMade);
  const { node: name = given, warnings = [] } = begun ?? {};
  if (begun !== null && !begun.unchanged && !json) {
    await print(printable(`${name} is entering maintenance mode: Ctrl-C ends only the wait`));
    for (const warning of warnings) warn(warning);
  }
  const progress = new Progress(name, warnings, json ? async () => true : (line) => print(printable(line)));
  const arrivals = new Arrivals();
  let readiness: Readiness = { pending: [], failed: [] };
  const onStatus = async (report: StatusReport, answer: PowerOffAnswer): Promise<boolean> => {
    const moved = report.services.flatMap((each) => (each.origin === name && !isReady(each) ? each.sid : []));
    readiness = arrivals.judge(report, answer.remaining, moved);
    const isEarly = answer.maySwitchOff === true && readiness.pending.length > 0;
    if (isEarly) await progress.note(report, { ...answer, answer: emptyBut(name, readiness) });
    else if (answer.maySwitchOff === null) await progress.note(report, answer);
    return !isEarly;
  };
  const { answer, isInterrupted } = await followVerdict(new AgentClient(options.socket), name, {
    ...options,
    onStatus,
  });
  const unready = answer.maySwitchOff === true ? [...readiness.pending, ...readiness.failed] : [];
  const last = unready.length === 0 ? answer : { ...answer, answer: emptyBut(name, readiness), unready };
  const final = last.maySwitchOff === null ? unfinished(last, isInterrupted) : last;
  if (json) await printJson({ ...final, warnings: [...new Set([...warnings, ...final.warnings])] });
  else await printAnswer(final);
  if (final.maySwitchOff === true && unready.length === 0) return exitCodes.done;
  return isInterrupted ? exitCodes.interrupted : exitCodes.failed;
}

function emptyBut(name: string, readiness: Readiness): string {
  return `${name} is no longer needed, but ${unreadyText(readiness)}`;
}

function unfinished(last: PowerOffAnswer, isInterrupted: boolean): PowerOffAnswer {
  const cause = isInterrupted ? 'the wait was interrupted' : 'the wait timed out';
  const answer = `do not power off ${last.node} yet, because ${last.answer}; ${cause}, but maintenance mode stays on: repeat the command to wait again`;
  return { ...last, maySwitchOff: false, answer };
}

async function printAnswer({ warnings, answer }: PowerOffAnswer): Promise<void> {
  for (const warning of warnings) warn(warning);
  await print(printable(answer));
}

/** Something is printed at least this often. */
const quietMs = 30_000;
/** Anything shorter, such as the wait for the next heartbeats, is not worth a line. */
const lastingMs = 3_000;

/** 'holdfast status' names all blocked resources. */
const maxNamed = 5;

/** The line is printed only if its key is new. */
interface Update {
  readonly key: string;
  readonly line: string;
}

/** Prints which resources have left the node, and the progress of the others. */
class Progress {
  readonly #name: string;
  readonly #print: (line: string) => Promise<unknown>;
  readonly #printed: Set<string>;
  #printedMs = performance.now();
  #there: readonly string[] = [];
  #answer = { text: '', sinceMs: 0 };

  constructor(name: string, printed: readonly string[], print: (line: string) => Promise<unknown>) {
    this.#name = name;
    this.#printed = new Set(printed);
    this.#print = print;
  }

  async note(report: StatusReport, { remaining, staying, answer }: PowerOffAnswer): Promise<void> {
    const nowMs = performance.now();
    const left = this.#there.filter((sid) => !remaining.includes(sid));
    this.#there = remaining;
    if (nowMs - this.#printedMs >= quietMs) this.#printed.clear();
    if (answer !== this.#answer.text) this.#answer = { text: answer, sinceMs: nowMs };
    const lines = [
      ...(left.length === 0 ? [] : [`${list(left)} ${plural(left.length, 'has', 'have')} left ${this.#name}`]),
      ...this.#fresh([
        ...moves(report, this.#name),
        ...staying.slice(0, maxNamed).map((each) => stay(each, this.#name)),
      ]),
    ];
    const lasts = nowMs - this.#answer.sinceMs >= lastingMs;
    if (lines.length === 0 && lasts) lines.push(...this.#fresh([{ key: 'answer', line: answer }]));
    for (const line of lines) await this.#print(line);
    if (lines.length > 0) this.#printedMs = nowMs;
  }

  #fresh(updates: readonly Update[]): string[] {
    const fresh = updates.filter(({ key, line }) => !this.#printed.has(key) && !this.#printed.has(line));
    for (const { key } of fresh) this.#printed.add(key);
    return fresh.map(({ line }) => line);
  }
}

/** The key omits elapsed times, so that they do not cause new lines. */
function stay(service: BlockedResource, name: string): Update {
  return { key: service.sid + service.reason, line: sentenceOn(service, name).text };
}

/** Returns a line for each node to which resources are moving. */
function moves(report: StatusReport, name: string): Update[] {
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

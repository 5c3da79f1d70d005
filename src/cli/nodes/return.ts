/** `holdfast maintenance disable NODE --wait`: returns when the node is back and its resources are running on it again. */

import { list, plural } from '../../core/text.js';
import type { ServiceStatus, StatusReport } from '../../status/report.js';
import { isHeardSince, isStarting } from '../../status/running.js';
import { Arrivals, patienceMs, unreadyText } from '../../status/verdicts/arrivals.js';
import { AgentClient, type Change } from '../kit/agent-client.js';
import { printLines } from '../kit/answers.js';
import { type ExitCode, exitCodes, printJson, warn } from '../kit/output.js';
import { polled } from '../kit/polling.js';
import { commit, unlessMade, type WaitOptions } from '../kit/waiting.js';

/** The command prints this with --json. */
export interface ReturnAnswer {
  readonly node: string;
  /** The node is online, and nothing is on its way there any more. */
  readonly isBack: boolean;
  readonly answer: string;
  /** The resources that left the node for its maintenance, and are not running on it yet. */
  readonly remaining: readonly string[];
  /** The resources that were moved or restarted, and did not become ready. Absent if there are none. */
  readonly unready?: readonly string[];
}

export async function returnAndWait(given: string, wanted: Change, options: WaitOptions): Promise<ExitCode> {
  const client = new AgentClient(options.socket);
  const { node = given, warnings = [] } = (await commit(wanted, options).catch(unlessMade)) ?? {};
  for (const warning of warnings) warn(warning);
  const watch = new ReturnWatch(node);
  let printed = '';
  const { last, isInterrupted } = await polled(
    options,
    async () => watch.judge(await client.get('/v1/status')),
    async ({ isBack, answer }) => {
      if (!isBack && !options.json && answer !== printed) await printLines([answer]);
      printed = answer;
      return isBack;
    },
  );
  const cause = isInterrupted ? 'was interrupted' : 'timed out';
  const answer = last.isBack ? last.answer : `the wait ${cause}, and ${last.answer}: repeat the command to wait again`;
  if (options.json) await printJson({ ...last, answer });
  else await printLines([answer]);
  if (!last.isBack) return isInterrupted ? exitCodes.interrupted : exitCodes.failed;
  if (last.unready !== undefined) return exitCodes.failed;
  return last.remaining.length === 0 ? exitCodes.done : exitCodes.warned;
}

/** Judges one status after another. */
export class ReturnWatch {
  readonly #name: string;
  /** That of the first status. */
  #askedWallMs: number | null = null;
  /** When the node was last absent, or something was last on its way there. */
  #busyWallMs: number | null = null;
  readonly #arrivals = new Arrivals();

  constructor(name: string) {
    this.#name = name;
  }

  judge(report: StatusReport): ReturnAnswer {
    const name = this.#name;
    this.#askedWallMs ??= report.wallMs;
    const wanted = report.services.filter(({ requested }) => requested === 'started');
    const arriving = wanted.filter((service) => isArriving(service, name)).map(({ sid }) => sid);
    const away = wanted.filter(({ origin, node }) => origin === name && node !== name).map(({ sid }) => sid);
    const remaining = [...new Set([...arriving, ...away])].sort();
    const readiness = this.#arrivals.judge(report, remaining);
    const absence = this.#whyAbsent(report, this.#askedWallMs);
    if (absence !== null || arriving.length > 0 || this.#busyWallMs === null) this.#busyWallMs = report.wallMs;
    const verdict = (isBack: boolean, answer: string): ReturnAnswer => ({ node: name, isBack, answer, remaining });
    if (absence !== null) return verdict(false, absence);
    const isPatient = report.wallMs - this.#busyWallMs < patienceMs;
    const unready = unreadyText(readiness);
    if (unready !== null && readiness.pending.length === 0)
      return { ...verdict(true, `${name} is back, but ${unready}`), unready: readiness.failed };
    if (unready !== null && (remaining.length === 0 || !isPatient)) return verdict(false, unready);
    if (remaining.length === 0) return verdict(true, `${name} is back, and its resources have returned`);
    const have = `${list(remaining)} ${plural(remaining.length, 'has', 'have')}`;
    if (isPatient) return verdict(false, `${have} yet to return to ${name}`);
    return verdict(true, `${name} is back, but ${have} not returned: 'holdfast explain ${remaining[0]}' says why`);
  }

  #whyAbsent(report: StatusReport, askedWallMs: number): string | null {
    const { nodes, cluster, leader } = report;
    const node = nodes.find(({ name }) => name === this.#name);
    if (!cluster.quorate || leader === null) return 'this node has no quorum';
    if (node?.maintenance) return `${this.#name} is in maintenance again`;
    const isBack = node?.state === 'online' && node.mode === 'active' && isHeardSince(node, report, askedWallMs);
    return isBack ? null : `${this.#name} is not back yet`;
  }
}

/** A relocated resource passes through `request_start` while it waits for what it requires. */
function isArriving(service: ServiceStatus, name: string): boolean {
  return (
    service.target === name || (service.node === name && (service.state === 'request_start' || isStarting(service)))
  );
}

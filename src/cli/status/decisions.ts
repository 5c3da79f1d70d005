/** `holdfast decisions` and `holdfast watch`: past decisions, and events as they happen. */

import type { Decision } from '../../agent/history.js';
import type { Reads } from '../../api/answers.js';
import { localTime } from '../../host/os/local-time.js';
import type { AgentEvent } from '../../status/report.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { show } from '../kit/answers.js';
import {
  type ExitCode,
  exitCodes,
  output,
  type Paint,
  paintFor,
  print,
  printable,
  warn,
  withEscapedControls,
} from '../kit/output.js';

export interface DecisionFilter {
  readonly limit: number;
  readonly service: string | undefined;
  readonly node: string | undefined;
  readonly user: string | undefined;
  readonly since: number | undefined;
  readonly until: number | undefined;
}

export async function decisions(filter: DecisionFilter, options: CommonOptions): Promise<ExitCode> {
  const paint = paintFor();
  const given = Object.entries(filter).filter(([, value]) => value !== undefined);
  const query = new URLSearchParams(Object.fromEntries(given.map(([name, value]) => [name, String(value)]))).toString();
  const render = (answer: Reads['/v1/decisions']) =>
    [...answer.decisions].reverse().map((decision) => renderDecision(decision, paint));
  const { decisions: found, knownSinceMs } = await show(options, '/v1/decisions', render, { query });
  if (found.length === 0) warn('no decision matches');
  // Without a filter, the user does not expect all of them.
  if (given.length > 1 && found.length === filter.limit)
    warn(`there may be earlier ones: --limit shows more than ${filter.limit}`);
  const isCut = filter.user === undefined && filter.since !== undefined && filter.since < knownSinceMs;
  if (isCut) warn(`before ${localTime(knownSinceMs)}, only user changes are known`);
  return exitCodes.done;
}

export async function watch({ socket, json }: CommonOptions): Promise<ExitCode> {
  const ending = new AbortController();
  process.once('SIGINT', () => ending.abort()).once('SIGTERM', () => ending.abort());
  const paint = paintFor();
  // A healthy cluster has no events, and an empty screen looks like a command that hangs.
  const announce = (): void => {
    if (output.stderr.isTTY) output.stderr.write('waiting for events; press Ctrl-C to end\n');
  };
  for await (const event of new AgentClient(socket).events(ending.signal, announce)) {
    if (!(await print(json ? withEscapedControls(JSON.stringify(event)) : renderEvent(event, paint)))) break;
  }
  return exitCodes.done;
}

export function renderDecision({ index, wallMs, text, by }: Decision, paint: Paint): string {
  const who = by === null ? '' : ` (${by.user} on ${by.node})`;
  return `${paint('faint', localTime(wallMs))} ${String(index).padStart(7)}  ${printable(text + who)}`;
}

export function renderEvent(event: AgentEvent, paint: Paint): string {
  return `${paint('faint', localTime(event.wallMs))} ${printable(event.type).padEnd(8)} ${printable(event.text)}`;
}

/** `--wait`: follows the resources of a committed change until each has reached its goal, or cannot. */

import type { AgentEvent } from '../../status/report.js';
import { type Expectation, isOver, type Outcome, resultOfAll, Wait } from '../../status/verdicts/wait.js';
import { AgentClient, type CommonOptions } from './agent-client.js';
import { printLines } from './answers.js';
import { type ExitCode, exitCodes, output, printable } from './output.js';
import { polled } from './polling.js';

const lookMs = 300;

/** Prints the progress on standard error. */
export async function awaitOutcomes(
  expectation: Expectation,
  options: CommonOptions & { readonly waitMs: number },
): Promise<readonly Outcome[]> {
  const client = new AgentClient(options.socket);
  const wait = new Wait(expectation);
  const shown = new Map<string, string>();
  let seen = { agent: '', number: 0 };
  const read = async (): Promise<readonly Outcome[]> => {
    // In this order: with an older status, the reason for a move would look like the reason why it has failed.
    const { agent, events } = await historyAfter(client, seen);
    const status = await client.get('/v1/status');
    seen = { agent, number: events.at(-1)?.number ?? (agent === seen.agent ? seen.number : 0) };
    return wait.judge(events, status);
  };
  const { last } = await polled({ lookMs, ...options }, read, async (outcomes) => {
    for (const { sid, result, text } of outcomes) {
      if (result !== 'pending' || shown.get(sid) === text) continue;
      shown.set(sid, text);
      if (!options.json) output.stderr.write(`${printable(text)}\n`);
    }
    return isOver(outcomes);
  });
  const isKept = (sid: string): boolean => expectation.goals.get(sid)?.kind === 'kept';
  return last.filter(({ sid, result }) => result !== 'done' || !isKept(sid) || shown.has(sid));
}

/** A restarted agent numbers its events from the start. */
async function historyAfter(
  client: AgentClient,
  { agent, number }: { readonly agent: string; readonly number: number },
): Promise<{ readonly agent: string; readonly events: readonly AgentEvent[] }> {
  const history = await client.get('/v1/history', { query: `after=${number}` });
  return history.agent === agent || number === 0 ? history : historyAfter(client, { agent, number: 0 });
}

const endings = {
  done: { mark: '', code: exitCodes.done },
  failed: { mark: 'FAILED: ', code: exitCodes.failed },
  pending: { mark: 'not finished: ', code: exitCodes.outcomeUnknown },
} as const;

/** Prints the outcomes unless the caller prints JSON, and returns the exit code. */
export async function conclude(outcomes: readonly Outcome[], isJson: boolean): Promise<ExitCode> {
  if (!isJson && outcomes.length > 0)
    await printLines(outcomes.map(({ result, text }) => endings[result].mark + printable(text)));
  return endings[resultOfAll(outcomes)].code;
}

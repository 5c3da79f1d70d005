/** Sends a change to the agent, or previews it, and prints the result. */

import type { Acts, ChangeAnswer } from '../../api/answers.js';
import { HoldfastError } from '../../core/errors.js';
import { type Goal, goalsOf, type Outcome } from '../../status/verdicts/wait.js';
import { refuseRepeatedAddition } from '../proxmox/ha-manager.js';
import { AgentClient, type Change, type CommonOptions } from './agent-client.js';
import { printAnswer, printLines } from './answers.js';
import { awaitOutcomes, conclude } from './outcomes.js';
import { type ExitCode, exitCodes, interruption, paintFor, printJson, warn, withProgress } from './output.js';
import { renderPreview } from './preview.js';

export interface ChangeOptions extends CommonOptions {
  readonly timeoutMs: number;
  readonly dryRun: boolean;
  /** How long to wait for the goal of the change; absent if not at all. */
  readonly waitMs?: number;
  readonly asHaManager?: boolean;
}

/** Requests a change and waits until it is committed. A dry run requests a preview instead. */
export async function change(wanted: Change, options: ChangeOptions): Promise<ExitCode> {
  const { json, timeoutMs } = options;
  if (options.dryRun) {
    const client = new AgentClient(options.socket);
    const preview = await withProgress('the preview', client.preview(wanted.path, wanted.body, timeoutMs));
    await printAnswer(preview, json, () => renderPreview(preview, paintFor()));
    return exitCodes.done;
  }
  const others = await alsoAwaited(wanted, options);
  const answer = await made(wanted, options);
  if (options.asHaManager) refuseRepeatedAddition(wanted.path, answer);
  if (!json) await printChange(answer, wanted);
  const outcomes = await outcomesOf([{ change: wanted, answer }], options, others);
  if (json) await printJson({ ...answer, ...(outcomes && { outcomes }) });
  return conclude(outcomes ?? [], json);
}

/** Returns the goals of the resources that a change takes along. An addition has none. Afterwards, a preview no longer shows them. */
async function alsoAwaited({ path, body, goal }: Change, options: ChangeOptions): Promise<Map<string, Goal>> {
  if (options.waitMs === undefined || goal === undefined || path === '/v1/resources') return new Map();
  return goalsOf((await new AgentClient(options.socket).preview(path, body, options.timeoutMs)).moves);
}

/** Waits for the effect of committed changes. Returns null without --wait. */
export async function outcomesOf(
  committed: readonly {
    readonly change: Change;
    readonly answer: Pick<ChangeAnswer, 'sid' | 'index' | 'comigrated'>;
  }[],
  options: ChangeOptions,
  others: ReadonlyMap<string, Goal>,
): Promise<readonly Outcome[] | null> {
  const { waitMs } = options;
  if (waitMs === undefined || committed.every(({ change }) => change.goal === undefined)) return null;
  const goals = new Map(others);
  for (const { change, answer } of committed)
    for (const sid of [answer.sid ?? [], answer.comigrated].flat()) if (change.goal) goals.set(sid, change.goal);
  const index = Math.min(...committed.map(({ answer }) => answer.index));
  return awaitOutcomes({ goals, index }, { ...options, waitMs });
}

/** Makes a change, and prints nothing. */
export async function made(wanted: Change, { socket, timeoutMs }: ChangeOptions): Promise<ChangeAnswer> {
  const { path, body, make, ifUnknown } = wanted;
  const client = new AgentClient(socket);
  const message = 'interrupted: the change may or may not have been made; check before you retry';
  const answer = make === undefined ? client.change(path, body, timeoutMs) : make(client, timeoutMs);
  try {
    return await interruptibly('the commit', message, answer);
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== 'HF_OUTCOME_UNKNOWN' || ifUnknown === undefined)
      throw error;
    throw new HoldfastError(error.code, `${error.message}; ${ifUnknown}`);
  }
}

/** Each change of a list has its own timeout, but by this time the agent has given up and said what was made. */
const longestListMs = 125_000;

/**
 * Makes changes to resources with one request, and prints nothing.
 * @param digest that of the preview which the user has confirmed
 */
export async function madeAll(
  wanted: readonly Change[],
  { socket, timeoutMs }: ChangeOptions,
  digest?: string,
): Promise<Acts['/v1/changes']['results']> {
  const changes = wanted.map(({ path, body }) => ({ path, body }));
  const limitMs = Math.max(timeoutMs, Math.min(timeoutMs * changes.length, longestListMs));
  const path = digest === undefined ? '/v1/changes' : `/v1/changes?preview=${digest}`;
  const answer = new AgentClient(socket).change<Acts['/v1/changes']>(path, { changes }, limitMs);
  const message = 'interrupted: the changes may or may not have been made; check before you retry';
  return (await interruptibly('the commit', message, answer)).results;
}

export function asRequested(name: string): string {
  return `${name === '' ? 'the cluster' : name} is already as requested: nothing was changed`;
}

async function printChange(answer: ChangeAnswer, { done, unchanged = asRequested }: Change): Promise<void> {
  const name = answer.sid ?? answer.group ?? answer.rule ?? answer.device ?? answer.node ?? '';
  const others = answer.comigrated.map((sid) => `${sid} moves too, because a rule keeps them on the same node`);
  await printLines([answer.unchanged ? unchanged(name) : done(name), ...others]);
  for (const warning of answer.warnings) warn(warning);
}

/** Waits for an answer. Ctrl-C and SIGTERM end the wait with the message. */
export async function interruptibly<Answer>(what: string, message: string, answer: Promise<Answer>): Promise<Answer> {
  const interrupted = interruption(message);
  try {
    return await withProgress(what, Promise.race([answer, interrupted.passed]));
  } finally {
    interrupted.stop();
  }
}

/**
 * Commands for several resources: one preview of the combined effect, one confirmation, and then the changes.
 * Each is a separate command in the log, so some may be made and others refused.
 */

import type { Acts, ChangeAnswer } from '../../api/answers.js';
import {
  type ErrorAnswer,
  type Failure,
  failed,
  inRounds,
  maxListedChanges,
} from '../../control/changes/change-list.js';
import { refuseOutdated } from '../../control/changes/consent.js';
import { stackNamed } from '../../control/changes/stacks.js';
import { assert, HoldfastError } from '../../core/errors.js';
import { plural } from '../../core/text.js';
import { type Goal, goalsOf } from '../../status/verdicts/wait.js';
import { AgentClient, type Change } from './agent-client.js';
import { ask } from './answers.js';
import { asRequested, type ChangeOptions, change, made, madeAll, outcomesOf } from './changes.js';
import { conclude } from './outcomes.js';
import {
  type ExitCode,
  exitCodeOf,
  exitCodes,
  output,
  paintFor,
  print,
  printable,
  printJson,
  warn,
  withProgress,
} from './output.js';
import { renderListPreview } from './preview.js';
import { canAsk, requireYes } from './question.js';
import { isPattern, sidsNamed, withStacks } from './service-names.js';

export interface SeveralOptions extends ChangeOptions {
  /** Do not ask. */
  readonly yes: boolean;
}

export interface Several {
  /** The names and patterns that were typed. */
  readonly names: readonly string[];
  /** The verb of the prompt, such as `Stop`. */
  readonly verb: string;
  readonly changeOf: (sid: string) => Change;
  /** A pattern matches only the resources in this state. */
  readonly state?: string;
  /** The change takes a whole stack along, so the agent gets the name of the stack. */
  readonly isMove?: boolean;
  /** The changes are made in the order in which the names were typed. */
  readonly isOrdered?: boolean;
}

/** Changes one resource as any command does, or several after a confirmation. */
export async function changeSeveral(several: Several, options: SeveralOptions): Promise<ExitCode> {
  const { names, changeOf } = several;
  const [only] = names;
  const isOne = options.asHaManager === true || (names.length === 1 && !isPattern(only ?? ''));
  const isStack = stackNamed(only ?? '') !== null && several.isMove !== true;
  if (only !== undefined && isOne && !isStack) return change(changeOf(only), options);
  const changes = (await sidsOf(several, options)).map((sid) => ({ sid, change: changeOf(sid) }));
  // A stack is a single object, so it needs no confirmation.
  return changeAll({ verb: several.verb, changes }, { ...options, yes: options.yes || isOne });
}

async function sidsOf(
  { names, state, isMove, isOrdered }: Several,
  { socket }: ChangeOptions,
): Promise<readonly string[]> {
  const { services } = await ask(socket, '/v1/status');
  const known = services.map(({ sid }) => sid);
  const stacks = names.filter((name) => stackNamed(name) !== null);
  const others = names.filter((name) => !stacks.includes(name));
  const named = isOrdered ? others.flatMap((name) => sidsNamed([name], known)) : sidsNamed(others, known);
  // The highest part comes first, because the lower ones cannot be removed before it.
  const sids = [...new Set([...(isMove ? stacks : withStacks(stacks, services).reverse()), ...named])];
  if (state === undefined || !others.every(isPattern)) return sids;
  const inState = sids.filter((sid) => services.some((service) => service.sid === sid && service.state === state));
  if (inState.length > 0) return inState;
  throw new HoldfastError('HF_NOT_FOUND', `no matching resource is in the state ${state}: nothing was changed`);
}

interface Named {
  readonly sid: string;
  readonly change: Change;
}

export interface ChangeList {
  readonly verb: string;
  readonly changes: readonly Named[];
  /** The user has already seen the effect, so no preview is needed. */
  readonly isKnown?: boolean;
}

/** The result of one of the changes. */
type Result = { readonly sid: string } & ({ readonly answer: ChangeAnswer; readonly done: string } | ErrorAnswer);

interface Previewed {
  /** The changes that would be refused, by sid. */
  readonly refused: ReadonlyMap<string, Failure>;
  /** Absent if the agent cannot check it. */
  readonly digest?: string | undefined;
}

const notPreviewed: Previewed = { refused: new Map() };

/** Shows the combined effect of the changes, asks for confirmation, and makes them. */
export async function changeAll(
  { verb, changes, isKnown = false }: ChangeList,
  options: SeveralOptions,
): Promise<ExitCode> {
  const { json, dryRun, yes } = options;
  const these = ({ length }: readonly Named[]): string =>
    length === 1 ? 'this resource' : `these ${length} resources`;
  if (!dryRun && !yes && !canAsk()) {
    const text = `nothing was changed, because there is no terminal to confirm on: add --yes to ${verb.toLowerCase()} ${these(changes)}`;
    throw new HoldfastError('HF_ARGUMENT', text);
  }
  const { refused, digest } = dryRun || !(yes || isKnown) ? await showPreview(changes, options) : notPreviewed;
  const open = changes.filter(({ sid }) => !refused.has(sid));
  if (dryRun) return open.length === changes.length ? exitCodes.done : codeFor([...refused.values()], 0);
  if (!yes && open.length > 0) await requireYes(`${verb} ${these(open)}?`);
  const others = await awaitedWith(open, options);
  const made = await makeAll(open, options, digest);
  const results = [...made, ...[...refused].map(([sid, error]): Result => ({ sid, error }))];
  const committed = open.flatMap(({ change }, at) => {
    const result = made[at];
    return result !== undefined && 'answer' in result ? { change, answer: result.answer } : [];
  });
  const outcomes = await outcomesOf(committed, options, others);
  if (json) await printJson({ changes: results.map(shown), ...(outcomes && { outcomes }) });
  const waited = await conclude(outcomes ?? [], json);
  return reportFailures(results, json) || waited;
}

function previewOf(changes: readonly Named[], { socket, timeoutMs }: SeveralOptions): Promise<Acts['/v1/preview']> {
  const requests = changes.map(({ change: { path, body } }) => ({ path, body }));
  return withProgress('the preview', new AgentClient(socket).act('/v1/preview', { changes: requests }, timeoutMs));
}

/** Returns the goals of the resources that the changes take along. Afterwards, a preview no longer shows them. */
async function awaitedWith(changes: readonly Named[], options: SeveralOptions): Promise<Map<string, Goal>> {
  if (options.waitMs === undefined || changes.every(({ change }) => change.goal === undefined)) return new Map();
  // If the preview fails, so will the changes, and each says why.
  return goalsOf((await previewOf(changes, options).catch(() => null))?.moves ?? []);
}

/** @throws the refusal if it is the same for all */
async function showPreview(changes: readonly Named[], options: SeveralOptions): Promise<Previewed> {
  const { json, dryRun } = options;
  const preview = await previewOf(changes, options);
  const [first] = preview.refusals;
  const alike = preview.refusals.filter(({ message }) => message === first?.message);
  if (first !== undefined && alike.length === changes.length) throw new HoldfastError(first.code, first.message);
  const sids = changes.map(({ sid }) => sid);
  if (json && dryRun) await printJson({ sids, ...preview });
  else if (json)
    output.stderr.write(`${renderListPreview(sids, preview, paintFor(output.stderr), dryRun).join('\n')}\n`);
  else await print(renderListPreview(sids, preview, paintFor(), dryRun).join('\n'));
  const refused = new Map(preview.refusals.map(({ at, code, message }) => [sids[at] ?? '', { code, message }]));
  return { refused, digest: preview.digest };
}

/**
 * The agent gets the changes as lists, unless they need steps of their own, or it is too old for that.
 * @throws HF_PREVIEW_OUTDATED, before any is made, if their effect no longer has the digest
 */
async function makeAll(
  changes: readonly Named[],
  options: SeveralOptions,
  digest?: string,
): Promise<readonly Result[]> {
  const isListed = changes.every(({ change }) => !change.make && !change.ifUnknown);
  // A digest stands for the whole list, so the agent can check it only if one request has all the changes.
  const isOneRequest = isListed && changes.length <= maxListedChanges;
  if (digest !== undefined && !isOneRequest) refuseOutdated(await previewOf(changes, options), digest);
  const answers = await inRounds<Named, ChangeAnswer>(changes, {
    size: isListed ? maxListedChanges : 1,
    nameOf: ({ sid }) => sid,
    make: async (round) => {
      const wanted = round.map(({ change }) => change);
      const answered = isListed
        ? madeAll(wanted, options, isOneRequest ? digest : undefined)
        : Promise.all(wanted.map((each) => made(each, options)));
      const answers = await answered.catch((error) => {
        if (error instanceof HoldfastError && error.code === 'HF_PREVIEW_OUTDATED') throw error;
        return round.map(() => failed(error));
      });
      if (!options.json) for (const result of resultsOf(round, answers)) await printResult(result);
      return answers;
    },
  });
  return resultsOf(changes, answers);
}

function resultsOf(changes: readonly Named[], answers: readonly (ChangeAnswer | ErrorAnswer)[]): Result[] {
  return changes.map(({ sid, change }, at): Result => {
    const answer = answers[at];
    assert(answer !== undefined, 'each change of a list has a result');
    if ('error' in answer) return { sid, ...answer };
    const { done, unchanged = asRequested } = change;
    return { sid, answer, done: (answer.unchanged ? unchanged : done)(sid) };
  });
}

async function printResult(result: Result): Promise<void> {
  if ('answer' in result) {
    await print(printable(result.done));
    for (const warning of result.answer.warnings) warn(warning);
  }
}

function shown(result: Result): object {
  return 'answer' in result ? { ...result.answer, sid: result.sid } : result;
}

/** Reports which changes were not made, and why. */
function reportFailures(results: readonly Result[], json: boolean): ExitCode {
  const undone = results.flatMap((result) => ('error' in result ? result : []));
  const errors = undone.map(({ error }) => error);
  const [first] = errors;
  if (first === undefined) return exitCodes.done;
  // The reason may be the same for all, such as a node that does not exist.
  const isSame = undone.length > 1 && errors.every(({ message }) => message === first.message);
  const lines = isSame ? [failureLine(first)] : undone.map(({ sid, error }) => failureLine(error, sid));
  const unclear = errors.filter(({ code }) => code === 'HF_OUTCOME_UNKNOWN').length;
  const notMade = undone.length - unclear;
  const summary = `${notMade} of ${results.length} changes ${plural(notMade, 'was', 'were')} not made`;
  const more = unclear === 0 ? '' : `, and ${unclear} may have been made`;
  if (!json) output.stderr.write(`${[...lines, summary + more].join('\n')}\n`);
  return codeFor(errors, results.length - undone.length);
}

function failureLine({ code, message }: Failure, sid = ''): string {
  const mark = code === 'HF_OUTCOME_UNKNOWN' ? 'unclear:' : 'not done:';
  const text = message.includes(sid) ? message : `${sid}: ${message}`;
  return `${paintFor(output.stderr)('bad', mark)} ${printable(text)} [${code}]`;
}

/** The codes of refusals imply that nothing was changed, which is not true if other changes were made. */
function codeFor(failures: readonly Failure[], doneCount: number): ExitCode {
  if (failures.some(({ code }) => code === 'HF_OUTCOME_UNKNOWN')) return exitCodes.outcomeUnknown;
  const [first] = failures;
  return first === undefined || doneCount > 0 ? exitCodes.failed : exitCodeOf(first.code);
}

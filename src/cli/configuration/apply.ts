/** `holdfast apply`: shows how a file differs from the cluster, asks, and makes the cluster match it. */

import type { Applied, ApplyPreview } from '../../control/configuration/configuration-planner.js';
import type { Difference, KeyDifference } from '../../control/configuration/differences.js';
import type { DocumentError, Value } from '../../control/configuration/document.js';
import { HoldfastError } from '../../core/errors.js';
import { counted, list } from '../../core/text.js';
import { goalsOf } from '../../status/verdicts/wait.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { interruptibly } from '../kit/changes.js';
import { awaitOutcomes, conclude } from '../kit/outcomes.js';
import {
  type ExitCode,
  exitCodes,
  output,
  type Paint,
  paintFor,
  print,
  printable,
  printJson,
  warn,
  withProgress,
} from '../kit/output.js';
import { previewLines } from '../kit/preview.js';
import { canAsk, requireYes } from '../kit/question.js';
import { readSecretsFile } from './secrets-file.js';
import { TomlFile } from './toml-file.js';
import { refuseTruncated } from './truncation.js';

export interface ApplyOptions extends CommonOptions {
  readonly dryRun: boolean;
  readonly yes: boolean;
  /** The file with the secrets. */
  readonly secrets: string | undefined;
  readonly prune: boolean;
  readonly pruneAll: boolean;
  readonly fix: boolean;
  readonly force: boolean;
  /** How long to wait for the resources; absent if not at all. */
  readonly waitMs?: number;
}

/** The agent checks each new VM with libvirt and its storage. */
const planMs = 600_000;

export async function applyConfiguration(path: string, options: ApplyOptions): Promise<ExitCode> {
  const { json, dryRun, yes, prune, pruneAll, fix, force } = options;
  if (path === '-' && options.secrets === '-')
    throw new HoldfastError(
      'HF_ARGUMENT',
      'standard input cannot have both the configuration and the secrets: name a file',
    );
  const file = await TomlFile.read(path);
  refuseDamaged(file, prune && !pruneAll);
  const secrets = options.secrets === undefined ? {} : await readSecretsFile(options.secrets);
  const request = {
    configuration: file.content,
    secrets,
    prune,
    fix,
    ...(pruneAll && { pruneAll }),
    ...(force && { force }),
  };
  const client = new AgentClient(options.socket);
  const { errors, digest, ...preview } = await withProgress(
    'the preview',
    client.act('/v1/configuration/preview', request, planMs),
  );
  refuseErrors(file, errors);
  if (!json && preview.unlisted.length > 0)
    warn(`the file lacks ${list(preview.unlisted)}, which only --prune would remove`);
  if (!preview.changed) {
    if (!json) await print('nothing to change');
    // An earlier run may have ended before its resources had started.
    const outcomes = dryRun ? null : await outcomesOf(file, preview, options);
    if (json) await printJson({ ...preview, ...(outcomes && { outcomes }) });
    return conclude(outcomes ?? [], json);
  }
  if (dryRun) {
    await printAnswer(preview, json, () => [...render(preview, paintFor()), 'nothing was changed (dry run)']);
    return exitCodes.done;
  }
  if (!json) await print(render(preview, paintFor()).join('\n'));
  else if (!yes) output.stderr.write(`${render(preview, paintFor(output.stderr)).join('\n')}\n`);
  if (!yes) await confirm(preview);
  const answer = client.change<Applied>('/v1/configuration/apply', { ...request, digest }, planMs);
  const interrupted = 'interrupted: the file may or may not have been applied; run the command again to find out';
  const applied = await interruptibly('the commit', interrupted, answer);
  if (!json) {
    await print(applied.changed ? `applied: ${summaryOf(applied.differences)}` : 'nothing to change');
    for (const warning of applied.warnings) if (!preview.warnings.includes(warning)) warn(warning);
  }
  const outcomes = await outcomesOf(file, { ...preview, ...applied }, options);
  const warnings = [...new Set([...applied.warnings, ...preview.warnings])];
  if (json) await printJson({ ...preview, ...applied, warnings, ...(outcomes && { outcomes }) });
  return conclude(outcomes ?? [], json);
}

/** @throws HF_ARGUMENT */
function refuseDamaged(file: TomlFile, prunes: boolean): void {
  const { name, text, content } = file;
  // This is what a failed `holdfast export >FILE` leaves.
  if (Object.keys(content).every((key) => prunes && key === 'format'))
    throw new HoldfastError('HF_ARGUMENT', `${name} is empty: restore it, or write one with 'holdfast export'`);
  refuseTruncated(name, text, content);
  const unquoted = file.unusualNumbers().find((path) => path.at(-2) === 'parameters');
  if (unquoted === undefined) return;
  const why = `TOML reads the parameter ${unquoted.at(-1)} as a number, which changes how it is written`;
  throw new HoldfastError('HF_ARGUMENT', `${file.placeOf(unquoted)}: ${why}: put the value in quotes`);
}

/** Returns null without --wait. */
async function outcomesOf(
  { content }: TomlFile,
  applied: Applied & Pick<ApplyPreview, 'moves'>,
  options: ApplyOptions,
) {
  const { waitMs } = options;
  if (waitMs === undefined) return null;
  const goals = goalsOf(applied.moves);
  for (const { section, name, action, keys } of applied.differences) {
    if (section !== 'resources' || name === null) continue;
    if (action === 'remove') goals.set(name, { kind: 'removed' });
    else if (!goals.has(name) && (action === 'add' || keys.some(({ key }) => key === 'state')))
      goals.set(name, { kind: 'requested' });
  }
  for (const sid of Object.keys(content.resources ?? {})) if (!goals.has(sid)) goals.set(sid, { kind: 'kept' });
  if (options.prune || options.pruneAll) {
    // What an earlier run has removed is no difference, but may not have stopped yet.
    const { services } = await new AgentClient(options.socket).get('/v1/status');
    for (const { sid, isRemoving } of services) if (isRemoving && !goals.has(sid)) goals.set(sid, { kind: 'removed' });
  }
  return awaitOutcomes({ goals, index: applied.index ?? Number.POSITIVE_INFINITY }, { ...options, waitMs });
}

/** Prints all errors but the last, which ends the command. */
function refuseErrors(file: TomlFile, errors: readonly DocumentError[]): void {
  const located = errors.map(({ path, code, message }) => new HoldfastError(code, `${file.placeOf(path)}: ${message}`));
  const last = located.pop();
  for (const { message, code } of located) output.stderr.write(`holdfast: ${printable(message)} [${code}]\n`);
  if (last !== undefined) throw last;
}

async function confirm({ differences }: Pick<Applied, 'differences'>): Promise<void> {
  if (!canAsk())
    throw new HoldfastError(
      'HF_ARGUMENT',
      'nothing was changed, because there is no terminal to confirm on: add --yes to apply this',
    );
  await requireYes(`Apply ${counted(differences.length, 'change')}?`);
}

// ---- the output ----

const actions = {
  add: { sign: '+', tone: 'good', done: 'added' },
  change: { sign: '~', tone: 'notable', done: 'changed' },
  remove: { sign: '-', tone: 'bad', done: 'removed' },
} as const;

const nouns: Readonly<Record<Difference['section'], string>> = {
  options: 'options',
  notify: 'notification channels',
  'fence-devices': 'fence device',
  groups: 'group',
  rules: 'rule',
  resources: 'resource',
};

function render(preview: Omit<ApplyPreview, 'errors' | 'digest'>, paint: Paint): readonly string[] {
  const changes = preview.differences.flatMap(({ action, section, name, keys }) => [
    paint(actions[action].tone, printable(`${actions[action].sign} ${nouns[section]} ${name ?? ''}`.trimEnd())),
    ...keys.map((key) => `    ${printable(keyLine(key, action))}`),
  ]);
  return [...changes, ...previewLines({ ...preview, refused: null, before: {}, after: {} }, paint)];
}

function keyLine({ key, from, to }: KeyDifference, action: Difference['action']): string {
  if (key === 'definition') return `definition: ${to}`;
  const shown = (value: Value | null): string =>
    value === null ? '(unset)' : JSON.stringify(value).replaceAll('"(secret)"', '(secret)');
  if (action === 'add') return `${key} = ${shown(to)}`;
  return shown(from) === shown(to) ? `${key}: the secret changes` : `${key}: ${shown(from)} -> ${shown(to)}`;
}

function summaryOf(differences: readonly Difference[]): string {
  return Object.entries(actions)
    .map(([action, { done }]) => `${differences.filter((each) => each.action === action).length} ${done}`)
    .join(', ');
}

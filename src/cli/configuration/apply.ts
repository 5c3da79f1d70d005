/** `holdfast apply`: shows how a file differs from the cluster, asks, and makes the cluster match it. */

import type { Applied, ApplyPreview } from '../../control/configuration/configuration.js';
import type { Difference, KeyDifference } from '../../control/configuration/differences.js';
import type { DocumentError, Value } from '../../control/configuration/document.js';
import { HoldfastError } from '../../core/errors.js';
import { counted, list } from '../../core/text.js';
import { AgentClient, type CommonOptions } from '../kit/agent-client.js';
import { printAnswer } from '../kit/answers.js';
import { interruptibly } from '../kit/changes.js';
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
import { canAsk, isConfirmed } from '../kit/question.js';
import { readSecretsFile } from './secrets-file.js';
import { TomlFile } from './toml-file.js';

export interface ApplyOptions extends CommonOptions {
  readonly dryRun: boolean;
  readonly yes: boolean;
  /** The file with the secrets. */
  readonly secrets: string | undefined;
  readonly prune: boolean;
  readonly fix: boolean;
}

/** The agent checks each new VM with libvirt and its storage. */
const planMs = 600_000;

export async function applyConfiguration(path: string, options: ApplyOptions): Promise<ExitCode> {
  const { json, dryRun, yes, prune, fix } = options;
  if (path === '-' && options.secrets === '-')
    throw new HoldfastError(
      'HF_ARGUMENT',
      'standard input cannot have both the configuration and the secrets: name a file',
    );
  const file = await TomlFile.read(path);
  // This is what a failed `holdfast export >FILE` leaves, and --prune would remove everything.
  if (Object.keys(file.content).length === 0)
    throw new HoldfastError('HF_ARGUMENT', `${file.name} is empty: restore it, or write one with 'holdfast export'`);
  const secrets = options.secrets === undefined ? {} : await readSecretsFile(options.secrets);
  const request = { configuration: file.content, secrets, prune, fix };
  const client = new AgentClient(options.socket);
  const { errors, digest, ...preview } = await withProgress(
    'the preview',
    client.act('/v1/configuration/preview', request, planMs),
  );
  refuseErrors(file, errors);
  if (!json && preview.unlisted.length > 0)
    warn(`the file lacks ${list(preview.unlisted)}, which only --prune would remove`);
  if (!preview.changed) {
    await printAnswer(preview, json, () => ['nothing to change']);
    return exitCodes.done;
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
  if (json)
    await printJson({ ...preview, ...applied, warnings: [...new Set([...applied.warnings, ...preview.warnings])] });
  else {
    await print(applied.changed ? `applied: ${summaryOf(applied.differences)}` : 'nothing to change');
    for (const warning of applied.warnings) if (!preview.warnings.includes(warning)) warn(warning);
  }
  return exitCodes.done;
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
  if (!(await isConfirmed(`Apply ${counted(differences.length, 'change')}?`)))
    throw new HoldfastError('HF_ARGUMENT', 'not confirmed: nothing was changed');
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

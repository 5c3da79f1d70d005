/** `holdfast import`: imports the HA configuration of Proxmox VE. It checks everything before it changes anything. */

import { HoldfastError } from '../../core/errors.js';
import { type PveFiles, readPveFiles } from '../../proxmox/formats/directory.js';
import type { Note } from '../../proxmox/formats/sections.js';
import { AgentClient } from '../kit/agent-client.js';
import type { ChangeOptions } from '../kit/changes.js';
import {
  type ExitCode,
  exitCodeOf,
  exitCodes,
  interruption,
  paintFor,
  print,
  printable,
  printJson,
  startProgress,
  warn,
  withProgress,
} from '../kit/output.js';
import { commitStep } from '../kit/waiting.js';
import { type ImportPlan, type ImportStep, type PresentConfiguration, planImport } from './import-plan.js';

export interface ImportOptions extends ChangeOptions {
  /** Skips what cannot be imported, instead of importing nothing. */
  readonly partial: boolean;
}

export async function importDirectory(directory: string, options: ImportOptions): Promise<ExitCode> {
  const files = readPveFiles(directory);
  const client = new AgentClient(options.socket, warn);
  const present = await withProgress('holdfastd', presentConfiguration(client, files));
  const plan = planImport(files, present, options.partial);
  if (!options.json) await printPlan(plan, options);
  const error = refusalOfPlan(plan, options) ?? (await refusalOfAgent(client, plan.steps));
  if (error !== null) {
    if (!options.json) throw error;
    await printJson(jsonOf(plan, { done: [], error }));
    return exitCodeOf(error.code);
  }
  const outcome = options.dryRun ? nothingDone : await carryOut(client, plan.steps, options);
  if (options.json) await printJson(jsonOf(plan, outcome));
  else await printOutcome(plan, outcome, options.dryRun);
  return outcome.error === null ? exitCodes.done : exitCodeOf(outcome.error.code);
}

async function presentConfiguration(client: AgentClient, files: PveFiles): Promise<PresentConfiguration> {
  const groups = await client.get('/v1/groups');
  const resources = await client.get('/v1/resources');
  const rules = await client.get('/v1/rules');
  const options = await client.get('/v1/options');
  const { resourceTypes, nodes } = await client.get('/v1/status');
  const known = new Set(resources.resources.map(({ sid }) => sid));
  const added = files.resources.resources.map(({ sid }) => sid).filter((sid) => !known.has(sid));
  const missing = await missingResources(client, added);
  const nodeNames = nodes.map(({ name }) => name);
  return { ...groups, ...resources, ...rules, options, resourceTypes, nodeNames, missing };
}

/**
 * A rehearsal ends at its first refusal. With larger batches, the resources after a refusal would be resent too often.
 */
const askedAtOnce = 100;

/**
 * Asks the agent which resources this node cannot add, regardless of their groups and rules, and returns its reasons.
 */
async function missingResources(client: AgentClient, sids: readonly string[]): Promise<ReadonlyMap<string, string>> {
  const missing = new Map<string, string>();
  for (let at = 0; at < sids.length; ) {
    const asked = sids.slice(at, at + askedAtOnce);
    const changes = asked.map((sid) => ({ path: '/v1/resources', body: { sid } }));
    const { warnings, refusal } = await client.act('/v1/rehearsal', { changes }, rehearsalMs);
    const refused = asked[warnings.length];
    if (refusal !== null && refused !== undefined) missing.set(refused, refusal.message);
    at += warnings.length + (refusal === null ? 0 : 1);
  }
  return missing;
}

interface Outcome {
  /** What was imported. */
  readonly done: readonly string[];
  /** The error that ended the import; null if everything was imported. */
  readonly error: HoldfastError | null;
}

/** The agent may need this long to check the rules of a large cluster in sequence. */
const rehearsalMs = 120_000;

/** Asks the agent whether it would refuse one of the steps, before any is made, and prints its warnings. */
async function refusalOfAgent(client: AgentClient, steps: readonly ImportStep[]): Promise<HoldfastError | null> {
  if (steps.length === 0) return null;
  const changes = steps.map(({ path, body }) => ({ path, body }));
  try {
    const answer = client.act('/v1/rehearsal', { changes }, rehearsalMs);
    const { warnings, refusal } = await withProgress('the preview', answer);
    for (const warning of warnings.flat()) warn(warning);
    if (refusal === null) return null;
    const failed = steps[warnings.length];
    const place = failed === undefined ? '' : `${failed.what} (${placeOf(failed)})`;
    return new HoldfastError(
      refusal.code,
      `nothing was imported, because the agent refuses ${place}: ${refusal.message}`,
    );
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    return error;
  }
}

const nothingDone: Outcome = { done: [], error: null };

/**
 * Makes the requests in sequence, and stops at the first error. The resources come last, because a resource without its
 * rules could start on a node that they forbid.
 */
async function carryOut(client: AgentClient, steps: readonly ImportStep[], options: ImportOptions): Promise<Outcome> {
  const isResource = ({ path }: ImportStep): boolean => path === '/v1/resources';
  const inOrder = [...steps.filter((step) => !isResource(step)), ...steps.filter(isResource)];
  const done: string[] = [];
  const stopProgress = startProgress('the commits');
  const interrupted = interruption('interrupted: the last change may or may not have been made');
  try {
    for (const { what, path, body } of inOrder) {
      // The rehearsal has checked the rules together with their resources. Without the resources, the agent would
      // refuse some of the rules.
      const sent = path === '/v1/rules' ? { ...body, force: true } : body;
      await Promise.race([commitStep(client, { path, body: sent }, options.timeoutMs), interrupted.passed]);
      done.push(what);
    }
    return { done, error: null };
  } catch (error) {
    if (!(error instanceof HoldfastError)) throw error;
    const failed = inOrder[done.length]?.what ?? '';
    const next = 'everything before it was imported, and is skipped when you repeat the command';
    return { done, error: new HoldfastError(error.code, `the import stopped at ${failed}: ${error.message}; ${next}`) };
  } finally {
    interrupted.stop();
    stopProgress();
  }
}

function placeOf({ file, line }: Pick<Note, 'file' | 'line'>): string {
  return line === 0 ? file : `${file}:${line}`;
}

async function printPlan({ notes, present }: ImportPlan, { partial }: ImportOptions): Promise<void> {
  const paint = paintFor();
  const tones = { changed: 'notable', ignored: 'faint', refused: 'bad', skipped: 'bad' } as const;
  const word = (kind: Note['kind']): string => (kind === 'refused' && partial ? 'skipped' : kind);
  const line = (note: Note): string =>
    `${paint(tones[note.kind], word(note.kind))} ${printable(placeOf(note))}: ${printable(note.text)}`;
  const lines = [...notes.map(line), ...present.map((what) => `already exists: ${printable(what)}`)];
  if (lines.length > 0) await print(lines.join('\n'));
}

function refusalOfPlan({ notes }: ImportPlan, { partial }: ImportOptions): HoldfastError | null {
  const refused = notes.filter((note) => note.kind === 'refused').length;
  if (refused === 0 || partial) return null;
  const things = refused === 1 ? 'one item' : `${refused} items`;
  const message = `nothing was imported, because ${things} cannot be imported: fix the files, or add --partial to skip them`;
  return new HoldfastError('HF_CONFLICT', message);
}

/** @throws the error that ended the import */
async function printOutcome(plan: ImportPlan, { done, error }: Outcome, dryRun: boolean): Promise<void> {
  const { steps, present, notes } = plan;
  // The import continues after a refusal only with --partial, which skips what is refused.
  const left = notes.filter(({ kind }) => kind === 'skipped' || kind === 'refused').length;
  const skipped = left === 0 ? '' : `, ${left} skipped (see above)`;
  if (dryRun) {
    const planned = steps.map(({ what }) => `would import ${printable(what)}`);
    const sum = `nothing was changed (dry run): ${steps.length} to import, ${present.length} already exist${skipped}`;
    await print([...planned, sum].join('\n'));
    return;
  }
  const sum = `${done.length} imported, ${present.length} already existed${skipped}`;
  await print([...done.map((what) => `imported ${printable(what)}`), sum].join('\n'));
  if (error !== null) throw error;
}

function jsonOf(plan: ImportPlan, { done, error }: Outcome): unknown {
  const { notes, present, steps } = plan;
  return {
    ...(error === null ? {} : { error: { code: error.code, message: error.message } }),
    notes,
    present,
    planned: steps.map(({ what }) => what),
    done,
  };
}

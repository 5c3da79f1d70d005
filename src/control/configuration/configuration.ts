/** Exports the cluster's configuration as a document, and previews and applies such a document. */

import { createHash } from 'node:crypto';
import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { type Preview, previewSteps } from '../../core/explain/preview.js';
import { tryOut } from '../../core/state/apply/apply.js';
import { type Command, copyState, partsOf } from '../../core/state/cluster-state.js';
import type { ClusterChanges } from '../changes/cluster-changes.js';
import { planned } from '../changes/planned-change.js';
import { type ControlledAgent, managerInputOf, refuseIfClosed } from '../controlled-agent.js';
import { boolean } from '../fields.js';
import { fixFindings } from '../fixes.js';
import { interruptions } from '../review/interruptions.js';
import { review, type Verdict } from '../review/review.js';
import { newPause, unhurried } from '../unhurried.js';
import { type Difference, differenceSteps } from './differences.js';
import { type DocumentError, DocumentErrors, pathText } from './document.js';
import { type Drivers, type Exported, exportSteps } from './export.js';
import { isRestore, refuseMassRemoval, refuseMixedCommands, refuseTooMany } from './guards.js';
import { Plan, throwIfRefused } from './plan.js';
import { readSteps } from './read.js';
import { resolved } from './references.js';

export const applyRequest = z.strictObject({
  configuration: z.unknown(),
  /** They take precedence over the cluster's. */
  secrets: z.record(z.string(), z.string({ error: 'must be a string' }), { error: 'must be an object' }).default({}),
  prune: boolean.default(false),
  /** Like `prune`, even if that removes most resources. */
  pruneAll: z.exactOptional(boolean),
  fix: boolean.default(false),
  /** Accept what the checks object to, and replace definitions that have newer edits. */
  force: z.exactOptional(boolean),
  /** From the preview. Nothing is applied if the changes are no longer the same. */
  digest: z.exactOptional(z.string({ error: 'must be a string' })),
});
export type ApplyRequest = z.output<typeof applyRequest>;

export interface Applied {
  /** False if the cluster already matches the document. */
  readonly changed: boolean;
  /** The log index of the changes, once they are committed. */
  readonly index?: number;
  readonly differences: readonly Difference[];
  readonly warnings: readonly string[];
}

/** If there are errors, everything else is empty. */
export interface ApplyPreview extends Applied, Pick<Preview, 'moves' | 'interrupted' | 'unplaced' | 'staying'> {
  readonly errors: readonly DocumentError[];
  /** The names of the items that only the cluster has, and that are left alone. */
  readonly unlisted: readonly string[];
  readonly digest: string;
}

const unchanged = { changed: false, differences: [], warnings: [], moves: [], unplaced: [], staying: [], digest: '' };

export class Configuration {
  readonly #agent: ControlledAgent;
  readonly #drivers: Drivers;
  readonly #changes: ClusterChanges;
  readonly #newPause: typeof newPause;

  constructor(agent: ControlledAgent, drivers: Drivers, changes: ClusterChanges, pauses = newPause) {
    this.#newPause = pauses;
    this.#agent = agent;
    this.#drivers = drivers;
    this.#changes = changes;
  }

  /** Rejects with HF_NO_QUORUM if this node has nothing stored: an empty export could replace a good one. */
  async export(): Promise<Exported> {
    const { record, committed } = this.#agent.node.log;
    if (!record.valid) {
      const text = 'this node has not received the configuration of the cluster yet: export it on another node';
      throw new HoldfastError('HF_NO_QUORUM', text);
    }
    return this.#unhurried(exportSteps(copyState(committed), this.#drivers));
  }

  /** Rejects with HF_NO_QUORUM. */
  async preview(request: ApplyRequest): Promise<ApplyPreview> {
    const { plan, verdict, errors, command, differences } = await this.#plan(request);
    if (errors.length > 0) return { ...unchanged, unlisted: [], errors };
    const { unlisted } = plan;
    if (plan.parts.length === 0) return { ...unchanged, unlisted, errors };
    const input = managerInputOf(this.#agent);
    const preview = await this.#unhurried(previewSteps(input, [[command]], verdict.found));
    const { moves, interrupted = [], unplaced, staying } = preview;
    const fixes = await fixFindings(verdict.fixes, { fix: true, isReal: false });
    const stops = await interruptions(input, [command], preview);
    const warnings = [...new Set([...fixes, ...plan.warnings, ...verdict.warnings, ...stops, ...preview.warnings])];
    return {
      changed: true,
      differences,
      warnings,
      moves,
      interrupted,
      unplaced,
      staying,
      unlisted,
      errors,
      digest: digestOf(command),
    };
  }

  /** Resolves when the changes are committed. Rejects with HF_OUTCOME_UNKNOWN if they may still be. */
  async apply(request: ApplyRequest, user: string): Promise<Applied> {
    const { plan, verdict, errors, command, differences, before } = await this.#plan(request, true);
    const [error] = errors;
    if (error !== undefined) {
      const place = error.path.length === 0 ? '' : `${pathText(error.path)}: `;
      throw new HoldfastError(error.code, place + error.message);
    }
    if (plan.parts.length === 0) return { changed: false, differences, warnings: [] };
    if (request.digest !== undefined && request.digest !== digestOf(command)) throw changedMeanwhile();
    const fixes = await fixFindings(verdict.fixes, { fix: true, isReal: true });
    // Planning takes a while, and a VM's node may have stored an edit such as a snapshot meanwhile.
    const { services } = this.#agent.node.log.committed;
    if ([...plan.summaries.keys()].some((sid) => services[sid]?.definition !== before.services[sid]?.definition))
      throw changedMeanwhile();
    const [stops, index] = await Promise.all([
      interruptions(managerInputOf(this.#agent), [command]),
      this.#agent.request(command, user),
    ]);
    return {
      changed: true,
      index,
      differences,
      warnings: [...new Set([...fixes, ...plan.warnings, ...verdict.warnings, ...stops])],
    };
  }

  /** Returns the command that `apply` would submit; null if there is none, or the document has errors. */
  async commandFor(request: ApplyRequest): Promise<Command | null> {
    const { plan, errors, command } = await this.#plan(request);
    return errors.length > 0 || plan.parts.length === 0 ? null : command;
  }

  #unhurried<Result>(work: Generator<undefined, Result>): Promise<Result> {
    return unhurried(work, this.#newPause());
  }

  async #plan(request: ApplyRequest, isReal = false) {
    const { configuration, secrets: given, fix, pruneAll = false, force = false } = request;
    refuseIfClosed(this.#agent);
    refuseTooMany(configuration);
    // The live state keeps changing while this waits for drivers.
    const before = copyState(this.#agent.node.log.committed);
    const { configuration: present, secrets: stored } = await this.#unhurried(exportSteps(before, this.#drivers));
    const secrets = new Map(Object.entries({ ...stored, ...given }));
    const errors = new DocumentErrors();
    refuseMixedCommands(configuration, present, given, errors);
    const wanted = await this.#unhurried(
      readSteps(configuration, (text) => resolved(text, (name) => secrets.get(name)), errors),
    );
    const veto = (command: Command) => this.#changes.vetoOf(planned('', command), before);
    const prune = request.prune || pruneAll;
    const plan = new Plan(this.#changes.contextFor(before), { prune, force, veto, newPause: this.#newPause }, errors);
    if (errors.all.length === 0) await plan.make(wanted);
    const { parts, after, summaries } = plan;
    const command: Command = { type: 'batch', parts };
    let verdict: Verdict = { warnings: [], fixes: [] };
    if (errors.all.length === 0 && parts.length > 0) {
      const tooNew = this.#agent.whyTooNew(command);
      if (tooNew !== null) throw new HoldfastError('HF_CONFLICT', tooNew);
      errors.attempt([], () => throwIfRefused(tryOut(before, command).result));
      if (!pruneAll) errors.attempt([], () => refuseMassRemoval(before, parts));
    }
    if (errors.all.length === 0 && parts.length > 0) {
      verdict = await review(this.#changes.contextFor(before, isReal), command, {
        isForced: force || isRestore(configuration, before),
        fixes: fix,
        onRefusal: (part, error) => errors.add(plan.paths.get(part) ?? [], error),
        pause: this.#newPause(),
      });
    }
    const differences = await this.#unhurried(differenceSteps({ before, after, parts, summaries }, this.#drivers));
    return { plan, verdict, errors: errors.all, command, differences, before };
  }
}

function changedMeanwhile(): HoldfastError {
  const text = 'nothing was changed, because the cluster has changed since the preview: run the command again';
  return new HoldfastError('HF_CONFLICT', text);
}

/** Omits TPM state, which a guest may change between the preview and its confirmation. */
export function digestOf(command: Command): string {
  const shown = partsOf(command).map((part) => ({ ...part, tpm: undefined }));
  return createHash('sha256')
    .update(JSON.stringify({ ...command, parts: shown }))
    .digest('hex');
}

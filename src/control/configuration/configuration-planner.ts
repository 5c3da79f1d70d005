/** Exports the configuration, and compares a document with it. It submits nothing, and so may run in a worker. */

import { createHash } from 'node:crypto';
import * as z from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { type Preview, previewCommands } from '../../core/explain/preview.js';
import { tryOut } from '../../core/state/apply/apply.js';
import { type Command, copyState, partsOf } from '../../core/state/cluster-state.js';
import { ChangePlanner, type PlanningPorts } from '../changes/change-planner.js';
import { planned } from '../changes/planned-change.js';
import { type InspectedAgent, managerInputOf, refuseIfClosed } from '../controlled-agent.js';
import { boolean } from '../fields.js';
import { fixFindings } from '../fixes.js';
import { withClaims } from '../review/claims.js';
import { harmsOf, refusalFor } from '../review/outages.js';
import { review, type Verdict } from '../review/review.js';
import { type Difference, differencesOf } from './differences.js';
import { type DocumentError, DocumentErrors, pathText } from './document.js';
import { type Drivers, type Exported, exportState } from './export.js';
import { isRestore, refuseMassRemoval, refuseMixedCommands, refuseTooMany } from './guards.js';
import { Plan, throwIfRefused } from './plan.js';
import { readDocument } from './read.js';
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
  /** The opposite, as in the answers to all other changes. Absent if something has changed. */
  readonly unchanged?: true;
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

/** A document that is ready to be submitted. */
export interface PlannedDocument extends Pick<Applied, 'differences' | 'warnings'> {
  /** Null if the cluster already matches the document. */
  readonly command: Command | null;
  /** The definitions that the command replaces, by sid, as they were when it was planned. */
  readonly replaced: ReadonlyMap<string, string | undefined>;
}

export class ConfigurationPlanner {
  readonly #agent: InspectedAgent;
  readonly #drivers: Drivers;
  readonly #changes: ChangePlanner;

  constructor(ports: PlanningPorts) {
    this.#agent = ports.agent;
    this.#drivers = ports.drivers;
    this.#changes = new ChangePlanner(ports);
  }

  /** Rejects with HF_NO_QUORUM if this node has nothing stored: an empty export could replace a good one. */
  async export(): Promise<Exported> {
    const { record, committed } = this.#agent.node.log;
    if (!record.valid) {
      const text = 'this node has not received the configuration of the cluster yet: export it on another node';
      throw new HoldfastError('HF_NO_QUORUM', text);
    }
    return exportState(committed, this.#drivers);
  }

  /** Rejects with HF_NO_QUORUM. */
  async preview(request: ApplyRequest): Promise<ApplyPreview> {
    const { plan, verdict, errors, command, differences } = await this.#plan(request);
    if (errors.length > 0) return { ...unchanged, unlisted: [], errors };
    const { unlisted } = plan;
    if (plan.parts.length === 0) return { ...unchanged, unchanged: true, unlisted, errors };
    const input = managerInputOf(this.#agent);
    const preview = previewCommands(input, [[command]], verdict.found);
    const { moves, interrupted = [], unplaced, staying } = preview;
    const fixes = await fixFindings(verdict.fixes, { fix: true, isReal: false });
    const warnings = [...new Set([...fixes, ...plan.warnings, ...verdict.warnings, ...preview.warnings])];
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

  /** Checks a document that is about to be applied, and makes the fixes that the request asks for. */
  async plan(request: ApplyRequest): Promise<PlannedDocument> {
    const { plan, verdict, errors, command, differences, before } = await this.#plan(request, true);
    const [error] = errors;
    if (error !== undefined) {
      const place = error.path.length === 0 ? '' : `${pathText(error.path)}: `;
      throw new HoldfastError(error.code, place + error.message);
    }
    if (plan.parts.length === 0) return { command: null, differences, warnings: [], replaced: new Map() };
    if (request.digest !== undefined && request.digest !== digestOf(command)) throw changedMeanwhile();
    const fixes = await fixFindings(verdict.fixes, { fix: true, isReal: true });
    const replaced = new Map([...plan.summaries.keys()].map((sid) => [sid, before.services[sid]?.definition]));
    const claimed = withClaims(before, command, verdict.claims);
    return { command: claimed, differences, replaced, warnings: [...fixes, ...plan.warnings, ...verdict.warnings] };
  }

  /** Returns the command that `apply` would submit; null if there is none, or the document has errors. */
  async commandFor(request: ApplyRequest): Promise<Command | null> {
    const { plan, errors, command } = await this.#plan(request);
    return errors.length > 0 || plan.parts.length === 0 ? null : command;
  }

  async #plan(request: ApplyRequest, isReal = false) {
    const { configuration, secrets: given, fix, pruneAll = false, force = false } = request;
    refuseIfClosed(this.#agent);
    refuseTooMany(configuration);
    // The live state keeps changing while this waits for drivers.
    const before = copyState(this.#agent.node.log.committed);
    const { configuration: present, secrets: stored } = exportState(before, this.#drivers);
    const secrets = new Map(Object.entries({ ...stored, ...given }));
    const errors = new DocumentErrors();
    refuseMixedCommands(configuration, present, given, errors);
    const wanted = readDocument(configuration, (text) => resolved(text, (name) => secrets.get(name)), errors);
    const veto = (command: Command) => this.#changes.vetoOf(planned('', command));
    const prune = request.prune || pruneAll;
    const plan = new Plan(this.#changes.contextFor(before), { prune, force, veto }, errors);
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
      });
    }
    const harms = errors.all.length === 0 ? await harmsOf(this.#changes.contextFor(before), parts, true) : [];
    if (force) verdict = { ...verdict, warnings: [...verdict.warnings, ...harms.map(({ text }) => text)] };
    for (const harm of force ? [] : harms) {
      const part = parts[harm.at];
      errors.add((part && plan.paths.get(part)) ?? [], refusalFor(harm));
    }
    const differences = errors.all.length > 0 ? [] : differencesOf({ before, after, parts, summaries }, this.#drivers);
    return { plan, verdict, errors: errors.all, command, differences, before };
  }
}

export function changedMeanwhile(): HoldfastError {
  const text = 'nothing was changed, because the cluster has changed since the preview: run the command again';
  return new HoldfastError('HF_CONFLICT', text);
}

/**
 * Omits what this node has found out about a new resource, as opposed to what the document says. A guest may change its TPM
 * state between the preview and its confirmation, and a driver may know more about the disks by then.
 */
export function digestOf(command: Command): string {
  const shown = partsOf(command).map((part) => ({ ...part, tpm: undefined, diskLocations: undefined }));
  return createHash('sha256')
    .update(JSON.stringify({ ...command, parts: shown }))
    .digest('hex');
}

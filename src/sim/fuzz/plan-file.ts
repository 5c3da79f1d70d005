/** A plan as a JSON file: a finding, a plan of the corpus, or the schedule of a test. */

import { z } from 'zod';
import { HoldfastError } from '../../core/errors.js';
import { omittedSettings } from '../../core/state/settings.js';
import type { FuzzPlan } from './plan.js';

const dayMs = 86_400_000;
const timeMs = z.number().min(0).max(dayMs);

/** Enough to tell a plan from another file, and to bound its run. The faults are checked by running them. */
const outline = z.looseObject({
  seed: z.number(),
  nodes: z
    .array(z.looseObject({ nodeId: z.int().positive(), name: z.string() }))
    .min(1)
    .max(9),
  spares: z.array(z.int().positive()).max(9),
  fenceBoundMs: timeMs,
  deviceVotes: z.int().min(0),
  sids: z.array(z.string()),
  faults: z.array(z.looseObject({ atMs: timeMs, fault: z.looseObject({ kind: z.string() }) })),
  faultsEndMs: timeMs,
});

/** One line for each fault. */
export function formatPlan({ faults, ...cluster }: FuzzPlan): string {
  const lines = faults.map((fault) => JSON.stringify(fault));
  return `${JSON.stringify(cluster).slice(0, -1)},"faults":[\n${lines.join(',\n')}\n]}\n`;
}

/** True if the text is meant to be a plan, and not a recording of the simulator's page. */
export function looksLikePlan(text: string): boolean {
  return /"faultsEndMs"\s*:/.test(text);
}

/** @throws HF_ARGUMENT */
export function parsePlan(text: string, file: string): FuzzPlan {
  const value = jsonIn(text);
  const [issue] = outline.safeParse(value).error?.issues ?? [];
  if (issue === undefined) return value as FuzzPlan;
  throw notAPlan(
    file,
    value === undefined ? 'it is not JSON' : `${issue.path.join('.') || 'the file'}: ${issue.message}`,
  );
}

function notAPlan(file: string, why: string): HoldfastError {
  return new HoldfastError(
    'HF_ARGUMENT',
    `${file} is not a plan of this version (${why}): name a file that the fuzzer wrote`,
  );
}

/** A stored plan lacks the settings that were introduced after it was written. */
function withNewSettings(_key: string, value: unknown): unknown {
  const isAddition = typeof value === 'object' && value !== null && Reflect.get(value, 'type') === 'resource-add';
  return isAddition ? { ...value, ...omittedSettings, ...value } : value;
}

function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text.replace(/^\uFEFF/, ''), withNewSettings);
  } catch {
    return undefined;
  }
}

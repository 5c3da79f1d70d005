/** A plan as a JSON file: a finding, a plan of the corpus, or the schedule of a test. */

import { isDeepStrictEqual } from 'node:util';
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

/** What the addition of a resource means by leaving a field out. So a stored plan also survives a new setting. */
const additionDefaults: Readonly<Record<string, unknown>> = {
  nodeId: null,
  agent: 'sim',
  parameters: {},
  definition: '',
  requested: 'started',
  ...omittedSettings,
};

/** One line for each fault, without defaults. */
export function formatPlan({ faults, ...cluster }: FuzzPlan): string {
  const lines = faults.map((fault) => JSON.stringify(fault, withoutDefaults));
  return `${JSON.stringify(cluster, withoutDefaults).slice(0, -1)},"faults":[\n${lines.join(',\n')}\n]}\n`;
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

function isAddition(value: unknown): value is object {
  return typeof value === 'object' && value !== null && 'sid' in value && Reflect.get(value, 'type') === 'resource-add';
}

function withoutDefaults(_key: string, value: unknown): unknown {
  if (!isAddition(value)) return value;
  const own = Object.entries(value).filter(([name, given]) => !isDeepStrictEqual(given, additionDefaults[name]));
  return Object.fromEntries(own);
}

function withDefaults(_key: string, value: unknown): unknown {
  return isAddition(value) ? { ...value, ...additionDefaults, ...value } : value;
}

function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text, withDefaults);
  } catch {
    return undefined;
  }
}

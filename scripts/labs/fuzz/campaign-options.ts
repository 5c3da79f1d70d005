/** The options that a campaign and a hunt for planted bugs share. */

import { statSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { wholeNumber } from '../command.js';
import { corpusDirectory, planFilesIn, readPlan } from './corpus.js';

export const campaignUsage = `  --minutes N   the CPU time, 20 by default
  --from PATH   begins with this plan or directory of plans, instead of the corpus; may be repeated
  --seed N      the seed of the search; by default a new one
  --jobs N      the number of threads; by default one for each processor`;

export const campaignOptions = {
  minutes: { type: 'string' },
  from: { type: 'string', multiple: true },
  seed: { type: 'string' },
  jobs: { type: 'string' },
} as const;

export interface CampaignOptions {
  readonly minutes: number;
  readonly seed: number;
  readonly jobs: number;
  readonly plans: readonly FuzzPlan[];
}

export function readCampaign({
  minutes = '20',
  from = [corpusDirectory],
  seed = String(Date.now() % 1_000_000_000),
  jobs = String(availableParallelism()),
}: {
  readonly minutes?: string | undefined;
  readonly from?: readonly string[] | undefined;
  readonly seed?: string | undefined;
  readonly jobs?: string | undefined;
}): CampaignOptions {
  return {
    minutes: wholeNumber('--minutes', minutes, 0, 100_000),
    seed: wholeNumber('--seed', seed, 0, 999_999_999),
    jobs: wholeNumber('--jobs', jobs, 1, 64),
    plans: from.flatMap(planFilesAt).map(readPlan),
  };
}

function planFilesAt(path: string): string[] {
  const kind = statSync(path, { throwIfNoEntry: false });
  if (kind === undefined) throw new Error(`${path} does not exist: name a plan, or a directory of plans`);
  return kind.isDirectory() ? planFilesIn(path) : [path];
}

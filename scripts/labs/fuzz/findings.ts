/** Prints each violation of a campaign, and saves its plan. */

import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { writePlan } from './corpus.js';
import type { Violation } from './worker.js';

export class Findings {
  /** The rule of each violation. */
  readonly rules: string[] = [];
  #directory: string | undefined;

  report(plan: FuzzPlan, { atMs, rule, text }: Violation): void {
    this.rules.push(rule);
    this.#directory ??= mkdtempSync(join(tmpdir(), 'holdfast-findings-'));
    console.log(`FAILED at ${(atMs / 1_000).toFixed(3)} s: ${rule}: ${text}`);
    console.log(`       holdfast simulate ${writePlan(this.#directory, plan, `${rule}-`)}`);
  }
}

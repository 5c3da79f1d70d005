/** The results of many random runs, added up. */

import { type Mark, marks } from '../../core/marks.js';
import { type Excuse, excuses } from '../invariants/excuses.js';
import { countedRules, type FuzzRule, type FuzzViolation, type Proof, proofs } from '../invariants/verdict.js';
import type { FuzzPlan } from './plan.js';
import type { FuzzOutcome } from './run.js';
import type { FuzzMix } from './swarm.js';

export interface FuzzFinding {
  readonly seed: number;
  readonly nodes: number;
  readonly mix: FuzzMix;
  readonly violation: FuzzViolation;
  readonly steps: number;
  /** The shortened schedule, one line per fault; empty if it was not requested. */
  readonly schedule: readonly string[];
  /** With the shortened schedule, if there is one. */
  readonly plan: FuzzPlan;
}

/** The number of seeds for each name. */
export type Counts<Name extends string> = Readonly<Partial<Record<Name, number>>>;

export interface FuzzSum {
  readonly seeds: number;
  /** The sum over all threads. Too high if there are more threads than cores. */
  readonly cpuMs: number;
  readonly simulatedMs: number;
  readonly commits: number;
  readonly declarations: number;
  readonly resets: number;
  readonly excuses: Counts<Excuse>;
  readonly proofs: Counts<Proof>;
  readonly marks: Counts<Mark>;
  readonly rules: Counts<FuzzRule>;
  readonly findings: readonly FuzzFinding[];
}

function counts<Name extends string>(names: readonly Name[], count: number): Counts<Name> {
  const all: Partial<Record<Name, number>> = {};
  for (const name of names) all[name] = count;
  return all;
}

/** It lists every name, so that one that never comes up shows as 0. */
export const emptySum: FuzzSum = {
  seeds: 0,
  cpuMs: 0,
  simulatedMs: 0,
  commits: 0,
  declarations: 0,
  resets: 0,
  excuses: counts(Object.keys(excuses), 0),
  proofs: counts(proofs, 0),
  marks: counts(Object.keys(marks), 0),
  rules: counts(countedRules, 0),
  findings: [],
};

export function sumOf(outcome: FuzzOutcome, cpuMs: number, findings: readonly FuzzFinding[]): FuzzSum {
  const { simulatedMs, commits, declarations, resets } = outcome;
  const tallies = {
    excuses: counts(outcome.excuses, 1),
    proofs: counts(outcome.proofs, 1),
    marks: counts(outcome.marks, 1),
    rules: counts(outcome.rules, 1),
  };
  return { seeds: 1, cpuMs, simulatedMs, commits, declarations, resets, ...tallies, findings };
}

export function addSums(a: FuzzSum, b: FuzzSum): FuzzSum {
  return {
    seeds: a.seeds + b.seeds,
    cpuMs: a.cpuMs + b.cpuMs,
    simulatedMs: a.simulatedMs + b.simulatedMs,
    commits: a.commits + b.commits,
    declarations: a.declarations + b.declarations,
    resets: a.resets + b.resets,
    excuses: addCounts(a.excuses, b.excuses),
    proofs: addCounts(a.proofs, b.proofs),
    marks: addCounts(a.marks, b.marks),
    rules: addCounts(a.rules, b.rules),
    findings: [...a.findings, ...b.findings],
  };
}

function addCounts(a: Counts<string>, b: Counts<string>): Counts<string> {
  const sum = { ...a };
  for (const [name, count = 0] of Object.entries(b)) sum[name] = (sum[name] ?? 0) + count;
  return sum;
}

/** The corpus: the plans in test/schedules/corpus, which together reach all that earlier campaigns have reached. */

import { createHash } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { formatPlan, parsePlan } from '../../../src/sim/fuzz/plan-file.js';
import { root } from '../command.js';
import type { Goal, Member } from './search/population.js';

export const corpusDirectory = join(root, 'test', 'schedules', 'corpus');

export function planFilesIn(directory: string): string[] {
  return readdirSync(directory)
    .sort()
    .flatMap((name) => (name.endsWith('.json') ? join(directory, name) : []));
}

export function readPlan(file: string): FuzzPlan {
  return parsePlan(readFileSync(file, 'utf8'), file);
}

/** The file is named after its content, so an unchanged plan keeps its name. Returns its path. */
export function writePlan(directory: string, plan: FuzzPlan, prefix = ''): string {
  const text = formatPlan(plan);
  const file = join(directory, `${prefix}${createHash('sha256').update(text).digest('hex').slice(0, 8)}.json`);
  mkdirSync(directory, { recursive: true });
  writeFileSync(file, text);
  return file;
}

export function replacePlans(directory: string, plans: readonly FuzzPlan[]): void {
  const kept = plans.map((plan) => writePlan(directory, plan));
  for (const file of planFilesIn(directory)) if (!kept.includes(file)) rmSync(file);
}

/**
 * Returns few and cheap members that reach each goal as often as it is wanted, or as often as all of them do.
 * @param wanted by goal, the number of members
 */
export function smallestCover(members: readonly Member[], wanted: ReadonlyMap<Goal, number>): Member[] {
  const open = new Map(wanted);
  const candidates = new Map(members.map((member) => [member, [...member.reached.firstMs.keys()]]));
  const chosen: Member[] = [];
  for (;;) {
    let best = { gain: 0, member: members[0] };
    for (const [member, goals] of candidates) {
      const useful = goals.filter((goal) => (open.get(goal) ?? 0) > 0);
      candidates.set(member, useful);
      const gain = useful.length / Math.sqrt(member.reached.cost);
      if (gain > best.gain) best = { gain, member };
    }
    if (best.gain === 0 || best.member === undefined) return withoutRedundant(chosen, wanted);
    for (const goal of candidates.get(best.member) ?? []) open.set(goal, (open.get(goal) ?? 0) - 1);
    candidates.delete(best.member);
    chosen.push(best.member);
  }
}

/** Those that were chosen later may together reach all that an earlier one does. */
function withoutRedundant(chosen: readonly Member[], wanted: ReadonlyMap<Goal, number>): Member[] {
  const counts = new Map<Goal, number>();
  const add = ({ reached }: Member, by: number): void => {
    for (const goal of reached.firstMs.keys()) counts.set(goal, (counts.get(goal) ?? 0) + by);
  };
  for (const member of chosen) add(member, 1);
  return chosen.filter((member) => {
    const isNeeded = [...member.reached.firstMs.keys()].some(
      (goal) => (counts.get(goal) ?? 0) <= (wanted.get(goal) ?? 0),
    );
    if (!isNeeded) add(member, -1);
    return isNeeded;
  });
}

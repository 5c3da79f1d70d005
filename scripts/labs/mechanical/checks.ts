/** Lists what may kill a mutant: the test files that run the core in virtual time, and the plans of the corpus. */

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../command.js';

const folders = ['core', 'wire', 'control', 'status', 'agent', 'incidents', 'notify', 'sim', 'schedules/corpus'];
/**
 * These run the core in other processes or from a copy of their own, where no mutant is active. The test of the corpus would
 * count a missed mark as a kill, so its plans are replayed singly instead.
 */
const leftOut = /\/(lease-path|scenarios\/command|scenarios\/files|fuzz\/corpus)\.slow\./;
/** Most mutants die in the first few files, and finding out which one has failed a test repeats that test. */
const costs = [/\.slow\./, /\/(scenarios|command-sequences|seeds|random-admin)[^/]*\.slow\./, /\/scenarios\/.*slow/];

function costOf(check: string): number {
  // The corpus comes last, so that one run gives the count of the tests alone as well.
  return check.endsWith('.json') ? costs.length + 1 : costs.filter((pattern) => pattern.test(check)).length;
}

/** Returns paths from the root, the cheap ones first. `prefixes` are paths below test/; none: all checks. */
export function checksOf(prefixes: readonly string[]): string[] {
  const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }).sort();
  return folders
    .flatMap((folder) => files.filter((file) => file.startsWith(`${folder}/`)))
    .filter((file) => /\.test\.ts$|^schedules\/.*\.json$/.test(file) && !leftOut.test(file))
    .filter((file) => prefixes.length === 0 || prefixes.some((prefix) => file.startsWith(prefix)))
    .map((file) => (file.endsWith('.json') ? `test/${file}` : `dist/test/${file.replace(/\.ts$/, '.js')}`))
    .sort((a, b) => costOf(a) - costOf(b));
}

/** `npm run scenarios`: runs every scenario below a directory and compares its outcome with its expect.json. */

import { parseArgs } from 'node:util';
import { parseSeeds } from '../../src/cli/simulate/fuzz.js';
import { limitInlining } from '../../src/cli/simulate/jit.js';
import { HoldfastError } from '../../src/core/errors.js';
import { differences } from '../../src/sim/scenarios/differences.js';
import {
  runScenarios,
  type ScenarioResult,
  type ScenarioResultKind,
  usualSeeds,
} from '../../src/sim/scenarios/suite.js';
import { messageOf } from './command.js';

limitInlining();

const usage = 'usage: npm run scenarios -- DIRECTORY... [--seeds A-B] [--json] [--verbose]';

function readArguments() {
  try {
    const options = { json: { type: 'boolean' }, verbose: { type: 'boolean' }, seeds: { type: 'string' } } as const;
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    if (positionals.length === 0 || positionals.includes('')) throw new Error('name a directory');
    return { ...values, directories: positionals, seeds: values.seeds === undefined ? usualSeeds : list(values.seeds) };
  } catch (error) {
    console.error(`${usage}\nscenarios: ${messageOf(error)}`);
    process.exit(2);
  }
}

function list(range: string): number[] {
  const { from, to } = parseSeeds(range);
  return Array.from({ length: to - from + 1 }, (_, i) => from + i);
}

const { json, verbose, directories, seeds } = readArguments();

// `| head` closes the output early. The scenarios still run, because the exit code has to be right.
process.stdout.on('error', (error: NodeJS.ErrnoException) => {
  if (error.code === 'EPIPE') return;
  console.error(`scenarios: the output cannot be written (${error.code}): write it elsewhere`);
  process.exit(1);
});

const words: Partial<Record<ScenarioResultKind, string>> = { differs: 'DIFFERS', failed: 'FAILED' };

function print({ scenario, verdict, seed, problems, difference }: ScenarioResult): void {
  const reason = verbose && verdict === 'differs on purpose' ? `: ${difference?.why}` : '';
  const which = verdict === 'differs' ? ` with seed ${seed}` : '';
  console.log(`${scenario}: ${words[verdict] ?? verdict}${which}${reason}`);
  for (const problem of problems) console.log(`    ${problem}`);
}

function differing(count: number): string {
  return `${count} ${count === 1 ? 'differs' : 'differ'}`;
}

const results: ScenarioResult[] = [];
const startedMs = performance.now();
const startedCpu = process.cpuUsage();
try {
  for await (const result of runScenarios(directories, differences, seeds)) {
    results.push(result);
    if (!json) print(result);
  }
} catch (error) {
  const isExpected = error instanceof HoldfastError;
  console.error(`scenarios: ${isExpected ? error.message : error instanceof Error ? error.stack : error}`);
  process.exit(isExpected && error.code === 'HF_ARGUMENT' ? 2 : 1);
}
const wallMs = Math.round(performance.now() - startedMs);
const { user, system } = process.cpuUsage(startedCpu);
const count = (verdict: ScenarioResultKind) => results.filter((result) => result.verdict === verdict).length;
const totals = {
  scenarios: results.length,
  asExpected: count('as expected'),
  onPurpose: count('differs on purpose'),
  differ: count('differs'),
  failed: count('failed'),
  simulatedS: results.reduce((sum, { simulatedS }) => sum + simulatedS, 0),
  wallMs,
  cpuMs: Math.round((user + system) / 1000),
};
if (json) {
  console.log(JSON.stringify({ totals, results }, null, 2));
} else {
  const { scenarios, asExpected, onPurpose, differ, failed, simulatedS, cpuMs } = totals;
  const ran = `${scenarios} ${scenarios === 1 ? 'scenario' : 'scenarios'}`;
  const verdicts = [`${asExpected} as expected`, `${differing(onPurpose)} on purpose`, differing(differ)];
  console.log(`${ran}: ${verdicts.join(', ')}, ${failed} failed`);
  console.log(`${simulatedS} simulated seconds in ${wallMs} ms (${cpuMs} ms of CPU)`);
}
process.exitCode = totals.differ > 0 || totals.failed > 0 ? 1 : 0;

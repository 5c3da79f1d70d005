/** `npm run model`: checks the Promela model of the protocol with Spin. See src/model/README.md. */

import { parseArgs } from 'node:util';
import { columns, endOnSignals, messageOf } from '../command.js';
import { type Configuration, configurations, select } from './configurations.js';
import { check, isExpected, type Result, type Verdict } from './spin.js';

const usage = `usage: npm run model [-- NAME...]

Checks the named configurations, or all. 'bug' and 'reach' each name a group. A counterexample is
printed if it is unexpected, or if only one configuration is checked.

Exits with 0 if every result is the expected one, with 1 if not, and with 2 if the check could not run.

${columns([['name', 'events', 'expected', 'switches'], ...configurations.map(describe)], 4)}`;

function describe({ name, events, violates, switches }: Configuration): string[] {
  return [name, `${events}`, violates === null ? 'holds' : `violates ${violates}`, switches.join(' ')];
}

function summary(verdict: Verdict): string {
  if (verdict.type === 'holds') return 'holds';
  return verdict.type === 'violated' ? `violates ${verdict.property}` : `incomplete: ${verdict.reason}`;
}

function print(configuration: Configuration, result: Result, isAlone: boolean): void {
  const isOk = isExpected(configuration, result);
  const states = `${result.states.toLocaleString('en-US')} states`;
  const cells = [
    isOk ? 'ok    ' : 'FAILED',
    configuration.name.padEnd(26),
    summary(result.verdict).padEnd(23),
    states.padStart(18),
    `${result.cpuS.toFixed(1)} s CPU`.padStart(12),
  ];
  console.log(cells.join(' '));
  if (isOk && !isAlone) return;
  for (const [i, step] of result.schedule.entries()) console.log(`${`${i + 1}`.padStart(9)}. ${step}`);
}

async function main(args: string[]): Promise<number> {
  const options = { help: { type: 'boolean', short: 'h' } } as const;
  const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
  if (values.help === true) {
    console.log(usage);
    return 0;
  }
  const chosen = select(positionals);
  let failed = 0;
  let cpuS = 0;
  for (const configuration of chosen) {
    const result = await check(configuration);
    print(configuration, result, chosen.length === 1);
    if (!isExpected(configuration, result)) failed++;
    cpuS += result.cpuS;
  }
  console.log(`${chosen.length - failed} as expected, ${failed} failed, ${Math.round(cpuS)} s CPU`);
  return failed === 0 ? 0 : 1;
}

// `check` cleans up when the process exits, which a signal alone would not let it do.
endOnSignals(() => undefined);
process.exitCode = await main(process.argv.slice(2)).catch((error: unknown) => {
  console.error(`model: ${messageOf(error)}`);
  return 2;
});

/** `npm run bench:requests`: measures what every route and command costs as the cluster grows, and judges that. */

import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { columns, readOptions, root, wholeNumber } from '../command.js';
import { missingCalls } from './calls.js';
import type { Cost } from './measure.js';

const usage = `usage: npm run bench:requests -- [--sizes 200,2000,20000] [--only PATTERN] [--limit SECONDS]

Calls every route and command, also with wrong input, in simulated clusters with a rule for every tenth resource.
Prints the CPU time of each call, and the longest turn of the agent's event loop, in milliseconds.
Exits with 1 if a call misses a target, or if a route or a command is not covered.

--only    Makes only the calls whose name matches this regular expression.
--limit   Ends the work on a request after this time. Default: 60.`;

const targets = {
  /** For ten times the input. */
  growth: 15,
  /** The kernel counts the time of children in steps of 10 ms, so the growth of a cheaper call is noise. */
  leastMs: 30,
  turnMs: 100,
  turnSize: 2_000,
  /** For the preview of a file with 2,000 resources and 2,000 rules. */
  rulesMs: 2_000,
};

const { sizes, only, limitS } = readOptions(
  'bench:requests',
  usage,
  { sizes: { type: 'string' }, only: { type: 'string' }, limit: { type: 'string' } },
  ({ sizes = '200,2000,20000', only = '', limit = '60' }) => ({
    sizes: sizes.split(',').map((size) => 10 * Math.ceil(wholeNumber('--sizes', size, 10, 20_000) / 10)),
    only: new RegExp(only).source,
    limitS: wholeNumber('--limit', limit, 1, 110),
  }),
);

/** Each size has a process of its own, with the options that the agent's unit gives to Node. */
function costsAt(size: number): Cost[] {
  console.error(`bench:requests: ${size} resources`);
  const unit = readFileSync(`${root}src/package/holdfast.service`, 'utf8');
  const options = /^ExecStart=.*/m.exec(unit)?.[0].match(/--\S+/g) ?? [];
  const args = [...options, fileURLToPath(new URL('measure.js', import.meta.url)), String(size), only, `${limitS}000`];
  const run = spawnSync(process.execPath, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] });
  if (run.status !== 0) throw new Error(`the measurement of ${size} resources has failed`);
  return run.stdout.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)));
}

function missesOf(costs: readonly (Cost | undefined)[]): string[] {
  return costs.flatMap((cost, at) => {
    const [size = 0, before, smaller = 0] = [sizes[at], costs[at - 1], sizes[at - 1]];
    if (cost === undefined) return [];
    const growth =
      before === undefined ? 0 : cost.cpuMs / Math.max(before.cpuMs, targets.leastMs) / (size / smaller / 10);
    const isSlow = cost.name.includes('a rule each') && size === 2_000 && cost.cpuMs > targets.rulesMs;
    return [
      ...(growth > targets.growth ? [`grows ${Math.round(growth)}-fold to ${size}`] : []),
      ...(size <= targets.turnSize && cost.turnMs > targets.turnMs ? [`has a long turn at ${size}`] : []),
      ...(isSlow ? [`is slow at ${size}`] : []),
      ...(cost.status >= 500 ? [`fails at ${size}`] : []),
    ];
  });
}

const all = sizes.map(costsAt);
const results = (all[0] ?? []).map(({ name }) => {
  const costs = all.map((each) => each.find((cost) => cost.name === name));
  return { name, costs, misses: missesOf(costs), worstMs: costs.at(-1)?.cpuMs ?? 0 };
});
const rows = results
  .sort((a, b) => b.worstMs - a.worstMs)
  .map(({ name, costs, misses }) => [
    name,
    [...new Set(costs.map((cost) => cost?.status))].join(),
    ...costs.map((cost) => `${cost?.cpuMs} (${cost?.turnMs})`),
    misses.join(', '),
  ]);
console.log(columns([['call', 'status', ...sizes.map((size) => `${size}: CPU (turn)`), ''], ...rows]));
const missing = missingCalls();
for (const name of missing)
  console.error(`bench:requests: ${name} is not covered: add it to scripts/labs/requests/calls.ts`);
process.exitCode = missing.length > 0 || results.some(({ misses }) => misses.length > 0) ? 1 : 0;

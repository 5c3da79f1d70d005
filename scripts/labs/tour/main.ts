/**
 * `npm run tour`: leads a lab cluster through everything that an operator does with one, and checks after each step
 * what really runs where.
 */

import { fileURLToPath } from 'node:url';
import { loadNative } from '../../../src/host/os/native.js';
import { Lab, machines } from '../cluster/lab.js';
import { chosenNames, columns, messageOf, readOptions, wholeNumber } from '../command.js';
import { conclude, runLab, runScenario } from '../runner/runner.js';
import { print, printTo } from '../steps.js';
import { disarmFreeze, disarmIgnore, maintenance, moves, rules, webAddress } from './changes.js';
import {
  deathOfLeader,
  deathOfMember,
  freezeLimit,
  rollingReboot,
  shutdownPolicies,
  stuckShutdown,
  wholeCluster,
} from './ends.js';
import { night } from './night.js';
import { Tour } from './tour.js';

interface Step {
  readonly name: string;
  readonly run: (tour: Tour) => Promise<void>;
}

/** In order. The first step adds what the others need. */
const steps: readonly Step[] = [
  { name: 'rules', run: rules },
  { name: 'moves', run: moves },
  { name: 'maintenance', run: maintenance },
  { name: 'disarm-freeze', run: disarmFreeze },
  { name: 'disarm-ignore', run: disarmIgnore },
  ...shutdownPolicies.map(([policy, kind, run]) => ({
    name: `${policy}-${kind}`,
    run: (tour: Tour) => run(tour, policy, kind),
  })),
  { name: 'freeze-limit', run: freezeLimit },
  { name: 'stuck-shutdown', run: stuckShutdown },
  { name: 'rolling-reboot', run: rollingReboot },
  { name: 'death', run: deathOfMember },
  { name: 'death-of-leader', run: deathOfLeader },
  { name: 'whole-cluster', run: wholeCluster },
  { name: 'night', run: night },
];
const names = steps.map(({ name }) => name);

const usage = `usage: npm run tour -- [--json] [--bound MS] [--only STEP[,STEP...]] [--keep-logs]

Leads a cluster of three nodes in namespaces through rules, moves, maintenance, disarming, shutdowns under every
policy, a rolling reboot, the death of a node, the shutdown of the whole cluster, and a night in which much goes wrong.
After each step it checks what really runs where, without asking an agent. Needs root and takes about 5 minutes.
  --json        prints one JSON object at the end, and everything else on standard error
  --bound MS    the fence bound, 18000 to 60000 (18000)
  --only STEP   runs only these steps, after the first, which adds what they need
  --keep-logs   keeps the logs even if everything held
Exits with 0 only if everything held.

The steps: ${names.join(', ')}`;

/** The tour ends after this time, whatever hangs. */
const limitMs = 1_200_000;
const visitor = fileURLToPath(new URL('../cluster/visitor.js', import.meta.url));
const { boottimeMs } = loadNative();

const flag = { type: 'boolean' } as const;
const options = readOptions(
  'tour',
  usage,
  { json: flag, bound: { type: 'string' }, only: { type: 'string', multiple: true }, 'keep-logs': flag },
  (values) => ({
    json: values.json === true,
    boundMs: wholeNumber('--bound', values.bound ?? '18000', 18_000, 60_000),
    only: chosenNames('--only', values.only ?? [], names),
    keepLogs: values['keep-logs'] === true,
  }),
);

interface Result {
  readonly name: string;
  readonly checks: number;
  readonly failures: readonly string[];
  readonly seconds: number;
  readonly resets: number;
  readonly doubleRuns: number;
  /** For each resource the longest time that it was away, in milliseconds. */
  readonly gaps: Readonly<Record<string, number>>;
  readonly visits: { readonly asked: number; readonly failed: number };
}

async function runStep(tour: Tour, { name, run }: Step): Promise<Result> {
  const fromMs = tour.nowMs();
  const doublesBefore = tour.doubleRuns().length;
  Object.assign(tour, { checks: 0, failures: [], expectedResets: [] });
  tour.say(`--- ${name}`);
  try {
    await run(tour);
  } catch (error) {
    tour.check(false, 'the step reaches its end', messageOf(error));
  }
  const toMs = tour.nowMs();
  const resets = machines.map((node) => tour.watchdogs.of(node).resetsBetween(fromMs, toMs));
  const expected = machines.map((node) => tour.expectedResets.filter((each) => each === node).length);
  tour.checkEqual(resets, expected, 'the watchdogs have reset the nodes that they had to reset, and no other');
  const doubles = tour.doubleRuns().slice(doublesBefore);
  tour.check(doubles.length === 0, 'nothing ran twice', doubles.join('; '));
  // In the first step the resources are not there yet, so their absence means nothing.
  const isFirst = name === names[0];
  return {
    name,
    checks: tour.checks,
    failures: tour.failures,
    seconds: (toMs - fromMs) / 1_000,
    resets: sum(resets),
    doubleRuns: doubles.length,
    gaps: isFirst ? {} : tour.gaps(fromMs, toMs),
    visits: isFirst ? { asked: 0, failed: 0 } : tour.visits(fromMs, toMs),
  };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}

function table(results: readonly Result[]): string {
  const head = ['step', 'result', 'checks', 'seconds', 'resets', 'ran twice', 'lost requests', 'longest gap'];
  const rows = results.map(({ name, failures, checks, seconds, resets, doubleRuns, visits, gaps }) => {
    const [longest] = Object.entries(gaps).sort(([, a], [, b]) => b - a);
    return [
      name,
      failures.length === 0 ? 'held' : 'FAILED',
      String(checks),
      seconds.toFixed(1),
      String(resets),
      String(doubleRuns),
      `${visits.failed} of ${visits.asked}`,
      longest === undefined || longest[1] === 0 ? '-' : `${(longest[1] / 1_000).toFixed(2)} s ${longest[0]}`,
    ];
  });
  return columns([head, ...rows], 2);
}

function summary(results: readonly Result[]) {
  return {
    held: results.length > 0 && results.every(({ failures }) => failures.length === 0),
    checks: sum(results.map(({ checks }) => checks)),
    resets: sum(results.map(({ resets }) => resets)),
    doubleRuns: sum(results.map(({ doubleRuns }) => doubleRuns)),
    seconds: sum(results.map(({ seconds }) => seconds)),
  };
}

async function walk(lab: Lab): Promise<Result[]> {
  const results: Result[] = [];
  const tour = new Tour(lab, options.boundMs, boottimeMs, print);
  tour.say(`$ scripts/lab up ${machines.length}   # fence bound ${options.boundMs} ms`);
  await lab.up();
  const client = lab.client(visitor, `http://${webAddress}/`, lab.shared('visits.log'));
  for (const step of steps.filter(({ name }, i) => i === 0 || options.only.includes(name))) {
    const result = await runStep(tour, step);
    results.push(result);
    // The steps after a failed one would only fail for the same reason.
    if (result.failures.length > 0) break;
  }
  client.stdin?.end();
  const { held, checks, resets, doubleRuns, seconds } = summary(results);
  const figures = `${checks} checks, ${resets} resets, ${doubleRuns} double runs, ${Math.round(seconds)} s`;
  print(`\n${table(results)}\n\n${figures}: ${held ? 'everything held' : 'FAILED'}`);
  return results;
}

setTimeout(() => {
  process.stderr.write(`tour: not finished after ${limitMs / 1_000} s\n`);
  process.exit(1);
}, limitMs).unref();
if (options.json) printTo(process.stderr);
await runLab('tour', async () => {
  const lab = new Lab('holdfast-tour', { BOUND: String(options.boundMs) });
  let results: Result[] = [];
  const verdict = await runScenario(lab, async (failures) => {
    results = await walk(lab);
    failures.push(...results.flatMap(({ name, failures }) => failures.map((text) => `${name}: ${text}`)));
    if (options.keepLogs && failures.length === 0) process.stderr.write(`logs: ${lab.saveLogs()}\n`);
  });
  const report = { boundMs: options.boundMs, ...summary(results), steps: results };
  if (options.json) process.stdout.write(`${JSON.stringify(report)}\n`);
  return conclude('tour', verdict);
});

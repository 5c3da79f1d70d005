/**
 * `npm run bench`: measures the speed of the simulator and the manager on this host, simulated recovery times, and what
 * idle agents cost. Takes about ten minutes. The agents need root, and the virtualization hosts of `npm run guests`.
 */

import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cpus, totalmem } from 'node:os';
import { fileURLToPath } from 'node:url';
import type { Speed } from './bench-speed.js';
import { failover, recovery } from './benchmarks.js';
import { columns, endOnSignals, seconds } from './command.js';
import { prepareImages } from './guests/images.js';
import { GuestLab } from './guests/lab.js';
import { idleAgent } from './guests/many.js';
import { using } from './runner/runner.js';
import { spreadOf, spreadText } from './spread.js';

const json = process.argv.includes('--json');
const directory = process.argv.slice(2).find((argument) => !argument.startsWith('-')) ?? 'test/scenarios';
if (process.argv.includes('--help')) {
  console.log('usage: npm run bench -- [DIRECTORY OF SCENARIOS] [--json]');
  process.exit(0);
}

/** The first argument of a process that measures what a failover costs. */
const failoverOption = '--failover-of=';
const failoverOf = process.argv.find((argument) => argument.startsWith(failoverOption));
if (failoverOf !== undefined) {
  await failover(Number(failoverOf.slice(failoverOption.length)));
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage();
  console.log(JSON.stringify({ cpuS: (userCPUTime + systemCPUTime) / 1e6, memoryMb: maxRSS / 1_024 }));
  process.exit(0);
}

interface FailoverCost {
  readonly cpuS: number;
  readonly memoryMb: number;
}

/** Runs a program of this folder, and returns the JSON that it prints. */
function measuredBy<Figures>(file: string, ...args: readonly string[]): Figures {
  const program = fileURLToPath(new URL(file, import.meta.url));
  const run = spawnSync(process.execPath, [program, ...args], { encoding: 'utf8' });
  if (run.status !== 0) throw new Error(`${[file, ...args].join(' ')} failed: ${run.stderr}`);
  return JSON.parse(run.stdout);
}

/** Measures a whole process, from its start to the end of the failover. */
function failoverCost(services: number): FailoverCost {
  return measuredBy('bench.js', `${failoverOption}${services}`);
}

const speedRuns = 5;

function speedRun(number: number): Speed {
  progress(`the manager and the simulator, run ${number} of ${speedRuns}`);
  return measuredBy('bench-speed.js');
}

function progress(text: string): void {
  if (!json) process.stderr.write(`${text} ...\n`);
}

/** Runs all scenarios in a process of their own, as a user starts them. Returns null if there are none. */
function runScenarios(): { directory: string; wallMs: number; scenarios: number | null } | null {
  if (!existsSync(directory)) return null;
  const startedMs = performance.now();
  const program = fileURLToPath(new URL('scenarios.js', import.meta.url));
  const run = spawnSync(process.execPath, [program, '--json', directory], {
    encoding: 'utf8',
    maxBuffer: 64 * 1024 * 1024,
  });
  if (run.error) throw run.error;
  return { directory, wallMs: performance.now() - startedMs, scenarios: scenarioCount(run.stdout) };
}

function scenarioCount(output: string): number | null {
  try {
    return JSON.parse(output).results.length;
  } catch {
    return null;
  }
}

/** Measures real agents with 3 and with 1 000 running units. */
async function idleAgents() {
  const lab = new GuestLab(await prepareImages(progress));
  endOnSignals(() => lab.down());
  return using(lab, () => lab.up().then(() => idleAgent(lab, [3, 1_000])));
}

const machine = {
  cpu: cpus()[0]?.model ?? 'unknown',
  cores: cpus().length,
  memoryGiB: Math.round(totalmem() / 1024 ** 3),
  node: process.version,
};
progress('recovery after the death of a node');
const follower = await recovery(false);
progress('recovery after the death of the leader');
const leader = await recovery(true);
const first = speedRun(1);
const runs = [first, ...Array.from({ length: speedRuns - 1 }, (_, i) => speedRun(i + 2))];
progress('failover of 16 nodes with 200 and 1 000 resources');
const [few, many] = [failoverCost(200), failoverCost(1_000)];
progress('scenarios');
const suite = runScenarios();
progress('idle agents with 3 and with 1 000 running units (6 minutes)');
const [calm, full] = process.getuid?.() === 0 ? await idleAgents() : [];

if (json) {
  console.log(JSON.stringify({ machine, ...first, runs, few, many, follower, leader, suite, calm, full }));
} else {
  const percent = (value?: number) => (value === undefined ? 'needs root' : `${value.toFixed(2)} %`);
  const ofRuns = (figure: (run: Speed) => number, digits: number) => spreadText(spreadOf(runs.map(figure)), digits);
  const milliseconds = (figure: (run: Speed) => number) => `${ofRuns(figure, 1)} ms`;
  console.log(`machine: ${machine.cores} x ${machine.cpu}, ${machine.memoryGiB} GiB, Node ${machine.node}`);
  const rows = [
    ['simulated cluster-hours per CPU minute (3 nodes, 6 VMs)', ofRuns((run) => run.hoursPerMinute, 0), '>= 300'],
    [
      'largest round of the manager, 32 nodes, 10 000 resources',
      milliseconds(({ manager }) => manager.largestMs),
      '<= 20 ms',
    ],
    [
      `  median of ${first.manager.rounds} rounds, ${first.manager.recovered} services recovered`,
      milliseconds(({ manager }) => manager.medianMs),
    ],
    [
      'largest step of the capacity check, 32 nodes, 10 000 resources',
      milliseconds(({ losses }) => losses.at(-1) ?? 0),
      '<= 30 ms',
    ],
    [`  median of ${first.losses.length} steps`, milliseconds(({ losses }) => losses[losses.length >> 1] ?? 0)],
    [
      'CPU of the leader to add and start a resource, 3 nodes with 200',
      milliseconds(({ adding }) => adding.fewMs),
      '<= 20 ms',
    ],
    ['  with 10 000', milliseconds(({ adding }) => adding.manyMs), '<= 20 ms'],
    ['failover of 16 nodes, 1 000 resources: CPU of the process', `${many.cpuS.toFixed(1)} s`, '<= 12 s'],
    ['  compared with 200 services', `${(many.cpuS / few.cpuS).toFixed(1)} times`, '<= 5 times'],
    ['  memory of the process', `${many.memoryMb.toFixed(0)} MB`, '<= 120 MB'],
    ['idle agent, 3 running units: of a core', percent(calm?.cpu), '<= 0.5 %'],
    ['idle agent, 1 000 running units: of a core', percent(full?.cpu), '<= 2 %'],
    ['  memory of its own', full === undefined ? 'needs root' : `${full.memoryMb.toFixed(0)} MB`, '<= 60 MB'],
    ['node dead -> declared fenced (simulated, bound 60 s)', seconds(follower.declaredMs, 2)],
    ['node dead -> its resources run elsewhere', seconds(follower.recoveredMs, 2), '<= 65 s'],
    ['leader dead -> declared fenced', seconds(leader.declaredMs, 2)],
    ['leader dead -> its resources run elsewhere', seconds(leader.recoveredMs, 2), '<= 65 s'],
    [
      `all ${suite?.scenarios ?? '?'} scenarios below ${directory}`,
      suite === null ? 'not there' : seconds(suite.wallMs, 2),
    ],
  ].map(([name = '', value = '', aim]) => [name, value, aim === undefined ? '' : `aim ${aim}`]);
  console.log(`${columns(rows)}\n\nA figure with a range is the median of ${speedRuns} runs.`);
}

/** `npm run upgrades`: rolling upgrades from the releases to this checkout, on real corosync. */

import { availableParallelism } from 'node:os';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import { loadNative } from '../../../src/host/os/native.js';
import { Lab, machines } from '../cluster/lab.js';
import { chosenNames, columns, readOptions, root, seconds, wholeNumber } from '../command.js';
import { hasPassed, inParallel, runLab, runScenario, type Verdict, verdictText } from '../runner/runner.js';
import { addBmc, expectFeaturesKept, hasFeatures } from './features.js';
import { buildOf, lastRelease, type ReleaseName, releases } from './releases.js';
import { Rollout } from './rollout.js';
import { expectOneClusterId, type Scenario, type ScenarioName, scenarios } from './scenarios.js';
import { type Evidence, faultsIn, longestGapMs, type Side } from './verdict.js';

const releaseNames = Object.keys(releases) as ReleaseName[];
const scenarioNames = Object.keys(scenarios) as ScenarioName[];
const defaultJobs = Math.min(8, 2 * availableParallelism());

const usage = `usage: npm run upgrades -- [--only NAME,...] [--from RELEASE,...] [--jobs NUMBER]

Upgrades clusters of three nodes from a release to this checkout, while resources run and changes are committed. Needs root.

  --from RELEASE  ${releaseNames.join(', ')}; default: all. Each is built from its commit the first time.
  --jobs NUMBER   clusters that run side by side; default: ${defaultJobs}
  --only NAME     default: all of these

${columns(
  scenarioNames.map((name) => [`  ${name}`, scenarios[name].note]),
  2,
)}`;

const { only, from, jobs } = readOptions(
  'upgrades',
  usage,
  { only: { type: 'string', multiple: true }, from: { type: 'string', multiple: true }, jobs: { type: 'string' } },
  (values) => ({
    only: chosenNames('--only', values.only ?? [], scenarioNames),
    from: chosenNames('--from', values.from ?? [], releaseNames),
    jobs: wholeNumber('--jobs', values.jobs ?? String(defaultJobs), 1, 16),
  }),
);

/**
 * Short times that still hold on a busy host: a lease of 10 s, and 9 s for a restarted agent to take over the watchdog.
 */
const times = { TOKEN: '2000', BOUND: '24000' };

interface Job {
  readonly release: ReleaseName;
  readonly name: ScenarioName;
  readonly build: string;
  /** That of the last release, if the scenario goes through it. */
  readonly lastBuild: string;
}

interface Result extends Job, Verdict {
  /** Null if the cluster has not come up. */
  readonly evidence: Evidence | null;
  readonly failoverMs: number | null;
  readonly tookMs: number;
}

const say = (text: string): void => void process.stderr.write(`upgrades: ${text}\n`);

async function perform(job: Job, nowMs: () => number): Promise<Result> {
  const release = releases[job.release];
  const { subject, busy, course }: Scenario = scenarios[job.name];
  const isEquipped = hasFeatures(release);
  const settings = { ...times, BUILD: job.build, ...(isEquipped ? { PULSE_DISK: '1', BMC: '1' } : {}) };
  // `holdfastd --check` refuses a heartbeat disk below /tmp and /var/tmp.
  const lab = new Lab('holdfast-upgrades', settings, machines.length, '/var/lib');
  const startMs = nowMs();
  const seen: Pick<Result, 'evidence' | 'failoverMs'> = { evidence: null, failoverMs: null };
  const verdict = await runScenario(lab, async (failures) => {
    await lab.up();
    if (isEquipped) await addBmc(lab, subject);
    const rollout = new Rollout(lab, release, { old: job.build, last: job.lastBuild, new: root }, nowMs);
    try {
      await rollout.begin(busy);
      await course(rollout);
      await expectOneClusterId(rollout);
      if (isEquipped) await expectFeaturesKept(rollout);
    } finally {
      const evidence = await rollout.end();
      Object.assign(seen, { evidence, failoverMs: rollout.failoverMs });
      if (evidence !== null) failures.push(...faultsIn(evidence));
    }
  });
  say(verdictText(`${job.name} from ${job.release}`, verdict));
  return { ...job, ...verdict, ...seen, tookMs: nowMs() - startMs };
}

function table(results: readonly Result[]): string {
  const rows = results.map(({ release, name, failures, evidence, failoverMs, tookMs }) => {
    const head = [release, name, failures.length === 0 ? 'passed' : 'FAILED'];
    if (evidence === null) return head;
    const { nodes, resources, commits, views } = evidence;
    const through = (side: Side): number => commits.filter((commit) => commit.side === side).length;
    const sum = (counts: readonly number[]): string => String(counts.reduce((a, b) => a + b, 0));
    return [
      ...head,
      sum(nodes.map(({ resets }) => resets)),
      sum(resources.map(({ instances, failovers }) => Math.max(0, instances.length - 1 - failovers))),
      sum(resources.map(({ doubleRuns }) => doubleRuns.length)),
      `${through('old')} + ${through('new')}`,
      seconds(longestGapMs(evidence)),
      String(views),
      seconds(failoverMs),
      `${Math.round(tookMs / 1_000)} s`,
    ];
  });
  const heads = [
    'from',
    'scenario',
    'result',
    'resets',
    'restarts',
    'ran twice',
    'commits old + new',
    'longest gap',
    'views',
    'failover',
    'took',
  ];
  return columns([heads, ...rows], 3);
}

async function main(): Promise<boolean> {
  if (process.getuid?.() !== 0) throw new Error('this needs root, for namespaces');
  const { boottimeMs } = loadNative();
  const all: Job[] = [];
  for (const release of from) {
    const { protocol } = releases[release];
    const applies = ({ isForOlder, isViaLast, needsNewProtocol }: Scenario): boolean =>
      protocol < oldestVersion
        ? isForOlder === true && (!isViaLast || protocol === oldestVersion - 1)
        : !isForOlder && (!needsNewProtocol || protocol < protocolVersion);
    const names = only.filter((name) => applies(scenarios[name]));
    if (names.length === 0) continue;
    const build = await buildOf(release, say);
    for (const name of names) {
      const { isViaLast }: Scenario = scenarios[name];
      all.push({ release, name, build, lastBuild: isViaLast ? await buildOf(lastRelease, say) : build });
    }
  }
  if (all.length === 0) throw new Error('none of these scenarios applies to these releases: see --help');
  const results = await inParallel(all, jobs, (job) => perform(job, boottimeMs));
  process.stdout.write(`${table(results)}\n`);
  return results.every(hasPassed);
}

await runLab('upgrades', main);

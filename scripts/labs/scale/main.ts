/** `npm run bench:scale`: runs clusters of up to 32 nodes on real corosync, and measures their cost and their failovers. */

import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { loadNative } from '../../../src/host/os/native.js';
import { type ProcessUsage, usageDuring } from '../cluster/usage.js';
import { columns, readOptions, wholeNumber } from '../command.js';
import { unpackedPackage } from '../debian-package.js';
import { runLab, runScenario } from '../runner/runner.js';
import { print, printTo, step } from '../steps.js';
import { ScaleCluster } from './cluster.js';
import { withSlowClock } from './slow-clock.js';

const usage = `usage: npm run bench:scale -- [--nodes N[,N...]] [--slowdown N] [--idle] [--json]

Runs clusters in namespaces of this host, with the corosync.conf of \`holdfast cluster create\` and four resources for
each node. Measures an idle node, a cold start, the loss of the leader, and a partition that leaves the smallest
majority. Needs root and an idle host.
  --nodes N     the sizes of the clusters, 3 to 32 (3,8,16,32)
  --slowdown N  makes the nodes' clocks N times as slow, 1 to 10, so that this host has enough CPU time for them. All
                figures are in the nodes' time. By default, 3 with more than 8 nodes for each core, and otherwise 1
  --idle        measures only the idle cluster
  --json        prints JSON instead of the table
Exits with 0 only if no resource ran twice, no node of the majority was reset, and each failover took at most 70 s.`;

const options = readOptions(
  'bench:scale',
  usage,
  { nodes: { type: 'string' }, slowdown: { type: 'string' }, idle: { type: 'boolean' }, json: { type: 'boolean' } },
  (values) => ({
    sizes: (values.nodes ?? '3,8,16,32').split(',').map((size) => wholeNumber('--nodes', size, 3, 32)),
    slowdown: values.slowdown === undefined ? null : wholeNumber('--slowdown', values.slowdown, 1, 10),
    isOnlyIdle: values.idle === true,
    isJson: values.json === true,
  }),
);

const titles = {
  nodes: 'nodes',
  slowdown: 'slowdown',
  agentPercent: 'agent CPU (%)',
  corosyncPercent: 'corosync CPU (%)',
  sentKbPerS: 'sent (kB/s)',
  packetsPerS: 'packets/s',
  coldStartS: 'cold start (s)',
  leaderLossS: 'leader lost (s)',
  partitionS: 'partition (s)',
} as const;
type Figures = Partial<Record<keyof typeof titles, number>>;

const nodesPerCore = 8;
const longestFailoverS = 70;
const settleMs = 20_000;
const idleMs = 20_000;
const { boottimeMs } = loadNative();

/** Returns the bytes and packets that a node has sent. */
function sentBy(nodePid: number): { bytes: number; packets: number } {
  const counts = /eth0:(.*)/.exec(readFileSync(`/proc/${nodePid}/net/dev`, 'utf8'))?.[1] ?? '';
  const [bytes = Number.NaN, packets = Number.NaN] = counts.trim().split(/ +/).slice(8).map(Number);
  return { bytes, packets };
}

/** Returns the means of all nodes. */
async function measureIdle(cluster: ScaleCluster): Promise<Figures> {
  const { lab, slowdown } = cluster;
  await sleep(settleMs * slowdown);
  const pids = lab.machines.map((node) => lab.runningPidOf(node));
  const sent = (unit: 'bytes' | 'packets') => pids.reduce((sum, pid) => sum + sentBy(pid)[unit], 0) / pids.length;
  const [bytes, packets, fromMs] = [sent('bytes'), sent('packets'), performance.now()];
  const { percent } = await usageDuring(pids, idleMs * slowdown);
  const tookS = cluster.secondsOf(performance.now() - fromMs);
  const cpuOf = (wanted: ProcessUsage['kind']) =>
    percent(({ kind, cpuMs }) => (kind === wanted ? cpuMs * slowdown : 0));
  return {
    agentPercent: cpuOf('daemon'),
    corosyncPercent: cpuOf('corosync'),
    sentKbPerS: (sent('bytes') - bytes) / 1_000 / tookS,
    packetsPerS: (sent('packets') - packets) / tookS,
  };
}

/** All nodes lose power, and boot together. Returns the seconds from the boot until all resources run. */
async function coldStart(cluster: ScaleCluster): Promise<number> {
  const { lab } = cluster;
  await lab.powerOff(...lab.machines);
  const atMs = boottimeMs();
  await lab.boot(...lab.machines);
  const doneMs = await cluster.untilRunningOn(lab.machines, atMs);
  await cluster.untilOnline();
  cluster.expectNoReset(lab.machines);
  return cluster.secondsOf(doneMs - atMs);
}

function inTime(tookS: number): number {
  if (tookS > longestFailoverS) throw new Error(`the failover took ${tookS.toFixed(1)} s`);
  return tookS;
}

async function loseLeader(cluster: ScaleCluster): Promise<number> {
  const leader = await cluster.leader();
  const tookS = await cluster.failOver([leader], () => cluster.lab.powerOff(leader));
  await cluster.lab.boot(leader);
  await cluster.untilOnline();
  return inTime(tookS);
}

/** The leader is in the minority, and so is a node with resources. */
async function partition(cluster: ScaleCluster): Promise<number> {
  const { lab } = cluster;
  const leader = await cluster.leader();
  const nodes = [leader, ...lab.othersOf(leader)];
  const size = Math.floor((nodes.length - 1) / 2);
  const minority = size === 1 ? nodes.slice(1, 2) : nodes.slice(0, size);
  const majority = nodes.filter((node) => !minority.includes(node));
  return inTime(await cluster.failOver(minority, () => lab.run('partition', minority.join(' '), majority.join(' '))));
}

async function measure(cluster: ScaleCluster, figures: Figures): Promise<void> {
  const name = `${figures.nodes} nodes`;
  await step(`${name}: start`, () => cluster.up());
  Object.assign(figures, await step(`${name}: idle`, () => measureIdle(cluster)));
  if (options.isOnlyIdle) return;
  figures.coldStartS = await step(`${name}: cold start`, () => coldStart(cluster));
  figures.leaderLossS = await step(`${name}: loss of the leader`, () => loseLeader(cluster));
  figures.partitionS = await step(`${name}: partition`, () => partition(cluster));
}

function tableOf(rows: readonly Figures[]): string {
  const keys = Object.keys(titles) as (keyof Figures)[];
  const cell = (value: number | undefined) => (value === undefined ? '-' : String(Number(value.toPrecision(3))));
  return columns([Object.values(titles), ...rows.map((figures) => keys.map((key) => cell(figures[key])))], 0);
}

printTo(process.stderr);
await runLab('bench:scale', async () => {
  const build = await unpackedPackage(print);
  const rows: Figures[] = [];
  const failures: string[] = [];
  for (const nodes of options.sizes) {
    const slowdown = options.slowdown ?? (nodes > nodesPerCore * availableParallelism() ? 3 : 1);
    const figures: Figures = { nodes, slowdown };
    rows.push(figures);
    const cluster = new ScaleCluster(nodes, { BUILD: build, ...(await withSlowClock(print, slowdown)) }, slowdown);
    const verdict = await runScenario(cluster.lab, () => measure(cluster, figures));
    failures.push(...verdict.failures.map((text) => `${nodes} nodes: ${text}; logs: ${verdict.logs}`));
  }
  const lines = [tableOf(rows), ...failures.map((text) => `FAILED ${text}`)];
  process.stdout.write(`${options.isJson ? JSON.stringify({ rows, failures }, null, 2) : lines.join('\n')}\n`);
  return failures.length === 0;
});

/** The measurements of `npm run bench`: speed of the simulator, duration of a recovery, and speed of the manager. */

import { lossSteps } from '../../src/core/explain/loss.js';
import type { ManagerInput } from '../../src/core/manager/input.js';
import { LeaderState } from '../../src/core/manager/leader.js';
import { decide } from '../../src/core/manager/manager.js';
import { ResourceIndex } from '../../src/core/manager/resource-index.js';
import type { Entry, Heartbeat, LrmResult } from '../../src/core/protocol/messages.js';
import { apply } from '../../src/core/state/apply/apply.js';
import { type ClusterState, type Command, emptyState } from '../../src/core/state/cluster-state.js';
import { omittedSettings, type ResourceSettings } from '../../src/core/state/settings.js';
import { World } from '../../src/sim/world/world.js';

export const settings: ResourceSettings = {
  agent: '',
  parameters: {},
  definition: '',
  requested: 'started',
  ...omittedSettings,
  cpus: 2,
  memoryMiB: 2_048,
};

/** CPU time of all threads of this process. */
export function cpuS(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

/** Room for the largest benchmark, also after the loss of a node. */
const load = { cpus: 24, memoryBytes: 256 * 1024 ** 3 };

/** An agent refuses more than 256 requests at the same time. */
const addedAtOnce = 100;

async function clusterOf(nodes: number, services: number): Promise<World> {
  const world = new World({
    seed: 1,
    fenceBoundMs: 60_000,
    nodes: Array.from({ length: nodes }, (_, i) => ({ nodeId: i + 1, name: `node${i + 1}`, load })),
  });
  await world.run(30_000);
  for (let added = 0; added < services; ) {
    const until = Math.min(added + addedAtOnce, services);
    for (; added < until; added++) {
      const command: Command = { type: 'resource-add', sid: sidOf(added), nodeId: null, ...settings };
      world
        .node(1)
        .agent?.request(command)
        .catch((error: Error) => {
          throw error;
        });
    }
    await untilAllRun(world, added);
  }
  await world.runFor(10_000);
  return world;
}

export function sidOf(i: number): string {
  return `vm:${101 + i}`;
}

async function untilAllRun(world: World, services: number): Promise<void> {
  let running = 0;
  const allRun = (): boolean => {
    while (running < services && world.where(sidOf(running)).length === 1) running++;
    return running === services;
  };
  if (!(await world.runUntil(allRun, world.nowMs + 200_000)))
    throw new Error('the resources of the benchmark do not run');
}

/** Starts services on 16 nodes, one of which then loses its power. Resolves when all of them run again. */
export async function failover(services: number): Promise<void> {
  const world = await clusterOf(16, services);
  world.node(16).powerOff();
  await untilAllRun(world, services);
}

/** Hours of a cluster with 3 nodes and 6 VMs that can be simulated in one CPU minute while nothing happens. */
export async function simulatedHoursPerMinute(hours: number): Promise<number> {
  const world = await clusterOf(3, 6);
  const before = cpuS();
  await world.runFor(hours * 3_600_000);
  return hours / ((cpuS() - before) / 60);
}

/** Simulated time from a power loss until the node is declared fenced, and until all of its resources run elsewhere. */
export interface Recovery {
  readonly declaredMs: number;
  readonly recoveredMs: number;
}

/** Measures the recovery from the power loss of the leader, or of another node, with a fence bound of 60 s. */
export async function recovery(leader: boolean): Promise<Recovery> {
  const world = await clusterOf(3, 6);
  const victim = world.node(leader ? 1 : 3);
  const services = Array.from({ length: 6 }, (_, i) => `vm:${101 + i}`).filter((sid) => victim.running.has(sid));
  if (services.length === 0) throw new Error('the node that loses power runs nothing');
  const lostMs = world.nowMs;
  victim.powerOff();
  const isDeclared = (): boolean => world.declarations.length > 0;
  const runs = (): boolean => services.every((sid) => world.where(sid).length === 1);
  if (!(await world.runUntil(isDeclared, lostMs + 200_000))) throw new Error('the node is not declared fenced');
  const declaredMs = world.nowMs - lostMs;
  if (!(await world.runUntil(runs, lostMs + 200_000))) throw new Error('the resources are not recovered');
  return { declaredMs, recoveredMs: world.nowMs - lostMs };
}

export interface ManagerFigures {
  readonly rounds: number;
  /** Number of services that were recovered. */
  readonly recovered: number;
  /** Wall time of a round. */
  readonly largestMs: number;
  readonly medianMs: number;
}

/** Measures the manager's rounds after the loss of one node, until nothing is left to decide. */
export function managerRounds(nodes: number, services: number): ManagerFigures {
  const world = managerWorld(nodes, services);
  settle(world, () => undefined);
  const victim = nodes;
  const lost = Object.values(world.state.services).filter((service) => service.nodeId === victim).length;
  world.absent = victim;
  const times: number[] = [];
  settle(world, (ms) => times.push(ms));
  const sorted = [...times].sort((a, b) => a - b);
  return {
    rounds: times.length,
    recovered: lost,
    largestMs: sorted.at(-1) ?? 0,
    medianMs: sorted[sorted.length >> 1] ?? 0,
  };
}

/** Measures the steps in which an agent foresees the loss of each node. Returns the wall times, the shortest first. */
export function foresights(nodes: number, services: number): readonly number[] {
  const world = managerWorld(nodes, services);
  settle(world, () => undefined);
  const input = { ...inputOf(world, new LeaderState()), ...followed(world) };
  const times: number[] = [];
  const timed = <Result>(work: () => Result): Result => {
    const before = performance.now();
    const result = work();
    times.push(performance.now() - before);
    return result;
  };
  for (const nodeId of input.members.keys()) {
    const steps = lossSteps(input, nodeId);
    while (!timed(() => steps.next()).done);
  }
  return times.sort((a, b) => a - b);
}

interface ManagerWorld {
  readonly state: ClusterState;
  readonly nodes: number;
  absent: number | null;
  index: number;
  /** It is kept between rounds, as in the agent. */
  readonly resources: ResourceIndex;
  /** The entries that it has not seen yet. */
  readonly unseen: Entry[];
}

function managerWorld(nodes: number, services: number): ManagerWorld {
  const world: ManagerWorld = {
    state: emptyState(),
    nodes,
    absent: null,
    index: 0,
    resources: new ResourceIndex(),
    unseen: [],
  };
  for (let nodeId = 1; nodeId <= nodes; nodeId++) {
    run(world, { type: 'node-up', nodeId, name: `node${nodeId}`, bootId: `b${nodeId}`, fenceBoundMs: 60_000 });
  }
  for (let i = 0; i < services; i++) {
    const sid = `vm:${101 + i}`;
    world.state.services[sid] = newService(sid, (i % nodes) + 1, ++world.index);
  }
  run(world, { type: 'options-set', changes: { scheduler: 'static' } });
  return world;
}

/** A service that was added and started. Applying the commands for thousands of services would take too long. */
function newService(sid: string, nodeId: number, index: number): ClusterState['services'][string] {
  const empty = emptyState();
  apply(empty, { type: 'resource-add', sid, nodeId, ...settings }, index);
  const added = empty.services[sid];
  if (added === undefined) throw new Error(`${sid} was not added`);
  return { ...added, state: 'started', bootId: `b${nodeId}`, running: true };
}

function run(world: ManagerWorld, command: Command): void {
  apply(world.state, command, ++world.index);
  world.unseen.push({ index: world.index, epoch: 1, wallMs: 0, command, origin: null });
}

/**
 * Runs rounds until nothing is left to decide. Nodes carry out each request at once. Reports the wall time of each
 * round.
 */
function settle(world: ManagerWorld, tell: (ms: number) => void): void {
  const leader = new LeaderState();
  for (let round = 0; round < 1_000; round++) {
    const input = inputOf(world, leader);
    const before = performance.now();
    const commands = decide({ ...input, ...followed(world) });
    tell(performance.now() - before);
    if (commands.length === 0) return;
    for (const command of commands) run(world, command);
  }
  throw new Error('the manager still decides something after 1000 rounds');
}

function followed({ state, index, resources, unseen }: ManagerWorld): Pick<ManagerInput, 'index' | 'rules'> {
  resources.follow(state, index, unseen.splice(0));
  return { index: resources, rules: resources.rules };
}

const gib = 1024 ** 3;

function inputOf(world: ManagerWorld, leader: LeaderState): ManagerInput {
  const { state, absent } = world;
  const ids = Array.from({ length: world.nodes }, (_, i) => i + 1);
  const present = ids.filter((nodeId) => nodeId !== absent);
  const results = resultsOf(state);
  const takeoverMs = 1_000_000;
  return {
    state,
    electorate: {
      ...{ nodes: ids.map((nodeId) => ({ nodeId, name: `node${nodeId}`, votes: 1 })), expectedVotes: ids.length },
    },
    index: world.resources,
    rules: world.resources.rules,
    members: new Map(present.map((nodeId) => [nodeId, heartbeatOf(nodeId, results.get(nodeId) ?? [])])),
    newcomers: new Map(),
    unheard: new Set(),
    withdrawn: new Map(),
    silences: new Map(absent === null ? [] : [[absent, present.map((fromId) => ({ fromId, silenceMs: takeoverMs }))]]),
    loads: new Map(
      present.map((nodeId) => [
        nodeId,
        {
          sinceIndex: state.placedIndex,
          node: { cpus: 256, memoryBytes: 2_048 * gib, usedCpus: 100, usedMemoryBytes: 700 * gib },
          otherGuests: 0,
          obstacles: [],
          services: [],
        },
      ]),
    ),
    serviceLoads: new Map(),
    leaseMsOf: () => 40_000,
    inRing: [],
    witnessIds: [],
    fenceSilenceMs: 4_500,
    nowMs: 1_000_000,
    leader,
  };
}

function resultsOf(state: ClusterState): Map<number, LrmResult[]> {
  const results = new Map<number, LrmResult[]>();
  for (const { sid, uid, nodeId, state: at, running } of Object.values(state.services)) {
    if (at !== 'started' || running || nodeId === null) continue;
    const all = results.get(nodeId) ?? [];
    all.push({ sid, uid, outcome: 'running', detail: '' });
    results.set(nodeId, all);
  }
  return results;
}

function heartbeatOf(nodeId: number, results: readonly LrmResult[]): Heartbeat {
  return {
    type: 'heartbeat',
    incarnation: `i${nodeId}`,
    bootId: `b${nodeId}`,
    fenceBoundMs: 60_000,
    protection: 'protected',
    seq: 1,
    epoch: 1,
    enteredEpoch: 1,
    commitIndex: Number.MAX_SAFE_INTEGER,
    storing: true,
    electorate: '',
    configured: '',
    stored: null,
    echoes: [],
    silences: [],
    lrm: {
      results,
      strays: [],
      probedThrough: Number.MAX_SAFE_INTEGER,
      canRun: true,
      active: true,
      mode: 'active',
      exposed: false,
      leaving: false,
      empty: false,
      released: false,
      migratesLive: ['vm'],
      revision: 1,
    },
    load: null,
  };
}

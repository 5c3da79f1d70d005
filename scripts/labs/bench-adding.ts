/** Measures what it costs the leader to add one resource, from the body of the request until the resource runs. */

import { ClusterChanges } from '../../src/control/changes/cluster-changes.js';
import { parseMutation } from '../../src/control/changes/table.js';
import { follow } from '../../src/core/lrm/follow.js';
import { observe } from '../../src/core/lrm/lrm.js';
import { newResource } from '../../src/core/state/apply/resources.js';
import type { Claim } from '../../src/core/state/claim-index.js';
import type { Rule, ServiceRecord } from '../../src/core/state/cluster-state.js';
import type { ResourceDriver } from '../../src/ports/resource-driver.js';
import type { HostedAgent } from '../../src/sim/world/agent.js';
import { World } from '../../src/sim/world/world.js';
import { cpuS, settings, sidOf } from './benchmarks.js';

const nodeIds = [1, 2, 3];
const additions = 30;

/** Routine monitors are no cost of an addition, so none becomes due. */
const monitorIntervalMs = 3_600_000;

/** Each VM has a logical volume, and all of those are on one LUN. */
function claimsOf(sid: string): Claim[] {
  return [
    { kind: 'workload', id: sid },
    { kind: 'disk', id: `lvm:${sid}`, parents: ['wwid:1'] },
  ];
}

/** Returns a driver whose operations take no time. */
export function newDriver(): ResourceDriver {
  const running = new Set<string>();
  return {
    type: 'vm',
    validate: async () => undefined,
    claimsOf: async ({ sid }) => claimsOf(sid),
    monitorIntervalMs: async () => monitorIntervalMs,
    run: async (operation, { sid }) => {
      if (operation === 'start') running.add(sid);
      return { outcome: running.has(sid) ? 'running' : 'stopped', detail: '', durationMs: 0 };
    },
  };
}

/**
 * Returns the mean CPU time in milliseconds, in a simulated cluster of three nodes that already runs so many resources.
 * It includes the simulator, but neither the events of the other two agents nor what real adapters would do.
 */
export async function additionMs(services: number): Promise<number> {
  const world = await populatedWorld(services);
  await world.runFor(5_000);
  const leader = world.leader()?.agent;
  if (leader == null) throw new Error('the cluster of the benchmark has no leader');
  const followers = world.nodes.flatMap(({ agent }) => (agent === null || agent === leader ? [] : agent));
  const changes = new ClusterChanges(leader, new Map([['vm', newDriver()]]));
  const add = async (sid: string): Promise<void> => {
    const answer = changes.mutate(parseMutation('/v1/resources', '', { sid }));
    const runs = world.runUntil(() => world.state.services[sid]?.running === true, world.nowMs + 60_000);
    const [, isRunning] = await Promise.all([answer, runs]);
    if (!isRunning) throw new Error(`${sid} does not run`);
  };
  // `populate` has bypassed the log, so the first addition builds the indexes that commits keep current.
  await add(sidOf(services + additions));
  const followersS = meter(followers);
  const beforeS = cpuS();
  for (let i = 0; i < additions; i++) await add(sidOf(services + i));
  return ((cpuS() - beforeS - followersS()) * 1_000) / additions;
}

/** Returns a simulated cluster of three nodes that runs so many resources, and has these rules. */
export async function populatedWorld(services: number, rules: readonly Rule[] = []): Promise<World> {
  const world = new World({
    seed: 1,
    nodes: nodeIds.map((nodeId) => ({ nodeId, name: `node${nodeId}`, load: { cpus: 256, memoryBytes: 2 ** 46 } })),
    portsOf: () => ({
      drivers: new Map([['vm', newDriver()]]),
      startGuard: { enforce: () => undefined, admitOwnStart: () => undefined },
    }),
  });
  await world.run(30_000);
  populate(world, services, rules);
  return world;
}

/** Makes the agents believe that they run so many resources. Probing and starting thousands would take minutes. */
function populate({ nodes, state }: World, services: number, rules: readonly Rule[]): void {
  const records = Array.from({ length: services }, (_, i): ServiceRecord => {
    const nodeId = (i % nodeIds.length) + 1;
    const added = newResource(
      state,
      { type: 'resource-add', sid: sidOf(i), nodeId, ...settings, claims: claimsOf(sidOf(i)) },
      1,
    );
    return { ...added, state: 'started', bootId: state.nodes[nodeId]?.bootId ?? null, running: true };
  });
  for (const record of records) state.services[record.sid] = record;
  for (const rule of rules) state.rules[rule.id] = rule;
  for (const { agent, name, clock } of nodes) {
    if (agent?.node.cluster == null) throw new Error(`${name} has not joined the cluster of the benchmark`);
    const { lrm } = agent.node.cluster;
    const { log } = agent.node;
    log.committed = { ...log.committed, services: { ...state.services }, rules: { ...state.rules } };
    follow(lrm, log.committed, log.record.commitIndex);
    for (const local of lrm.resources.values()) {
      observe(lrm, local, local.record.nodeId === lrm.selfId ? 'seen-running' : 'ended');
      local.nextMonitorMs = clock.bootMs() + monitorIntervalMs;
    }
  }
}

/** Returns a function that tells how much CPU time the events of these agents have taken since. */
function meter(agents: readonly HostedAgent[]): () => number {
  let spentS = 0;
  for (const agent of agents) {
    const dispatch = agent.dispatch.bind(agent);
    agent.dispatch = (event) => {
      const beforeS = cpuS();
      dispatch(event);
      spentS += cpuS() - beforeS;
    };
  }
  return () => spentS;
}

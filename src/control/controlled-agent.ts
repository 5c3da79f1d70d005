/** The part of the agent that control/ depends on, and the lookups that reads, checks and changes share. */

import type { Checks } from '../agent/checks.js';
import type { AgentDrbd } from '../agent/drbd/drbd.js';
import type { FailedStart } from '../agent/failed-starts.js';
import type { Decision } from '../agent/history.js';
import { HoldfastError } from '../core/errors.js';
import type { ManagerInput } from '../core/manager/input.js';
import type { ClusterPart, LocalNode } from '../core/node/local-node.js';
import { isWitness } from '../core/node/members.js';
import { stallOf } from '../core/node/progress.js';
import { problem } from '../core/problem.js';
import type { Obstacle } from '../core/protocol/messages.js';
import type { Command, ServiceRecord } from '../core/state/cluster-state.js';
import { remedyForReplica, wordsForReplica } from '../core/state/drbd.js';
import { nodeName } from '../core/state/electorate.js';
import type { FenceDevices } from '../ports/fence-devices.js';
import { drbdStatus } from '../status/drbd.js';
import { healthObstacles } from '../status/health.js';
import type { AgentEvent } from '../status/report.js';
import type { Tasks } from '../status/tasks.js';
import { serviceNamed } from './known-names.js';

/** What the work on a request may use of the agent. In a worker, `node` is a copy from the start of the request. */
export interface InspectedAgent {
  readonly node: LocalNode;
  readonly checks: Checks;
  readonly drbd?: AgentDrbd | undefined;
  readonly fenceDevices: FenceDevices;
  managerInput(): ManagerInput | null;
  whyTooNew(command: Command): string | null;
  /** Brings the copy up to date. Absent if `node` is the live one. */
  refresh?(): void;
}

export interface ControlledAgent extends InspectedAgent {
  readonly revision: number;
  /** To corosync. */
  readonly connected: boolean;
  readonly tasks: Pick<Tasks, 'list'>;
  readonly failedStarts: readonly FailedStart[];
  request(command: Command, user: string | null): Promise<number>;
  subscribe(listener: (event: AgentEvent) => void): () => void;
  decisions(limit: number): readonly Decision[];
  eventsAfter(number: number): readonly AgentEvent[];
  setAside(): Promise<string | null>;
  prepareShutdown(kind: 'reboot' | 'poweroff'): Promise<void>;
}

/**
 * @throws HF_NO_QUORUM if the cluster accepts no changes now. A preview would then show something that cannot happen.
 */
export function refuseIfClosed(agent: InspectedAgent): void {
  const stall = stallOf(agent.node, clusterOf(agent));
  if (stall !== null) throw new HoldfastError('HF_NO_QUORUM', `nothing was changed: ${stall.text}`);
}

/** @throws HF_NO_QUORUM without corosync */
export function managerInputOf(agent: InspectedAgent): ManagerInput {
  const input = agent.managerInput();
  if (input === null) throw clusterUnknown();
  return input;
}

/** @throws HF_NO_QUORUM without corosync */
export function clusterOf({ node }: InspectedAgent): ClusterPart {
  if (node.cluster === null) throw clusterUnknown();
  return node.cluster;
}

export function isWitnessNode({ node }: InspectedAgent, nodeId: number): boolean {
  return node.cluster !== null && isWitness(node.cluster, nodeId);
}

export function nodeNamesOf({ node }: InspectedAgent): readonly string[] {
  return (node.cluster?.electorate.nodes ?? []).map(({ name }) => name);
}

/** Returns all obstacles that a node has reported for the resource. */
export function obstaclesOf(agent: InspectedAgent, nodeId: number, sid: string): Obstacle[] {
  const checked = agent.node.cluster?.peers.get(nodeId)?.load?.obstacles ?? [];
  return [...checked.filter((each) => each.sid === sid), ...lacksOf(agent, nodeId, sid)];
}

/** Returns the storage, networks and DRBD replica that the resource needs and the node has lost. */
export function lacksOf(agent: InspectedAgent, nodeId: number, sid: string): Obstacle[] {
  const input = agent.managerInput();
  const lacks = healthObstacles(input?.loads ?? new Map(), nodeId, sid);
  const [{ cluster }, service] = [agent.node, input?.state.services[sid]];
  if (input === null || cluster === null || service === undefined) return lacks;
  const name = nodeName(cluster.electorate, nodeId);
  const replica = drbdStatus(input.state, cluster, input.nowMs, [service])[0]?.replicas.find(
    ({ node }) => node === name,
  );
  if (replica === undefined || replica.state === 'current') return lacks;
  const words = wordsForReplica(replica.state, replica.resyncPercent);
  const { text } = problem(
    `its DRBD replica ${words}`,
    remedyForReplica(replica.state, name, service.drbd?.names ?? []),
  );
  return [...lacks, { sid, text, prevents: true }];
}

/** Without corosync, this node knows only its stored state, which may lack a resource that exists. */
export function managedResource({ node }: InspectedAgent, name: string): ServiceRecord {
  try {
    return serviceNamed(node.log.committed, name);
  } catch (error) {
    throw node.cluster === null ? clusterUnknown() : error;
  }
}

export function clusterUnknown(): HoldfastError {
  const text = "corosync does not answer, so the cluster state is unknown: check 'corosync-quorumtool -s'";
  return new HoldfastError('HF_NO_QUORUM', text);
}

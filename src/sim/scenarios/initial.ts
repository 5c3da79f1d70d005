/**
 * The state with which a scenario begins. It has the nodes and resources of Proxmox VE's files, as if Holdfast's nodes
 * had stored them.
 */

import type { ClusterState, Command, ServiceRecord } from '../../core/state/cluster-state.js';
import type { ServiceLoad } from '../../core/state/load.js';
import { omittedSettings, type RequestedState, type ResourceSettings } from '../../core/state/settings.js';
import { requestedState } from './commands.js';

/** A resource as service_config describes it. */
export interface PveService {
  readonly sid: string;
  readonly node: string;
  readonly state: 'started' | 'stopped' | 'disabled' | 'ignored' | 'enabled' | 'request_stop';
  readonly max_restart: number;
  readonly max_relocate: number;
  readonly failback: boolean;
  readonly 'auto-rebalance': boolean;
  readonly group: string | null;
  readonly comment: string;
  readonly priority: number;
  readonly requires: readonly string[];
  readonly after: readonly string[];
  /** Null: the load of resources does not matter in this scenario. */
  readonly load: ServiceLoad | null;
}

/** The last state of a resource, from manager_status. */
interface PveServiceStatus {
  readonly state: string;
  readonly node?: string | undefined;
  readonly failed_nodes?: readonly string[] | null | undefined;
  readonly maintenance_node?: string | null | undefined;
}

export interface PveInput {
  readonly nodeIds: ReadonlyMap<string, number>;
  readonly services: readonly PveService[];
  readonly status: Readonly<Record<string, PveServiceStatus>>;
  readonly requests: Readonly<Record<string, { readonly maintenance?: unknown }>>;
  /** Reports to the user that something begins differently from what the files say. */
  readonly note: (text: string) => void;
}

const bytesPerMiB = 1024 * 1024;
export const fenceBoundMs = 60_000;
/** The initial state is a snapshot of the log up to this index. */
export const initialIndex = 1;

/** Duration of one round of Proxmox VE's simulator, seconds. */
export function roundS(nodes: number): number {
  return Math.max(20, 2 * nodes);
}

/** Fills in the nodes and resources. All nodes are off, so nothing runs anywhere. */
export function initialState(state: ClusterState, input: PveInput): void {
  for (const [name, nodeId] of input.nodeIds) {
    const bootId = earlierBoot(nodeId);
    state.nodes[nodeId] = {
      nodeId,
      name,
      bootId,
      fenceBoundMs,
      state: 'unknown',
      fencedBootIds: [bootId],
      maintenance: Number(input.requests[name]?.maintenance ?? 0) === 1,
      releasedBootId: null,
      unprotected: false,
    };
  }
  for (const service of input.services) {
    state.services[service.sid] = recordOf(service, input.status[service.sid], input);
  }
  state.configurationIndex = initialIndex;
}

function earlierBoot(nodeId: number): string {
  return `machine${nodeId}.boot0`;
}

function recordOf(service: PveService, status: PveServiceStatus | undefined, input: PveInput): ServiceRecord {
  const requested = requestedState(service.state === 'request_stop' ? 'stopped' : service.state);
  const inError = status?.state === 'error';
  const isLost = status?.state === 'fence' || status?.state === 'recovery';
  const nodeId = input.nodeIds.get((inError || isLost ? status.node : null) ?? service.node) ?? 0;
  const state = inError ? 'error' : isLost && requested === 'started' ? 'recovery' : initialStates[requested];
  if (status !== undefined && status.state !== state && !(status.state === 'started' && state === 'request_start')) {
    input.note(
      `manager_status: ${service.sid} was in state "${status.state}", but begins in state "${state}" because its node was off`,
    );
  }
  const ids = (status?.failed_nodes ?? []).flatMap((name) => input.nodeIds.get(name) ?? []);
  return {
    ...settingsOf(service.sid, requested, service.load),
    comment: service.comment,
    maxRestart: service.max_restart,
    maxRelocate: service.max_relocate,
    failback: service.failback,
    autoRebalance: service['auto-rebalance'],
    group: service.group,
    priority: service.priority,
    requires: service.requires,
    after: service.after,
    failedStarts: ids.length,
    failedNodeIds: ids,
    maintenanceNodeId: input.nodeIds.get(status?.maintenance_node ?? '') ?? null,
    failedMoves: 0,
    sid: service.sid,
    state,
    nodeId,
    bootId: inError ? earlierBoot(nodeId) : null,
    targetId: null,
    targetBootId: null,
    uid: initialIndex,
    running: false,
    reason: 'as it was configured at the beginning',
    removing: false,
    stopFailed: false,
    stopTimeoutS: null,
    order: null,
    addedIndex: initialIndex,
  };
}

const initialStates = {
  started: 'request_start',
  stopped: 'stopped',
  disabled: 'stopped',
  ignored: 'ignored',
} as const;

function settingsOf(sid: string, requested: RequestedState, load: ServiceLoad | null): ResourceSettings {
  return {
    agent: sid.slice(0, sid.indexOf(':')),
    parameters: {},
    definition: '',
    requested,
    ...omittedSettings,
    cpus: load?.maxCpus ?? 0,
    memoryMiB: load === null ? 0 : Math.round(load.maxMemoryBytes / bytesPerMiB),
  };
}

/**
 * Returns a function that builds the command to add a resource.
 * @param load returns the load of a resource, or null if it does not matter
 */
export function additionOf(
  load: (sid: string) => ServiceLoad | null,
): (sid: string, nodeId: number, requested: RequestedState) => Command {
  return (sid, nodeId, requested) => ({
    type: 'resource-add',
    sid,
    nodeId,
    ...settingsOf(sid, requested, load(sid)),
  });
}

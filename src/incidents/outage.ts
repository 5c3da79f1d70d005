/**
 * Recognizes an outage of the whole cluster. Nothing can be committed while it lasts, so it shows only afterwards: in
 * the first view after it, every node that is online has just booted. Only `holdfast cluster shutdown` announces one.
 */

import { isWanted } from '../core/manager/input.js';
import { isShutDown } from '../core/state/cluster-shutdown.js';
import { type ClusterState, type Command, provedDead, type ServiceRecord } from '../core/state/cluster-state.js';
import type { Committed, Records } from './committed.js';
import { hasSeen, type IncidentRecord, recordLimits } from './record.js';

/** The first command of a view that this node has seen. */
export interface ViewStart {
  readonly epoch: number;
  readonly index: number;
  readonly wallMs: number;
}

/** Call it after the command has been applied to the records of its node. */
export function followOutage(records: Records, committed: Committed, command: Command, view: ViewStart): void {
  const { type } = command;
  const earlier = records.open().findLast(({ kind }) => kind === 'outage');
  if (earlier !== undefined && hasSeen(earlier, committed.entry)) return;
  let next: IncidentRecord | null = null;
  if (earlier === undefined || earlier.starts !== undefined) {
    if (type === 'cluster-shutdown') next = announced(committed);
    else if (type === 'node-up' || (type === 'node-state' && command.state === 'unknown'))
      next = recognized(records, committed, view);
  }
  if (earlier !== undefined) {
    // Resources that are still down belong to the next outage from here on.
    const changes = next === null ? changesBy(command, earlier, records, committed) : { endedMs: next.atMs };
    if (changes !== null)
      records.put({ ...earlier, ...changes, events: earlier.events + 1, throughIndex: committed.entry.index });
  }
  if (next !== null) records.put(next);
}

/** Returns the outage after which no resource has started yet. */
export function openOutage(records: Records): IncidentRecord | undefined {
  return records.open().find(({ kind, starts }) => kind === 'outage' && starts === undefined);
}

/** Returns null if the command changes nothing. */
function changesBy(
  command: Command,
  outage: IncidentRecord,
  records: Records,
  committed: Committed,
): Partial<IncidentRecord> | null {
  const { entry, state } = committed;
  const atMs = Math.max(0, entry.wallMs);
  switch (command.type) {
    case 'cluster-stopped':
      return outage.stoppedMs === undefined ? { stoppedMs: atMs } : null;
    case 'cluster-started':
      return { ...progress(committed), endedMs: atMs };
    case 'service-running':
      // A start that was in progress when the shutdown began does not end it.
      if (isShutDown(state)) return null;
      return { ...progress(committed), starts: startsWith(command.sid, outage, committed), lastStartMs: atMs };
    case 'service-state':
    case 'resource-set':
    case 'resource-stop':
    case 'service-forget': {
      if (isShutDown(state) || (command.type === 'service-state' && command.state !== 'error')) return null;
      const now = progress(committed);
      return now.endedMs === null && now.notRunning === outage.notRunning ? null : now;
    }
    default: {
      if (!outage.isPlanned || outage.starts !== undefined) return null;
      const id = String(entry.index);
      const isPart = records.open().some((each) => each.id === id && each.kind === 'node' && each.isPlanned);
      return isPart ? { parts: [...(outage.parts ?? []), id] } : null;
    }
  }
}

function startsWith(sid: string, { starts = [] }: IncidentRecord, { entry, state, nameOf }: Committed) {
  if (starts.length >= recordLimits.starts || starts.some((each) => each.sid === sid)) return starts;
  return [...starts, { sid, node: nameOf(state.services[sid]?.nodeId ?? null), atMs: Math.max(0, entry.wallMs) }];
}

/** A resource in error has an incident of its own, and does not prolong the outage. */
function progress({ entry, state }: Committed): { readonly notRunning: number; readonly endedMs: number | null } {
  const down = Object.values(state.services).filter((service) => isWanted(service) && !isUp(service, state));
  const isOver = down.every((service) => service.state === 'error');
  return { notRunning: down.length, endedMs: isOver ? Math.max(0, entry.wallMs) : null };
}

/** A resource counts as `running` until its node is fenced, although the node is not back. */
function isUp({ state, running, nodeId }: ServiceRecord, { nodes }: ClusterState): boolean {
  return (running || state === 'migrate') && nodes[nodeId ?? 0]?.state === 'online';
}

function announced({ entry }: Committed): IncidentRecord {
  return {
    ...outageRecord(`shutdown-${entry.index}`, entry),
    text: 'the whole cluster was shut down',
    isPlanned: true,
  };
}

function outageRecord(id: string, { index, wallMs }: Committed['entry']): IncidentRecord {
  const text = 'the whole cluster was down';
  return {
    id,
    kind: 'outage',
    atMs: Math.max(0, wallMs),
    endedMs: null,
    events: 1,
    throughIndex: index,
    node: null,
    text,
  };
}

/** Returns null unless all nodes were down before this view. */
function recognized(records: Records, committed: Committed, view: ViewStart): IncidentRecord | null {
  const { entry, state, nameOf, isWitness } = committed;
  const nodes = Object.values(state.nodes).filter((node) => node.state !== 'gone' && isWitness?.(node.nodeId) !== true);
  // A host that has not joined its cluster yet runs Debian's sample cluster of one node.
  if (Object.keys(state.nodes).length === 1 && Object.keys(state.services).length === 0) return null;
  const all = records.all();
  const parts: IncidentRecord[] = [];
  // The records say where each node stands. The state may already include later commands.
  for (const { nodeId, bootId, unprotected } of nodes) {
    const last = all.findLast(({ kind, node }) => kind === 'node' && node === nameOf(nodeId));
    if (last === undefined) return null;
    const { back, throughIndex } = last;
    // Without a watchdog, an absent node may have kept its resources running.
    const wasDown =
      back === undefined
        ? !unprotected || provedDead(state, nodeId, bootId)
        : back.hasBooted && throughIndex >= view.index && back.atMs >= view.wallMs;
    if (!wasDown) return null;
    parts.push(last);
  }
  const id = `outage-${view.epoch}`;
  // A node may register late in the view in which the cluster has started after a shutdown.
  const isKnown = all.some((each) => each.id === id || (each.kind === 'outage' && each.throughIndex >= view.index));
  if (isKnown || !parts.some(({ back }) => back?.hasBooted)) return null;
  const record = outageRecord(id, entry);
  return {
    ...record,
    endedMs: Object.values(state.services).some(isWanted) ? null : record.atMs,
    resumedIndex: view.index,
    parts: parts.map((part) => part.id),
  };
}

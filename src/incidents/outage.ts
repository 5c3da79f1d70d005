/**
 * Recognizes an outage of the whole cluster. Nothing can be committed while it lasts, so it shows only afterwards: in
 * the first view after it, every node that is online has just booted. Only `holdfast cluster shutdown` announces one.
 */

import { isShutDown } from '../core/state/cluster-shutdown.js';
import { type Command, provedDead } from '../core/state/cluster-state.js';
import type { Committed, Records } from './committed.js';
import { hasSeen, type IncidentRecord } from './record.js';

/** The first command of a view that this node has seen. */
export interface ViewStart {
  readonly epoch: number;
  readonly index: number;
  readonly wallMs: number;
}

/** Call it after the command has been applied to the records of its node. */
export function followOutage(records: Records, committed: Committed, command: Command, view: ViewStart): void {
  const { type } = command;
  const { entry } = committed;
  const atMs = Math.max(0, entry.wallMs);
  const open = openOutage(records);
  if (open === undefined) {
    if (type === 'node-up' || (type === 'node-state' && command.state === 'unknown')) begin(records, committed, view);
    if (type === 'cluster-shutdown')
      records.put({
        ...outageRecord(`shutdown-${entry.index}`, entry),
        text: 'the whole cluster was shut down',
        isPlanned: true,
      });
    return;
  }
  if (hasSeen(open, entry)) return;
  const update = (changes: Partial<IncidentRecord>): void =>
    records.put({ ...open, ...changes, events: open.events + 1, throughIndex: entry.index });
  const mayEndWait = type === 'resource-set' || type === 'resource-stop' || type === 'service-forget';
  const isOver = type === 'service-running' || type === 'cluster-started' || (mayEndWait && !isAnyWanted(committed));
  if (isOver && !isShutDown(committed.state)) update({ endedMs: atMs });
  else if (type === 'cluster-stopped' && open.stoppedMs === undefined) update({ stoppedMs: atMs });
  else if (open.isPlanned) {
    const part = records
      .open()
      .find(({ id, kind, isPlanned }) => id === `${entry.index}` && kind === 'node' && isPlanned);
    if (part !== undefined) update({ parts: [...(open.parts ?? []), part.id] });
  }
}

export function openOutage(records: Records): IncidentRecord | undefined {
  return records.open().find(({ kind }) => kind === 'outage');
}

/** Released agents show the text of a kind that they do not know. */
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

function begin(records: Records, committed: Committed, view: ViewStart): void {
  const { entry, state, nameOf, isWitness } = committed;
  const nodes = Object.values(state.nodes).filter((node) => node.state !== 'gone' && isWitness?.(node.nodeId) !== true);
  const all = records.all();
  const parts: IncidentRecord[] = [];
  // The records say where each node stands. The state may already include later commands.
  for (const { nodeId, bootId, unprotected } of nodes) {
    const last = all.findLast(({ kind, node }) => kind === 'node' && node === nameOf(nodeId));
    if (last === undefined) return;
    const { back, throughIndex } = last;
    // Without a watchdog, an absent node may have kept its resources running.
    const wasDown =
      back === undefined
        ? !unprotected || provedDead(state, nodeId, bootId)
        : back.hasBooted && throughIndex >= view.index && back.atMs >= view.wallMs;
    if (!wasDown) return;
    parts.push(last);
  }
  const id = `outage-${view.epoch}`;
  if (!parts.some(({ back }) => back?.hasBooted) || all.some((record) => record.id === id)) return;
  const record = outageRecord(id, entry);
  records.put({
    ...record,
    endedMs: isAnyWanted(committed) ? null : record.atMs,
    resumedIndex: view.index,
    parts: parts.map((part) => part.id),
  });
}

function isAnyWanted({ state }: Committed): boolean {
  return Object.values(state.services).some(({ requested, removing }) => requested === 'started' && !removing);
}

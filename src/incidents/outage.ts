/**
 * Recognizes an outage of the whole cluster. Nothing can be committed while it lasts, so it shows only afterwards: in
 * the first view after it, every node that is online has just booted.
 */

import { type Command, provedDead } from '../core/state/cluster-state.js';
import type { Committed, Records } from './follow.js';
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
  if (type === 'node-up' || (type === 'node-state' && command.state === 'unknown')) begin(records, committed, view);
  const open = records.open().find(({ kind }) => kind === 'outage');
  if (open === undefined || hasSeen(open, committed.entry)) return;
  const mayEndWait = type === 'resource-set' || type === 'resource-stop' || type === 'service-forget';
  if (type !== 'service-running' && (!mayEndWait || isAnyWanted(committed))) return;
  const { index, wallMs } = committed.entry;
  records.put({ ...open, endedMs: Math.max(0, wallMs), events: open.events + 1, throughIndex: index });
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
  const atMs = Math.max(0, entry.wallMs);
  const isEmpty = !isAnyWanted(committed);
  records.put({
    id,
    kind: 'outage',
    atMs,
    endedMs: isEmpty ? atMs : null,
    events: 1,
    throughIndex: entry.index,
    node: null,
    // Released agents show this for a kind that they do not know.
    text: 'the whole cluster was down',
    resumedIndex: view.index,
    parts: parts.map((part) => part.id),
  });
}

function isAnyWanted({ state }: Committed): boolean {
  return Object.values(state.services).some(({ requested, removing }) => requested === 'started' && !removing);
}

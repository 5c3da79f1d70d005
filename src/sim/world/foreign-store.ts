/** The store of a host from a retired cluster, whose nodes had the same ids and names. */

import { blankRecord } from '../../core/log/log.js';
import type { DurableRecord } from '../../core/protocol/durable-record.js';
import { apply } from '../../core/state/apply/apply.js';
import { type Command, emptyState } from '../../core/state/cluster-state.js';
import type { Electorate } from '../../core/state/electorate.js';
import { omittedSettings } from '../../core/state/settings.js';

export interface ForeignStore {
  /** The length of its log, and the number of its views. */
  readonly index: number;
  /** False: a release without cluster ids has written it. */
  readonly hasId: boolean;
  readonly wasForced: boolean;
  /** The host was a cluster of its own, as Debian sets it up. It had an option, and no resources. */
  readonly isSolitary?: true;
}

/** No node of a random run has it. A node that keeps its id also keeps its options. */
const solitaryId = 99;

export function foreignRecord(
  { index, hasId, wasForced, isSolitary }: ForeignStore,
  listed: Electorate,
): DurableRecord {
  const alone = { nodes: [{ nodeId: solitaryId, name: 'debian', votes: 1 }], expectedVotes: 1 };
  const electorate = isSolitary ? alone : listed;
  const settings = { agent: 'sim', parameters: {}, definition: '', requested: 'started', ...omittedSettings } as const;
  const commands: Command[] = [
    { type: 'electorate', electorate },
    {
      type: 'cluster-version',
      ...(hasId ? { version: 4, clusterId: 'f'.repeat(16) } : { version: 3 }),
    },
    ...electorate.nodes.map(
      ({ nodeId, name }): Command => ({
        type: 'node-up',
        nodeId,
        name,
        bootId: `retired${nodeId}.boot1`,
        fenceBoundMs: 60_000,
      }),
    ),
    isSolitary
      ? { type: 'options-set', changes: { maxWorkers: 2 } }
      : { type: 'resource-add', sid: 'vm:foreign', nodeId: null, ...settings },
  ];
  const state = emptyState();
  for (const command of commands) apply(state, command, 1);
  if (wasForced) state.forcedIndex = index;
  const epochs = { enteredEpoch: index, enteredFor: 1, viewEpoch: index };
  return { ...blankRecord(false), ...epochs, valid: true, snapshot: { index, state }, commitIndex: index };
}

/**
 * Checks that no acknowledged change leaves a store without an archive and an incident. It watches the disks, and takes
 * nothing from the core but its state machine.
 */

import { isDeepStrictEqual } from 'node:util';
import type { DurableRecord } from '../../../core/protocol/durable-record.js';
import { apply } from '../../../core/state/apply/apply.js';
import { type ClusterState, type Command, copyState } from '../../../core/state/cluster-state.js';
import type { SimNode } from '../../world/node.js';
import type { World } from '../../world/world.js';
import type { Verdict } from '../verdict.js';

/** One value that a change has set. */
interface Fact {
  /** What an incident has to name. */
  readonly subject: string;
  readonly key: string;
  readonly holds: (state: ClusterState) => boolean;
}

function factsOf(command: Command): Fact[] {
  const values = (subject: string, changes: object, itemIn: (state: ClusterState) => object | undefined): Fact[] =>
    Object.entries(changes).map(([key, value]) => ({
      subject,
      key,
      holds: (state) => isDeepStrictEqual(Reflect.get(itemIn(state) ?? {}, key), value),
    }));
  const resourceIn = ({ services }: ClusterState, sid: string) => (services[sid]?.removing ? undefined : services[sid]);
  const presence = (subject: string, holds: Fact['holds']): Fact[] => [{ subject, key: 'presence', holds }];
  switch (command.type) {
    case 'batch':
      return command.parts.flatMap(factsOf);
    case 'resource-add':
    case 'resource-remove':
      return presence(
        command.sid,
        (state) => (resourceIn(state, command.sid) !== undefined) === (command.type === 'resource-add'),
      );
    case 'resource-set':
      return values(command.sid, command.changes, (state) => resourceIn(state, command.sid));
    case 'options-set':
      return values('options', command.changes, ({ options }) => options);
    case 'group-set':
      return presence(command.group.name, ({ groups }) => isDeepStrictEqual(groups[command.group.name], command.group));
    case 'group-remove':
      return presence(command.name, ({ groups }) => groups[command.name] === undefined);
    case 'rule-set':
      return presence(command.rule.id, ({ rules }) => isDeepStrictEqual(rules[command.rule.id], command.rule));
    case 'rule-remove':
      return presence(command.id, ({ rules }) => rules[command.id] === undefined);
    case 'arm':
    case 'disarm':
      return presence('arm', ({ disarm }) => (disarm === null) === (command.type === 'arm'));
    case 'node-maintenance': {
      const { nodeId, enabled } = command;
      return [
        {
          subject: 'maintenance',
          key: `node ${nodeId}`,
          holds: ({ nodes }) => (nodes[nodeId]?.maintenance ?? false) === enabled,
        },
      ];
    }
    default:
      return [];
  }
}

const endOf = ({ snapshot, entries }: DurableRecord): number => snapshot.index + entries.length;
const branchOf = ({ snapshot }: DurableRecord): number => snapshot.state.forcedIndex ?? 0;

export class LostChangeChecker {
  readonly #world: World;
  readonly #verdict: Verdict;
  /** The latest acknowledged one for each value. */
  readonly #facts = new Map<string, Fact & { readonly index: number }>();
  /** The archives that need an incident, by their position on the node's disk. */
  readonly #owed: { readonly node: SimNode; readonly at: number; readonly fact: Fact }[] = [];

  constructor(world: World, verdict: Verdict) {
    this.#world = world;
    this.#verdict = verdict;
  }

  noteAcknowledged(command: Command, index: number): void {
    for (const fact of factsOf(command)) this.#facts.set(`${fact.subject} ${fact.key}`, { ...fact, index });
    this.watchDisks();
  }

  /** Call this when a host may have been replaced. */
  watchDisks(): void {
    for (const node of this.#world.nodes) node.disk.onOverwrite ??= (was, is) => this.#noteOverwrite(node, was, is);
  }

  /** The first lost change that a working node has not reported yet, as a sentence; null if there is none. */
  get unreported(): string | null {
    for (const { node, at, fact } of this.#owed) {
      const { archives, incidents } = node.disk;
      // A foreign store stands for another system disk.
      if (
        node.agent?.node.cluster?.replica.view == null ||
        archives.slice(at + 1).some(({ reason }) => reason === 'foreign')
      )
        continue;
      const loss = incidents.get(`archive-${at + 1}`)?.loss;
      // A log that is set aside is compared with a later state, which may have the change.
      const needsName = archives[at]?.successor !== null && loss?.count === loss?.changes.length;
      if (loss === undefined || (needsName && !loss.changes.some((change) => change.includes(fact.subject))))
        return `${node.name} has lost the change of ${fact.subject} (${fact.key}), and no incident says so`;
    }
    return null;
  }

  #noteOverwrite(node: SimNode, was: DurableRecord, is: DurableRecord): void {
    // Nearly every write continues the log. The rules about the true log check those.
    if (branchOf(was) === branchOf(is) && endOf(is) >= was.commitIndex) return;
    const state = copyState(was.snapshot.state);
    for (const { command, index } of was.entries) apply(state, command, index);
    const at = node.disk.archives.findLastIndex(
      ({ record }) => branchOf(record) === branchOf(was) && endOf(record) >= was.commitIndex,
    );
    const archive = node.disk.archives[at];
    for (const fact of this.#facts.values()) {
      if (fact.index > endOf(was) || !fact.holds(state) || fact.holds(is.snapshot.state)) continue;
      this.#verdict.exercised.add('change-lost');
      // An entry that throws is in no state, so the archive lists it.
      const isSame = ({ subject, key }: Fact): boolean => subject === fact.subject && key === fact.key;
      if (archive !== undefined && (fact.holds(archive.state) || archive.unapplied?.flatMap(factsOf).some(isSame))) {
        // A slow disk may skip the successor, and get a later log at once.
        if (archive.successor === null || !fact.holds(archive.successor)) this.#owed.push({ node, at, fact });
        continue;
      }
      // Entries that had not reached the disk may have changed the value again.
      if (archive !== undefined && (endOf(archive.record) > endOf(was) || archive.record.viewEpoch > was.viewEpoch))
        continue;
      this.#verdict.alarm(
        'change-lost',
        `${node.name} has overwritten the change of ${fact.subject} (${fact.key}, entry ${fact.index}), and no archive has it`,
      );
    }
  }
}

/** Makes a change of all nodes' corosync files complete, or leaves them as they were. */

import { HoldfastError } from '../../core/errors.js';
import { list, plural } from '../../core/text.js';
import { summaryOf } from '../../host/corosync/conf-watch.js';
import { withoutPacing } from '../../host/corosync/edits.js';
import { testConf } from '../../host/corosync/setup.js';
import { withProgress } from '../kit/output.js';
import { reachCluster } from './members.js';
import { type Cluster, type Files, isSameKey, Rollout, type Surveyed, survey } from './rollout.js';
import { membership, note, uninterrupted } from './setup.js';
import { UndoFile } from './undo-file.js';

export interface Change {
  /** Host names that each node has to look up for `check`. */
  readonly names?: (present: Files) => readonly string[];
  /** Returns the new files. @throws HoldfastError */
  readonly plan: (present: Files) => Files;
  /** @throws HoldfastError if a node is not ready for them */
  readonly check?: (node: Surveyed, next: Files) => void;
}

interface Reached {
  readonly cluster: Cluster;
  readonly surveyed: readonly Surveyed[];
  readonly own: Surveyed;
}

/** @param earlier ssh knows the host keys of its addresses */
async function reach(earlier: Files | null, names?: readonly string[]): Promise<Reached> {
  const { conf, self } = await membership();
  const nodes = conf.nodes.map((node) => {
    const former = earlier?.conf.nodes.find(({ nodeId }) => nodeId === node.nodeId)?.addresses ?? [];
    return { ...node, addresses: [...new Set([...former, ...node.addresses])] };
  });
  const cluster = reachCluster(nodes, self.nodeId);
  const surveyed = await withProgress('the nodes', survey(cluster, names));
  for (const { member, state, files } of surveyed) {
    if (files.conf.clusterName !== conf.clusterName || (state.ring?.selfId ?? member.nodeId) !== member.nodeId)
      throw new HoldfastError(
        'HF_CONFLICT',
        `another host answers at the address of ${member.name}: correct that first`,
      );
  }
  const own = surveyed.find(({ member }) => member.nodeId === self.nodeId);
  if (own === undefined) throw new HoldfastError('HF_COROSYNC', 'corosync.conf does not list this node: correct it');
  return { cluster, surveyed, own };
}

function outsideRing({ surveyed, own }: Reached): string[] {
  const ringIds = new Map(own.state.ring?.versions);
  return surveyed.flatMap(({ member }) => (ringIds.has(member.nodeId) ? [] : member.name));
}

/**
 * Undoes a change that was killed, or gives all nodes this node's files.
 * @returns whether anything was changed, and the nodes whose corosync has to be restarted
 */
export async function synchronize(): Promise<{ readonly changed: boolean; readonly outside: readonly string[] }> {
  const undoFile = await UndoFile.read(await membership());
  const before = undoFile?.before ?? null;
  const reached = await reach(before);
  const rollout = new Rollout(reached.cluster, reached.surveyed, reached.own, async (files) => undoFile?.note(files));
  if (before !== null) note('undoing an earlier change that was cut short');
  const changed = await uninterrupted(async () => {
    const wasUnequal = await rollout.equalize();
    if (before !== null) await rollout.convergeOn(before);
    return wasUnequal || before !== null;
  });
  await UndoFile.remove();
  return { changed, outside: outsideRing(reached) };
}

/** Checks every node, and makes the change unless `isDryRun`. Resolves with the new files; null if they are the present ones. */
export async function transact({ names, plan, check }: Change, isDryRun: boolean): Promise<Files | null> {
  if ((await UndoFile.read(await membership())) !== null) {
    if (isDryRun)
      throw new HoldfastError('HF_CONFLICT', "an earlier change was cut short: run 'holdfast cluster sync' to undo it");
    await synchronize();
  }
  const { conf, key } = await membership();
  // A key rotation on another node may have been killed.
  const next = plan({ conf: withoutPacing(conf), key });
  const reached = await reach(null, names?.({ conf, key }));
  refuseUnsteady(reached);
  const { cluster, surveyed, own } = reached;
  if (next.conf.text === conf.text && isSameKey(next, own.files)) return null;
  for (const node of surveyed) check?.(node, next);
  const undoFile = new UndoFile(own.files);
  const rollout = new Rollout(cluster, surveyed, own, (files) => undoFile.note(files));
  for (const { files, what } of rollout.stepsTo(next)) {
    const remedy = "run 'holdfast disarm', and edit corosync.conf on all nodes";
    await testConf(files.conf, `corosync rejects the file for ${what}, so nothing was changed; ${remedy}`);
  }
  if (isDryRun) return next;
  await uninterrupted(async (ended) => {
    const failure = await rollout.convergeOn(next, ended).then(
      () => null,
      (error: unknown) => undo(rollout, own.files, error),
    );
    await UndoFile.remove();
    if (failure !== null) throw failure;
  });
  return next;
}

/** Returns the error for the operator. @throws HF_OUTCOME_UNKNOWN if the way back fails too */
async function undo(rollout: Rollout, before: Files, error: unknown): Promise<unknown> {
  const cause = error instanceof Error ? error.message : String(error);
  note('undoing the change');
  await rollout.convergeOn(before).catch((second: Error) => {
    const text = `the change has failed (${cause}), and is not fully undone (${second.message})`;
    throw new HoldfastError('HF_OUTCOME_UNKNOWN', `${text}: run 'holdfast cluster sync' on this node to finish that`);
  });
  return error instanceof HoldfastError ? new HoldfastError(error.code, `nothing was changed: ${cause}`) : error;
}

/** @throws HF_CONFLICT unless all nodes are in the ring, and have the same files */
function refuseUnsteady(reached: Reached): void {
  const { surveyed, own } = reached;
  const outside = outsideRing(reached);
  if (outside.length > 0) {
    const who = `${list(outside)} ${plural(outside.length, 'is', 'are')} not in corosync's ring, and would miss the change`;
    throw new HoldfastError('HF_CONFLICT', `${who}: see 'holdfast cluster status'`);
  }
  const { digest } = summaryOf(own.files.conf.text);
  const differs = ({ files, state: { ring } }: Surveyed): boolean =>
    !isSameKey(files, own.files) ||
    summaryOf(files.conf.text).digest !== digest ||
    new Map(ring?.versions).get(ring?.selfId ?? 0) !== files.conf.version;
  const others = surveyed.filter(differs).map(({ member }) => member.name);
  if (others.length === 0) return;
  const cause = `corosync on ${list(others)} does not use the corosync.conf and the key that this node has`;
  throw new HoldfastError('HF_CONFLICT', `${cause}: run 'holdfast cluster sync' on a node that has the right ones`);
}

/** What an operator may do with a VM of which one node has more than the cluster could store. */

import { HoldfastError } from '../../core/errors.js';
import { problem } from '../../core/problem.js';
import type { ServiceRecord } from '../../core/state/cluster-state.js';
import { isDefinition, unacceptedOf, unstoredCauses, wordsForUnstored } from '../../core/state/unstored.js';
import { serviceNamed } from '../known-names.js';
import { type ChangeContext, type PlannedChange, planned } from './planned-change.js';

export function refuseUnconfirmedOlder(sid: string, isConfirmed: boolean): void {
  if (isConfirmed) return;
  const text = `starting ${sid} from an older definition may lose data: send "confirmed": true, at first in a dry run`;
  throw new HoldfastError('HF_ARGUMENT', text);
}

export function planAcceptOlder({ state }: ChangeContext, name: string): PlannedChange {
  const { sid, unstored } = serviceNamed(state, name);
  if (unstored === undefined)
    throw new HoldfastError('HF_CONFLICT', `no node has reported anything newer of ${sid}: there is nothing to accept`);
  const node = state.nodes[unstored.nodeId]?.name ?? 'its former node';
  const loss = isDefinition(unstored)
    ? `on another node, ${sid} will start without its last edits on ${node}: after a snapshot or a block copy, it loses all writes since, and may damage the newer images. 'holdfast config ${sid} --definition' shows what will start`
    : `on another node, ${sid} will start without its newest ${unstoredCauses[unstored.cause].part} from ${node}: the guest may not boot, or may ask for its disk recovery key`;
  return planned(sid, { type: 'resource-accept-older', sid, digest: unstored.digest }, [loss]);
}

/** Refuses a move that is not live, as the manager would. A live migration carries the TPM state and UEFI variables along. */
export function refuseColdMove({ state }: ChangeContext, service: ServiceRecord, targetId: number): void {
  const unstored = unacceptedOf(service);
  if (unstored === undefined || unstored.nodeId === targetId) return;
  const { reason, remedy } = wordsForUnstored(state, service.sid, unstored);
  throw new HoldfastError(
    'HF_CONFLICT',
    problem(`${service.sid} cannot be stopped for a move, because ${reason}`, remedy),
  );
}

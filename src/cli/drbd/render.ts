/** The lines of the status about DRBD. */

import type { DrbdStatus, ReplicaStatus } from '../../status/drbd.js';
import { type Paint, printable } from '../kit/output.js';

export function drbdLines(all: readonly DrbdStatus[], paint: Paint): string[] {
  return all.map(({ sid, replicas }) => {
    const facts = replicas.map((each) => factsOf(each, paint));
    return `drbd ${printable(sid)} (${facts.join('; ')})`;
  });
}

function factsOf(replica: ReplicaStatus, paint: Paint): string {
  const { node, state, connection, isPrimary, isFrozen, resyncPercent } = replica;
  const progress = resyncPercent === null ? '' : ` ${resyncPercent} %`;
  return [
    `${printable(node)} ${paint(state === 'current' ? 'good' : 'notable', state + progress)}`,
    ...(isPrimary ? ['primary'] : []),
    ...(connection === null || connection === 'Connected' || state === 'down' ? [] : [paint('bad', 'disconnected')]),
    ...(isFrozen && isPrimary ? [paint('bad', 'I/O FROZEN')] : []),
  ].join(', ');
}

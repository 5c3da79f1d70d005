/**
 * Messages from other nodes are validated before they are trusted. Assertions are only for this node's own state: if a
 * message could make one fail, a single faulty member could stop all others.
 */

import { type Effect, notice } from '../protocol/effects.js';
import { nodeName } from '../state/electorate.js';
import { electorateOf, type Replica, type ViewContext } from './replica.js';

/** A member may send thousands of bad messages, so only one line is logged per this interval. */
const complaintGapMs = 10_000;

/**
 * Logs that a message is refused. `reason` completes the sentence "a message from node1 was refused: …". The caller
 * must ignore the message.
 * @param level `info` if a healthy agent that is merely out of date may send such a message
 */
export function refuseMessage(
  replica: Replica,
  fromId: number,
  reason: string,
  context: ViewContext,
  effects: Effect[],
  level: 'info' | 'warn' = 'warn',
): void {
  const kind = `${fromId} ${level}`;
  if (context.nowMs - (replica.complaintMs.get(kind) ?? Number.NEGATIVE_INFINITY) < complaintGapMs) return;
  replica.complaintMs.set(kind, context.nowMs);
  const name = nodeName(electorateOf(replica, context), fromId);
  notice(effects, 'cluster', level, `a message from ${name} was refused: ${reason}`, { refusedFrom: fromId });
}

/** Lists a node's past and upcoming events, for the timeline and for the steps of a failover. */

import type { History, NodeView } from '../history.js';
import { isBeingPowerFenced } from './fence-devices.js';
import { label } from './labels.js';
import { endOf } from './outage.js';

export interface LifeEvent {
  readonly atMs: number;
  readonly text: string;
  /** It is expected unless something else happens first. */
  readonly isAhead: boolean;
}

/** Returns the events in order. */
export function lifeOf(node: NodeView, { spans, marks, nowMs }: History): LifeEvent[] {
  const { nodeId, phase, takeoverInMs } = node;
  const isOwn = (each: { readonly nodeId: number }): boolean => each.nodeId === nodeId;
  const past = [
    ...spans.filter(isOwn).map(({ fromMs, cause }) => ({ atMs: fromMs, text: cause, isAhead: false })),
    ...marks.filter(isOwn).map(({ atMs, text }) => ({ atMs, text, isAhead: false })),
  ]
    .filter(({ text }) => text !== '')
    .sort((a, b) => a.atMs - b.atMs);
  if (isBeingPowerFenced(node)) return past;
  const end = endOf(node);
  return [
    ...past,
    ...(phase === 'ending' ? [{ atMs: nowMs + end.inMs, text: end.text, isAhead: true }] : []),
    ...(takeoverInMs === null ? [] : [{ atMs: nowMs + takeoverInMs, text: label('fenced'), isAhead: true }]),
  ];
}

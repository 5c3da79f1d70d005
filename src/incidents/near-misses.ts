/** The records of near misses: what often comes before a reset, although nothing has failed yet (agent/near-misses.ts). */

import type { IncidentRecord } from './record.js';

export const nearMisses = ['agent-restart', 'store-stall', 'lease', 'watchdog', 'left-ring'] as const;
export type NearMiss = (typeof nearMisses)[number];

export const nearMissKind = 'near-miss';

interface Facts {
  readonly node: string;
  readonly text: string;
  readonly atMs: number;
  readonly endedMs: number;
  /** It needs no acknowledgement. */
  readonly isMinor: boolean;
}

export function nearMissRecord(miss: NearMiss, { isMinor, ...facts }: Facts): IncidentRecord {
  const id = `${facts.node}-${facts.atMs}-${miss}`;
  return { id, kind: nearMissKind, miss, events: 1, throughIndex: 0, ...facts, ...(isMinor && { isPlanned: true }) };
}

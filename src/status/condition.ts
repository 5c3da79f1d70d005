/** Decides what condition a node is in, and has the words for that. */

import type { Bearing } from './activity.js';
import type { NodeFacts, StatusFacts } from './report.js';
import { isUp } from './running.js';

export const conditions = {
  online: { words: 'online', bearing: 'good' },
  draining: { words: 'entering maintenance', bearing: 'passing' },
  maintenance: { words: 'in maintenance', bearing: 'passing' },
  'shutting-down': { words: 'shutting down', bearing: 'passing' },
  joining: { words: 'joining', bearing: 'passing' },
  offline: { words: 'offline', bearing: 'passing' },
  isolated: { words: 'isolated', bearing: 'bad' },
  unreachable: { words: 'unreachable', bearing: 'bad' },
  fenced: { words: 'fenced', bearing: 'bad' },
  removed: { words: 'removed', bearing: 'settled' },
} as const satisfies Readonly<Record<string, { readonly words: string; readonly bearing: Bearing }>>;

export type Condition = keyof typeof conditions;

export function conditionOf(node: NodeFacts, { local, cutOff }: StatusFacts): Condition {
  const { state, mode } = node;
  if (state === 'gone') return 'removed';
  if (node.nodeId === local.nodeId ? cutOff !== null : node.heardOnDiskOnly) return 'isolated';
  // The log shows a node as online until the others can commit that it is lost.
  if (node.lrm === 'unknown') return state === 'fenced' ? 'fenced' : state === 'released' ? 'offline' : 'unreachable';
  if (node.awaitsReboot) return 'fenced';
  if (mode === 'shutdown' || mode === 'restart') return 'shutting-down';
  if (!isUp(node)) return 'joining';
  return node.maintenance ? (node.services > 0 ? 'draining' : 'maintenance') : 'online';
}

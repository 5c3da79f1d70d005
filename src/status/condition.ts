/** Decides what condition a node is in. */

import type { NodeFacts, StatusFacts } from './report.js';
import { isUp } from './running.js';
import type { Condition } from './states.js';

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

/** The alerts about resources of this node that have crashed or were forced off. */

import type { LocalNode } from '../core/node/local-node.js';
import { list, plural } from '../core/text.js';
import { oneLine } from '../resets/report.js';
import type { AgentEvent } from '../status/report.js';
import { type Alert, gatherMs, maxLines } from './alerts.js';

type Detail = AgentEvent['detail'];

/** How long the notification of a crash waits for a start on another node. */
const patienceMs = 120_000;

const crashed = {
  event: 'resource-crashed',
  verb: ['has crashed', 'have crashed'],
  next: "See 'holdfast incidents' for the restart.",
} as const;
const forcedOff = {
  event: 'resource-forced-off',
  verb: ['was forced off', 'were forced off'],
  next: 'Unwritten data is lost.',
} as const;

/** Of a crash loop, only the first crash counts. The warning `resource-crashing` covers the rest. */
function kindOf({ interruption, crashes, count = 1 }: Detail): typeof crashed | typeof forcedOff | null {
  if (interruption === 'forced-stop') return forcedOff;
  return interruption !== undefined && crashes === count ? crashed : null;
}

/** Returns the alert that begins with this event of the node `name`; null if none does. */
export function interruptionAlert(node: LocalNode, name: string, first: Detail): Alert | null {
  const kind = kindOf(first);
  if (kind === null) return null;
  const { event, verb, next } = kind;
  const causes = new Map<string, string>();
  const covers = (detail: Detail): boolean => {
    if (kindOf(detail) === kind) causes.set(String(detail.sid), String(detail.cause));
    return kindOf(detail) === kind;
  };
  covers(first);
  const account = () => {
    const resources = [...causes.keys()];
    const lines = [...causes].slice(0, maxLines).map(([sid, cause]) => oneLine(`${sid}: ${cause}`));
    const title = `${list(resources)} ${plural(resources.length, verb[0], verb[1])} on ${name}`;
    return { title, more: [...lines, next].join('\n'), resources, isProblem: false };
  };
  const fates = (): Fate[] => [...causes.keys()].map((sid) => (kind === crashed ? fateOf(node, sid) : 'news'));
  const isOver = (): boolean => {
    for (const sid of kind === crashed ? causes.keys() : []) if (fateOf(node, sid) === 'no news') causes.delete(sid);
    return causes.size === 0;
  };
  const isEarly = (ageMs: number): boolean => ageMs < (fates().includes('open') ? patienceMs : gatherMs);
  const begin = (ageMs: number) => (isEarly(ageMs) ? null : account());
  return { event, node: name, isLocal: true, begin, isOver, end: account, covers };
}

/** `open`: its restart has failed, and another node is trying. */
type Fate = 'news' | 'no news' | 'open';

/** A resource in error has an alert of its own. One that was found on another node has only been moved by hand. */
function fateOf({ log, cluster }: LocalNode, sid: string): Fate {
  const service = log.committed.services[sid];
  if (service === undefined || service.state === 'error') return 'no news';
  const { running, nodeId, failedStarts, failedNodeIds } = service;
  if (!running) return failedStarts > 0 ? 'open' : 'news';
  return nodeId === cluster?.selfId || failedNodeIds.includes(cluster?.selfId ?? 0) ? 'news' : 'no news';
}

/** The alerts about bugs in this agent, and about logs that differ. */

import type { LocalNode } from '../core/node/local-node.js';
import { textsOf } from '../core/problem.js';
import { containmentOf, reportsOfBugs } from '../core/protocol/bugs.js';
import { capitalized } from '../core/text.js';
import { bugProblem, logConflicts } from '../status/replicas.js';
import type { AgentEvent } from '../status/report.js';
import type { Alert } from './alerts.js';

/** A diverged replica has been resynchronized by then. */
const conflictMs = 15_000;

/** For an event of agent/archive-reports.ts. Nothing resolves it, so it is a single message. */
export function archiveAlert(name: string, { title, lost }: AgentEvent['detail']): Alert {
  const account = { title: capitalized(String(title)), more: `${capitalized(String(lost))}.`, isProblem: false };
  return {
    event: 'log-replaced',
    node: name,
    isLocal: true,
    begin: () => account,
    isOver: () => false,
    end: () => account,
  };
}

function bugAlert(node: LocalNode, name: string, part: string): Alert {
  const bugs = () => reportsOfBugs(node.bugs).filter((bug) => bug.part === part);
  const place = containmentOf(part).name;
  return {
    event: 'internal-error',
    key: part,
    node: name,
    isLocal: true,
    begin: () => ({
      title: `${name} has hit a bug in ${place}`,
      more: bugs()
        .map((bug) => `${bugProblem(name, bug).text}.`)
        .join('\n'),
    }),
    isOver: () => bugs().length === 0,
    end: () => ({ title: `The bug in ${place} on ${name} has not recurred`, more: '' }),
  };
}

export function replicaAlerts(node: LocalNode, name: string): Alert[] {
  const conflicts = (): string[] =>
    node.cluster === null ? [] : textsOf(logConflicts(node.cluster, node.cluster.links.sentMs));
  return [
    ...[...new Set(reportsOfBugs(node.bugs).map(({ part }) => part))].map((part) => bugAlert(node, name, part)),
    {
      event: 'log-conflict',
      node: name,
      isLocal: true,
      begin: (ageMs) => {
        // One node speaks for each view.
        const isFollower = (node.cluster?.replica.view?.leaderId ?? node.cluster?.selfId) !== node.cluster?.selfId;
        if (ageMs < conflictMs || isFollower) return null;
        return { title: `${name} hears nodes with a different log`, more: `Reason: ${conflicts().join('; ')}.` };
      },
      isOver: () => conflicts().length === 0,
      end: () => ({ title: `${name} no longer hears a node with a different log`, more: '' }),
    },
  ];
}

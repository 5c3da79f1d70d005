/** What a row of the table of warnings consists of. */

import type { ClusterPart } from '../../core/node/local-node.js';
import type { ReportInput } from '../input.js';
import type { StatusReport, Warning } from '../report.js';
import type { Found } from './found.js';

type Findings = Found | readonly Found[] | null | false | undefined;

export interface Row extends Pick<Warning, 'about' | 'level'> {
  readonly find: (input: ReportInput) => Findings;
  /** More warnings than this would hide the others. The remedy says where the rest are shown. */
  readonly limit?: readonly [count: number, remedy: string];
  /** A text says why no notification is sent. */
  readonly notify: Notice | string;
}

/** What the words of a notification are made from. */
export interface Occasion {
  /** The name of this node. */
  readonly node: string;
  readonly subjects: readonly string[];
  /** It is expensive. */
  readonly status: () => StatusReport;
}

export interface Notice {
  /** Rows with the same event share their notifications. Default: the code. */
  readonly event?: string;
  /** The warning has to last this long. It is looked for ten times as often. */
  readonly afterS: number;
  /** Who notifies: the node that has the fault, the leader of each view, or one node for the whole cluster. */
  readonly scope: 'node' | 'view' | 'cluster';
  readonly title: (occasion: Occasion) => string;
  /** Sentences that precede the warnings. */
  readonly effect?: (occasion: Occasion) => string;
  readonly solved?: (occasion: Occasion) => string;
  /** True while this node cannot tell whether the fault has ended. */
  readonly isUnknown?: (input: ReportInput) => boolean;
  /** For how long the fault has lasted, if the warning begins later. */
  readonly ageMs?: (input: ReportInput) => number | null | undefined;
  /** It is a failure that leaves no trace in the log, so it is recorded as an incident. */
  readonly isIncident?: true;
  /** It is sent even while the cluster is disarmed. */
  readonly ignoresDisarm?: true;
}

/** A reboot, or a short maintenance, takes less than this. */
export const lastingS = 900;

/** For a loss of protection that the cluster as a whole has. */
export function lasting(title: string, afterS = lastingS): Notice {
  return { afterS, scope: 'cluster', title: () => title, isUnknown: ({ node }) => node.cluster?.replica.view == null };
}

/** For a loss of protection that one node has. @param predicate follows the name of the node */
export function lastingOnNode(predicate: string, afterS = lastingS): Notice {
  return { afterS, scope: 'node', title: ({ node }) => `${node} ${predicate}` };
}

/** For a failure of one node, which is recorded as an incident. */
export function failureOfNode(event: string, afterS: number, predicate: string, solved: string): Notice {
  return { ...lastingOnNode(predicate, afterS), event, solved: ({ node }) => `${node} ${solved}`, isIncident: true };
}

/** For a warning that needs corosync's configuration. */
export function inCluster(find: (cluster: ClusterPart, input: ReportInput) => Findings): Row['find'] {
  return (input) => input.node.cluster && find(input.node.cluster, input);
}

/** What a row of the table of warnings consists of. */

import type { ClusterPart } from '../../core/node/local-node.js';
import type { ReportInput } from '../input.js';
import type { StatusReport, Warning } from '../report.js';
import type { Found } from './found.js';

type Findings = Found | readonly Found[] | null | false | undefined;

export interface Row extends Pick<Warning, 'about' | 'level'> {
  /** `{node}` and `{resources}` stand for what it is about. See `titleOf`. */
  readonly title: string;
  /** The codes of the warnings that follow from it, and are shown as a part of it. See problems/merge.ts. */
  readonly explains?: readonly string[];
  readonly find: (input: ReportInput) => Findings;
  /** More warnings than this would hide the others. The remedy says where the rest are shown. */
  readonly limit?: readonly [count: number, remedy: string];
  /** A text says why no notification is sent. */
  readonly notify: Notice | string;
  /** `health`: the status says this in lines of its own. `doctor`: a check in cli/doctor/ finds it, and the agent cannot. */
  readonly onlyIn?: 'health' | 'doctor';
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
  /** Agents before this protocol version do not send it, so a newer one has to. Default: `oldestVersion`. */
  readonly since?: number;
  /** Default: the title of the row. */
  readonly title?: (occasion: Occasion) => string;
  /** Sentences that precede the warnings. */
  readonly effect?: (occasion: Occasion) => string;
  readonly solved?: (occasion: Occasion) => string;
  /** True while this node cannot tell whether the fault has ended. */
  readonly isUnknown?: (input: ReportInput) => boolean;
  /** For how long the fault has lasted, if the warning begins later. */
  readonly ageMs?: (input: ReportInput) => number | null | undefined;
  /** It is a failure that leaves no trace in the log, so it is recorded as an incident. */
  readonly isIncident?: true;
  /** True while the operator knows a likely cause. It is then notified only once that seems forgotten. */
  readonly isExpected?: (input: ReportInput) => boolean;
  /** It is not notified for the subjects of this event's open alerts, which name the cause. */
  readonly coveredBy?: string;
  /** It is sent even while the cluster is disarmed. */
  readonly ignoresDisarm?: true;
}

/** For a warning that needs corosync's configuration. */
export function inCluster(find: (cluster: ClusterPart, input: ReportInput) => Findings): Row['find'] {
  return (input) => input.node.cluster && find(input.node.cluster, input);
}

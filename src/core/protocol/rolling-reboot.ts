/** What a node reports about its reboot. agent/rolling-reboot/ builds it. */

import { type Problem, problem, withoutRemedy } from '../problem.js';
import { limits } from '../state/cluster-state.js';

export interface RebootReport {
  /** Why the node needs a reboot, as a clause. Absent if nothing calls for one. */
  readonly need?: string;
  /** Absent if the node cannot have hooks. */
  readonly okToStop?: OkToStop;
  /** Absent unless a rolling reboot waits for this node. */
  readonly answer?: RebootAnswer;
}

/** Whether the node's ok-to-stop hooks can spare it. They are asked only while it is in maintenance. */
export type OkToStop = { readonly answer: 'yes' | 'unknown' } | { readonly answer: 'no'; readonly problem: Problem };

/** manager/rolling-reboot/waits.ts says how long the run bears with each. */
export const answerKinds = ['waiting', 'refused', 'failed'] as const;

export interface RebootAnswer {
  /** See `RollingReboot`. */
  readonly step: number;
  /** Null once the node has done its part of that step. */
  readonly wait: { readonly kind: (typeof answerKinds)[number]; readonly problem: Problem } | null;
}

/** Returns a problem that fits into a report or a command. The receivers would refuse a longer one. */
export function bounded(found: Problem): Problem {
  const cut = (text: string): string => text.slice(0, limits.text / 4);
  return problem(cut(withoutRemedy(found)), found.remedy && cut(found.remedy));
}

/** One cause of trouble with all that follows from it, in parts that a display can fold or leave out. */

import type { Problem } from '../../core/problem.js';

export interface ClusterProblem {
  /** The same for as long as it lasts. */
  readonly id: string;
  /** See `Warning`. */
  readonly level: 'problem' | 'warning' | 'note';
  /** At most 80 characters. */
  readonly title: string;
  /** What is wrong. These and the next two are whole sentences. */
  readonly details: readonly string[];
  /** What happens next, and when. */
  readonly next: readonly string[];
  readonly remedies: readonly string[];
  /** What programs or the kernel have reported. */
  readonly errors: readonly string[];
  /** Those of its warnings, beginning with the cause. */
  readonly codes: readonly string[];
  /** Null if it is about no node in particular. */
  readonly node: string | null;
  readonly resources: readonly string[];
}

/** A warning, or something that the status shows in another way, before it is merged with those of the same cause. */
export interface ProblemPart extends Pick<ClusterProblem, 'level' | 'node' | 'resources'> {
  /** Empty if the table of warnings has no row for it. */
  readonly code: string;
  /** See `titleOf`. Parts with the same code and title are merged, unless it names their nodes. */
  readonly title: string;
  /** It replaces the title of its row. */
  readonly hasOwnTitle?: true;
  /** It is no consequence of another problem, whatever the table says. */
  readonly isCause?: boolean;
  /** It explains no other warning, whatever the table says. */
  readonly explainsNothing?: boolean;
  readonly detail?: string | undefined;
  readonly next?: Problem['next'] | undefined;
  readonly remedy?: Problem['remedy'] | undefined;
  readonly error?: Problem['error'] | undefined;
}

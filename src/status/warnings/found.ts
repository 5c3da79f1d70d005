/** What the code that looks for a warning returns. Its row adds the rest. */

import type { Problem } from '../../core/problem.js';

/** See `Warning` for the fields that it shares with that. */
export interface Found extends Problem {
  /** The node that has the fault. If the row is about single nodes, the default is this one. */
  readonly node?: string;
  /** Default: that node. */
  readonly subjects?: readonly string[];
  readonly isLocal?: true;
  readonly incidentId?: string;
}

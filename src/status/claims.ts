/** The status warnings about resources that conflict. Changes refuse that, so it comes from an edit or from an older release. */

import { withNext } from '../core/problem.js';
import { conflictsIn, wordsFor } from '../core/state/claims.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import type { Found } from './warnings/found.js';

const consequence = 'Neither is stopped, but no start or move puts them on different nodes';

export function conflictWarnings(state: ClusterState): Found[] {
  return conflictsIn(state).map((conflict) => {
    const { resource, rival } = conflict;
    return { ...withNext(wordsFor(conflict, 'is'), consequence), subjects: [resource.sid, rival.sid] };
  });
}

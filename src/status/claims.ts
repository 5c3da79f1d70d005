/** The status warnings about resources that conflict. Changes refuse that, so it comes from an edit or from an older release. */

import { conflictsIn, wordsFor } from '../core/state/claims.js';
import type { ClusterState } from '../core/state/cluster-state.js';
import type { Found } from './warnings/found.js';

export function conflictWarnings(state: ClusterState): Found[] {
  return conflictsIn(state).map((conflict) => {
    const { resource, rival } = conflict;
    return { ...wordsFor(conflict, 'is'), subjects: [resource.sid, rival.sid] };
  });
}

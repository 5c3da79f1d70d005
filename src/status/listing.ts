/** Lists the resources once for each report. `Object.values` sorts a large record, and a report would need it a dozen times. */

import type { ClusterState, ServiceRecord } from '../core/state/cluster-state.js';

type Records = ClusterState['services'];

/** Null between reports, because the state changes in place. */
let lists: Map<Records, readonly ServiceRecord[]> | null = null;

/** @param report must be synchronous, and must not change the state */
export function withOneListing<Report>(report: () => Report): Report {
  if (lists !== null) return report();
  lists = new Map();
  try {
    return report();
  } finally {
    lists = null;
  }
}

export function resourcesIn({ services }: Pick<ClusterState, 'services'>): readonly ServiceRecord[] {
  const list = lists?.get(services) ?? Object.values(services);
  lists?.set(services, list);
  return list;
}

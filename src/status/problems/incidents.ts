/** The unacknowledged incidents that a display shows beside the problems. */

import type { StatusReport } from '../report.js';

/** A display names this many of the newest. */
export const shownIncidents = 3;

/** Leaves out those that a problem tells already. */
export function otherIncidents({ incidents, problems }: StatusReport): StatusReport['incidents'] {
  const outages = problems.filter(({ codes: [code] }) => code === 'node-offline' || code === 'resource-down');
  const [nodes, sids] = [outages.map(({ node }) => node), new Set(outages.flatMap(({ resources }) => resources))];
  const isTold = ({ node, resources }: StatusReport['incidents'][number]): boolean =>
    (node !== null && nodes.includes(node)) || (resources.length > 0 && resources.every((sid) => sids.has(sid)));
  return incidents.filter((each) => each.endedMs !== null || !isTold(each));
}

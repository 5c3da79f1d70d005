/** Suggests where to move resources. The preview says whether the cluster accepts that. */

import { useCallback, useRef } from 'react';
import type { NodeStatus, ServiceStatus } from '../../../status/report.js';
import { useCluster, useTools } from '../context.js';
import { get } from '../host.js';
import type { TargetFor } from './actions.js';

/** Returns the online node with the fewest resources, if possible one that has none of these. */
export function targetAmong(nodes: readonly NodeStatus[], services: readonly ServiceStatus[]): string {
  const homes = new Set(services.map(({ node }) => node));
  const rank = ({ name, condition, isWitness }: NodeStatus): number =>
    Number(homes.has(name)) + 2 * Number(condition !== 'online' || isWitness === true);
  return [...nodes].sort((a, b) => rank(a) - rank(b) || a.services - b.services)[0]?.name ?? '';
}

/** The function stays the same, so that a row need not be drawn again when the nodes change. */
export function useTargets(): TargetFor {
  const { nodes } = useCluster().status;
  const { connection } = useTools();
  const latest = useRef(nodes);
  latest.current = nodes;
  return useCallback(
    async (services) => {
      const [only] = services;
      const explained = services.length === 1 && only !== undefined;
      const explanation = explained
        ? await get(connection, '/v1/resources/{sid}/explanation', only.sid).catch(() => null)
        : null;
      const allowed =
        explanation?.nodes.filter(({ current, suitability }) => !current && suitability !== 'excluded') ?? [];
      const some = latest.current.filter(({ name }) => allowed.some((each) => each.name === name));
      return targetAmong(some.length > 0 ? some : latest.current, services);
    },
    [connection],
  );
}

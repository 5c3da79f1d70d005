/** What `holdfast check` says about the conflicts of a resource. */

import { findClaims } from '../agent/claims.js';
import { problem } from '../core/problem.js';
import { newResource } from '../core/state/apply/resources.js';
import { type Rivalry, refuseConflict, rivalriesOf } from '../core/state/claims.js';
import { siteOf } from '../core/state/data-evidence.js';
import type { LocatedDisks } from '../core/state/disk-locations.js';
import type { ResourceDefinition, ResourceDriver } from '../ports/resource-driver.js';
import type { InspectedAgent } from './controlled-agent.js';
import { defaultsFor } from './drivers.js';

/** A resource that is not managed yet can run nowhere if `add` would refuse it. */
export async function conflictsOn(
  { node }: InspectedAgent,
  driver: ResourceDriver,
  resource: ResourceDefinition,
  located: LocatedDisks | null,
): Promise<Rivalry[]> {
  const state = node.log.committed;
  const { sid, agent, parameters, definition } = resource;
  const known = state.services[sid];
  if (known !== undefined) return rivalriesOf(state, known);
  const claims = await findClaims(driver, resource, located, siteOf(state, node.cluster?.selfId ?? 0)).catch(() => []);
  const settings = { ...defaultsFor(driver), agent, parameters, definition, requested: 'started' } as const;
  const refusal = refuseConflict(
    state,
    newResource(state, { type: 'resource-add', sid, nodeId: null, ...settings, claims }, 0),
  );
  return refusal === null ? [] : [{ ...problem(refusal.message), nodeId: null }];
}

/** Refuses a second resource for one workload. Each of the two would take the other's run for a second copy. */

import { HoldfastError } from '../../core/errors.js';
import { typeOf } from '../../core/names.js';
import { asConfigured } from '../../core/state/pending-change.js';
import type { ResourceDefinition } from '../../ports/resource-driver.js';
import type { Draft } from '../changes/draft.js';
import { changesIdentity, eachPart, partsIn, type Scene } from './scene.js';

export async function reviewWorkloads(scene: Scene): Promise<void> {
  const parts = partsIn(scene, 'resource-add', 'resource-set').filter(
    (part) => part.type === 'resource-add' || changesIdentity(part),
  );
  let owners: ReadonlyMap<string, readonly string[]> | undefined;
  await eachPart(scene, parts, async (part) => {
    const changed = part.type === 'resource-set' ? scene.after().services[part.sid] : undefined;
    const resource = part.type === 'resource-add' ? part : changed && asConfigured(changed);
    const driver = scene.drivers.get(typeOf(part.sid));
    const identity = part.type === 'resource-add' && parts.length > 1 ? identityOf(scene, part) : null;
    // If the driver cannot answer, its other checks say so.
    const overlaps = (resource && (await driver?.workloads?.overlapsOf(resource).catch(() => []))) ?? [];
    for (const workload of identity === null ? overlaps : [identity]) {
      owners ??= ownersOf(scene, scene.draft && [...candidatesIn(scene, scene.draft, overlaps), part.sid]);
      const twin = owners.get(workload)?.find((sid) => sid !== part.sid);
      const isFirst = owners.get(workload)?.[0] === part.sid;
      if (twin === undefined || isFirst) continue;
      const text =
        identity === null
          ? `${part.sid} would manage the same workload as ${twin}, which could then run twice: keep only one of them`
          : `${part.sid} has the same ${identity} as ${twin}, so one VM would run twice: give it its own name, UUID and disks`;
      throw new HoldfastError('HF_EXISTS', text);
    }
    return [];
  });
}

/** The driver itself compares a new VM with those that the cluster already has. */
function identityOf({ drivers }: Scene, { sid, definition }: ResourceDefinition): string | null {
  return definition === '' ? null : (drivers.get(typeOf(sid))?.vms?.format.identityOf(definition) ?? null);
}

/** The resources that have had each workload during a list of changes, and how many of its changes that includes. */
const knownCandidates = new WeakMap<Draft, { readonly sids: Map<string, Set<string>>; seen: number }>();

/** Returns the resources that may have one of these workloads, so that not each change of a list visits all. */
function candidatesIn(scene: Scene, draft: Draft, workloads: readonly string[]): string[] {
  const { services } = draft.state;
  const known = knownCandidates.get(draft);
  const sids = known?.sids ?? new Map<string, Set<string>>();
  for (const sid of known === undefined ? Object.keys(services) : draft.changed.slice(known.seen)) {
    const resource = services[sid];
    const workload = resource === undefined ? null : workloadOf(scene, asConfigured(resource));
    if (workload !== null) sids.set(workload, (sids.get(workload) ?? new Set<string>()).add(sid));
  }
  knownCandidates.set(draft, { sids, seen: draft.changed.length });
  return workloads.flatMap((workload) => [...(sids.get(workload) ?? [])]);
}

/**
 * Returns the resources of each workload after the change, those that have had it before first.
 * @param among default: all resources
 */
function ownersOf(scene: Scene, among = Object.keys(scene.state.services)): Map<string, string[]> {
  const owners = new Map<string, string[]>();
  const note = (workload: string | null, sid: string): void => {
    if (workload !== null) owners.set(workload, [...(owners.get(workload) ?? []), sid]);
  };
  const isAddition = scene.parts.every(({ type }) => type === 'resource-add');
  const added = partsIn(scene, 'resource-add');
  const changed = new Set(partsIn(scene, 'resource-set').map(({ sid }) => sid));
  const { services } = isAddition ? scene.state : scene.after();
  const present = [...new Set(among)]
    .flatMap((sid) => services[sid] ?? [])
    .filter(({ sid, removing }) => !removing && scene.state.services[sid] !== undefined);
  const inOrder = [false, true].flatMap((isChanged) => present.filter(({ sid }) => changed.has(sid) === isChanged));
  for (const resource of [...inOrder.map(asConfigured), ...added]) note(workloadOf(scene, resource), resource.sid);
  for (const resource of added) note(identityOf(scene, resource), resource.sid);
  return owners;
}

function workloadOf({ drivers }: Scene, resource: ResourceDefinition): string | null {
  try {
    return drivers.get(typeOf(resource.sid))?.workloads?.of(resource) ?? null;
  } catch (error) {
    // A resource with an invalid definition runs nothing.
    if (error instanceof HoldfastError) return null;
    throw error;
  }
}

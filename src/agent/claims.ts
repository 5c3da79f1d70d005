/**
 * Finds out what resources claim (core/state/claims.ts). The node of a resource keeps its record current, and looks again
 * before a start, because a definition may have been edited a moment ago.
 */

import { HoldfastError } from '../core/errors.js';
import { typeOf } from '../core/names.js';
import type { Claim } from '../core/state/claim-index.js';
import { isStorage, rivalriesOf } from '../core/state/claims.js';
import { type ClusterState, type Command, limits, type ServiceRecord } from '../core/state/cluster-state.js';
import { type DataRefusal, type DataSite, doubtsAbout } from '../core/state/data-evidence.js';
import { hashOf } from '../core/state/digest.js';
import { awaitsMount, type LocatedDisks } from '../core/state/disk-locations.js';
import { recordsClaims } from '../core/state/needed-version.js';
import { mayRun } from '../core/state/service-states.js';
import { hasDisks, type ResourceDefinition, type ResourceDriver } from '../ports/resource-driver.js';
import type { DiskSearch } from './data/starts.js';

/** Under these ids, each node has something else. */
const ownScheme = /^(path|loop):/;

const nothing: LocatedDisks = new Map();

/**
 * Returns all claims of a resource, as this node sees them. Rejects if its driver cannot answer.
 * @param site the node whose storage it will use; null if that is another one, whose own disks this node cannot know
 */
export async function findClaims(
  driver: ResourceDriver | undefined,
  resource: ResourceDefinition,
  located: LocatedDisks | null,
  site: DataSite | null,
): Promise<Claim[]> {
  const scoped = (claims: readonly Claim[], isCommon = false): Claim[] =>
    claims.flatMap((claim) => {
      if (isCommon) return claim;
      if (site === null && ownScheme.test(claim.id)) return [];
      const onNode = (id: string): string => (ownScheme.test(id) ? `${id} on ${site?.nodeId}` : id);
      return { ...claim, id: onNode(claim.id), ...(claim.parents && { parents: claim.parents.map(onNode) }) };
    });
  const doubts =
    site === null || resource.unsharedDisks !== 'refuse' ? [] : doubtsAbout(resource, located ?? nothing, site);
  const storage = [...(located ?? nothing)].flatMap(([path, found]) => {
    // Storage that is absent here, or on which it may not start, says nothing about what it writes to.
    if (found === null || awaitsMount(found, resource) || doubts.some((doubt) => doubt.found?.path === path))
      return resource.claims?.filter((claim) => isStorage(claim) && claim.name === path) ?? [];
    // The operator has said that all nodes have the same there.
    return scoped(found.claims ?? [], found.kind === 'unknown' && resource.unsharedDisks === 'replicated');
  });
  return [...scoped((await driver?.claimsOf?.(resource)) ?? []), ...storage].slice(0, limits.claims);
}

/** The part of the agent that the record of claims needs. */
export interface ClaimPorts {
  readonly drivers: ReadonlyMap<string, ResourceDriver>;
  /** Returns the committed state. */
  readonly state: () => ClusterState;
  readonly request: (command: Command) => Promise<unknown>;
}

export class ClaimRecorder {
  readonly #ports: ClaimPorts;

  constructor(ports: ClaimPorts) {
    this.#ports = ports;
  }

  /** Call this after each check of a resource. If the record cannot be updated, the next check tries again. */
  noteCheck(service: ServiceRecord, located: LocatedDisks | null, site: DataSite): void {
    if (service.nodeId === site.nodeId) this.#update(service, located, site).catch(() => undefined);
  }

  /**
   * Returns why the resource must not start on this node; null if it may. Its claims are committed first, so of two
   * nodes that start rivals at the same time, at least one knows of the other.
   */
  refusalOfStart(sid: string, site: DataSite, search: DiskSearch): Promise<DataRefusal | null> | DataRefusal | null {
    const state = this.#ports.state();
    const service = state.services[sid];
    if (service === undefined || !recordsClaims(state)) return null;
    if (!hasDisks(this.#driverOf(service), service)) return this.#rivalryOn(site, service);
    // The last check may have been made before another resource provided the device.
    return search()
      .then((located) => this.#update(service, located, site))
      .then(
        (claims) => this.#rivalryOn(site, { ...service, claims }),
        (error: Error) =>
          // If the storage or the driver does not answer, the record stands, and the start deals with them.
          error instanceof UncommittedClaims
            ? { text: error.message, isPending: true }
            : this.#rivalryOn(site, service),
      );
  }

  #rivalryOn({ nodeId }: DataSite, service: ServiceRecord): DataRefusal | null {
    const rivalry = rivalriesOf(this.#ports.state(), service).find((each) => each.nodeId !== nodeId);
    return rivalry === undefined ? null : { ...rivalry, isPending: rivalry.nodeId === null };
  }

  /** Resolves with the claims once the log has them. */
  async #update(service: ServiceRecord, located: LocatedDisks | null, site: DataSite): Promise<readonly Claim[]> {
    const { sid, state, uid } = service;
    if (!recordsClaims(this.#ports.state())) return [];
    const place = mayRun(state) ? 'assigned' : 'nowhere';
    const claims = await findClaims(this.#driverOf(service), { ...service, place }, located, site);
    const now = this.#ports.state().services[sid];
    if (now === undefined || !isSameDefinition(now, service) || hashOf(claims) === hashOf(now.claims ?? []))
      return claims;
    await this.#ports.request({ type: 'service-claims-changed', sid, expectUid: uid, claims }).catch((error) => {
      // A full state must not keep a resource down for ever.
      if (!(error instanceof HoldfastError && error.code === 'HF_CONFLICT')) throw new UncommittedClaims(error);
    });
    return claims;
  }

  #driverOf({ sid }: ServiceRecord): ResourceDriver | undefined {
    return this.#ports.drivers.get(typeOf(sid));
  }
}

class UncommittedClaims extends Error {
  constructor(cause: Error) {
    super(`the cluster has not recorded which disks it writes to (${cause.message})`);
  }
}

function isSameDefinition(a: ServiceRecord, b: ServiceRecord): boolean {
  return a.addedIndex === b.addedIndex && a.definition === b.definition;
}

/**
 * What a resource claims, and an index that finds who else may claim it. Without the index, adding all resources would take
 * quadratic time. It may list too much, but never too little: claims.ts decides from the records.
 */

/**
 * - `workload`: what it starts and stops, such as a unit, a VM's UUID or an address.
 * - `disk`: storage that a guest writes to.
 * - `mount`: storage that this host mounts for writing, with a file system that is not made for clusters.
 */
export const claimKinds = ['workload', 'disk', 'mount'] as const;

/** Something that a resource must have alone. If that has several ids, it makes a claim for each. */
export interface Claim {
  readonly kind: (typeof claimKinds)[number];
  /** The same on all nodes. It contains no secret. */
  readonly id: string;
  /** For display; for storage, the path in the definition. Default: the id. */
  readonly name?: string;
  /** The ids of what it is a part of, such as the disk below a partition. Absent if there is none. */
  readonly parents?: readonly string[];
}

interface Claimant {
  readonly claims?: readonly Claim[];
  readonly pendingChange?: { readonly claims?: readonly Claim[] };
}

export class ClaimIndex {
  /** The resources that have had a candidate. */
  readonly suspects = new Set<string>();
  readonly #byId = new Map<string, Set<string>>();
  readonly #byParent = new Map<string, Set<string>>();

  get size(): number {
    return this.#byId.size;
  }

  add(sid: string, { claims = [], pendingChange }: Claimant): void {
    for (const claim of pendingChange?.claims === undefined ? claims : [...claims, ...pendingChange.claims]) {
      for (const sids of this.#listsFor(claim)) if (sids.size > Number(sids.has(sid))) this.#suspect(sid, sids);
      enter(this.#byId, claim.id, sid);
      for (const parent of claim.parents ?? []) enter(this.#byParent, parent, sid);
    }
  }

  candidatesFor(claims: readonly Claim[]): Set<string> {
    return new Set(claims.flatMap((claim) => this.#listsFor(claim).flatMap((sids) => [...sids])));
  }

  #listsFor({ id, parents = [] }: Claim): ReadonlySet<string>[] {
    const lists = [this.#byId.get(id), this.#byParent.get(id), ...parents.map((parent) => this.#byId.get(parent))];
    return lists.filter((sids) => sids !== undefined);
  }

  #suspect(sid: string, others: ReadonlySet<string>): void {
    for (const each of [sid, ...others]) this.suspects.add(each);
  }
}

function enter(lists: Map<string, Set<string>>, key: string, sid: string): void {
  lists.set(key, (lists.get(key) ?? new Set<string>()).add(sid));
}

type Claimants = Readonly<Record<string, Claimant>>;

/** With the size at which it is built again, so that it does not keep the claims of removed resources for ever. */
const indexes = new WeakMap<Claimants, { readonly index: ClaimIndex; readonly maxSize: number }>();

export function claimIndexOf(services: Claimants): ClaimIndex {
  const known = indexes.get(services);
  if (known !== undefined && known.index.size <= known.maxSize) return known.index;
  const index = new ClaimIndex();
  for (const sid in services) index.add(sid, services[sid] ?? {});
  indexes.set(services, { index, maxSize: 2 * index.size + 1_000 });
  return index;
}

/** Call this whenever a record may have got new claims. */
export function indexClaims(services: Claimants, sid: string): void {
  indexes.get(services)?.index.add(sid, services[sid] ?? {});
}

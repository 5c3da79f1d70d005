/** A SAN whose disks have several names and partitions, and which of them each run truly has open for writing. */

import type { Claim } from '../../core/state/claim-index.js';
import type { DiskLocation, LocatedDisks } from '../../core/state/disk-locations.js';
import type { ResourceDefinition } from '../../ports/resource-driver.js';

interface SanDisk {
  /** What a node finds out. Without it, the disk may be shared. */
  readonly claim?: Pick<Claim, 'id' | 'parents'>;
  /** The truth, for the checker: the blocks that a second writer would destroy. */
  readonly blocks: readonly number[];
}

const disks: Readonly<Record<string, SanDisk>> = {
  'san:lun1': { claim: { id: 'wwn:1' }, blocks: [1, 2] },
  'san:alias': { claim: { id: 'wwn:1' }, blocks: [1, 2] },
  'san:part1': { claim: { id: 'wwn:1 part 1', parents: ['wwn:1'] }, blocks: [1] },
  'san:part2': { claim: { id: 'wwn:1 part 2', parents: ['wwn:1'] }, blocks: [2] },
  'san:lun2': { claim: { id: 'wwn:2' }, blocks: [3] },
  'san:shareable': { blocks: [] },
};
export const sanDisks = Object.keys(disks);

export function namesSanDisk(text: string): boolean {
  return sanDisks.some((name) => text.includes(name));
}

type Defined = Pick<ResourceDefinition, 'sid' | 'definition' | 'parameters'>;

/** A resource names its disks in its definition, or in the parameter `device`. */
function namesIn({ definition, parameters }: Defined): string[] {
  return `${definition} ${parameters.device}`.match(/san:\w+/g) ?? [];
}

function claimsOn(name: string): Claim[] {
  const { claim } = disks[name] ?? {};
  return claim === undefined ? [] : [{ kind: 'disk', name, ...claim }];
}

function shareBlocks(names: readonly string[], others: readonly string[]): boolean {
  const blocks = names.flatMap((name) => disks[name]?.blocks ?? []);
  return others.some((name) => disks[name]?.blocks.some((block) => blocks.includes(block)));
}

export class SimSan {
  /** By sid, the disks of its last start. An edit takes effect only at the next one. */
  readonly #opened = new Map<string, readonly string[]>();

  static usesIt(resource: Defined): boolean {
    return namesIn(resource).length > 0;
  }

  static locate(resource: Defined): LocatedDisks {
    const at = (path: string): DiskLocation => {
      const id = disks[path]?.claim?.id ?? path;
      return { path, kind: 'device', storage: id, id, inode: '', claims: claimsOn(path) };
    };
    return new Map(namesIn(resource).map((path) => [path, at(path)]));
  }

  /** True if both would write to the same blocks after their next start. */
  static areDefinedOnOneDisk(a: Defined, b: Defined): boolean {
    return a.sid !== b.sid && shareBlocks(namesIn(a), namesIn(b));
  }

  noteStart(resource: Defined): void {
    if (SimSan.usesIt(resource)) this.#opened.set(resource.sid, namesIn(resource));
    else this.#opened.delete(resource.sid);
  }

  /** Returns the claims on what a running resource has open, and no longer has in its definition. */
  claimsOfRun(resource: Defined): Claim[] {
    const defined = namesIn(resource);
    return (this.#opened.get(resource.sid) ?? []).filter((name) => !defined.includes(name)).flatMap(claimsOn);
  }

  /** Returns the other resources whose last start has opened the same blocks. */
  writersBeside(sid: string): string[] {
    const own = this.#opened.get(sid) ?? [];
    return [...this.#opened].flatMap(([other, names]) => (other !== sid && shareBlocks(own, names) ? other : []));
  }

  /** True if they write to the same blocks, now or after their next start. */
  mayClash(a: Defined, b: Defined): boolean {
    const allOf = (resource: Defined): string[] => [...namesIn(resource), ...(this.#opened.get(resource.sid) ?? [])];
    return a.sid !== b.sid && shareBlocks(allOf(a), allOf(b));
  }

  has(sid: string): boolean {
    return this.#opened.has(sid);
  }
}

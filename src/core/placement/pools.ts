/** Accounts for the huge pages of one node during a round. They serve only the VMs that ask for their size. */

import { sum } from './scores.js';
import type { Tallied } from './tallies.js';

export interface PlacementPool {
  /** What it lacks is taken from ordinary memory. */
  readonly canGrow: boolean;
  readonly holds: (sid: string) => boolean;
  /** Returns how much of it managed resources may use. */
  readonly usableBytes: () => number;
}

export interface MemoryLack {
  readonly neededBytes: number;
  readonly freeBytes: number;
  readonly isOfHugePages?: true;
}

interface Account extends PlacementPool {
  reserved: number;
  booked: number;
}

export class Pools {
  private readonly accounts: readonly Account[];

  constructor(pools: readonly PlacementPool[]) {
    this.accounts = pools.map((pool) => ({ ...pool, reserved: 0, booked: 0 }));
  }

  /** Returns false if the resource uses ordinary memory. */
  add(sid: string, kind: 'reserved' | 'booked', bytes: number): boolean {
    const account = this.accounts.find(({ holds }) => holds(sid));
    if (account !== undefined) account[kind] += bytes;
    return account !== undefined;
  }

  /** Returns how much of what is taken on the node is not ordinary memory. */
  takenBytes(withBookings: boolean): number {
    const limitOf = ({ canGrow, usableBytes }: Account): number => (canGrow ? usableBytes() : Number.POSITIVE_INFINITY);
    return sum(this.accounts.map((account) => Math.min(takenFrom(account, withBookings), limitOf(account))));
  }

  holds(sid: string): boolean {
    return this.accounts.some(({ holds }) => holds(sid));
  }

  /**
   * Returns how many bytes the pools can give to these resources, or the figures of a pool that is too small.
   * @param leaving resources on the node whose pages count as free
   */
  cover(resources: readonly Tallied[], withBookings: boolean, leaving: readonly Tallied[]): number | MemoryLack {
    let coveredBytes = 0;
    for (const account of this.accounts) {
      const neededBytes = bytesIn(account, resources);
      if (neededBytes === 0) continue;
      const freeBytes = Math.max(
        0,
        account.usableBytes() - takenFrom(account, withBookings) + bytesIn(account, leaving),
      );
      if (neededBytes > freeBytes && !account.canGrow) return { neededBytes, freeBytes, isOfHugePages: true };
      coveredBytes += Math.min(neededBytes, freeBytes);
    }
    return coveredBytes;
  }
}

function bytesIn({ holds }: Account, resources: readonly Tallied[]): number {
  return sum(resources.map(({ sid, load }) => (holds(sid) ? (load?.maxMemoryBytes ?? 0) : 0)));
}

function takenFrom({ reserved, booked }: Account, withBookings: boolean): number {
  return withBookings ? reserved + booked : reserved;
}

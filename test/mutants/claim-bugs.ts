/** Planted bugs against the claim rule. See bugs.ts. */

import type { Bug } from './plant.js';

export const claimBugs: Readonly<Record<string, Bug>> = {
  'claim-ignores-partitions': {
    flaw: 'A partition does not overlap the disk below it.',
    file: 'src/core/state/claims.ts',
    code: 'a.id === b.id || a.parents?.includes(b.id) === true || b.parents?.includes(a.id) === true',
    replacement: 'a.id === b.id',
  },
  'claim-ignored-by-moves': {
    flaw: 'A resource is migrated away from another writer of its disk.',
    file: 'src/core/placement/filters.ts',
    code: 'if (rivalry === undefined) return null;',
    replacement: 'if (rivalry === undefined || member.occupies) return null;',
  },
  'claim-not-checked-at-start': {
    flaw: 'A VM is restarted in place with a disk that an edit has added, and that another node writes to.',
    file: 'src/agent/claims.ts',
    code: '(claims) => this.#rivalryOn(site, { ...service, claims }),',
    replacement: '() => null,',
  },
};

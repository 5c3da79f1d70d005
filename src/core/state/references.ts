/**
 * Finds the resources and rules that name a resource. A search for each removal would make removing all of them quadratic,
 * so the first one builds an index. That may list too much, but never too little: whatever adds a reference discards it (caches.ts).
 */

import type { ClusterState, Rule, ServiceRecord } from './cluster-state.js';

/** For a collection, the keys of the records that have named each resource, in the order of the collection. */
const indexes = new WeakMap<object, ReadonlyMap<string, readonly string[]>>();

/** Returns the resources that require this one, or start after it. */
export function dependantsOf({ services }: ClusterState, sid: string): ServiceRecord[] {
  return recordsNaming(services, sid, ({ requires, after }) => [...requires, ...after]);
}

export function rulesNaming({ rules }: ClusterState, sid: string): Rule[] {
  return recordsNaming(rules, sid, ({ resources }) => resources);
}

export function forgetReferences(records: ClusterState['services' | 'rules']): void {
  indexes.delete(records);
}

function recordsNaming<Each>(
  records: Readonly<Record<string, Each>>,
  sid: string,
  namedBy: (record: Each) => readonly string[],
): Each[] {
  const index = indexes.get(records) ?? indexOf(records, namedBy);
  indexes.set(records, index);
  return (index.get(sid) ?? []).flatMap((key) => records[key] ?? []).filter((each) => namedBy(each).includes(sid));
}

function indexOf<Each>(records: Readonly<Record<string, Each>>, namedBy: (record: Each) => readonly string[]) {
  const index = new Map<string, string[]>();
  for (const [key, record] of Object.entries(records))
    for (const sid of namedBy(record)) {
      const keys = index.get(sid) ?? [];
      if (keys.at(-1) !== key) keys.push(key);
      index.set(sid, keys);
    }
  return index;
}

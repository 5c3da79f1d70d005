/** A checksum of the replicated state. It detects accidents, not attacks, and does not depend on the order of keys. */

import type { ClusterState } from './cluster-state.js';
import { clusterOptions, mayBeOmitted, resourceSettings, type Setting } from './settings.js';

/** Agents compare checksums from protocol version 4 on, and know no option or setting that is newer than they are. */
const laterOptions = laterRows(clusterOptions);
const laterSettings = laterRows(resourceSettings);

function laterRows(table: Readonly<Record<string, Setting>>): [string, Setting][] {
  return Object.entries(table).filter(([, { since }]) => since > 4);
}

/** Records never change, so each is hashed once. */
const recordHashes = new WeakMap<object, number>();

export function digestOf({ services, options, ...rest }: ClusterState): number {
  let sum = hashOf({ ...rest, options: withoutUnused(options, laterOptions) });
  for (const service of Object.values(services)) {
    let hash = recordHashes.get(service);
    if (hash === undefined) {
      hash = hashOf(withoutUnused(service, laterSettings));
      recordHashes.set(service, hash);
    }
    sum = (sum + hash) | 0;
  }
  return sum >>> 0;
}

/** A later row can be set only when all agents know it. Until then, it must not change the checksum. */
function withoutUnused(values: object, rows: readonly [string, Setting][]): object {
  const unused = rows.filter(([name, row]) => mayBeOmitted(row, Reflect.get(values, name)));
  return { ...values, ...Object.fromEntries(unused.map(([name]) => [name, undefined])) };
}

/** Returns a signed 32-bit hash of plain data. Values that are equal after a JSON round trip have the same one. */
export function hashOf(value: unknown, seed = 0): number {
  if (typeof value !== 'object' || value === null) return hashText(String(value), seed);
  let sum = 0;
  for (const key in value) {
    const part: unknown = Reflect.get(value, key);
    if (part !== undefined) sum = (sum + hashOf(part, hashText(key, 0))) | 0;
  }
  return mix(mix(seed, sum), 1);
}

function hashText(text: string, seed: number): number {
  let hash = seed;
  for (let i = 0; i < text.length; i++) hash = mix(hash, text.charCodeAt(i));
  return mix(hash, text.length + 1);
}

function mix(hash: number, value: number): number {
  const product = Math.imul(hash ^ value, 0x9e3779b1);
  return product ^ (product >>> 15);
}

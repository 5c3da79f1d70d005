/** Judges a VM by its acknowledgements and by its disk as the storage server has it. Holdfast is not asked. */

import type { Ack } from './acks.js';

export const recordBytes = 512;

/** The sector that writer.s writes. */
export function record(number: number, boot: number): Buffer {
  const pair = Buffer.alloc(4);
  pair.writeUInt16LE(number, 0);
  pair.writeUInt16LE(boot, 2);
  return Buffer.alloc(recordBytes, pair);
}

/** How much of the disk `violations` needs. */
export function acknowledgedBytes(acks: readonly Ack[]): number {
  return (acks.reduce((highest, { number }) => Math.max(highest, number), 0) + 1) * recordBytes;
}

export interface Violation {
  readonly kind: 'lost-write' | 'two-writers';
  readonly number: number;
  readonly text: string;
}

/** `disk` must have been read after the last of `acks` arrived. */
export function violations(acks: readonly Ack[], disk: Buffer): Violation[] {
  const boots = Array.from({ length: acknowledgedBytes(acks) / recordBytes }, (_, number) => bootAt(disk, number));
  const found: Violation[] = [];
  const add = (kind: Violation['kind'], number: number, clause: string) =>
    found.push({ kind, number, text: `record ${number} ${clause}` });
  // The VM flushes each record before it writes the next, so this also covers lost acknowledgements.
  for (const [number, boot] of boots.entries()) {
    if (number > 0 && boot === null) add('lost-write', number, 'is missing or damaged');
  }
  const records = boots.flatMap((boot, number) => (boot === null ? [] : { boot, number }));
  for (const { number } of comebacks(records, ({ boot }) => boot)) {
    add('two-writers', number, 'is from an earlier boot than the record before it');
  }
  for (const [i, { number, boot, node }] of acks.entries()) {
    if ((boots[number] ?? boot) !== boot) add('lost-write', number, `of node${node} was replaced by another boot`);
    const previous = acks[i - 1];
    if (previous?.boot === boot && previous.number >= number) {
      add('two-writers', number, `came from node${node} after record ${previous.number} from node${previous.node}`);
    }
  }
  for (const { number, node } of comebacks(acks, ({ qemu }) => qemu)) {
    add('two-writers', number, `came from a QEMU on node${node} after another had taken over`);
  }
  return found;
}

/** The boot that has written a record; null unless the record is intact. */
function bootAt(disk: Buffer, number: number): number | null {
  const sector = disk.subarray(number * recordBytes, (number + 1) * recordBytes);
  if (number === 0 || sector.length < recordBytes) return null;
  const boot = sector.readUInt16LE(2);
  return sector.equals(record(number, boot)) ? boot : null;
}

/** The items with which a writer returns after another has had its turn. */
function comebacks<T>(items: readonly T[], writerOf: (item: T) => number | string): T[] {
  const writers = items.map(writerOf);
  return items.filter((item, i) => writers[i] !== writers[i - 1] && writers.indexOf(writerOf(item)) < i);
}

export interface Interruption {
  /** The longest time between two writes. */
  readonly pauseMs: number;
  /** From `sinceMs` until the end of that pause. */
  readonly resumedAfterMs: number;
  readonly restarts: number;
}

/** What the VM has gone through since its last write before `sinceMs`. */
export function interruption(acks: readonly Ack[], sinceMs: number): Interruption {
  let longest = { pauseMs: 0, resumedAfterMs: 0 };
  let restarts = 0;
  for (const [i, { atMs, boot }] of acks.entries()) {
    const previous = acks[i - 1];
    if (previous === undefined || atMs <= sinceMs) continue;
    if (boot !== previous.boot) restarts++;
    const pauseMs = atMs - previous.atMs;
    if (pauseMs > longest.pauseMs) longest = { pauseMs, resumedAfterMs: atMs - sinceMs };
  }
  return { ...longest, restarts };
}

/** The kernel's boot id on each node. */
export type BootIds = ReadonlyMap<number, string>;

export function rebootedNodes(before: BootIds, after: BootIds): number[] {
  return [...before].filter(([node, id]) => after.get(node) !== id).map(([node]) => node);
}

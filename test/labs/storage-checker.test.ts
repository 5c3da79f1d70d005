/** The checker of the storage scenario finds planted losses and second writers. */

import t from 'tap';
import { type Ack, AckLog } from '../../scripts/labs/storage/acks.js';
import { interruption, rebootedNodes, record, recordBytes, violations } from '../../scripts/labs/storage/checker.js';

/** One QEMU on `node` acknowledges these records, each at the second of its number. */
function acksOf(node: number, boot: number, ...numbers: number[]): Ack[] {
  return numbers.map((number) => ({ number, boot, node, qemu: `qemu${node}`, atMs: number * 1_000 }));
}

/** A disk whose records 1, 2, ... are from these boots. Null is an empty sector. */
function diskOf(...boots: (number | null)[]): Buffer {
  return Buffer.concat(
    [null, ...boots].map((boot, i) => (boot === null ? Buffer.alloc(recordBytes) : record(i, boot))),
  );
}

function found(acks: readonly Ack[], disk: Buffer): string[] {
  return violations(acks, disk).map(({ kind, number }) => `${kind} ${number}`);
}

t.test('migrations and failovers are no violation', async (t) => {
  t.same(found([...acksOf(1, 7, 1, 2), ...acksOf(2, 7, 3)], diskOf(7, 7, 7)), []);
  t.same(found([...acksOf(1, 7, 1), ...acksOf(2, 8, 2)], diskOf(7, 8)), []);
  t.same(found([...acksOf(1, 7, 1), ...acksOf(2, 8, 3)], diskOf(7, 7, 8)), [], 'the last write was not acknowledged');
  t.same(found(acksOf(1, 7, 1), diskOf(7, null, 7)), [], 'the VM went on while the disk was read');
});

t.test('a lost write is found', async (t) => {
  const acks = acksOf(1, 7, 1, 2, 3);
  t.same(found(acks, diskOf(7, 7, null)), ['lost-write 3'], 'the last');
  t.same(found(acks, diskOf(7, 7)), ['lost-write 3'], 'beyond the end of the disk');
  t.same(found(acksOf(1, 7, 1, 3), diskOf(7, null, 7)), ['lost-write 2'], 'one whose acknowledgement was dropped');
  t.same(found(acks, diskOf(7, 7, 7).fill(0, 3.5 * recordBytes)), ['lost-write 3'], 'a torn one');
  t.same(found(acks, Buffer.concat([diskOf(7, 7), record(2, 7)])), ['lost-write 3'], 'a misplaced one');
  t.same(found([...acks, ...acksOf(2, 8, 3, 4)], diskOf(7, 7, 8, 8)), ['lost-write 3'], 'one that the next boot hides');
  t.same(found([...acks, ...acksOf(2, 8, 4, 5)], diskOf(7, 7, 7, 7, 8)), ['lost-write 4'], 'to a late write');
});

t.test('a second writer is found', async (t) => {
  const silent = [...acksOf(1, 7, 1), ...acksOf(2, 8, 2), ...acksOf(3, 9, 4)];
  t.same(found(silent, diskOf(7, 8, 7, 9)), ['two-writers 3'], 'on the disk alone');
  const forked = [...acksOf(1, 7, 1, 2), ...acksOf(2, 7, 2)];
  t.same(found(forked, diskOf(7, 7)), ['two-writers 2'], 'both ends of a migration write the same record');
  const returned = [...acksOf(1, 7, 1), ...acksOf(2, 8, 3), ...acksOf(1, 7, 2)];
  t.same(found(returned, diskOf(7, 7, 8)), ['two-writers 2'], 'the old QEMU still runs, although the disk is right');
});

t.test('an interruption is the longest pause that ends after the fault', async (t) => {
  const acks = [...acksOf(3, 6, 1), ...acksOf(1, 7, 100, 101, 110), ...acksOf(2, 8, 170, 171)];
  t.same(interruption(acks, 100_500), { pauseMs: 60_000, resumedAfterMs: 69_500, restarts: 1 });
  t.same(interruption(acks, 110_500), { pauseMs: 60_000, resumedAfterMs: 59_500, restarts: 1 });
});

t.test('a node with another boot id has rebooted', async (t) => {
  const ids = (...texts: string[]) => new Map(texts.map((text, i) => [i + 1, text]));
  t.same(rebootedNodes(ids('a', 'b', 'c'), ids('a', 'x', 'c')), [2]);
});

t.test('acknowledgements are put together for each sender, and incomplete ones are dropped', async (t) => {
  const log = new AckLog();
  const send = (node: number, text: string) => {
    for (const byte of text) log.receive(byte, { address: `192.0.2.${node}`, port: 9 }, 5);
  };
  send(1, '000a');
  send(2, '0007\n000b007\n');
  send(1, '00ff\n');
  t.same(log.acks, [{ number: 10, boot: 255, node: 1, qemu: '192.0.2.1:9', atMs: 5 }]);
});

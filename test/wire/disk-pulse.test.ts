import t from 'tap';
import type { DiskPulse } from '../../src/core/links/heartbeat-disk.js';
import { decodeDiskPulse, encodeDiskPulse, slotBytes } from '../../src/wire/disk-pulse.js';
import { pulseKey } from '../../src/wire/pulse.js';
import fc from '../fixtures/seeded-fast-check.js';

const key = pulseKey('cluster', Buffer.from('secret'));

/** A pulse as long as real ones: see `nodeOptions` in holdfastd.ts and `readBootId`. */
function pulseOf(nodes: number, number = 1): DiskPulse {
  const incarnation = (nodeId: number): string => `${'0123456789abcde'}${nodeId % 10}/0.1.0`;
  const others = Array.from({ length: nodes - 1 }, (_, i) => i + 2);
  return {
    incarnation: incarnation(1),
    bootId: '0123456789abcdef.01234567-89ab-cdef-0123-456789abcdef',
    number,
    seq: 12_345_678,
    electorate: '12345678',
    echoes: others.map((nodeId) => ({ nodeId, incarnation: incarnation(nodeId), seq: 12_345_678 })),
    leads: { epoch: 1_234, memberIds: [1, ...others] },
    withdrawn: null,
  };
}

/** The slot as it is on the disk. */
function written(pulse: DiskPulse, nodeId = 1): Buffer {
  return Buffer.concat([encodeDiskPulse(nodeId, pulse, key)], slotBytes);
}

t.test('a pulse is read as it was written, in the slot of its node', async (t) => {
  for (const pulse of [pulseOf(3), { ...pulseOf(3), leads: null, withdrawn: { epoch: 3, commitIndex: 9 } }]) {
    t.strictSame(decodeDiskPulse(written(pulse), 1, key), pulse);
    t.equal(decodeDiskPulse(written(pulse), 2, key), null, 'in the slot of another node');
    t.equal(decodeDiskPulse(written(pulse), 1, pulseKey('cluster', Buffer.from('guess'))), null, 'another key');
    t.equal(decodeDiskPulse(written(pulse), 1, pulseKey('other', Buffer.from('secret'))), null, 'another cluster');
  }
});

t.test('the pulse of 90 nodes fits, and a larger one lacks its last echoes', async (t) => {
  t.strictSame(decodeDiskPulse(written(pulseOf(90)), 1, key), pulseOf(90));
  for (const nodes of [120, 384]) {
    const whole = pulseOf(nodes);
    t.ok(encodeDiskPulse(1, whole, key).length <= slotBytes);
    const read = decodeDiskPulse(written(whole), 1, key);
    const echoes = read?.echoes ?? [];
    t.ok(echoes.length > 40, `${echoes.length} of ${nodes}`);
    t.strictSame(read, { ...whole, echoes: whole.echoes.slice(0, echoes.length) });
  }
});

t.test('the list of nodes that the sender hears is optional, and never displaces an echo', async (t) => {
  const hearing = { heardIds: Array.from({ length: 89 }, (_, i) => i + 2), missedIds: [91] };
  t.strictSame(decodeDiskPulse(written({ ...pulseOf(3), hearing }), 1, key), { ...pulseOf(3), hearing });
  t.strictSame(decodeDiskPulse(written({ ...pulseOf(90), hearing }), 1, key), pulseOf(90));
});

t.test('a torn slot is ignored', async (t) => {
  const [before, after] = [written(pulseOf(90, 1)), written(pulseOf(90, 2))];
  const sectors = Array.from({ length: slotBytes / 512 }, (_, sector) => sector * 512);
  for (const at of sectors.slice(1)) {
    for (const [first, second] of [
      [after, before],
      [before, after],
      [after, Buffer.alloc(slotBytes)],
    ] as const) {
      const torn = Buffer.concat([first.subarray(0, at), second.subarray(at)]);
      const isWhole = torn.equals(before) || torn.equals(after);
      t.equal(decodeDiskPulse(torn, 1, key) === null, !isWhole, `torn at byte ${at}`);
    }
  }
});

t.test('other content is ignored, and never throws', async (t) => {
  const slot = written(pulseOf(3));
  const length = encodeDiskPulse(1, pulseOf(3), key).length;
  const accepted = Array.from({ length }, (_, i) => i).filter((i) => {
    const changed = Buffer.from(slot);
    changed[i] = (changed[i] ?? 0) ^ 1;
    return decodeDiskPulse(changed, 1, key) !== null;
  });
  t.strictSame(accepted, [], 'no byte can be changed');
  t.equal(decodeDiskPulse(Buffer.alloc(slotBytes), 1, key), null, 'an unused slot');
  const bytes = fc.uint8Array({ maxLength: slotBytes });
  fc.assert(fc.property(bytes, (random) => decodeDiskPulse(Buffer.from(random), 1, key) === null));
  const head = slot.subarray(0, 4);
  fc.assert(fc.property(bytes, (random) => decodeDiskPulse(Buffer.concat([head, random]), 1, key) === null));
  const nonsense = { ...pulseOf(3), seq: -1 };
  t.equal(decodeDiskPulse(written(nonsense), 1, key), null, 'signed, but it makes no sense');
});

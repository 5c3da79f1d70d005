import t from 'tap';
import { decodeProbe, decodePulse, encodeProbe, encodePulse, pulseKey } from '../../src/wire/pulse.js';
import { pulseOf, reportOf } from '../fixtures/core/link-reports.js';

const key = pulseKey('cluster', Buffer.from('secret'));
const message = { fromId: 2, toId: 1, pulse: pulseOf(2, { echo: { incarnation: '1.1', seq: 7 } }) };

t.test('a pulse arrives as it was sent, at the node that it is meant for', async (t) => {
  const data = encodePulse(message, key);
  t.strictSame(decodePulse(data, key, 1), message);
  t.equal(decodePulse(data, key, 3), null, 'another node');
});

t.test('only members of the same cluster can send a pulse', async (t) => {
  const data = encodePulse(message, key);
  t.equal(decodePulse(data, pulseKey('cluster', Buffer.from('guess')), 1), null, 'another key');
  t.equal(decodePulse(data, pulseKey('other', Buffer.from('secret')), 1), null, 'another cluster with the same key');
  const accepted = Array.from(data.keys()).filter((i) => {
    const changed = Buffer.from(data);
    changed[i] = (changed[i] ?? 0) ^ 1;
    return decodePulse(changed, key, 1) !== null;
  });
  t.strictSame(accepted, [], 'no byte can be changed');
  const cut = Array.from(data.keys()).filter((length) => decodePulse(data.subarray(0, length), key, 1) !== null);
  t.strictSame(cut, [], 'or left out');
});

t.test('a pulse that is signed but makes no sense is refused', async (t) => {
  const isRefused = (changes: object): boolean => {
    const pulse = { ...message.pulse, ...changes };
    return decodePulse(encodePulse({ ...message, pulse }, key), key, 1) === null;
  };
  t.equal(isRefused({}), false);
  t.equal(isRefused({ seq: -1 }), true);
  t.equal(isRefused({ number: 1.5 }), true);
  t.equal(isRefused({ reports: [] }), true, 'its first report is the own one');
  t.equal(isRefused({ reports: [reportOf(2, { missing: [{ nodeId: 1, pulses: 33 }] })] }), true);
  t.equal(isRefused({ incarnation: 'x'.repeat(300) }), true);
  t.equal(isRefused({ more: 1 }), false, 'a later version may add fields');
});

t.test('a report of lost sizes arrives, and an agent may omit it', async (t) => {
  const lost = [{ nodeId: 3, link: 0, bytes: 9_000, passes: 1_500 }];
  const large = { lost, isStuck: true, restarts: 1, mayRestart: false };
  const reports = [reportOf(2, { large }), reportOf(3)];
  const extended = { ...message, pulse: { ...message.pulse, largest: 9_000, reports } };
  t.strictSame(decodePulse(encodePulse(extended, key), key, 1), extended);
});

t.test('a probe has exactly the requested size, and is not a pulse', async (t) => {
  const probe = { fromId: 2, toId: 1 };
  for (const bytes of [1_252, 8_972, 59_972]) {
    const data = encodeProbe(probe, key, bytes);
    t.equal(data.length, bytes);
    t.strictSame(decodeProbe(data, key, 1), probe);
    t.equal(decodeProbe(data, key, 3), null, 'another node');
    t.equal(decodeProbe(data, pulseKey('cluster', Buffer.from('guess')), 1), null, 'another key');
    t.equal(decodePulse(data, key, 1), null, 'agents that know no probes drop it, and miss no pulse');
  }
  t.equal(decodeProbe(encodePulse(message, key), key, 1), null);
});

t.test('the pulse of a large cluster with bad links fits into one datagram', async (t) => {
  const nodeIds = Array.from({ length: 32 }, (_, i) => i + 1);
  const missing = nodeIds.map((nodeId) => ({ nodeId, pulses: 32 }));
  const reports = nodeIds.map((nodeId) => reportOf(nodeId, { ageMs: 4_999, services: 100, missing }));
  const large = { ...message, pulse: { ...message.pulse, reports } };
  t.strictSame(decodePulse(encodePulse(large, key), key, 1), large);
});

t.test('if half of a large cluster is lost, a pulse carries as many reports as fit, and its own first', async (t) => {
  for (const half of [50, 192]) {
    const missing = Array.from({ length: half }, (_, i) => ({ nodeId: half + i + 1, pulses: 32 }));
    const reports = Array.from({ length: half }, (_, i) => reportOf(i + 1, { ageMs: 4_999, services: 100, missing }));
    const large = { ...message, pulse: { ...message.pulse, reports } };
    const arrived = decodePulse(encodePulse(large, key), key, 1)?.pulse.reports ?? [];
    t.ok(arrived.length > 5, `${arrived.length} of ${half} reports`);
    t.strictSame(arrived, reports.slice(0, arrived.length));
  }
});

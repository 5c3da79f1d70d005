import t from 'tap';
import {
  badLinks,
  hear,
  type LinkReport,
  missingHere,
  newLinks,
  presentReports,
  reportsToSend,
} from '../../../src/core/links/links.js';
import { pulseOf, reportOf } from '../../fixtures/core/link-reports.js';

const selfId = 1;
const isOther = (nodeId: number) => nodeId >= 2 && nodeId <= 4;

/** The links of node 1, which was started at 0. Node 2 sends one pulse a second, and those that `arrives` get through. */
function listening(seconds: number, arrives: (number: number) => boolean) {
  const links = newLinks(0);
  const missing = (nowMs = seconds * 1_000): number => missingHere(links, [2], nowMs)[0]?.pulses ?? 0;
  const pass = (from: number, to: number, gets: (number: number) => boolean): void => {
    for (let number = from; number <= to; number++)
      if (gets(number)) hear(links, 2, pulseOf(2, { number }), isOther, number * 1_000);
  };
  pass(1, seconds, arrives);
  return { links, missing, pass };
}

t.test('a node that is not heard misses all pulses, though not in the first seconds of the agent', async (t) => {
  const { missing } = listening(0, () => false);
  t.equal(missing(4_000), 0);
  t.equal(missing(5_000), 32);
});

t.test('pulses that do not arrive are counted, and forgotten after 32 others', async (t) => {
  const { missing, pass } = listening(20, (number) => number % 4 !== 0);
  t.equal(missing(), 4, 'the last one may still arrive');
  pass(21, 31, () => true);
  t.equal(missing(31_000), 5);
  pass(32, 60, () => true);
  t.equal(missing(60_000), 0);
});

t.test('fewer than three missing pulses are not reported', async (t) => {
  t.equal(listening(20, (number) => number !== 9 && number !== 12).missing(), 0);
  t.equal(listening(20, (number) => number !== 9 && number !== 12 && number !== 15).missing(), 3);
});

t.test('a pulse that comes late or twice is not missing', async (t) => {
  const { links, missing } = listening(20, (number) => number < 10 || number > 13);
  t.equal(missing(), 4);
  for (const number of [10, 10, 20]) hear(links, 2, pulseOf(2, { number }), isOther, 20_100);
  t.equal(missing(20_100), 3);
  hear(links, 2, pulseOf(2, { number: 21 }), isOther, 21_000);
  t.equal(missing(21_000), 3, 'the late one does not count as the newest');
});

t.test('an outage that has ended does not make a link bad, but the next missing pulse does', async (t) => {
  const { links, missing, pass } = listening(100, (number) => number <= 40 || number === 100);
  const isBad = (nowMs: number): boolean =>
    badLinks([reportOf(1, { missing: missingHere(links, [2], nowMs) }), reportOf(2)]).length > 0;
  t.equal(isBad(100_000), false);
  pass(102, 102, () => true);
  t.equal(isBad(102_000), true);
  pass(103, 140, () => true);
  t.equal(missing(140_000), 0);
});

t.test('a link that fails twice in a row stays bad when it works again', async (t) => {
  const isDown = (number: number): boolean => (number > 10 && number < 18) || (number > 25 && number < 33);
  const { missing, pass } = listening(40, (number) => !isDown(number));
  t.equal(missing(), 5);
  pass(41, 70, () => true);
  t.equal(missing(70_000), 0);
});

t.test('a new agent restarts the count', async (t) => {
  const { links, missing } = listening(50, (number) => number % 2 === 0);
  t.not(missing(), 0);
  hear(links, 2, pulseOf(2, { incarnation: '2.2', number: 7 }), isOther, 51_000);
  t.equal(missing(51_000), 0);
});

t.test('the newest report of each node is relayed until it is stale', async (t) => {
  const links = newLinks(0);
  const services = (nowMs: number): Record<number, number> =>
    Object.fromEntries(
      presentReports(links, reportOf(selfId), nowMs).map((report) => [report.nodeId, report.services]),
    );
  const hearFrom = (nodeId: number, reports: readonly LinkReport[], nowMs: number): boolean =>
    hear(links, nodeId, pulseOf(nodeId, { number: nowMs, reports }), isOther, nowMs);
  hearFrom(2, [reportOf(2, { services: 2 }), reportOf(3, { services: 3, ageMs: 1_000 })], 10_000);
  t.strictSame(services(10_000), { 1: 0, 2: 2, 3: 3 });
  hearFrom(4, [reportOf(4), reportOf(3, { services: 9, ageMs: 1_500 })], 10_100);
  t.equal(services(10_100)[3], 3, 'older than the one that is known');
  hearFrom(4, [reportOf(4), reportOf(3, { services: 5, ageMs: 200 })], 10_200);
  t.equal(services(10_200)[3], 5);
  hearFrom(4, [reportOf(4), reportOf(selfId, { services: 9 })], 10_300);
  t.equal(services(10_300)[selfId], 0, 'only its own report about this node counts');
  hear(links, 4, pulseOf(4, { number: 10_100, reports: [reportOf(4, { services: 7 })] }), isOther, 10_300);
  t.equal(services(10_300)[4], 0, 'the reports of a pulse that comes late or twice are old');
  hearFrom(4, [reportOf(4), reportOf(5)], 10_400);
  t.notOk(links.reports.has(5), 'a node that is not configured');
  const age = presentReports(links, reportOf(selfId), 12_000).find(({ nodeId }) => nodeId === 3)?.ageMs;
  t.equal(age, 2_000, 'it grows older here');
  t.strictSame(services(15_300), { 1: 0, 4: 0 });
});

t.test("a pulse carries its sender's report, and those that its receiver may be missing", async (t) => {
  const lost = (nodeId: number): Partial<LinkReport> => ({ missing: [{ nodeId, pulses: 32 }] });
  const sent = (reports: readonly LinkReport[]): number[][] =>
    [2, 3, 4].map((toId) => reportsToSend(reports, 1)(toId).map(({ nodeId }) => nodeId));
  t.strictSame(sent([reportOf(1), reportOf(2), reportOf(3)]), [[1], [1], [1]]);
  t.strictSame(
    sent([reportOf(1), reportOf(2, lost(4)), reportOf(3), reportOf(4)]),
    [[1, 4], [1], [1, 2]],
    'a bad link',
  );
  t.strictSame(sent([1, 2, 3].map((id) => reportOf(id, lost(4)))), [[1], [1], [1, 2, 3]], 'a node that is not heard');
});

t.test('a pulse stays small if all links are bad, and every report still arrives before it is stale', async (t) => {
  const ids = Array.from({ length: 32 }, (_, i) => i + 1);
  const report = (id: number) =>
    reportOf(id, { missing: ids.filter((nodeId) => nodeId !== id).map((nodeId) => ({ nodeId, pulses: 32 })) });
  const pulsesOf = (id: number) => {
    const present = [id, ...ids.filter((other) => other !== id)].map(report);
    return [7, 8, 9, 10].map((number) => reportsToSend(present, number)(32).map(({ nodeId }) => nodeId));
  };
  const pulses = [1, 2, 3, 4].flatMap(pulsesOf);
  t.equal(Math.max(...pulses.map(({ length }) => length)), 3);
  t.equal(new Set(pulses.flat()).size, 31);
});

t.test('a link is bad if one end misses too many pulses, and both ends are alive', async (t) => {
  const misses = (nodeId: number, pulses: number): Partial<LinkReport> => ({ missing: [{ nodeId, pulses }] });
  t.strictSame(badLinks([reportOf(1, misses(2, 4)), reportOf(2)]), []);
  t.strictSame(badLinks([reportOf(2, misses(1, 5)), reportOf(1)]), [{ a: 1, b: 2, pulses: 5 }]);
  t.strictSame(badLinks([reportOf(1, misses(2, 6)), reportOf(2, misses(1, 9))]), [{ a: 1, b: 2, pulses: 9 }]);
  t.strictSame(badLinks([reportOf(1, misses(2, 32)), reportOf(3)]), [], 'node 2 is dead');
});

t.test('a bad link is recovering once its last four pulses have arrived', async (t) => {
  const isRecovering = (seconds: number): boolean | undefined => {
    const { links } = listening(seconds, (number) => number > 20 || number % 2 === 1);
    return missingHere(links, [2], seconds * 1_000)[0]?.isRecovering;
  };
  t.equal(isRecovering(23), undefined);
  t.equal(isRecovering(24), true);
  t.strictSame(
    missingHere(listening(24, () => true).links, [2], 30_000),
    [{ nodeId: 2, pulses: 32 }],
    'a silent one is not',
  );
});

t.test('a silence in which no pulse was lost does not count against the link', async (t) => {
  const missingAfter = (numbers: readonly number[]) => {
    const links = newLinks(0);
    for (const [i, number] of numbers.entries()) hear(links, 2, pulseOf(2, { number }), isOther, 6_000 * i);
    return missingHere(links, [2], 6_000 * (numbers.length - 1));
  };
  t.strictSame(missingAfter([1, 2, 3]), []);
  t.match(missingAfter([1, 7, 13]), [{ nodeId: 2, pulses: 5 }]);
});

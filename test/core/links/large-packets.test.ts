import t from 'tap';
import { considerRing, newAside } from '../../../src/core/links/aside.js';
import { largePacketProblems, nodeToRestart } from '../../../src/core/links/large-packets.js';
import type { LinkReport } from '../../../src/core/links/links.js';
import type { LargePackets } from '../../../src/core/links/paths.js';
import { textsOf } from '../../../src/core/problem.js';
import { reportOf, voters } from '../../fixtures/core/link-reports.js';

/** The reports of nodes 1 to `count`, of which these pairs lose packets of 9000 bytes. Corosync is stuck everywhere. */
function reports(
  count: number,
  narrow: readonly (readonly [number, number])[],
  changes: (nodeId: number) => Partial<LargePackets> = () => ({}),
): LinkReport[] {
  return voters(count).nodes.map(({ nodeId }) => {
    const others = narrow.flatMap(([a, b]) => (a === nodeId ? [b] : b === nodeId ? [a] : []));
    const lost = others.map((other) => ({ nodeId: other, link: 0, bytes: 9_000, passes: 1_500 }));
    return reportOf(nodeId, {
      large: { lost, isStuck: true, restarts: 0, mayRestart: true, ...changes(nodeId) },
    });
  });
}

const all = [
  [1, 2],
  [1, 3],
  [2, 3],
] as const;
const ofNode2 = [
  [1, 2],
  [2, 3],
] as const;

t.test('the node with the faulty links restarts its corosync, or the last one if all lose large packets', async (t) => {
  t.equal(nodeToRestart(reports(3, ofNode2), voters(3)), 2);
  t.equal(nodeToRestart(reports(3, all), voters(3)), 3);
  t.equal(nodeToRestart(reports(3, []), voters(3)), null, 'large packets pass: a restart would not help');
  const calm = reports(3, all, () => ({ isStuck: false }));
  t.equal(nodeToRestart(calm, voters(3)), null, 'corosync works with small packets');
});

t.test('if that does not help, the nodes take turns', async (t) => {
  const after = (restarts: readonly number[]): number | null =>
    nodeToRestart(
      reports(3, all, (nodeId) => ({ restarts: restarts[nodeId - 1] ?? 0 })),
      voters(3),
    );
  t.strictSame([after([0, 0, 1]), after([0, 1, 1]), after([1, 1, 1])], [2, 1, 3]);
});

t.test('a node that could lose its lease meanwhile does not restart it', async (t) => {
  const short = (count: number): LinkReport[] => reports(count, all, (nodeId) => ({ mayRestart: nodeId === 1 }));
  t.equal(nodeToRestart(short(3), voters(3)), 1);
  const none = reports(3, all, () => ({ mayRestart: false }));
  t.equal(nodeToRestart(none, voters(3)), null);
  const two = none.slice(0, 2);
  t.equal(nodeToRestart(two, voters(3)), 2, 'the other one has no quorum, and keeps granting');
});

t.test('agents of an earlier version are left out', async (t) => {
  const mixed = reports(3, all).map((report) => {
    const { large, ...old } = report;
    return report.nodeId === 3 ? old : report;
  });
  t.equal(nodeToRestart(mixed, voters(3)), 2);
});

const settleMs = 9_000;

/** Node 3 of three. Corosync stays stuck whatever it does. Returns its commands with their times in seconds. */
function commandsIn(seconds: number, narrow: readonly (readonly [number, number])[]): string[] {
  const aside = newAside(null, 0);
  const commands: string[] = [];
  let connected = true;
  for (let nowMs = 0; nowMs < seconds * 1_000; nowMs += 1_000) {
    const own = reports(3, narrow, (nodeId) => ({ restarts: nodeId === 3 ? aside.restarts : 9 }));
    const command = considerRing(aside, {
      selfId: 3,
      connected,
      deliveredMs: -60_000,
      settleMs,
      patienceMs: settleMs,
      electorate: voters(3),
      leaseLeftMs: 40_000,
      handOverMs: 0,
      isExcludedByOthers: false,
      reports: own.map((report) => (report.nodeId === 3 ? { ...report, inRing: connected } : report)),
      nowMs,
    });
    if (command === null) continue;
    commands.push(`${nowMs / 1_000} ${command}`);
    connected = command === 'start';
  }
  return commands;
}

t.test('a restart takes half the time that a ring needs to settle, and is repeated at growing intervals', async (t) => {
  const [stop, start, ...later] = commandsIn(100, all).map((text) => Number.parseInt(text, 10));
  t.equal(stop, 9);
  t.equal((start ?? 0) - (stop ?? 0), 6, 'a second until it is gone, and then 4.5 s');
  t.ok((later[0] ?? 0) - (start ?? 0) >= 2 * (settleMs / 1_000), `${later}`);
  t.strictSame(commandsIn(100, []), []);
});

t.test('the warning says where large packets are lost, which sizes pass, and what to do', async (t) => {
  t.strictSame(largePacketProblems(reports(3, []), voters(3)), []);
  t.strictSame(textsOf(largePacketProblems(reports(3, [[1, 2]]), voters(3))), [
    'packets of 9000 bytes are lost between node1 and node2 and those of 1500 bytes pass, so corosync may fail to deliver ' +
      'messages: set the MTU of their NICs to 1500, or make all NICs and switches accept 9000',
  ]);
  t.match(textsOf(largePacketProblems(reports(3, ofNode2), voters(3))), [
    /lost between node2 and the other nodes \(node1 and node3\)/,
  ]);
  t.match(textsOf(largePacketProblems(reports(3, all), voters(3))), [/lost between node1, node2 and node3 /]);
});

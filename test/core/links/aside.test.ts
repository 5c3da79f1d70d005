import t from 'tap';
import { type Aside, type AsideCommand, considerRing, newAside } from '../../../src/core/links/aside.js';
import type { LinkReport } from '../../../src/core/links/links.js';
import { reportsOf, voters } from '../../fixtures/core/link-reports.js';

/** How long corosync may need for a new ring, and how often the agent checks. */
const settleMs = 6_000;
const tickMs = 250;

/** What one node of a cluster sees. The test changes it while time passes. */
interface Scene {
  readonly selfId: number;
  readonly count: number;
  bad: readonly (readonly [number, number])[];
  /** The other nodes on which corosync does not run. */
  out: readonly number[];
  dead: readonly number[];
  delivers: boolean;
  leaseLeftMs: number;
  isExcludedByOthers: boolean;
  /** False: commands to stop and start corosync have no effect. */
  obeys: boolean;
  connected: boolean;
  nowMs: number;
  readonly aside: Aside;
  /** `seconds command`. */
  readonly commands: string[];
}

function scene(selfId: number, count: number, changes: Partial<Scene> = {}): Scene {
  const aside = newAside(null, 0);
  const commands: string[] = [];
  return {
    selfId,
    count,
    bad: [],
    out: [],
    dead: [],
    delivers: true,
    leaseLeftMs: 40_000,
    isExcludedByOthers: false,
    obeys: true,
    connected: true,
    nowMs: 0,
    aside,
    commands,
    ...changes,
  };
}

function reports({ selfId, count, bad, out, dead, connected }: Scene): LinkReport[] {
  return reportsOf(count, bad, (nodeId) => ({
    inRing: nodeId === selfId ? connected : !out.includes(nodeId),
  })).filter(({ nodeId }) => !dead.includes(nodeId));
}

/** Lets time pass, and returns the commands that were given meanwhile, each with its time in seconds. */
function pass(on: Scene, seconds: number): string[] {
  const before = on.commands.length;
  for (const endMs = on.nowMs + seconds * 1_000; on.nowMs < endMs; ) {
    on.nowMs += tickMs;
    const command: AsideCommand | null = considerRing(on.aside, {
      selfId: on.selfId,
      connected: on.connected,
      deliveredMs: on.delivers ? on.nowMs : lastDeliveryMs(on),
      settleMs,
      patienceMs: settleMs,
      electorate: voters(on.count),
      leaseLeftMs: on.leaseLeftMs,
      handOverMs: 0,
      isExcludedByOthers: on.isExcludedByOthers,
      reports: reports(on),
      nowMs: on.nowMs,
    });
    if (command === null) continue;
    on.commands.push(`${on.nowMs / 1_000} ${command}`);
    if (on.obeys) on.connected = command === 'start';
  }
  return on.commands.slice(before);
}

/** Corosync has been silent for a long time. */
const lastDeliveryMs = ({ nowMs }: Scene): number => nowMs - 60_000;

/** Node 3 of three has left because its link to node 1 is broken. The others continue. */
function aside(changes: Partial<Scene> = {}): Scene {
  const on = scene(3, 3, { bad: [[1, 3]], delivers: false, ...changes });
  pass(on, settleMs / 1_000);
  if (on.connected) throw new Error('it did not leave');
  pass(on, 1);
  on.delivers = true;
  return on;
}

t.test('the node to exclude stops its corosync when nothing is delivered for too long', async (t) => {
  const excluded = scene(3, 3, { bad: [[1, 3]], delivers: false });
  t.strictSame(pass(excluded, 10), ['6 stop']);
  t.strictSame(pass(scene(1, 3, { bad: [[1, 3]], delivers: false }), 60), [], 'the other end stays');
  t.strictSame(pass(scene(2, 3, { bad: [[1, 3]], delivers: false }), 60), [], 'and who has no bad link');
  t.strictSame(pass(scene(3, 3, { bad: [[1, 3]] }), 60), [], 'a ring that works is left alone');
  t.strictSame(pass(scene(3, 3, { delivers: false }), 60), [], 'without a bad link it would not help');
  const stopped = scene(3, 3, { bad: [[1, 3]], delivers: false, connected: false });
  t.strictSame(pass(stopped, 60), [], 'an operator has stopped corosync');
});

t.test('a node without a lease leaves when other nodes select it', async (t) => {
  const on = scene(3, 3, { delivers: false, isExcludedByOthers: true });
  t.strictSame(pass(on, 60), [], 'with a lease it does not');
  on.leaseLeftMs = 0;
  t.strictSame(pass(on, 10), ['66 stop']);
  t.strictSame(pass(on, 50), ['96.5 start', '100.5 stop'], 'after 30 s it checks whether they still say so');
  t.strictSame(pass(on, 80), ['161 start', '165 stop'], 'and then after 60 s');
});

t.test('a ring that delivers only now and then is not healthy', async (t) => {
  const restless = scene(3, 3, { bad: [[1, 3]] });
  for (let i = 0; i < 4 && restless.connected; i++) {
    restless.delivers = false;
    pass(restless, 3);
    restless.delivers = true;
    pass(restless, 2);
  }
  t.equal(restless.connected, false);
  const well = scene(3, 3, { bad: [[1, 3]] });
  for (let i = 0; i < 20; i++) {
    well.delivers = false;
    pass(well, 2);
    well.delivers = true;
    pass(well, 10);
  }
  t.equal(well.connected, true);
});

t.test('commands that have no effect are repeated', async (t) => {
  const on = scene(3, 3, { bad: [[1, 3]], delivers: false, obeys: false });
  t.strictSame(pass(on, 58), ['6 stop', '29.75 stop', '53.5 stop']);
  on.bad = [];
  t.strictSame(pass(on, 60), [], 'unless the links are good by now');
  on.bad = [[1, 3]];
  t.strictSame(pass(on, 6), ['124 stop']);
  on.connected = false;
  on.bad = [];
  t.strictSame(pass(on, 75), ['154.5 start', '174.5 start', '194.5 start']);
  on.connected = true;
  pass(on, 1);
  t.equal(on.aside.state, 'in');
});

t.test('it returns when its links have been good for 30 s without a break', async (t) => {
  const on = aside();
  t.strictSame(pass(on, 600), []);
  on.bad = [];
  t.strictSame(pass(on, 30), []);
  on.bad = [[1, 3]];
  pass(on, 1);
  on.bad = [];
  const sinceMs = on.nowMs;
  t.strictSame(pass(on, 60), [`${(sinceMs + 30_250) / 1_000} start`]);
});

t.test('after each return that does not last it waits longer, up to ten minutes', async (t) => {
  const on = scene(3, 3);
  const waits: number[] = [];
  for (let i = 0; i < 7; i++) {
    Object.assign(on, { bad: [[1, 3]], delivers: false });
    while (on.connected) pass(on, 0.25);
    Object.assign(on, { bad: [], delivers: true });
    const fromMs = on.nowMs;
    while (!on.connected) pass(on, 0.25);
    waits.push(Math.floor((on.nowMs - fromMs) / 1_000));
  }
  t.strictSame(waits, [30, 60, 120, 240, 480, 600, 600]);
  pass(on, 3_600);
  Object.assign(on, { bad: [[1, 3]], delivers: false });
  pass(on, 7);
  on.bad = [];
  pass(on, 32);
  t.equal(on.connected, true, 'after an hour in the ring, the count restarts');
});

t.test('it hurries if its lease is about to expire, but only three times in a row', async (t) => {
  const on = aside({ leaseLeftMs: 10_000 });
  const hurried = (): boolean => {
    on.bad = [];
    pass(on, 3.75);
    if (on.connected) throw new Error('too early');
    pass(on, 1);
    const isBack = on.connected;
    pass(on, 1);
    Object.assign(on, { bad: [[1, 3]], delivers: false });
    pass(on, 10);
    return isBack;
  };
  t.strictSame([hurried(), hurried(), hurried(), hurried()], [true, true, true, false]);
  const late = aside({ leaseLeftMs: 0 });
  late.bad = [];
  pass(late, 29);
  t.equal(late.connected, false, 'the lease has ended already');
});

t.test('it returns if the others have no quorum without it, the lowest ids first', async (t) => {
  // Node 4 has left the ring because of its link to node 1, node 5 because of that to node 2. Then nodes 1 and 2 die.
  const returnOf = (selfId: number, out: readonly number[]): readonly string[] => {
    const bad = [
      [1, 4],
      [2, 5],
    ] as const;
    const on = scene(selfId, 5, { bad, delivers: false });
    pass(on, 7);
    Object.assign(on, { delivers: true, out });
    if (on.connected || pass(on, 60).length > 0) throw new Error('it should be outside the ring');
    Object.assign(on, { nowMs: 100_000, dead: [1, 2] });
    return pass(on, 20);
  };
  t.strictSame(returnOf(4, [5]), ['108.25 start']);
  t.strictSame(returnOf(5, [4]), ['112.25 start']);
});

t.test('a new agent that has not heard all others yet does not assume that it is needed', async (t) => {
  const on = scene(3, 3, { aside: newAside(0, 0), connected: false, bad: [[1, 3]], dead: [1] });
  pass(on, 7);
  on.dead = [];
  t.strictSame(pass(on, 60), []);
});

t.test('it does not return while it hears too few nodes, unless that lasts very long', async (t) => {
  const on = aside();
  on.dead = [1, 2];
  const sinceMs = on.nowMs;
  t.strictSame(pass(on, 700), [`${(sinceMs + 600_250) / 1_000} start`]);
});

t.test('it returns if the ring is better off without another node', async (t) => {
  // The link of nodes 1 and 3 is broken, and node 3 has left. Then node 1 loses its link to node 2 as well.
  const on = aside();
  on.bad = [
    [1, 2],
    [1, 3],
  ];
  const sinceMs = on.nowMs;
  t.strictSame(pass(on, 60), [`${(sinceMs + settleMs) / 1_000 + 0.25} start`]);
  const first = scene(1, 3, { bad: on.bad, delivers: false });
  t.strictSame(pass(first, 10), ['6 stop'], 'which leaves');
  const swapped = scene(1, 3, { bad: on.bad, out: [3] });
  t.strictSame(pass(swapped, 10), ['3 stop'], 'and leaves sooner while the lease of the one outside runs');
});

t.test('it returns while it still holds a lease, even if the node that should leave does not hear that', async (t) => {
  const on = aside({ leaseLeftMs: 6_000 });
  on.bad = [
    [1, 2],
    [1, 3],
  ];
  const sinceMs = on.nowMs;
  t.strictSame(pass(on, 5), [`${(sinceMs + 4_250) / 1_000} start`]);
});

t.test('it returns at once when another node has left in its place', async (t) => {
  // A lease of 6 s is all that a fence bound of 15 s leaves.
  const on = aside({ leaseLeftMs: 6_000 });
  on.bad = [
    [1, 2],
    [1, 3],
  ];
  t.strictSame(pass(on, 3), [], 'node 1 is still in the ring');
  on.out = [1];
  t.strictSame(pass(on, 1), [`${(on.nowMs - 750) / 1_000} start`]);
});

t.test('corosync may be started manually, and a new agent remembers that it was stopped', async (t) => {
  const on = aside();
  on.connected = true;
  pass(on, 1);
  t.equal(on.aside.state, 'in');
  t.strictSame(pass(on, 60), []);
  const restarted = scene(3, 3, { aside: newAside(1, 0), connected: false });
  t.strictSame(pass(restarted, 100), ['60.25 start'], 'and how often it has returned in vain');
  const stopped = scene(3, 3, { connected: false });
  t.strictSame(pass(stopped, 700), [], 'what an operator has stopped stays stopped');
});

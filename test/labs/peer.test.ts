/** The parts of `npm run bench:peer` that need no cluster. */

import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import t from 'tap';
import { childrenMsIn, kindOf, memoryMibIn, usedBetween } from '../../scripts/labs/cluster/usage.js';
import { root } from '../../scripts/labs/command.js';
import { membershipIn } from '../../scripts/labs/peer/cib.js';
import { compare, type Product, type Sample, tableOf } from '../../scripts/labs/peer/figures.js';
import { spreadOf } from '../../scripts/labs/spread.js';

t.test('the median is that of the numbers, not of their text', async (t) => {
  t.same(spreadOf([10, 9, 100]), { median: 10, least: 9, most: 100 });
  t.equal(spreadOf([4, 1, 10, 2])?.median, 3);
  t.equal(spreadOf([]), null);
});

t.test('the table has the median and range of each product, and Holdfast / Pacemaker', async (t) => {
  const samples = (title: string, product: Product, ...values: number[]): Sample[] =>
    values.map((value, load) => ({ title, unit: 's', digits: 1, product, value, load }));
  const all = [
    ...samples('failover', 'pacemaker', 10, 12, 9),
    ...samples('none', 'pacemaker', 0),
    ...samples('failover', 'holdfast', 5),
    ...samples('none', 'holdfast', 1),
    ...samples('alone', 'holdfast', 2),
  ];
  const lines = tableOf(compare(all)).split('\n').slice(1);
  t.same(
    lines.map((line) => line.split(/ {2,}/)),
    [
      ['failover', 's', '10.0 (9.0–12.0)', '5.0', '0.50', '2.0'],
      ['none', 's', '0.0', '1.0', '-', '0.0'],
      ['alone', 's', '-', '2.0', '-', '0.0'],
    ],
  );
});

t.test("a product's processes are all but the lab's own", async (t) => {
  t.equal(kindOf('corosync\0-f\0'), 'corosync');
  t.equal(kindOf('/usr/lib/pacemaker/pacemaker-based\0'), 'daemon');
  t.equal(kindOf('/checkout/build/Release/holdfast-disk\0'), 'daemon');
  t.equal(kindOf('python3\0/checkout/scripts/labs/cluster/ocf/patient\0hold\0'), null);
  t.equal(kindOf('sleep\0infinity\0'), null);
  t.equal(kindOf(''), null, 'a zombie');
});

t.test('CPU time is that of the processes that ran all the time, with their children apart', async (t) => {
  t.equal(childrenMsIn('7 (a) b) S 1 7 7 0 -1 4194560 11 12 13 14 100 200 3 4 20 0 1'), 70);
  const usage = (pid: number, cpuMs: number, childrenMs: number) => ({
    pid,
    kind: 'daemon' as const,
    cpuMs,
    childrenMs,
  });
  t.same(usedBetween([usage(1, 10, 5), usage(2, 1, 0)], [usage(1, 14, 25), usage(3, 9, 0)]), [usage(1, 4, 20)]);
});

t.test('memory counts a shared file once and in full', async (t) => {
  const mapping = (path: string, rss: number, pss: number, anonymous: number) =>
    `7f00-7f10 r--p 00000000 08:01 42     ${path}\nRss:  ${rss * 1_024} kB\nPss:  ${pss * 1_024} kB\nAnonymous:  ${anonymous * 1_024} kB\n`;
  const first = mapping('/usr/lib/libc.so', 9, 2, 1) + mapping('', 16, 16, 16);
  const second = mapping('/usr/lib/libc.so', 4, 1, 0) + mapping('/dev/shm/qb', 64, 32, 0);
  t.equal(memoryMibIn([first, second]), 8 + 1 + 16 + 32);
});

t.test('a node that Pacemaker has yet to admit or to fence is not online', async (t) => {
  const node = (id: number, online: boolean, pending: boolean, unclean: boolean) =>
    `<node name="node${id}" id="${id}" online="${online}" standby="false" pending="${pending}" unclean="${unclean}"/>`;
  const nodes =
    node(1, true, false, false) +
    node(2, true, true, false) +
    node(3, true, false, true) +
    node(4, false, false, false);
  t.same(membershipIn(`<current_dc present="true" version="2.1.5" name="node2" id="2"/>${nodes}`), {
    dc: 2,
    online: [1],
  });
  t.same(membershipIn('<current_dc present="false"/>'), { dc: null, online: [] });
});

// Runs the check alone, which only reads, so that a bug in it starts nothing.
t.test('the check before Pacemaker starts fails outside of a lab node', async (t) => {
  const { status, stderr } = spawnSync(join(root, 'scripts/labs/peer/only-in-node'), { encoding: 'utf8' });
  t.equal(status, 1);
  t.match(stderr, /PID 1 is not that of a lab node/);
});

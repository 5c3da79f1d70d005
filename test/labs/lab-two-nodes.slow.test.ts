/** Two servers in a lab cluster with real agents fail over, with a real qnetd and with a witness. */

import { existsSync } from 'node:fs';
import t, { type Test } from 'tap';
import { Lab } from '../../scripts/labs/cluster/lab.js';
import { ResourceRecord } from '../../scripts/labs/cluster/records.js';
import { until } from '../../scripts/labs/command.js';
import { addProbe, placeOn } from '../../scripts/labs/faults/run.js';
import { needsRoot } from '../fixtures/needs-root.js';

/** Three times as long as the slower failover. */
const limitMs = 120_000;

async function startLab(t: Test, settings: Readonly<Record<string, string>>, size: number): Promise<Lab> {
  const lab = new Lab('holdfast-test', settings, size);
  t.teardown(() => lab.down());
  await lab.up();
  await addProbe(lab);
  return lab;
}

/** Cuts the power of node1 while it runs the resource. */
async function expectFailover(t: Test, lab: Lab): Promise<void> {
  await placeOn(lab, 1);
  const record = new ResourceRecord(lab.shared('exclusive.log'));
  await until('a sign of life', () => record.instances().length > 0, limitMs);
  await lab.run('power-off', 1);
  await until('the failover', () => record.instances().length > 1, limitMs);
  const nodes = record.instances().map(({ node }) => node);
  t.strictSame(nodes, ['node1', 'node2']);
  t.strictSame(record.doubleRuns(), []);
}

t.test('with a quorum device', needsRoot, async (t) => {
  const lab = await startLab(t, { QDEVICE: '1', EXTRA_DEVICE: 'timeout: 4000\nsync_timeout: 6000' }, 2);
  await expectFailover(t, lab);
  t.match(await lab.run('status'), /^node2 {2}on {2}corosync quorate, votes 2 /m, 'qnetd gives the second vote');
});

t.test('with a witness', needsRoot, async (t) => {
  const lab = await startLab(t, { WITNESS: '1' }, 3);
  t.notOk(existsSync(lab.path(3, 'watchdog.sock')), 'the witness has no watchdog');
  await expectFailover(t, lab);
});

/** Two servers in a lab cluster with real agents fail over, with a real qnetd and with a witness. */

import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { Lab } from '../../scripts/labs/cluster/lab.js';
import { ResourceRecord } from '../../scripts/labs/cluster/records.js';
import { root, until } from '../../scripts/labs/command.js';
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

type Step = (record: ResourceRecord) => Promise<unknown>;

/** Cuts the power of node1 while it runs the resource. */
async function expectFailover(t: Test, lab: Lab, steps: { before?: Step; after?: Step } = {}): Promise<void> {
  await placeOn(lab, 1);
  const record = new ResourceRecord(lab.shared('exclusive.log'));
  await until('a sign of life', () => record.instances().length > 0, limitMs);
  await steps.before?.(record);
  await lab.run('power-off', 1);
  await steps.after?.(record);
  await until('the failover', () => record.instances().length > 1, limitMs);
  const nodes = record.instances().map(({ node }) => node);
  t.strictSame(nodes, ['node1', 'node2']);
  t.strictSame(record.doubleRuns(), []);
}

const withDevice = { QDEVICE: '1', EXTRA_DEVICE: 'timeout: 4000\nsync_timeout: 6000' };

/** Waits until corosync on node2 has formed a ring of its own. */
function untilAlone(lab: Lab, verdict: RegExp): Promise<unknown> {
  const isAlone = async () => {
    const { out } = await lab.try('in', 2, 'corosync-quorumtool', '-s');
    return /^Nodes: +1$/m.test(out) && verdict.test(out);
  };
  return until('the ring of node2', isAlone, limitMs);
}

// Each test has its own lab, and mostly waits.
t.jobs = 3;

t.test('with a quorum device, and a restart of the agent during its wait', { ...needsRoot }, async (t) => {
  const lab = await startLab(t, withDevice, 2);
  const after: Step = async (record) => {
    await untilAlone(lab, /^Quorate: +Yes$/m);
    await sleep(3_000);
    t.equal(record.instances().length, 1, 'node2 is still waiting');
    await lab.run('agent-term', 2);
  };
  await expectFailover(t, lab, { after });
  t.match(await lab.run('status'), /^node2 {2}on {2}corosync quorate, votes 2 /m, 'qnetd gives the second vote');
});

t.test('with a quorum device, once the addition of a third node is taken back', { ...needsRoot }, async (t) => {
  const lab = await startLab(t, withDevice, 2);
  const cluster = (node: number, words: string, input = ''): Promise<string> => {
    const holdfast = `${process.execPath} ${root}dist/bundle/bin/holdfast.js`;
    return lab.run('in', node, 'sh', '-c', `echo ${input} | ${holdfast} cluster ${words}`);
  };
  const before = async (): Promise<void> => {
    for (const node of [1, 2]) {
      copyFileSync(join(lab.path(node, '..'), 'authkey'), lab.path(node, 'authkey'));
      await lab.run('in', node, 'sed', '-i', '/keyfile:/d', lab.path(node, 'corosync.conf'));
      // Nothing may touch the files of the test host.
      await lab.run('in', node, 'mount', '--bind', lab.path(node, '.'), '/etc/corosync');
    }
    const { token } = JSON.parse(await cluster(2, 'add node3=10.77.0.3 --json'));
    await cluster(1, 'join', token);
  };
  const after = async (): Promise<void> => {
    await untilAlone(lab, /^Quorate: +No$/m);
    await cluster(2, 'remove node3');
  };
  await expectFailover(t, lab, { before, after });
});

t.test('with a witness', { ...needsRoot }, async (t) => {
  const lab = await startLab(t, { WITNESS: '1' }, 3);
  t.notOk(existsSync(lab.path(3, 'watchdog.sock')), 'the witness has no watchdog');
  await expectFailover(t, lab);
});

/** The shutdown of a whole lab cluster with real corosync, and its start when the nodes boot one after another. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import t from 'tap';
import { machines } from '../../scripts/labs/cluster/lab.js';
import { labFor } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

t.test('a power cut with a UPS', needsRoot, async (t) => {
  const lab = labFor(t, { NOAGENT: '' });
  // Lab nodes have no systemd. This one only notes the request, which the test then carries out.
  lab.env.AGENT_ENV = `PATH=${lab.shared()}:${process.env.PATH}`;
  await lab.up();
  writeFileSync(lab.shared('systemctl'), `#!/bin/sh\necho "$*" >>${lab.shared()}/$(uname -n).systemctl\n`, {
    mode: 0o755,
  });
  const bulky = ['--agent', 'ocf:holdfast:bulky'];
  await lab.run('cli', 1, 'add', 'ocf:db', ...bulky, '--node', 'node3');
  await lab.run('cli', 1, 'add', 'ocf:web', ...bulky, '--node', 'node2', '--requires', 'ocf:db');
  const places = async () => (await lab.status(1))?.services.map(({ node, running }) => (running ? node : '-')).join();
  await eventually('both to run', async () => (await places()) === 'node3,node2');

  const output = await lab.run('cli', 2, 'cluster', 'shutdown', '--yes', '--power-off', '--auto-start');
  t.match(output, /the cluster is shut down: the nodes are powering off/);
  const requestOf = (node: number): string => lab.shared(`node${node}.systemctl`);
  await eventually('all nodes to power off', async () => machines.every((node) => existsSync(requestOf(node))));
  await lab.run('shutdown', ...machines);

  await lab.run('boot', 1, 2);
  const warnings = async () => (await lab.status(1))?.warnings.map(({ text }) => text).join() ?? '';
  await eventually('the cluster to wait for node3', async () => /waits up to \d+ s for node3/.test(await warnings()));
  t.equal(await places(), '-,-');
  await lab.run('boot', 3);
  await eventually('both to run where they did', async () => (await places()) === 'node3,node2');

  t.match(await lab.run('cli', 1, 'maintenance', 'enable', 'node3', '--wait'), /you can power it off now/);
  t.match(await lab.run('cli', 1, 'maintenance', 'disable', 'node3', '--wait'), /its resources have returned/);
  t.equal(await places(), 'node3,node2');
  for (const node of machines) {
    t.match(
      readFileSync(requestOf(node), 'utf8'),
      /^start .* poweroff.target\n$/,
      'it asked once, and not after its boot',
    );
    t.equal(readFileSync(lab.path(node, 'boots'), 'utf8').trim(), '2', 'it was not reset');
  }
});

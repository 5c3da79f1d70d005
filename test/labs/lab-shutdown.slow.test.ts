/** Clean shutdowns and reboots of lab nodes with real agents. */

import { readFileSync } from 'node:fs';
import t from 'tap';
import type { Lab } from '../../scripts/labs/cluster/lab.js';
import { labFor } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually, patienceMs } from '../fixtures/patience.js';

const bootId = (lab: Lab, node: number) => readFileSync(lab.path(node, 'boot_id'), 'utf8');

/** Returns the names of the events in the watchdog emulator's log. */
function watchdogEvents(lab: Lab, node: number): string[] {
  const lines = readFileSync(lab.path(node, 'emulator.log'), 'utf8').trim().split('\n');
  return lines.map((line) => JSON.parse(line).event);
}

t.test('orderly shutdowns', needsRoot, async (t) => {
  const lab = labFor(t, { NOAGENT: '' });
  await lab.up();
  await lab.run('cli', 1, 'options', 'shutdown_policy=failover');
  await lab.run('cli', 1, 'add', 'ocf:bulky', '--agent', 'ocf:holdfast:bulky', '--node', 'node3');
  const service = async () => (await lab.status(1))?.services[0];
  const isGuarded = async () => (await service())?.state === 'started' && watchdogEvents(lab, 3).includes('open');
  await eventually('the service to run under a watchdog', isGuarded);
  t.equal((await service())?.node, 'node3');
  const before = bootId(lab, 3);

  t.match(await lab.run('reboot', 3), /this node can reboot now/);
  t.not(bootId(lab, 3), before, 'a new boot');
  const ends = watchdogEvents(lab, 3).filter((event) => event === 'magic-close' || event === 'killed');
  t.strictSame(ends, ['magic-close'], 'the agent released the watchdog, and there was no reset');
  await lab.untilWhole(patienceMs);
  t.not((await service())?.node, 'node3', 'the policy moved the service to another node');

  // While a service runs on node1, node2 and node3 would stay on for its quorum.
  await lab.run('cli', 1, 'disable', 'ocf:bulky');
  await eventually('the service to stop', async () => (await service())?.state === 'stopped');
  // Alone, node1 has no quorum, and on a busy host it may be reset before the others are back.
  await lab.run('autoboot', 1, 'on');
  t.match(await lab.run('shutdown', 2, 3), /this node can power off now/);
  t.match(await lab.run('status'), /^node1 {2}on .*\nnode2 {2}off\nnode3 {2}off$/);
  t.match((await lab.try('shutdown', 2)).err, /^lab: node 2 is off/);
  t.match((await lab.try('reboot')).err, /^lab: the node is missing/);
  await lab.run('boot', 2, 3);
  await lab.untilWhole(patienceMs);
});

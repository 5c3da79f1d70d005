/** What a host checks about itself before a take-over. */

import t from 'tap';
import type { CommandRunner } from '../../../src/host/os/process.js';
import { networkObstacles, readVersion, watchdogObstacle } from '../../../src/proxmox/switchover/readiness.js';
import { hosts, view } from '../../fixtures/proxmox/builders.js';
import { fakeRoot } from '../../fixtures/watchdog/watchdog-trees.js';

t.test('a watchdog that is missing, or cannot be stopped, is an obstacle', async (t) => {
  const { root, core } = fakeRoot(t);
  const watchdog = {
    kind: 'kernel',
    device: 'auto',
    kappa: null,
    allowUnvalidated: true,
    requireValidation: false,
  } as const;
  t.not(await watchdogObstacle({ watchdog, stateDir: root }, root), null);
  core(0, { identity: 'iTCO_wdt', nowayout: '1' }, 'iTCO_wdt');
  t.match(await watchdogObstacle({ watchdog, stateDir: root }, root), { remedy: /nowayout=0/ });
});

t.test('the version is unknown unless dpkg has one', async (t) => {
  for (const [status, stdout, expected] of [
    [0, '5.2.0\n', '5.2.0'],
    [0, '', null],
    [1, 'error', null],
  ] as const) {
    const run: CommandRunner = async () => ({ kind: 'exit', status, stdout, stderr: '', truncated: false });
    t.equal(await readVersion(run), expected);
  }
});

t.test('a firewall is suspected only for a node that corosync reaches', async (t) => {
  const lossy = hosts('observing', 'observing', 'unreachable').map((host) => ({
    ...host,
    losesPulses: host.nodeId > 1,
  }));
  t.match(networkObstacles(view({ hosts: lossy }), 5_419), [{ text: /of node2:/, remedy: /-dport 5419/ }]);
  t.strictSame(networkObstacles(view({ corosyncRefusal: 'two_node' }), 5_419), [{ text: 'two_node' }]);
});

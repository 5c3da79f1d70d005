/** No validation resets a node that runs unmanaged guests. */

import t from 'tap';
import { refusalOfGuests } from '../../src/cli/watchdog/refusals.js';
import { clusterWithService } from '../fixtures/sim/simulated-cluster.js';
import { controlOf } from '../fixtures/sim/simulated-status.js';

t.test('the validation of fence devices is refused', async (t) => {
  const { world, host } = await clusterWithService({ seed: 1, nodes: 3 });
  world.node(3).loads.unmanagedGuests = 1;
  await world.runFor(15_000);
  const answer = controlOf(host).changes.mutate({ path: '/v1/nodes/{node}/fence-validation', name: 'node3', body: {} });
  await t.rejects(answer, { code: 'HF_CONFLICT', message: /would kill 1 unmanaged guest on node3: stop or move it/ });
});

t.test('the validation of a watchdog is refused for the guests of libvirt and systemd-nspawn', async (t) => {
  t.equal(refusalOfGuests(t.testdir({})), null);
  const root = t.testdir({
    run: { libvirt: { qemu: { 'db.xml': '', 'db.pid': '' } } },
    sys: { fs: { cgroup: { 'machine.slice': { 'systemd-nspawn@box.service': {}, 'cpu.stat': '' } } } },
  });
  t.match(refusalOfGuests(root), /^2 guests are running/);
});

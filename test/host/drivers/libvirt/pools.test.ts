/** A VM whose volume was created on another node, after this one had read the pool. */

import t, { type Test } from 'tap';
import { runningVm, vmXml } from '../../../fixtures/drivers/vm-nodes.js';

const volume = (name: string, dev: string) =>
  `<disk type='volume' device='disk'><source pool='vms' volume='${name}'/><target dev='${dev}'/></disk>`;

async function withNewVolumes(t: Test) {
  const nodes = await runningVm(t, vmXml(volume('a', 'vdb') + volume('b', 'vdc')));
  nodes.b.refusals.set('vol-path', 'no storage vol with matching name');
  const refreshes = ({ commands }: typeof nodes.a) => commands.filter((each) => each === 'pool-refresh').length;
  return { ...nodes, refreshes };
}

t.test('a start first refreshes a pool whose volume libvirt does not know, and no other', async (t) => {
  const { cluster, a, b, refreshes } = await withNewVolumes(t);
  let atStart = 0;
  b.libvirt.onCreate = () => {
    atStart = refreshes(b);
  };
  t.match(await cluster.startOn(b), { outcome: 'running' });
  t.strictSame([refreshes(a), atStart], [0, 1]);
});

t.test('a refresh that fails is logged, and leaves the decision to libvirt', async (t) => {
  const { cluster, b } = await withNewVolumes(t);
  b.refusals.set('pool-refresh', 'it has asynchronous jobs running');
  t.match(await cluster.startOn(b), { outcome: 'running' });
  t.match(b.warnings, [/pool vms cannot be refreshed for vm:web: it has asynchronous jobs/]);
});

t.test('the target of a migration refreshes it too', async (t) => {
  const { b, refreshes } = await withNewVolumes(t);
  await b.driver.arrivalWorkFor(b.resource())?.();
  t.equal(refreshes(b), 1);
  t.equal(b.driver.arrivalWorkFor({ ...b.resource(), definition: vmXml() }), null);
});

/** A definition from `holdfast apply` meets the owner's copy in libvirt. */

import t from 'tap';
import { SimulatedHosts } from '../../fixtures/sim/simulated-hosts.js';

function xmlOf(cpus: number): string {
  const uuid = '7f3c1a52-0d5e-4b6a-9c11-2e8f4a6b7c90';
  return `<domain type='kvm'><name>web</name><uuid>${uuid}</uuid><memory>1024</memory><vcpu>${cpus}</vcpu><devices/></domain>`;
}

t.test('an applied file defines a VM, and undoes an edit that was made with virsh only by force', async (t) => {
  const hosts = new SimulatedHosts(1, t.testdir());
  await hosts.sleep(5_000);
  const configuration = { resources: { 'vm:web': { node: 'node2', definition: xmlOf(1) } } };
  const apply = async (force = false): Promise<boolean> => {
    const request = { configuration, secrets: {}, prune: false, fix: false, force };
    const isApplied = await hosts.request(1, (control) => control.configuration.apply(request, 'root'));
    await hosts.sleep(15_000);
    return isApplied;
  };
  t.ok(await apply());
  t.match(hosts.view(2).running, [/<vcpu>1</]);
  await hosts.define(2, xmlOf(2));
  await hosts.sleep(15_000);
  t.match(await hosts.definition(1, 'vm:web'), /<vcpu>2</);
  t.notOk(await apply());
  t.ok(await apply(true));
  t.match(await hosts.definition(1, 'vm:web'), /<vcpu>1</, 'the owner does not store its edit again');
  t.match(hosts.view(2).defined, [/<vcpu>1</]);
  t.same(hosts.world.violations, []);
});

/** The VMs that libvirt has on a node. */

import t from 'tap';
import { domainStates } from '../../../fixtures/drivers/fake-libvirt.js';
import { nodeWithVm, vmWith } from '../../../fixtures/host/storage-host.js';

t.test('a VM is listed with its title, and with whether it runs', async (t) => {
  const root = t.testdir({ run: { libvirt: { 'libvirt-sock': '' } } });
  const { driver, libvirt, vm } = await nodeWithVm(t, { root }, vmWith());
  const domain = libvirt.define(vm.definition.replace('</name>', '</name><title>R&amp;D</title>'));
  t.same(await driver.listGuests(), [{ sid: 'vm:web', title: 'R&D', isRunning: false }]);
  domain.state = domainStates.running;
  t.match(await driver.listGuests(), [{ isRunning: true }]);
});

t.test('a VM whose XML cannot be read is named, and hides no other', async (t) => {
  const root = t.testdir({ run: { libvirt: { 'libvirt-sock': '' } } });
  const { driver, libvirt, vm } = await nodeWithVm(t, { root }, vmWith());
  libvirt.define(vm.definition);
  const other = vm.definition.replace('<name>web', '<name>odd').replace(/<uuid>./, '<uuid>f');
  libvirt.define(other).definition = other.replace('</name>', '</name><metadata>');
  t.match(await driver.listGuests(), [
    { sid: 'vm:web', title: /^$/ },
    { sid: 'vm:odd', title: /cannot be read/ },
  ]);
});

t.test('without libvirt, the guests are unknown if a VM is still running', async (t) => {
  const root = t.testdir({ run: { libvirt: { qemu: { 'web.xml': '' } } } });
  await t.rejects((await nodeWithVm(t, { root }, vmWith())).driver.listGuests(), { code: 'HF_DBUS' });
});

/** How a guest is asked to shut down, how long it gets, and how its reboots are noticed. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { VmDriver } from '../../../../src/host/drivers/libvirt/vm-driver.js';
import type { VmTimes } from '../../../../src/host/drivers/libvirt/vm-host.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { domainStates, FakeLibvirt } from '../../../fixtures/drivers/fake-libvirt.js';
import { busTo } from '../../../fixtures/drivers/libvirt-bus.js';
import { uuid } from '../../../fixtures/drivers/vm-nodes.js';

const channel = "<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>";

/** Its guest ignores the power button, and obeys its guest agent. */
async function running(devices: string, times: Partial<VmTimes> = {}) {
  const definition = `<domain type='kvm'><name>a</name><uuid>${uuid}</uuid><devices>${devices}</devices></domain>`;
  const vm: ResourceDefinition = { sid: 'vm:a', agent: '', parameters: {}, definition };
  const libvirt = new FakeLibvirt();
  const domain = Object.assign(libvirt.define(definition), { presses: Number.POSITIVE_INFINITY });
  const driver = new VmDriver(new Libvirt(busTo(libvirt)), {
    migrateUri: () => '',
    times: { pollMs: 5, ...times },
    runVirsh: async (_, { args }) => {
      if (args.join(' ') === `shutdown ${uuid} --mode agent`) libvirt.end(domain, domainStates.shutDown);
      return { kind: 'exit', status: 0, stdout: '', stderr: '', truncated: false };
    },
  });
  await driver.run('start', vm);
  return { libvirt, domain, driver, vm };
}

t.test('a guest that ignores the power button is shut down by its guest agent, if it has one', async (t) => {
  const [withAgent, without] = [await running(channel), await running('')];
  t.match(await withAgent.driver.run('stop', withAgent.vm, 30_000), { outcome: 'stopped', wasForced: undefined });
  t.match(await without.driver.run('stop', without.vm, 100), { outcome: 'stopped', wasForced: true });
});

t.test('only a guest whose probe has failed, and that writes nothing, is powered off early', async (t) => {
  for (const [hasFailed, writes, wasForced] of [
    [true, false, true],
    [true, true, undefined],
    [false, false, undefined],
  ] as const) {
    const { libvirt, domain, driver, vm } = await running('', { hungMs: 20 });
    domain.writes = writes;
    const stop = driver.run('stop', { ...vm, ...(hasFailed && { hasFailedProbe: true }) });
    if (!wasForced) await sleep(300).then(() => libvirt.end(domain, domainStates.shutDown));
    t.match(await stop, { outcome: 'stopped', wasForced });
  }
});

t.test('the next monitor reports a reboot, once', async (t) => {
  const { libvirt, domain, driver, vm } = await running('');
  libvirt.reboot(domain);
  t.match(await driver.run('monitor', vm), { outcome: 'running', hasRebooted: true });
  t.match(await driver.run('monitor', vm), { outcome: 'running', hasRebooted: undefined });
});

import { chmodSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { endingIn, endingUnderWay, hypervisorOf, shutdownIn, vmUuidOf } from '../../../src/host/os/machine.js';

t.test("a reboot or power-off is found among systemd's jobs", (t) => {
  t.equal(shutdownIn('  77 holdfast.service stop  running\n  80 reboot.target    start waiting\n'), 'reboot');
  t.equal(shutdownIn('80 kexec.target start waiting'), 'reboot');
  t.equal(shutdownIn('80 poweroff.target start waiting\n81 holdfast.service stop waiting'), 'poweroff');
  t.equal(shutdownIn('80 halt.target start waiting'), 'poweroff');
  t.equal(shutdownIn('77 holdfast.service restart running'), null);
  t.equal(shutdownIn('80 reboot.target stop waiting'), null, 'a shutdown that was cancelled');
  t.equal(shutdownIn(''), null);
  t.equal(shutdownIn('80 soft-reboot.target start waiting\n77 holdfast.service stop running'), 'reboot');
  t.end();
});

t.test('a stop is distinguished from a restart and from a shutdown', (t) => {
  t.equal(endingIn(' 77 holdfast.service stop running\n'), 'stop');
  t.equal(endingIn('77 holdfast.service stop running\n80 poweroff.target start waiting'), 'poweroff');
  t.equal(endingIn('77 holdfast.service restart running'), null, 'a restart or an upgrade');
  t.equal(endingIn('78 holdfast.service start waiting'), null, 'it was started again while it stopped');
  t.equal(endingIn('77 corosync.service stop running'), null);
  t.equal(endingIn(''), null, 'a signal');
  t.end();
});

t.test('endingUnderWay asks until systemd answers, and reports failures', async (t) => {
  const folder = t.testdir({});
  const ask = async (body: string, mark = folder) => {
    const systemctl = join(folder, 'systemctl');
    writeFileSync(systemctl, `#!/bin/sh\n${body}\n`);
    chmodSync(systemctl, 0o755);
    const problems: string[] = [];
    const answer = await endingUnderWay((why) => problems.push(why), { mark, systemctl });
    return { answer, problems };
  };
  t.match(await ask('echo "80 reboot.target start waiting"'), { answer: 'reboot', problems: { length: 0 } });
  t.match(await ask('exit 1', join(folder, 'none')), { answer: null, problems: { length: 0 } }, 'no systemd');
  const firstTime = (name: string, fault: string) =>
    `if mkdir '${folder}/${name}' 2>/dev/null; then ${fault}; fi; echo '77 holdfast.service stop running'`;
  const failing = await ask(firstTime('fails', 'echo "no bus" >&2; exit 1'));
  t.match(failing, { answer: 'stop', problems: [/cannot ask systemd .*no bus/s] });
  const garbled = await ask(firstTime('garbles', 'echo "reboot.target 80 start"; exit'));
  t.match(garbled, { answer: 'stop', problems: [/is not understood/] });
  t.match(await ask(firstTime('hangs', 'exec sleep 600')), { answer: 'stop', problems: { length: 1 } });
});

t.test('a VM is recognised', (t) => {
  const machine = (flags: string, vendor: string, product: string, xen = '') =>
    hypervisorOf(
      t.testdir({
        proc: { cpuinfo: `processor\t: 0\nflags\t\t: fpu ${flags} sse2\n`, xen: { capabilities: xen } },
        sys: { class: { dmi: { id: { sys_vendor: `${vendor}\n`, product_name: `${product}\n` } } } },
      }),
    );
  t.equal(machine('hypervisor', 'QEMU', 'Standard PC'), 'QEMU Standard PC');
  t.equal(machine('hypervisor', '', ''), 'unknown hypervisor');
  t.equal(machine('', 'QEMU', 'KVM Virtual Machine'), 'QEMU KVM Virtual Machine', 'only x86 has the flag');
  t.equal(machine('vmx', 'Supermicro', 'SYS-510P'), null, 'a host that can run VMs');
  t.equal(machine('hypervisor', 'Dell Inc.', 'PowerEdge', 'control_d'), null, 'the first domain of Xen');
  t.equal(hypervisorOf(t.testdir({})), null);
  const uuidIn = (id: Record<string, string>) => vmUuidOf(t.testdir({ sys: { class: { dmi: { id } } } }));
  const uuid = '3b0f5c1e-7a42-4c8d-9e10-2f6a8d4b7c01';
  t.equal(uuidIn({ sys_vendor: 'QEMU', product_uuid: `${uuid.toUpperCase()}\n` }), uuid);
  t.equal(uuidIn({ sys_vendor: 'QEMU' }), '');
  t.equal(uuidIn({ sys_vendor: 'Dell Inc.', product_uuid: uuid }), null);
  t.end();
});

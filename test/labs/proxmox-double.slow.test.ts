/** The test double of Proxmox VE has the habits that it claims. No agent runs here. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { ProxmoxLab } from '../../scripts/labs/proxmox/lab.js';
import { messages } from '../../scripts/labs/proxmox/messages.js';
import { needsRoot } from '../fixtures/needs-root.js';
import { eventually } from '../fixtures/patience.js';

t.test('the Proxmox VE double', needsRoot, async (t) => {
  const lab = new ProxmoxLab('holdfast-test', { NOAGENT: '1' });
  t.teardown(() => lab.down());
  await lab.up();
  const { pve } = lab;
  await pve.setTimes({ moduleLoadMs: 0, copyMs: 250, failureStallMs: 2_000, tunnelMs: 500, unitStopMs: 100 });
  const sh = async (node: number, script: string) => {
    const { out, err } = await lab.try('in', node, 'sh', '-c', `cd /etc/pve && ${script}`);
    return out + err;
  };
  let calls = 0;
  const prefix = () => lab.shared(`call${calls}`);
  const helper = async (node: number, verb: string, sid: string, ...args: (string | number)[]) => {
    calls++;
    return (await lab.helper(node, verb, sid, prefix(), ...args)).out;
  };
  const qmp = (node: number, id: number, command: string) => {
    const script = `const socket = require('net').connect('/var/run/qemu-server/${id}.qmp');
      socket.write('{"execute":"qmp_capabilities"}{"execute":"${command}","id":1}');
      socket.on('data', (data) => { process.stdout.write(data); if (data.includes('"id":1')) socket.destroy(); });`;
    return lab.run('in', node, process.execPath, '-e', script);
  };
  const reaches = (id: number, step: string) => eventually(step, async () => (await pve.migrationStep(id)) === step);
  const ends = async (id: number) => (await pve.runs(id)).map(({ node, end }) => `${node} ${end}`);

  await t.test('/etc/pve', async (t) => {
    await pve.createVm(100, 1);
    t.same(await pve.foreignChanges(), []);
    t.equal(await sh(1, 'echo a >ha/new && mv ha/new ha/x && echo b >>ha/x && readlink local'), 'nodes/node1');
    t.equal(await sh(2, 'cat ha/x && rm ha/x && ls local/'), 'a\nb\nlrm_status\nlxc\nqemu-server');
    t.match(await pve.foreignChanges(), ['node1 create ha/new']);
    t.match(JSON.parse(await sh(2, 'cat .vmlist')), { ids: { 100: { node: 'node1', type: 'qemu' } } });
    t.match(await sh(2, 'touch local/lxc/100.conf'), /File exists/);

    await sh(1, 'mkdir priv/lock/x');
    t.match(await sh(2, 'touch -c -d @0 priv/lock/x; mkdir priv/lock/x'), /File exists/);
    await pve.setTimes({ lockExpiryMs: 0 });
    t.equal(await sh(2, 'touch -c -d @0 priv/lock/x 2>/dev/null; mkdir priv/lock/x && rmdir priv/lock/x'), '');
    await pve.setTimes({ lockExpiryMs: 120_000 });

    await pve.hang(2, 'writes');
    await sh(2, 'mkdir late >/dev/null 2>&1 & sleep 2; kill -KILL $!');
    t.notOk((await pve.list('')).includes('late/'));
    await pve.hang(2, null);
    await eventually('the write of the killed process', async () => (await pve.list('')).includes('late/'));

    await pve.setNodeHabits(2, { undoNextRenameMs: 200 });
    t.equal(await sh(2, 'mv nodes/node1/qemu-server/100.conf local/qemu-server/'), '');
    await eventually('the rename to be undone', async () => (await pve.fileNode(100)) === 1);

    const { starttime } = JSON.parse(await sh(3, 'cat .version'));
    await pve.restartPmxcfs(3, 30_000);
    t.match(await sh(3, 'ls -A; cat .version'), /^cat: .*No such file/);
    await pve.restartPmxcfs(3, 0);
    t.not(JSON.parse(await sh(3, 'cat .version')).starttime, starttime);

    await lab.run('cut', 3);
    t.match(await sh(3, 'mkdir isolated'), /Permission denied/);
    await lab.untilWritable([1]);
    await sh(1, 'rmdir late');
    t.equal(await sh(3, 'ls -d late'), 'late', 'old content');
    t.equal(await helper(3, 'start', 'vm:100'), messages.noQuorum);
    await lab.run('heal');
    await lab.untilWritable();
  });

  await t.test('guests', async (t) => {
    t.equal(await helper(2, 'start', 'vm:100'), messages.noConfig('nodes/node2/qemu-server/100.conf'));
    t.equal(await helper(1, 'shutdown', 'vm:100', 5), 'OK');
    await pve.startBackup(100);
    t.match(await qmp(1, 100, 'query-status'), /"prelaunch"/);
    t.equal(await helper(1, 'start', 'vm:100'), 'OK');
    t.equal(await helper(1, 'shutdown', 'vm:100', 5), messages.locked('VM', 'backup'));
    await pve.endBackup(100);
    await pve.qmReboot(100);
    t.match(
      await sh(1, 'cat /var/log/pve/tasks/index'),
      /^UPID:node1(:[0-9A-F]{8}){3}:qmreboot:100:root@pam: \w{8} OK$/m,
    );
    await pve.crash(100);
    t.equal(await sh(1, 'ls /run/qemu-server'), '100.pid\n100.qmp');
    await pve.setNodeHabits(1, { nextRequest: 'dies' });
    t.equal(await helper(1, 'start', 'vm:100'), '');
    await eventually('the start without its helper', () => pve.where(100));
    t.same(await ends(100), ['1 shutdown', '1 killed', '1 null']);
    t.match(await sh(1, 'cat /proc/net/unix'), / \/var\/run\/qemu-server\/100\.qmp$/m);

    await pve.createCt(200, 1, { running: true, disks: ['local-zfs:subvol-200-disk-0'] });
    t.match(await sh(1, 'cat /proc/net/unix'), / @\/var\/lib\/lxc\/200\/command$/m);
    await pve.setGuestHabits(200, { ignoresAcpi: true });
    t.equal(await helper(1, 'shutdown', 'ct:200', 1), messages.ctShutdownTimeout);
    await lab.run('in', 1, 'lxc-stop', '-n', 200, '--kill');
    t.equal(await helper(1, 'shutdown', 'ct:200', 1), messages.notRunning('CT', 200));
    t.match(await helper(2, 'volumes', 'ct:200', 'local-zfs:subvol-200-disk-0'), /does not exist/);
    t.equal(await helper(1, 'migrate', 'ct:200', 'node2', 'offline'), 'OK');
    t.equal(await helper(2, 'start', 'ct:200'), 'OK');
  });

  await t.test('the HA daemons', async (t) => {
    await pve.haAdd(200);
    await pve.crmCommand('enable-node-maintenance node3');
    await eventually('maintenance', async () => (await pve.managerStatus())?.node_status?.node3 === 'maintenance');
    await eventually('an active LRM', async () => (await pve.lrmStatus(2))?.state === 'active');
    t.equal(await sh(2, `dpkg-query -W -f '\${Version}' pve-ha-manager; test -d /run/watchdog-mux.active`), '5.2.0');
    for (const unit of ['pve-ha-lrm', 'pve-ha-crm', 'watchdog-mux']) {
      for (const node of lab.machines) await sh(node, `systemctl stop ${unit} && systemctl mask ${unit}.service`);
    }
    t.same(await pve.list('priv/lock'), ['ha_agent_node2_lock/']);
    t.match(await sh(1, 'systemctl start pve-ha-crm'), /is masked/);
    t.equal(
      await sh(1, 'systemctl show --property=Id,ActiveState pve-ha-lrm watchdog-mux'),
      'Id=pve-ha-lrm.service\nActiveState=inactive\n\nId=watchdog-mux.service\nActiveState=inactive',
    );
  });

  await t.test('live migrations', async (t) => {
    await pve.createVm(101, 1, { running: true });
    t.equal(await helper(1, 'migrate', 'vm:101', 'node2', 'online'), 'OK');
    t.same(await ends(101), ['1 migrated', '2 null']);

    await pve.setGuestHabits(101, { holdMigrationAt: 'copying' });
    const cancelled = helper(2, 'migrate', 'vm:101', 'node3', 'online');
    await eventually('progress', () => existsSync(`${prefix()}.progress`));
    await reaches(101, 'copying');
    await pve.hang(3, 'all');
    const stuck = sh(3, 'ls');
    await sleep(500);
    await lab.run('power-off', 3);
    await stuck;
    await pve.setGuestHabits(101, { holdMigrationAt: 'renamed-not-resumed' });
    await sleep(1_000);
    t.match(readFileSync(`${prefix()}.progress`, 'utf8'), /migration active/, 'the dead target is not noticed');
    writeFileSync(`${prefix()}.cancel`, '');
    t.equal(await cancelled, messages.migrationProblems);
    t.equal(await pve.lockOf(101), null);
    await lab.run('boot', 3);
    await lab.untilWritable();
    t.same((await pve.units(3))['pve-ha-lrm'], { load: 'masked', active: 'inactive' });

    const interrupted = helper(2, 'migrate', 'vm:101', 'node3', 'online');
    await reaches(101, 'renamed-not-resumed');
    await lab.run('power-off', 2);
    await interrupted;
    await lab.untilWritable([3]);
    t.same(await pve.processes(101), [{ node: 3, status: 'paused' }]);
    t.equal(await helper(3, 'start', 'vm:101'), messages.locked('VM', 'migrate'));
    await qmp(3, 101, 'cont');
    t.equal(await pve.where(101), 3);
    t.equal(new Set((await pve.runs(101)).map(({ memory }) => memory)).size, 1, 'its memory has survived');
  });

  await t.test('violations', async (t) => {
    t.same(await pve.violations(), []);
    await pve.moveFile(100, 3);
    t.equal(await helper(3, 'start', 'vm:100'), 'OK');
    await pve.write('ha/manager_status', '{"service_status":{"ct:200":{"node":"node2","state":"started"}}}');
    await sh(1, 'systemctl unmask pve-ha-crm watchdog-mux && systemctl start pve-ha-crm');
    await eventually('a master', async () => (await pve.managerStatus())?.master_node);
    await sh(1, 'systemctl stop watchdog-mux');
    t.match(await pve.violations(), [/100 was started on node3 while/, /without a uid/, /while it had clients/]);
  });
});

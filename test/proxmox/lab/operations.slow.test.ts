/** What users do with `qm`, `pct`, `ha-manager` and the GUI while Holdfast manages the guests. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { needsRoot } from '../../fixtures/needs-root.js';
import { idOf, proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';

t.test('operations on guests', needsRoot, async (t) => {
  const lab = await proxmoxClusterFor(t);
  const { pve } = lab;
  await lab.takeOver();
  const untilFileOn = (id: number, node: number) =>
    lab.until(`the file of ${id} on node${node}`, async () => (await pve.fileNode(id)) === node);

  for (const sid of ['vm:100', 'ct:200']) {
    await t.test(`start, shutdown, stop and moves of ${sid}`, async (t) => {
      const id = idOf(sid);
      await lab.addGuest(sid, 2, { running: false });
      await pve.qmShutdown(id);
      await lab.untilStopped(sid);
      t.match(await pve.read('ha/resources.cfg'), new RegExp(`: ${id}\\n\\tstate stopped`));
      await pve.qmMigrate(id, 3);
      await untilFileOn(id, 3);
      await pve.qmStart(id);
      await lab.untilStarted(sid, 3);
      await pve.qmMigrate(id, 1);
      await lab.untilStarted(sid, 1);
      await pve.crmCommand(`relocate ${sid} node2`);
      await lab.untilStarted(sid, 2);
      await pve.qmStop(id);
      await lab.untilStopped(sid);
      const moved = sid === 'vm:100' ? '3 migrated' : '3 shutdown';
      t.same(await lab.history(sid), ['2 shutdown', moved, '1 shutdown', '2 killed']);
      t.equal(await lab.boots(sid), sid === 'vm:100' ? 3 : 4);
      t.equal(await pve.read('ha/crm_commands'), '');

      await pve.setGuestHabits(id, { ignoresAcpi: true });
      await pve.qmStart(id);
      await lab.untilStarted(sid, 2);
      await pve.qmShutdown(id, 3);
      await lab.untilStopped(sid);
      t.equal((await lab.history(sid)).at(-1), '2 killed', 'a guest that does not shut down is forced off');
      await pve.setGuestHabits(id, { ignoresAcpi: false });
    });
  }

  await t.test('a reboot is no crash, and a crash is', async (t) => {
    await lab.addGuest('vm:101', 1);
    for (let boots = 2; boots <= 4; boots++) {
      await pve.qmReboot(101);
      await lab.until('the reboot', async () => (await lab.boots('vm:101')) === boots);
      await lab.untilStarted('vm:101', 1);
      await sleep(2_500);
    }
    t.equal((await lab.service('vm:101'))?.restarts, 0);
    await lab.addGuest('vm:102', 1);
    await pve.crash(102);
    await lab.until('the restart', async () => (await lab.boots('vm:102')) === 2);
    await pve.setNodeHabits(1, { qmeventdIsDead: true });
    await lab.untilStarted('vm:102', 1);
    await pve.powerOffInside(102);
    await lab.until('the restart without qmeventd', async () => (await lab.boots('vm:102')) === 3);
    await pve.setNodeHabits(1, { qmeventdIsDead: false });
    t.equal((await lab.service('vm:102'))?.restarts, 2);
  });

  await t.test('a backup is waited for, and never aborted', async (t) => {
    await lab.addGuest('vm:103', 2);
    await pve.startBackup(103);
    await sleep(1_500);
    for (const move of ['migrate', 'relocate']) {
      await pve.crmCommand(`${move} vm:103 node3`);
      await lab.until('the refusal', async () => {
        const { out } = await lab.holdfast(1, 'decisions');
        return out.split('it is locked (backup)').length > (move === 'migrate' ? 1 : 2);
      });
    }
    t.same(await lab.history('vm:103'), ['2 running']);
    await pve.qmShutdown(103);
    await lab.untilStopped('vm:103');
    t.same(await pve.processes(103), [{ node: 2, status: 'shutdown' }], 'its QEMU stays for the backup');
    await pve.endBackup(103);
    await lab.until('its exit', async () => (await pve.processes(103)).length === 0);

    await pve.startBackup(103);
    await pve.qmMigrate(103, 1);
    await sleep(4_000);
    t.same(await pve.processes(103), [{ node: 2, status: 'prelaunch' }], 'the QEMU of a backup is no stray guest');
    t.equal(await pve.fileNode(103), 2);
    await pve.qmStart(103);
    await lab.until('the start beside the backup', async () => (await pve.where(103)) === 2);
    await pve.endBackup(103);
    await pve.qmShutdown(103);
    await lab.untilStopped('vm:103');

    await pve.setLock(103, 'snapshot');
    await pve.qmStart(103);
    await lab.untilWarning(/vm:103 cannot start yet, because it is locked on node2 \(snapshot\)/);
    await pve.setLock(103, null);
    await lab.untilStarted('vm:103', 2);
  });

  await t.test('a start that fails, hangs or loses its helper', async (t) => {
    await pve.setGuestHabits(104, { startFailsOn: [1] });
    await lab.createGuest('vm:104', 1, { running: false });
    await lab.untilStarted('vm:104', (node) => node !== 1);

    await pve.setNodeHabits(2, { nextRequest: 'dies' });
    await lab.addGuest('vm:105', 2, { running: false });
    await pve.qmStop(105);
    await lab.untilStopped('vm:105');
    await lab.run('cli', 1, 'set', 'vm:105', '--start-timeout', '8');
    await pve.setNodeHabits(2, { nextRequest: 'hangs' });
    await pve.qmStart(105);
    await lab.untilStarted('vm:105');
    t.equal((await lab.history('vm:105')).filter((run) => run.endsWith('running')).length, 1);
  });

  await t.test('a container moves although SSH is broken', async (t) => {
    await lab.addGuest('ct:201', 1);
    await pve.setNodeHabits(1, { sshIsBroken: true });
    await pve.qmMigrate(201, 3);
    t.equal(await lab.untilStarted('ct:201', 3), 3);
    await pve.setNodeHabits(1, { sshIsBroken: false });
  });

  await t.test("Proxmox VE's files decide, and Holdfast refuses to contradict them", async (t) => {
    const refusals = [
      [['stop', 'vm:101'], /ha-manager set vm:101 --state stopped/],
      [['remove', 'vm:101'], /ha-manager remove vm:101/],
      [['add', 'vm:999'], /ha-manager add vm:999/],
      [['set', 'vm:101', '--max-restart', '4'], /--max_restart/],
      [['options', 'shutdown_policy=migrate'], /Datacenter > Options/],
    ] as const;
    for (const [args, remedy] of refusals) t.match(await lab.holdfast(2, ...args), { code: 3, err: remedy });
    await lab.run('cli', 2, 'set', 'vm:101', '--priority', '7');
    await pve.haSet(101, { max_restart: 4 });
    await pve.write('ha/rules.cfg', 'node-affinity: home\n\tnodes node3\n\tresources vm:101\n\tstrict 1\n');
    await lab.untilStarted('vm:101', 3);
    t.match((await lab.ask(1, 'GET', '/v1/resources/vm:101')).body, { priority: 7, maxRestart: 4, memoryMiB: 64 });
    await pve.qmMigrate(101, 1);
    t.match(await lab.untilWarning(/'migrate vm:101 node1' from Proxmox VE was refused/, 2), /rule home/);
    await pve.remove('ha/rules.cfg');

    const before = await lab.history('vm:101');
    await pve.haRemove(101);
    await lab.until('its removal', async () => (await lab.service('vm:101')) === undefined);
    t.same(await lab.history('vm:101'), before, 'a guest that is removed from HA keeps running');
  });

  await t.test('an ignored guest stays where the operator has moved it', async (t) => {
    await pve.haSet(100, { state: 'ignored' });
    await lab.until('it to be ignored', async () => (await lab.shown('vm:100')) === undefined);
    await pve.moveFile(100, 3);
    await sleep(2_500);
    await pve.haSet(100, { state: 'stopped' });
    await lab.until('the log to follow', async () => (await lab.shown('vm:100'))?.node === 'node3');
    t.equal(await pve.fileNode(100), 3);
  });

  await t.test('disarm and arm from the GUI', async (t) => {
    await pve.crmCommand('disarm-ha freeze');
    await lab.until('the disarm', async () => (await pve.read('ha/manager_status'))?.includes('"state":"disarmed"'));
    await lab.until('the LRM', async () => (await pve.lrmStatus(2))?.mode === 'disarm');
    await pve.crmCommand('arm-ha');
    await lab.untilStarted('ct:201', 3);
    t.same(lab.resetNodes(), []);
  });
});

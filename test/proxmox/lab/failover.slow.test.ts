/** Failovers, and the faults of /etc/pve. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { needsRoot } from '../../fixtures/needs-root.js';
import { proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';

t.test('failovers', needsRoot, async (t) => {
  const lab = await proxmoxClusterFor(t);
  const { pve } = lab;
  await lab.takeOver();
  const elsewhere = (lost: number) => (node: number) => node !== lost;

  await t.test('the leader loses power, and each guest goes only where its data is', async (t) => {
    await lab.addGuest('vm:100', 1);
    await lab.addGuest('ct:200', 1);
    await lab.addGuest('vm:101', 1, { disks: ['local:101/vm-101-disk-0.raw'] });
    await lab.addGuest('vm:102', 1, { disks: ['local-zfs:vm-102-disk-0'] });
    await lab.addGuest('vm:103', 1, { disks: ['local-zfs:vm-103-disk-0'] });
    await lab.createGuest('vm:104', 1, { running: false }, { state: 'stopped' });
    await lab.untilStopped('vm:104');
    // The job of vm:103 has never run.
    await pve.write('replication.cfg', 'local: 102-0\n\ttarget node3\n\nlocal: 103-0\n\ttarget node2\n');
    await pve.placeVolume('local-zfs:vm-102-disk-0', [1, 3]);
    await pve.startBackup(100);
    await lab.run('power-off', 1);
    await lab.untilStarted('vm:100', elsewhere(1));
    await lab.untilStarted('ct:200', elsewhere(1));
    await lab.untilStarted('vm:102', 3);
    await lab.until('the file of the stopped guest', async () => (await pve.fileNode(104)) !== 1);
    await lab.until('the missing replica', async () => (await lab.service('vm:103', 2))?.failedNodes.includes('node2'));
    t.same([await pve.fileNode(101), await pve.fileNode(103)], [1, 1], 'no file leaves its volumes');
    t.match(await pve.managerStatus(), { master_node: 'node2', node_status: { node1: 'unknown' } });
    await lab.restore(1);
    await lab.untilStarted('vm:101', 1);
    await lab.untilStarted('vm:103');
    await pve.qmMigrate(101, 2);
    await lab.until('the refusal', async () => /exists only on node1/.test(JSON.stringify(await lab.status(1))));
    t.same(await lab.history('vm:101'), ['1 killed', '1 running']);
    for (const id of [100, 101, 102, 103, 104, 200]) await pve.haRemove(id);
  });

  await t.test(
    'an isolated node is reset before its guest starts elsewhere, and an undone rename is repeated',
    async (t) => {
      await lab.addGuest('vm:105', 3);
      for (const node of [1, 2]) await pve.setNodeHabits(node, { undoNextRenameMs: 3_000 });
      await lab.run('cut', 3);
      const node = await lab.until('its start', async () => (await lab.boots('vm:105')) === 2 && pve.where(105));
      for (const other of [1, 2]) await pve.setNodeHabits(other, { undoNextRenameMs: null });
      await sleep(4_000);
      await lab.untilStarted('vm:105', node);
      t.same(await lab.history('vm:105'), ['3 killed', `${node} running`]);
      t.equal(
        (await pve.foreignChanges()).filter((change) =>
          /rename nodes\/node3\/qemu-server\/105.conf\b(?!\.)/.test(change),
        ).length,
        2,
      );
      await lab.run('heal');
      await lab.restore(3);
    },
  );

  await t.test('a file that is moved by hand does not move the guest', async (t) => {
    await lab.addGuest('vm:106', 2);
    await pve.moveFile(106, 3);
    await lab.untilStarted('vm:106', 2);
    t.same(await lab.history('vm:106'), ['2 running']);
  });

  await t.test('a guest on an unreachable node is not adopted', async (t) => {
    await pve.createVm(107, 3, { running: true });
    await lab.run('cut', 3);
    await lab.until('the loss', async () => (await lab.status(1))?.nodes[2]?.state === 'unknown');
    await pve.haAdd(107);
    await lab.untilWarning(/vm:107 is not protected yet/);
    await lab.run('heal');
    await lab.untilStarted('vm:107', 3);
    t.same(await lab.history('vm:107'), ['3 running']);
  });

  await t.test('an empty /etc/pve changes nothing', async (t) => {
    const { commitIndex } = (await lab.status(1)) ?? {};
    for (const node of lab.machines) await pve.restartPmxcfs(node, 4_000);
    await sleep(8_000);
    t.equal((await lab.status(1))?.commitIndex, commitIndex);
    await pve.qmMigrate(106, 1);
    await lab.untilStarted('vm:106', 1);
  });

  await t.test('while /etc/pve hangs, guests keep running and can be stopped, and no node is reset', async (t) => {
    await lab.addGuest('vm:108', 2);
    await lab.addGuest('ct:201', 2);
    await lab.addGuest('vm:109', 2);
    const resets = lab.watchdogEvents(2).filter((event) => event === 'killed');
    await pve.hang(2, 'all');
    await lab.untilWarning(/^on node2, \/etc\/pve cannot be read/);
    const obstacle = async () => (await lab.holdfast(1, 'migrate', 'vm:106', 'node2', '--dry-run')).err;
    await lab.until('the obstacle', async () => /cannot be read/.test(await obstacle()));
    await lab.run('agent-kill', 2);
    await pve.qmShutdown(108);
    await pve.qmShutdown(201);
    await lab.untilStopped('vm:108');
    await lab.untilStopped('ct:201');
    t.same([await lab.history('vm:108'), await lab.history('ct:201')], [['2 shutdown'], ['2 shutdown']]);
    await pve.qmStart(108);
    await sleep(5_000);
    t.same(await lab.history('vm:109'), ['2 running']);
    await pve.hang(2, null);
    await lab.untilStarted('vm:108');
    t.same(
      lab.watchdogEvents(2).filter((event) => event === 'killed'),
      resets,
    );
  });

  await t.test("a leader's hung write loses no request", async (t) => {
    await pve.hang(1, 'writes');
    await pve.qmShutdown(109);
    await lab.untilWarning(/^on node1, \/etc\/pve cannot be/, 3);
    await pve.hang(1, null);
    await lab.untilStopped('vm:109');
    t.notOk((await pve.list('priv/lock')).includes('domain-ha/'));
  });
});

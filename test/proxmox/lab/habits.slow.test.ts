/** What Proxmox VE refuses, and what its administrators are used to. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { root } from '../../../scripts/labs/command.js';
import { needsRoot } from '../../fixtures/needs-root.js';
import { proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';

const iso = 'local:iso/installer.iso';

t.test('a VM on node3', needsRoot, async (t) => {
  const lab = await proxmoxClusterFor(t);
  const { pve } = lab;
  await pve.setTimes({ moduleLoadMs: 100, copyMs: 300 });
  await pve.write('storage.cfg', `${await pve.read('storage.cfg')}\npurestorage: array\n\tcontent images\n`);
  await lab.takeOver();
  await lab.addGuest('vm:100', 3, { disks: ['array:vm-100-disk-0'] });

  await t.test('a take-over keeps the policies, and restores those that an earlier one has changed', async (t) => {
    t.equal((await lab.status(1))?.options.freezeLimitS, 0);
    await lab.holdfast(1, 'options', 'freeze-limit=600');
    await lab.holdfast(1, 'set', 'vm:100', '--on-migrate-failure', 'relocate');
    await pve.write('ha/holdfast', 'Holdfast manages the guests while this file exists: see holdfast-proxmox(7).\n');
    await lab.untilWarning(/policies that Proxmox VE does not have/);
    await lab.holdfast(1, 'proxmox', 'take-over');
    t.equal((await lab.status(1))?.options.freezeLimitS, 600, 'a limit that the operator has set stays');
    t.notMatch((await lab.holdfast(1, 'proxmox', 'check')).out, /WARNING|maintenance restarts/);
    await lab.holdfast(1, 'options', 'freeze-limit=0');
    t.notMatch((await lab.holdfast(1, 'proxmox', 'check')).out, /WARNING|600 s|maintenance restarts/);
  });

  await t.test('maintenance waits for an ISO to be ejected and for a backup, and then migrates it', async (t) => {
    await pve.placeVolume(iso, [3]);
    await pve.qmSet(100, 'ide2', `${iso},media=cdrom`);
    await pve.crmCommand('enable-node-maintenance node3');
    await lab.untilWarning(/vm:100.*cannot leave node3.*installer\.iso.*eject/);
    await pve.startBackup(100);
    await pve.qmSet(100, 'ide2', null);
    await lab.until('the lock', async () =>
      (await lab.holdfast(1, 'explain', 'vm:100')).out.includes('it is locked (backup)'),
    );
    await pve.endBackup(100);
    await lab.untilStarted('vm:100', (node) => node !== 3);
    await pve.crmCommand('disable-node-maintenance node3');
    await lab.untilStarted('vm:100', 3);
    t.equal(await lab.boots('vm:100'), 1);
  });

  await t.test('rollbacks are no crashes, and the VM that one has started is adopted', async (t) => {
    await pve.setGuestHabits(100, { rollbackMs: 6_000 });
    for (const hasMemory of [false, true, true]) {
      await pve.qmRollback(100, hasMemory);
      await lab.untilStarted('vm:100', 3);
    }
    await sleep(5_000);
    t.strictSame([await lab.boots('vm:100'), await pve.where(100)], [4, 3]);
    t.notMatch((await lab.holdfast(1, 'incidents')).out, /vm:100 failed/);
  });

  await t.test('Stop runs the hook script', async (t) => {
    const before = (await pve.hookCalls()).length;
    await pve.qmStop(100);
    await lab.untilStopped('vm:100');
    t.strictSame((await pve.hookCalls()).slice(before), ['pre-stop 100']);
    await pve.qmStart(100);
    await lab.untilStarted('vm:100', 3);
  });

  await t.test('force-quorum alone starts it on the last node', async (t) => {
    await lab.run('power-off', 2, 3);
    // `lab.holdfast` runs outside the node, and so would not reach its corosync.
    const command = [process.execPath, `${root}dist/bundle/bin/holdfast.js`, 'force-quorum', '--yes'];
    await lab.until('forced quorum', async () => (await lab.try('in', 1, ...command)).code === 0);
    t.equal(await lab.untilStarted('vm:100'), 1);
  });
});

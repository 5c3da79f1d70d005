/** Guests with replicated ZFS volumes lose writes only when their node fails. */

import t from 'tap';
import { needsRoot } from '../../fixtures/needs-root.js';
import { proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';

const [sid, volume] = ['ct:200', 'local-zfs:subvol-200-disk-0'];

t.test('a container on node3 with a replica on node2', needsRoot, async (t) => {
  const lab = await proxmoxClusterFor(t);
  const { pve } = lab;
  await pve.setTimes({ moduleLoadMs: 100, copyMs: 300 });
  await lab.takeOver();
  await pve.write('replication.cfg', 'local: 200-0\n\ttarget node2\n\tsource node3\n');
  await lab.addGuest(sid, 3, { disks: [volume] });
  await pve.placeVolume(volume, [2, 3]);

  await t.test('restarts in place if its data cannot be sent', async (t) => {
    await pve.setNodeHabits(2, { sshIsBroken: true });
    await pve.qmMigrate(200, 2);
    await lab.until('the restart', async () => (await lab.history(sid)).length === 2);
    await lab.untilStarted(sid, 3);
    t.match((await lab.holdfast(1, 'explain', sid)).out, /its move to node2 failed.*offline migration/);
  });

  await t.test('starts where its data is if that could not follow while it was stopped', async (t) => {
    await pve.qmShutdown(200);
    await lab.untilStopped(sid);
    await pve.qmMigrate(200, 2);
    await lab.until('the move', async () => (await lab.service(sid))?.node === 'node2');
    await pve.qmStart(200);
    t.equal(await lab.untilStarted(sid), 3);
  });

  await t.test('waits for a node that was shut down before it could send the data', async (t) => {
    await lab.run('shutdown', 3);
    await lab.until('the reason', async () =>
      (await lab.service(sid))?.detail?.includes('node3 was shut down with newer data'),
    );
    t.equal(await pve.where(200), null);
    await pve.setNodeHabits(2, { sshIsBroken: false });
    await lab.restore(3);
    await lab.untilStarted(sid, 2);
    t.strictSame(await pve.staleStarts(), []);
  });

  await t.test('is sent ahead of a shutdown', async (t) => {
    await lab.run('shutdown', 2);
    await lab.untilStarted(sid, 3);
    t.strictSame(await pve.staleStarts(), []);
    await lab.restore(2);
  });

  await t.test(
    'starts from an old replica after a power loss once that is accepted, with an incident that gives its age',
    async (t) => {
      await pve.placeVolume(volume, [2, 3], 3 * 3_600_000);
      await lab.run('power-off', 3);
      await lab.until('the refusal', async () => {
        const { state } = (await lab.service(sid)) ?? {};
        const isRefused = /its replica on node2 is 3 h.* old/.test((await lab.holdfast(2, 'status')).out);
        return isRefused && (state === 'recovery' || state === 'error');
      });
      t.strictSame(await pve.staleStarts(), []);
      await lab.holdfast(2, 'data', 'accept', sid, 'node2', '--yes');
      await lab.untilStarted(sid, 2);
      t.strictSame(await pve.staleStarts(), [{ id: 200, node: 2 }]);
      t.match(
        (await lab.holdfast(2, 'status')).out,
        /^INCIDENT: .*ct:200 starts from a replica that is 3 h.* old, and loses its later writes on node3/m,
      );
    },
  );
});

/** Maintenance, the shutdown policies, and network outages with a heartbeat disk. */

import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { DiskReport } from '../../../src/status/report.js';
import { needsRoot } from '../../fixtures/needs-root.js';
import { proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';

t.test('maintenance and outages', needsRoot, async (t) => {
  const lab = await proxmoxClusterFor(t, { PULSE_DISK: '1' });
  const { pve } = lab;
  await lab.takeOver();
  await lab.addGuest('vm:100', 3);
  await lab.addGuest('ct:200', 3);
  const untilBoth = async (on: number | ((node: number) => boolean)) => {
    for (const sid of ['vm:100', 'ct:200']) await lab.untilStarted(sid, on);
  };
  const away = (node: number) => node !== 3;
  const boots = async () => [await lab.boots('vm:100'), await lab.boots('ct:200')];

  async function setPolicy(policy: string): Promise<void> {
    await pve.write('datacenter.cfg', `ha: shutdown_policy=${policy}\n`);
    await lab.until('the policy', async () => (await lab.status(3))?.options.shutdownPolicy === policy);
  }

  async function bringBack(): Promise<void> {
    await lab.restore(3);
    await pve.qmMigrate(100, 3);
    await pve.qmMigrate(200, 3);
    await untilBoth(3);
  }

  await t.test('storage.cfg suggests a heartbeat disk', async (t) => {
    const find = async () =>
      ((await lab.ask(1, 'GET', '/v1/disks')).body as DiskReport).candidates.find(
        ({ id, missingOn }) => id === 'storage shared' && missingOn.length === 0,
      );
    t.match(await lab.until('the candidate', find), { path: lab.shared('pve'), against: [] });
  });

  await t.test('maintenance', async (t) => {
    await pve.crmCommand('enable-node-maintenance node3');
    await untilBoth(away);
    t.equal((await pve.lrmStatus(3))?.mode, 'maintenance');
    await pve.crmCommand('disable-node-maintenance node3');
    await untilBoth(3);
    t.same(await boots(), [1, 3]);
  });

  await t.test('the policy migrate', async (t) => {
    await setPolicy('migrate');
    await lab.run('shutdown', 3);
    await untilBoth(away);
    await lab.restore(3);
    await untilBoth(3);
    t.equal(await lab.boots('vm:100'), 1);
  });

  for (const [policy, how] of [
    ['freeze', 'shutdown'],
    ['conditional', 'reboot'],
  ] as const) {
    await t.test(`the policy ${policy} keeps the guests on a node after a ${how}`, async (t) => {
      await setPolicy(policy);
      const before = await lab.history('vm:100');
      await lab.run(how, 3);
      if (how === 'shutdown') {
        await lab.until('the freeze', async () => (await lab.shown('vm:100'))?.state === 'freeze');
        await lab.restore(3);
      }
      await untilBoth(3);
      t.same((await lab.history('vm:100')).slice(before.length - 1), ['3 shutdown', '3 running']);
    });
  }

  for (const policy of ['failover', 'conditional']) {
    await t.test(`the policy ${policy} restarts the guests of a node that powers off`, async (t) => {
      await lab.restore();
      await setPolicy(policy);
      await lab.run('shutdown', 3);
      await untilBoth(away);
      for (const sid of ['vm:100', 'ct:200']) t.equal((await lab.history(sid)).at(-2), '3 shutdown');
      await bringBack();
    });
  }

  await t.test('a total network outage disturbs no guest', async (t) => {
    const before = await boots();
    await lab.run('partition', '1', '2', '3');
    // Longer than the fence bound.
    await sleep(25_000);
    await lab.run('heal');
    await lab.restore();
    await untilBoth(3);
    t.same(await boots(), before);
  });

  await t.test('an isolated node shuts its guests down and hands them over', async (t) => {
    await lab.run('cut', 3);
    await untilBoth(away);
    await lab.run('heal');
    await lab.restore();
    t.same(lab.resetNodes(), []);
  });
});

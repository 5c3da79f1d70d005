/** Live migrations that are interrupted at each of their steps. */

import t from 'tap';
import type { MigrationStep } from '../../../scripts/labs/proxmox/cluster.js';
import { needsRoot } from '../../fixtures/needs-root.js';
import { idOf, proxmoxClusterFor } from '../../fixtures/proxmox/proxmox-cluster.js';

t.test('interrupted migrations', needsRoot, async (t) => {
  const lab = await proxmoxClusterFor(t);
  const { pve } = lab;
  await lab.takeOver();

  /** Begins to migrate a new VM from node2 to node3, and holds the migration at that step. */
  async function migrateUntil(sid: string, step: MigrationStep): Promise<void> {
    await lab.addGuest(sid, 2);
    await pve.setGuestHabits(idOf(sid), { holdMigrationAt: step });
    await pve.qmMigrate(idOf(sid), 3);
    await lab.until(step, async () => (await pve.migrationStep(idOf(sid))) === step);
  }

  /** Waits until the VM has one process, and then takes it out of the way of the next test. */
  async function settle(sid: string, on: number | ((node: number) => boolean)): Promise<string[]> {
    await lab.untilStarted(sid, on);
    await lab.until('one process', async () => (await pve.processes(idOf(sid))).length === 1);
    const history = await lab.history(sid);
    await pve.haRemove(idOf(sid));
    return history;
  }

  await t.test('the migration is cancelled while it copies', async (t) => {
    await migrateUntil('vm:100', 'copying');
    await lab.until('its progress', async () => /transferred/.test((await lab.service('vm:100'))?.detail ?? ''));
    await lab.run('cli', 1, 'cancel', 'vm:100');
    t.same(await settle('vm:100', 2), ['2 running']);
  });

  await t.test('the agent of the source is killed while it copies', async (t) => {
    await migrateUntil('vm:101', 'copying');
    await lab.run('agent-kill', 2);
    await pve.setGuestHabits(101, { holdMigrationAt: null });
    t.same(await settle('vm:101', 3), ['2 migrated', '3 running']);
  });

  await t.test('the target loses power', async (t) => {
    await migrateUntil('vm:102', 'copying');
    await lab.run('power-off', 3);
    await lab.until('the end of the move', async () => (await lab.service('vm:102'))?.state === 'started');
    t.equal(await pve.lockOf(102), 'migrate', 'Holdfast does not wait for the task to notice');
    t.same(await settle('vm:102', 2), ['2 running']);
    await lab.restore(3);
  });

  for (const [sid, resetsConnections] of [
    ['vm:103', false],
    ['vm:104', true],
  ] as const) {
    await t.test(
      `the source loses power while it copies${resetsConnections ? ', and its connection is reset' : ''}`,
      async (t) => {
        await pve.setNodeHabits(2, { resetsConnections });
        await migrateUntil(sid, 'copying');
        await lab.run('power-off', 2);
        t.match(await settle(sid, (node) => node !== 2), ['2 killed', /^[13] running$/]);
        t.equal(await lab.boots(sid), 2, 'half a VM is not taken for a running one');
        await pve.setNodeHabits(2, { resetsConnections: false });
        await lab.restore(2);
      },
    );
  }

  for (const [sid, step] of [
    ['vm:105', 'renamed-not-resumed'],
    ['vm:106', 'resumed-not-unlocked'],
  ] as const) {
    await t.test(`the source loses power when the VM is ${step}`, async (t) => {
      await migrateUntil(sid, step);
      await lab.run('power-off', 2);
      t.same(await settle(sid, 3), ['2 migrated', '3 running']);
      t.equal(await lab.boots(sid), 1, 'it has kept its memory');
      await lab.restore(2);
    });
  }
});

/** Rolling reboots of nodes whose VMs have their disks on an outside server. */

import { deepStrictEqual } from 'node:assert/strict';
import { copyFileSync } from 'node:fs';
import { buildPackage } from '../../debian-package.js';
import { step } from '../../steps.js';
import { dryRun, rebootAll } from './commands.js';
import type { Site } from './site.js';

const twoOnEach = [1, 1, 2, 2, 3, 3];
const newerVersion = '0.5.1';

/** It outlasts the start of the new agent, which then must neither run it again nor take it for finished. */
const upgradeHook = `
agent() { systemctl show --value --property=MainPID holdfast; }
echo "$HOLDFAST_NODE begins" >>/shared/upgrades
old=$(agent)
apt-get install -y /shared/newer.deb
sleep 20
[ "$(agent)" != "$old" ]
echo "$HOLDFAST_NODE has $(holdfast --version | head -n 1)" >>/shared/upgrades`;

export async function withUpgrade(site: Site): Promise<void> {
  const newer = await step('a package with a newer version is built', () => buildPackage(newerVersion));
  copyFileSync(newer, site.lab.shared('newer.deb'));
  await site.createCluster();
  await site.startVms(twoOnEach);
  site.addHook('before-reboot', '50-upgrade', upgradeHook);
  const plan = await dryRun(site);
  await rebootAll(site, plan);
  await step('the hook has upgraded each node once, and so restarted the agent that ran it', async () => {
    const expected = plan.order.flatMap((node) => [`node${node} begins`, `node${node} has ${newerVersion}`]);
    deepStrictEqual(site.linesOf('upgrades'), expected);
  });
}

export async function withWitness(site: Site): Promise<void> {
  await site.createCluster(3);
  await site.startVms([1, 1, 2, 2]);
  await rebootAll(site, await dryRun(site));
}

/** Counts the migrations that the same takes without `holdfast cluster reboot`. */
export async function byHand(site: Site): Promise<void> {
  const { lab } = site;
  await site.createCluster();
  await site.startVms(twoOnEach);
  await site.observe(lab.machines, async () => {
    for (const node of lab.machines) {
      const [other = 1] = lab.othersOf(node);
      await step(`node${node} enters maintenance, reboots, and leaves it`, async () => {
        await lab.shell(other, `holdfast maintenance enable node${node} --wait`);
        await lab.reboot(node);
        await lab.boot(node);
        await lab.shell(other, `holdfast maintenance disable node${node} --wait`);
      });
    }
  });
}

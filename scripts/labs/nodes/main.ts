/** `npm run nodes`: installs the package on three new nodes with systemd, and on one with a watchdog. */

import { chosenNames, readOptions } from '../command.js';
import { buildPackage } from '../debian-package.js';
import { prepareImages } from '../guests/images.js';
import { GuestLab } from '../guests/lab.js';
import { debianVersion } from '../images.js';
import { conclude, runLab, runScenario } from '../runner/runner.js';
import { print, step } from '../steps.js';
import { life } from './life.js';
import { tryMachine } from './machine.js';
import { migration, migrationPackages } from './migration.js';
import { rebootNames, showReboots } from './rolling-reboot/scenarios.js';

const usage = `usage: npm run nodes -- [--debian VERSION] [--migration] [--reboot NAME[,NAME...]]

Builds the Debian package, installs it on three nodes with systemd, and makes a cluster of them. Then it shows
failover, upgrades, shutdowns, power cuts, and the removal of a node. At the end, the agent is killed and upgraded on a
VM whose watchdog is hardware to it. Needs root and Debian on x86-64.
  --debian VERSION   the Debian of the nodes, 12 or 13 (12)
  --migration        shows live migration instead: out of the box, with firewalld, and what its encryption costs
  --reboot NAME      shows rolling reboots instead: ${rebootNames.join(', ')}
Exits with 0 only if everything held.`;

await runLab('nodes', async () => {
  const { debian, showsMigration, reboots } = readOptions(
    'nodes',
    usage,
    { debian: { type: 'string' }, migration: { type: 'boolean' }, reboot: { type: 'string', multiple: true } },
    (values) => ({
      debian: debianVersion(values.debian),
      showsMigration: values.migration === true,
      reboots: values.reboot && chosenNames('--reboot', values.reboot, rebootNames),
    }),
  );
  const say = (sentence: string) => print(`nodes: ${sentence}`);
  if (reboots !== undefined) return showReboots(say, debian, reboots);
  if (showsMigration) {
    const file = await step('the package is built', () => buildPackage('0.5.0'));
    const lab = new GuestLab(await prepareImages(say, { debian, packages: migrationPackages }), 3, { isBare: true });
    return conclude('nodes', await runScenario(lab, () => migration(lab, file)));
  }
  const packages = await step('the package is built, and one with a newer version', async () => {
    return [await buildPackage('0.5.0'), await buildPackage('0.5.1')] as const;
  });
  const images = await prepareImages(say, { debian });
  const lab = new GuestLab(images, 3, { isBare: true });
  const held = conclude('nodes', await runScenario(lab, () => life(lab, ...packages)));
  await step('an agent is killed and upgraded under a real watchdog', () => tryMachine(say, images, ...packages));
  return held;
});

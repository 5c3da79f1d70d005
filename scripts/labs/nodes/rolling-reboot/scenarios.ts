/** The scenarios of `npm run nodes -- --reboot`. Each gets new nodes with the package. */

import { buildPackage } from '../../debian-package.js';
import { prepareImages } from '../../guests/images.js';
import { GuestLab } from '../../guests/lab.js';
import type { Debian, Say } from '../../images.js';
import { conclude, runScenario } from '../../runner/runner.js';
import { step } from '../../steps.js';
import { withCeph } from './ceph.js';
import { cephPackages } from './ceph-nodes.js';
import { byHand, withUpgrade, withWitness } from './plain.js';
import { Site } from './site.js';

interface Scenario {
  readonly name: string;
  /** Debian packages that the nodes need for it. */
  readonly packages?: readonly string[];
  readonly run: (site: Site) => Promise<void>;
}

const scenarios: readonly Scenario[] = [
  { name: 'upgrade', run: withUpgrade },
  { name: 'by-hand', run: byHand },
  { name: 'witness', run: withWitness },
  { name: 'ceph', packages: cephPackages, run: withCeph },
];

export const rebootNames = scenarios.map(({ name }) => name);

/** Returns false at the first scenario that fails. */
export async function showReboots(say: Say, debian: Debian, names: readonly string[]): Promise<boolean> {
  const file = await step('the package is built', () => buildPackage('0.5.0'));
  for (const { name, packages = [], run } of scenarios.filter((each) => names.includes(each.name))) {
    say(name);
    const lab = new GuestLab(await prepareImages(say, { debian, packages }), 3, { isBare: true });
    if (!conclude('nodes', await runScenario(lab, () => Site.use(lab, file, run)))) return false;
  }
  return true;
}

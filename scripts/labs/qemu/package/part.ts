/** The part `package`: Holdfast as it is installed, with its units under systemd and its default configuration. */

import { messageOf } from '../../command.js';
import { buildPackage } from '../../debian-package.js';
import type { Say } from '../../images.js';
import { inParallel } from '../../runner/runner.js';
import { type Choice, isChosen } from '../bench.js';
import { drivers, i6300esb, itco, neverResets, softdog } from '../drivers.js';
import type { ValidationResult } from '../validate-part.js';
import type { Workshop } from '../workshop.js';
import { fenceBoth } from './fencing.js';
import { preparePackagedRoot } from './image.js';
import { Site, type Tell } from './node.js';
import { endsUnderLoad, signsOff, signsOffDespitePowerLosses } from './sign-off.js';
import { crashKernel, refuseNoboot, restartAgent } from './unvalidated.js';
import { validateAndChange } from './validated.js';

interface Scenario {
  readonly driver: string;
  readonly name: string;
  readonly run: (site: Site, tell: Tell) => Promise<void>;
}

/** The scenarios with one guest. The longest comes first, so that the others run beside it. */
const singles: readonly Scenario[] = [
  { driver: i6300esb.name, name: 'power-losses', run: signsOffDespitePowerLosses(i6300esb) },
  { driver: i6300esb.name, name: 'under-load', run: endsUnderLoad(i6300esb) },
  { driver: i6300esb.name, name: 'sign-off', run: signsOff(i6300esb, 'passed') },
  { driver: itco.name, name: 'sign-off', run: signsOff(itco, 'passed') },
  { driver: neverResets.name, name: 'sign-off', run: signsOff(neverResets, 'failed') },
  { driver: i6300esb.name, name: 'validated', run: validateAndChange },
  { driver: i6300esb.name, name: 'restart', run: restartAgent },
  { driver: i6300esb.name, name: 'panic', run: crashKernel },
  { driver: softdog.name, name: 'noboot', run: refuseNoboot },
];

/** The names that `--only DRIVER/` accepts for this part. */
export function packageCases(driver: string): string[] {
  return ['fencing', ...singles.filter((each) => each.driver === driver).map(({ name }) => name)];
}

/** The agent has to load softdog itself. */
const noHardware = { ...softdog, modules: [] };

/** The scenarios with two guests. A driver that is left over gets a partner without hardware. */
function pairs(only: readonly Choice[]): Scenario[] {
  const all = [...drivers, neverResets].map((driver) => (driver === softdog ? noHardware : driver));
  const chosen = all.filter(({ name }) => isChosen(only, name, 'fencing'));
  return chosen.flatMap((one, i): Scenario[] => {
    if (i % 2 === 1) return [];
    const other = chosen[i + 1] ?? noHardware;
    return [
      {
        driver: `${one.name}+${other.name}`,
        name: 'fencing',
        run: (site, tell) => fenceBoth(site, tell, [one, other]),
      },
    ];
  });
}

interface Options {
  readonly only: readonly Choice[];
  /** The number of guests at the same time. */
  readonly guests: number;
  /** The path of the package; null to build it. */
  readonly deb: string | null;
}

/** Runs the chosen scenarios. Calls `take` with the result of each step. */
export async function runPackage(
  { only, guests, deb }: Options,
  workshop: Workshop,
  say: Say,
  take: (result: ValidationResult) => void,
): Promise<void> {
  if (deb === null) say('building the package');
  const root = await preparePackagedRoot(say, deb ?? (await buildPackage()));
  const tell: Tell = (bench, step, outcome) =>
    take({ driver: bench.driver.name, step, ...outcome, failures: [...outcome.failures, ...bench.unexpectedResets()] });
  const runOne = async ({ driver, name, run }: Scenario) => {
    const site = new Site(workshop, root, `${name}-${driver}`);
    await run(site, tell).catch((error) =>
      take({ driver, step: name, told: 'its other steps were not run', failures: [messageOf(error)] }),
    );
    await site.close();
  };
  await inParallel(pairs(only), Math.max(1, Math.floor(guests / 2)), runOne);
  const chosen = singles.filter(({ driver, name }) => isChosen(only, driver, name));
  await inParallel(chosen, guests, runOne);
}

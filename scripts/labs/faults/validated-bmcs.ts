/** A saved cluster whose BMCs are validated. That takes more than a minute for each node, so it is done once for a build. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { Lab } from '../cluster/lab.js';
import type { Settings } from '../cluster/packaged.js';
import { root, until } from '../command.js';
import { alone } from '../host.js';
import { cacheDirectory, cached, hashOf, type Say } from '../images.js';
import { addBmcs } from './power-faults.js';

async function validate(directory: string): Promise<void> {
  const lab = new Lab('holdfast-bmcs', { BMC: '1', BOUND: '0' });
  const end = () => lab.down();
  process.once('exit', end);
  try {
    await lab.up();
    await addBmcs(lab);
    await lab.run('save', directory);
  } finally {
    process.off('exit', end);
    end();
  }
}

/** Returns the settings with which `scripts/lab` starts a copy of that cluster. It has three nodes and no resources. */
export async function withValidatedBmcs(say: Say): Promise<Settings> {
  const ingredients = [hashOf(join(root, 'dist/bundle/bin/holdfastd.main.js'))];
  mkdirSync(cacheDirectory, { recursive: true });
  return {
    BMC: '1',
    FROM: await alone(cacheDirectory, say, () => cached(say, 'validated-bmcs', ingredients, validate)),
  };
}

/** Throws unless each node has a validated BMC. Without one, a node could not be powered off, rightly or wrongly. */
export async function expectValidatedBmcs(lab: Lab): Promise<void> {
  const areValidated = async () =>
    (await lab.status(1))?.fenceDevices.filter(({ state }) => state === 'validated').length === lab.machines.length;
  await until('each node to have a validated BMC', areValidated, 10_000);
}

/** The storage and the networks that the agent monitors for a VM. */

import type { Supplies } from '../../../ports/resource-driver.js';
import { readDomain } from './domain.js';
import type { Requirements } from './requirements.js';

export async function suppliesOf(definition: string, requirements: Requirements): Promise<Supplies> {
  const { disks, networks } = readDomain(definition);
  const files = await Promise.all(disks.map((disk) => requirements.fileOf(disk)));
  const bridges = await Promise.all(networks.map((network) => requirements.bridgeOf(network)));
  const known = (names: readonly (string | null)[]) => [...new Set(names.filter((name) => name !== null))];
  return { disks: known(files), bridges: known(bridges) };
}

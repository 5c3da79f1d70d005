/** Puts to use what protocol 2 has added, so that an upgrade has to carry it along: a fence device and an option. */

import type { Rollout } from './rollout.js';

const fenceSilenceS = 6;

export function hasFeatures({ protocol }: Rollout['release']): boolean {
  return protocol >= 2;
}

/** The validation powers the node off and on, so it comes before anything runs. */
export async function addBmc(lab: Rollout['lab'], node: number): Promise<void> {
  const other = node === 1 ? 2 : 1;
  const bmc = ['ip=10.77.0.250', `ipport=${6230 + node}`, 'username=holdfast', 'password=secret', 'cipher=3'];
  await lab.run('cli', other, 'options', `fence-silence=${fenceSilenceS}`);
  await lab.run('cli', other, 'fence', 'add', `node${node}`, ...bmc);
  await lab.run('cli', other, 'fence', 'validate', `node${node}`, '--yes');
  await lab.untilWhole(150_000);
}

export async function expectFeaturesKept(rollout: Rollout): Promise<void> {
  const { options, fenceDevices } = await rollout.status();
  if (options.fenceSilenceS !== fenceSilenceS) throw new Error(`fence-silence has become ${options.fenceSilenceS}`);
  const states = fenceDevices.map(({ state }) => state).join(', ');
  if (states !== 'validated') throw new Error(`the validated BMC has become ${states || 'lost'}`);
}

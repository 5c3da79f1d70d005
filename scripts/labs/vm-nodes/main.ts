/** `npm run vm-nodes`: three QEMU guests under a real libvirt are the nodes, and libvirt is their fence device. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { chosenNames, readOptions } from '../command.js';
import { buildPackage } from '../debian-package.js';
import { ownTemporaryDirectory } from '../host.js';
import { conclude, judge, runLab, using } from '../runner/runner.js';
import { print, step } from '../steps.js';
import { type FaultName, faults, runFaults } from './faults.js';
import { prepareVmImages } from './images.js';
import { followPage } from './page.js';
import { powerOn, Workstation } from './workstation.js';

const names = Object.keys(faults) as FaultName[];
const usage = `usage: npm run vm-nodes -- [--faults NAME[,NAME...]] [--deb FILE] [--stay | --in DIRECTORY]

Follows holdfast-vm-nodes(7) on a workstation in namespaces of its own, then injects faults under a resource that writes
all the time. Needs root and Debian on x86-64. Without KVM it takes 40 minutes on an idle machine.
  --faults NAME    only these: ${names.join(', ')}
  --deb FILE       the package; by default it is built from this checkout
  --stay           leaves the workstation running until Ctrl-C, also after a failure
  --in DIRECTORY   only injects the faults, on the workstation that --stay has left
Exits with 0 only if everything held.`;

const text = { type: 'string' } as const;
const options = readOptions(
  'vm-nodes',
  usage,
  { faults: { type: 'string', multiple: true }, deb: text, stay: { type: 'boolean' }, in: text },
  (values) => {
    if (values.deb !== undefined && !existsSync(values.deb)) throw new Error(`--deb ${values.deb} does not exist`);
    return { ...values, faults: chosenNames('--faults', values.faults ?? [], names) };
  },
);

const say = (sentence: string) => print(`vm-nodes: ${sentence}`);

async function run(workstation: Workstation): Promise<boolean> {
  const verdict = await judge(workstation, async () => {
    if (options.in === undefined) await followPage(workstation, step);
    await runFaults(workstation, step, options.faults);
  });
  return conclude('vm-nodes', verdict);
}

await runLab('vm-nodes', async () => {
  if (options.in !== undefined) return run(new Workstation(resolve(options.in)));
  const images = await prepareVmImages(say);
  const deb = resolve(options.deb ?? (await step('the package is built', () => buildPackage())));
  const workstation = new Workstation(ownTemporaryDirectory('holdfast-vm-nodes-'));
  const first = await powerOn(workstation.directory, images, deb);
  const down = (): void => {
    first.kill('SIGKILL');
    workstation.remove();
  };
  return using({ down }, async () => {
    const hasPassed = await run(workstation);
    if (options.stay) {
      say(`the workstation stays until Ctrl-C: use it with --in ${workstation.directory}`);
      await sleep(2 ** 31 - 1);
    }
    return hasPassed;
  });
});

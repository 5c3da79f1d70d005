/** `npm run hosts`: the Debian package on three full hosts and a storage server, which are QEMU guests. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { chosenNames, endOnSignals, messageOf, readOptions } from '../command.js';
import { buildPackage } from '../debian-package.js';
import { chooseAccelerator } from '../qemu/workshop.js';
import { print, printTo, step } from '../steps.js';
import { faultNames } from '../storage/faults.js';
import type { Downtime } from '../storage/scenario.js';
import { drbdFaultNames } from './drbd/faults.js';
import { prepareImage } from './image.js';
import { HostLab } from './lab.js';
import { Rack } from './rack.js';
import { type Scenario, scenarios } from './scenarios.js';
import { clearCluster, firstBoot, formCluster, installPackage, repair } from './setup.js';
import { volumeNames } from './volumes.js';

const names = scenarios.map(({ name }) => name);

const usage = `usage: npm run hosts -- [--only NAME[,NAME...]] [--faults NAME,...] [--volumes NAME,...]
                        [--deb FILE] [--stay | --in DIRECTORY] [--json]

Starts three Debian 13 hosts and a storage server as QEMU guests, installs the package, and runs scenarios. Needs root
and Debian on x86-64. Without KVM it takes hours, and needs an idle machine.
  --only NAME      runs only these scenarios: ${names.join(', ')}
  --faults NAME    only these faults in 'storage': ${faultNames.join(', ')};
                   in 'drbd': ${drbdFaultNames.join(', ')}
  --volumes NAME   VMs only on these kinds of storage: ${volumeNames.join(', ')}
  --deb FILE       the package; by default it is built from this checkout
  --stay           leaves the hosts running until Ctrl-C, also after a failure; runs only what --only names
  --in DIRECTORY   uses the hosts that --stay has left: upgrades their package, and runs what --only names
  --json           prints the results as JSON, and the steps on standard error
Exits with 0 only if everything held.`;

const text = { type: 'string' } as const;
const list = { type: 'string', multiple: true } as const;
const flag = { type: 'boolean' } as const;
const options = readOptions(
  'hosts',
  usage,
  { only: list, faults: list, volumes: list, deb: text, stay: flag, in: text, json: flag },
  (values) => {
    const isOneLab = values.stay === true || values.in !== undefined;
    const only = isOneLab && values.only === undefined ? [] : chosenNames('--only', values.only ?? [], names);
    const chosen = scenarios.filter(({ name }) => only.includes(name));
    if (values.stay && values.in !== undefined) throw new Error('the hosts of --in stay anyway: omit --stay');
    if (isOneLab && groupsOf(chosen).length > 1) throw new Error(`${only[0]} needs hosts of its own: run it alone`);
    if (values.deb !== undefined && !existsSync(values.deb)) throw new Error(`--deb ${values.deb} does not exist`);
    const faults = chosenNames('--faults', values.faults ?? [], [...new Set([...faultNames, ...drbdFaultNames])]);
    return { ...values, chosen, faults, volumes: chosenNames('--volumes', values.volumes ?? [], volumeNames) };
  },
);

/** Each group gets hosts of its own. */
function groupsOf(chosen: readonly Scenario[]): Scenario[][] {
  const alone = chosen.filter(({ isFresh }) => isFresh).map((scenario) => [scenario]);
  const together = chosen.filter(({ isFresh }) => !isFresh);
  return together.length === 0 && alone.length > 0 ? alone : [...alone, together];
}

const say = (sentence: string) => print(`hosts: ${sentence}`);
const results = { passed: [] as { name: string; downtimes: Downtime[] }[], failures: [] as string[] };
let rack: Rack | undefined;

function fail(message: string): void {
  results.failures.push(message);
  process.stderr.write(`hosts: ${message}\n`);
  process.exitCode = 1;
}

/** Returns the directory of the new hosts. */
async function startRack(): Promise<string> {
  const image = await prepareImage(say);
  const { accelerator, reason } = await chooseAccelerator('auto', image);
  say(`${accelerator === 'kvm' ? 'using KVM' : 'emulating the processors'}: ${reason}`);
  rack?.close();
  rack = new Rack(image, accelerator);
  await rack.start();
  say(`to log in: ssh -F ${rack.directory}/ssh node1|node2|node3|storage`);
  return rack.directory;
}

async function runGroup(group: readonly Scenario[], deb: string): Promise<void> {
  const lab = new HostLab(resolve(options.in ?? (await startRack())));
  try {
    await step('the hosts are up', () => (options.in === undefined ? firstBoot(lab) : repair(lab)));
    if (!group.some(({ isFresh }) => isFresh)) {
      await step('apt installs the package', () => installPackage(lab, deb));
      await step('the nodes form a cluster', () => formCluster(lab));
      if (options.in !== undefined && group.length > 0) await step('earlier VMs are removed', () => clearCluster(lab));
    }
    for (const { name, run } of group) {
      say(name);
      results.passed.push({ name, downtimes: (await run(lab, step, { ...options, deb })) ?? [] });
    }
  } catch (error) {
    fail(`${messageOf(error)}\nlogs: ${await lab.saveLogs()}`);
  }
}

if (options.json) printTo(process.stderr);
endOnSignals(() => rack?.close());
try {
  const deb = resolve(options.deb ?? (await step('the package is built', () => buildPackage())));
  for (const group of groupsOf(options.chosen)) await runGroup(group, deb);
} catch (error) {
  fail(messageOf(error));
}
if (options.json) process.stdout.write(`${JSON.stringify(results, null, 2)}\n`);
if (options.stay && rack !== undefined) {
  say(`the hosts stay until Ctrl-C: use them with --in ${rack.directory}`);
  await sleep(2 ** 31 - 1);
}
rack?.close();

/** The scenario `drbd`: follows holdfast-drbd(7), and leads two clients on real DRBD through faults. */

import assert from 'node:assert/strict';
import { columns } from '../../command.js';
import { print, type Step } from '../../steps.js';
import { interruption } from '../../storage/checker.js';
import type { Downtime } from '../../storage/scenario.js';
import { follow } from '../guide.js';
import type { HostLab } from '../lab.js';
import { storageServer } from '../rack.js';
import { Reader } from '../reader.js';
import { installPackage } from '../setup.js';
import { Clients } from './clients.js';
import { type Fault, faults } from './faults.js';
import { planDrbdGuide, servers } from './guide.js';

export async function drbd(lab: HostLab, step: Step, deb: string, names: readonly string[]): Promise<Downtime[]> {
  await lab.powerOff(storageServer);
  // Hosts that have stayed up from an earlier run have followed the page.
  if (await lab.succeeds(1, 'test -d /srv/db')) await step('apt upgrades the package', () => installPackage(lab, deb));
  else await follow(planDrbdGuide(), new Reader(lab, deb), step);
  const clients = new Clients(lab);
  try {
    await step('a VM and a stack begin to write', async () => {
      await lab.onAllNodes('sync');
      await clients.start();
    });
    const downtimes: Downtime[] = [];
    const rows = [['fault', ...clients.all.map(({ name }) => name)]];
    for (const fault of faults.filter(({ name }) => names.includes(name))) {
      const times = await step(`${fault.name}: ${fault.sentence}`, () => suffer(lab, clients, fault));
      print(`${' '.repeat(17)}${times.map(({ volume, seconds }) => `${volume} ${seconds} s`).join(', ')}`);
      rows.push([fault.name, ...times.map(({ seconds }) => `${seconds.toFixed(1)} s`)]);
      downtimes.push(...times);
    }
    rows.push(['writes checked', ...clients.all.map(({ acks }) => String(acks.length))]);
    print(`\nThe longest pause between two writes:\n${columns(rows)}\n`);
    return downtimes;
  } finally {
    clients.close();
  }
}

async function suffer(lab: HostLab, clients: Clients, fault: Fault): Promise<Downtime[]> {
  const { name, course, restarts, reboots, isSplitBrain = false } = fault;
  await clients.untilSteady();
  const primary = clients.node;
  await clients.moveTo(primary);
  await clients.untilSteady();
  const scene = { lab, clients, primary, standby: servers.find((node) => node !== primary) ?? primary };
  const bootIds = () => lab.onAllNodes('cat /proc/sys/kernel/random/boot_id');
  const splitBrains = () => servers.flatMap((node) => lab.consoleOf(node).match(/Split-Brain detected/g) ?? []).length;
  const [before, earlierSplitBrains, sinceMs] = [await bootIds(), splitBrains(), performance.now()];
  await course(scene);
  await lab.heal();
  await Promise.all(servers.map((node) => lab.boot(node)));
  await clients.untilSteady();
  await clients.check();
  assert.equal(splitBrains() > earlierSplitBrains, isSplitBrain, 'whether DRBD has reported a split brain');
  const rebooted = (await bootIds()).flatMap((id, at) => (id === before[at] ? [] : at + 1));
  assert.deepEqual(rebooted, reboots.map((role) => scene[role]).sort(), 'the nodes that have rebooted');
  return clients.all.map(({ name: volume, acks }) => {
    const found = interruption(acks, sinceMs);
    assert.equal(found.restarts, restarts, `the restarts of the ${volume}`);
    return { fault: name, volume, seconds: Math.round(found.pauseMs / 100) / 10 };
  });
}

/** The installed units with a heartbeat disk, on storage that all nodes share and that hangs on command. */

import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../command.js';
import { type Guests, patienceMs, sids } from '../guests/guests.js';
import { addHeartbeatDisk, removeHeartbeatDisk, untilHeartbeatDiskWorks } from '../guests/heartbeat-disk.js';
import type { GuestLab } from '../guests/lab.js';
import type { Step } from '../steps.js';

/** Longer than any lease lasts. */
const outageMs = 75_000;
/** systemd waits for 200 ms, and Node needs some tenths of a second to start. A busy host may be slower. */
const restartMs = 5_000;

/** @param isolated runs a step, and then checks whether anything has run twice or was reset */
export async function pulseDisk(
  guests: Guests,
  isolated: (what: string, work: () => Promise<void>) => Promise<void>,
  step: Step,
): Promise<void> {
  const { lab } = guests;
  const [one = 1, two = 2] = lab.machines;
  await isolated('all nodes get a heartbeat disk', () => addHeartbeatDisk(lab));
  await isolated('no node reaches any other: all resources run on, also beside agents that are restarted', async () => {
    const before = sids.map((sid) => guests.place(sid).name);
    for (const node of lab.machines) await lab.cut(node);
    await sleep(outageMs / 2);
    await lab.run(one, 'systemctl', 'restart', 'holdfast');
    await lab.run(two, 'systemctl', 'kill', '--signal=KILL', '--kill-who=main', 'holdfast');
    await sleep(outageMs / 2);
    await lab.heal();
    await lab.untilWhole(patienceMs);
    if (!sids.every((sid, i) => guests.place(sid).name === before[i])) throw new Error('a resource was restarted');
  });
  await isolated('the disk hangs, and an agent is killed: the next one runs at once', async () => {
    await lab.freeze();
    // By now, each process that uses the disk hangs in the kernel.
    await sleep(3_000);
    const before = await startOf(lab, one);
    await lab.run(one, 'systemctl', 'kill', '--signal=KILL', '--kill-who=main', 'holdfast');
    const isNext = async () => !['', before].includes(await startOf(lab, one));
    await until('the next agent', isNext, restartMs);
    await lab.untilWhole(patienceMs);
  });
  await isolated('the package is upgraded while the disk hangs', async () => {
    const disk = await pidOf(lab, one, 'holdfast-disk');
    const before = await startOf(lab, one);
    await lab.run(one, 'dpkg', '--install', '/shared/holdfast.deb');
    if ((await startOf(lab, one)) === before) throw new Error('the agent was not restarted');
    if ((await pidOf(lab, one, 'holdfast-disk')) !== disk) throw new Error('holdfast-disk was restarted');
    await lab.thaw();
    await untilHeartbeatDiskWorks(lab);
  });
  await step('a node is isolated: it stops its resources, they start elsewhere, and nothing is reset', async () => {
    const { node } = guests.place('vm:beat');
    const rest = lab.othersOf(node);
    await lab.cut(node);
    await guests.untilRunning(sids, rest);
    await lab.heal();
    await lab.untilWhole(patienceMs);
    // Its lease may come near its end, because it stops its resources only when it has waited for the network.
    if (guests.judge(true)) throw new Error('a watchdog has reset its node');
  });
  await isolated('the nodes give up their heartbeat disk', async () => {
    await removeHeartbeatDisk(lab);
    const hasEnded = async () => (await pidOf(lab, one, 'holdfast-disk')) === '0';
    await until('holdfast-disk to end', hasEnded, patienceMs);
  });
}

async function pidOf(lab: GuestLab, node: number, unit: string): Promise<string> {
  return (await lab.run(node, 'systemctl', 'show', '--value', '--property=MainPID', unit)).trim();
}

/** Names the process of the agent that answers now; empty if none does. */
async function startOf(lab: GuestLab, node: number): Promise<string> {
  return (await lab.status(node)) === null ? '' : pidOf(lab, node, 'holdfast');
}

/** Gives the nodes of a running lab a heartbeat disk on /storage, and takes it away. */

import { until } from '../command.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

export async function addHeartbeatDisk(lab: GuestLab): Promise<void> {
  await lab.run(1, 'holdfast', 'disk', 'set', '/storage');
}

export async function removeHeartbeatDisk(lab: GuestLab): Promise<void> {
  await lab.run(1, 'holdfast', 'disk', 'unset');
  await until('the heartbeat disk to be gone', async () => (await lab.status(1))?.pulseDisk === null, patienceMs);
}

export async function untilHeartbeatDiskWorks(lab: GuestLab): Promise<void> {
  const isWorking = async () => {
    const disk = (await lab.status(1))?.pulseDisk;
    return disk?.nodes.length === lab.machines.length && disk.nodes.every(({ state }) => state === 'ok');
  };
  await until('all nodes to reach the heartbeat disk', isWorking, patienceMs);
}

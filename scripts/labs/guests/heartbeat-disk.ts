/** Gives the nodes of a running lab a heartbeat disk on /storage, and takes it away. Both restart the agents in turn. */

import { until } from '../command.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

export async function addHeartbeatDisk(lab: GuestLab): Promise<void> {
  await lab.run(1, 'holdfast', 'disk', 'prepare', '/storage');
  await configure(lab, '1i heartbeatDisk = "/storage"');
  await untilHeartbeatDiskWorks(lab);
}

export function removeHeartbeatDisk(lab: GuestLab): Promise<void> {
  return configure(lab, '/^pulseDisk/d');
}

export async function untilHeartbeatDiskWorks(lab: GuestLab): Promise<void> {
  const isWorking = async () => {
    const disk = (await lab.status(1))?.pulseDisk;
    return disk?.nodes.length === lab.machines.length && disk.nodes.every(({ state }) => state === 'ok');
  };
  await until('all nodes to reach the heartbeat disk', isWorking, patienceMs);
}

async function configure(lab: GuestLab, change: string): Promise<void> {
  for (const node of lab.machines) {
    await lab.run(node, 'sh', '-c', `sed -i '${change}' /etc/holdfast/holdfast.conf; systemctl restart holdfast`);
    await lab.untilWhole(patienceMs);
  }
}

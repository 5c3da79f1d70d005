/** Every operation on guests of each type, maintenance, and the shutdown of a node under each policy. */

import { until } from '../command.js';
import type { Step } from '../steps.js';
import { Guests, patienceMs, sids } from './guests.js';
import type { GuestLab } from './lab.js';

const vm = 'vm:beat';

export async function operations(lab: GuestLab, step: Step): Promise<void> {
  await Guests.use(lab, async (guests) => {
    for (const verb of ['relocate', 'migrate']) {
      await step(`a unit, a container and a VM move with '${verb}'`, async () => {
        const { name } = guests.place(vm);
        for (const sid of sids) {
          const [target = 0] = lab.othersOf(guests.place(sid).node);
          await guests.move(sid, verb, target);
          await guests.untilRunning([sid], [target]);
        }
        const isSame = guests.place(vm).name === name;
        if (isSame !== (verb === 'migrate')) throw new Error(`${vm} ${isSame ? 'kept running' : 'was restarted'}`);
      });
    }
    await step('a migration shows how far it is, and can be cancelled', async () => {
      const { node, name } = guests.place(vm);
      const [target = 0] = lab.othersOf(node);
      const setSpeed = (mibPerS: number) => lab.run(node, 'virsh', 'migrate-setspeed', 'beat', String(mibPerS));
      await setSpeed(1);
      await guests.move(vm, 'migrate', target);
      const isShown = async () => {
        const service = (await lab.status(target))?.services.find(({ sid }) => sid === vm);
        return service?.detail?.includes('of its memory is copied') === true;
      };
      await until('the target to show how far the move is', isShown, patienceMs);
      await guests.request(vm, 'cancel');
      await guests.untilRunning([vm], [node]);
      if (guests.place(vm).name !== name) throw new Error(`${vm} was restarted`);
      await setSpeed(10_000);
    });
    for (const verb of ['stop', 'disable']) {
      await step(`they stop with '${verb}', and start with 'enable'`, async () => {
        for (const sid of sids) await guests.request(sid, verb);
        await guests.untilOff(sids);
        for (const sid of sids) await guests.request(sid, 'enable');
        await guests.untilRunning(sids);
      });
    }
    await step('they leave a node for its maintenance, and come back after it', async () => {
      await guests.gather(2);
      const { name } = guests.place(vm);
      await lab.change(1, '/v1/nodes/node2/maintenance', { enabled: true });
      await guests.untilRunning(sids, lab.othersOf(2));
      await lab.change(1, '/v1/nodes/node2/maintenance', { enabled: false });
      await guests.untilRunning(sids, [2]);
      if (guests.place(vm).name !== name) throw new Error(`${vm} was restarted`);
    });
    guests.judge();
  });
}

/** The shutdowns, each with its effect on the guests of the node. */
const shutdowns = [
  { policy: 'conditional', how: 'reboot', end: 'wait for it' },
  { policy: 'conditional', how: 'poweroff', end: 'start elsewhere' },
  { policy: 'freeze', how: 'poweroff', end: 'wait for it' },
  { policy: 'failover', how: 'reboot', end: 'start elsewhere' },
  { policy: 'migrate', how: 'reboot', end: 'are moved before' },
] as const;

export async function shutdown(lab: GuestLab, step: Step): Promise<void> {
  const victim = 2;
  const others = lab.othersOf(victim);
  // As is usual under a cluster manager. Then only the agent's own unit keeps systemd from killing the VMs first.
  await lab.run(victim, 'systemctl', 'disable', 'libvirt-guests');
  await Guests.use(lab, async (guests) => {
    for (const { policy, how, end } of shutdowns) {
      await step(`shutdown_policy=${policy}, ${how}: the guests of the node ${end}`, async () => {
        await lab.change(1, '/v1/options', { shutdownPolicy: policy });
        await guests.gather(victim);
        const { name } = guests.place(vm);
        await lab.run(victim, 'sh', '-c', 'grep machine-qemu /proc/$(cat /run/libvirt/qemu/beat.pid)/cgroup');
        await lab.shutDown(victim, how);
        if (end !== 'wait for it') await guests.untilRunning(sids, others);
        await lab.boot(victim);
        await lab.untilWhole(patienceMs);
        await guests.untilRunning(sids, end === 'wait for it' ? [victim] : lab.machines);
        const isSame = guests.place(vm).name === name;
        if (isSame !== (end === 'are moved before')) throw new Error(`${vm} ${isSame ? 'was not' : 'was'} restarted`);
      });
      guests.judge();
    }
    await lab.change(1, '/v1/options', { shutdownPolicy: 'conditional' });
  });
}

/** Faults in the middle of operations. After each, every guest runs exactly once, or is off as was asked for. */

import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { Guests, patienceMs, type Sid, sids } from './guests.js';
import type { GuestLab } from './lab.js';

const vm = 'vm:beat';
const small: readonly Sid[] = ['unit:beat.service', 'ct:beat'];
const host = 1;
const target = 2;

const signal = (name: string, service: string) => `systemctl kill --kill-who=main --signal=${name} ${service}`;
/** libvirt has 20 s to answer a call. */
const hungMs = 25_000;

interface Fault {
  readonly sentence: string;
  /** Commands on the node. With `end`, units and containers have to start and stop between the two. */
  readonly begin: string;
  readonly end?: string;
  /** The nodes that have it during a move. */
  readonly places: readonly number[];
  /** A very busy host does not start the agent again within the 6 s of its watchdog. */
  readonly mayReset?: true;
}

/** By the name of the scenario. */
export const faults: Readonly<Record<string, Fault>> = {
  'agent-killed': {
    sentence: 'the agent is killed',
    begin: signal('KILL', 'holdfast'),
    places: [host],
    mayReset: true,
  },
  'libvirtd-killed': { sentence: 'libvirtd is killed', begin: signal('KILL', 'libvirtd'), places: [host, target] },
  'libvirtd-hung': {
    sentence: 'libvirtd hangs',
    begin: signal('STOP', 'libvirtd'),
    end: signal('CONT', 'libvirtd'),
    places: [host, target],
  },
  'dbus-restarted': { sentence: 'dbus-daemon is restarted', begin: 'systemctl restart dbus', places: [host] },
};

/** Migrates, stops and starts a VM, each time with the fault in the middle. */
export async function fault(lab: GuestLab, step: Step, { sentence, places, ...what }: Fault): Promise<void> {
  await Guests.use(lab, async (guests) => {
    for (const place of places) {
      await step(`${sentence} on node${place} while a VM moves from node${host} to node${target}`, async () => {
        await guests.gather(host);
        const { name } = guests.place(vm);
        await guests.move(vm, 'migrate', target);
        const arrives = () => lab.run(target, 'pgrep', '--full', 'guest=beat').catch(() => '');
        await until('the VM to arrive', arrives, patienceMs);
        await disturb(guests, what, place);
        await guests.untilRunning(sids);
        if (guests.place(vm).name !== name) throw new Error(`${vm} was restarted`);
        guests.judge();
      });
    }
    await step(`${sentence} while it stops`, async () => {
      await guests.gather(host);
      await guests.request(vm, 'stop');
      await disturb(guests, what, host);
      await guests.untilOff([vm]);
      guests.judge(what.mayReset);
    });
    await step(`${sentence} while it starts`, async () => {
      await guests.request(vm, 'enable');
      await disturb(guests, what, host);
      await guests.untilRunning(sids);
      guests.judge(what.mayReset);
    });
  });
}

async function disturb(guests: Guests, { begin, end }: Pick<Fault, 'begin' | 'end'>, node: number): Promise<void> {
  await guests.lab.run(node, 'sh', '-c', begin);
  if (end === undefined) return;
  const hung = sleep(hungMs);
  for (const sid of small) await guests.request(sid, 'disable');
  await guests.untilOff(small);
  for (const sid of small) await guests.request(sid, 'enable');
  await guests.untilRunning(small);
  await hung;
  await guests.lab.run(node, 'sh', '-c', end);
}

/** Nodes that cannot start a guest, for reasons that the status has to show. */
export async function obstacles(lab: GuestLab, step: Step): Promise<void> {
  await Guests.use(lab, async (guests) => {
    await step('a unit that fails everywhere says why, and starts when it is fixed', () => failingUnit(guests));
    await step('a unit that is missing on a node runs elsewhere', () => missingUnit(guests));
    await step('a VM starts elsewhere if the disk of its node is full', () => fullDisk(guests));
  });
}

async function failingUnit(guests: Guests): Promise<void> {
  const { lab } = guests;
  const [unit = vm] = small;
  const onAll = async (command: string) => {
    for (const node of lab.machines) await lab.run(node, 'sh', '-c', `${command}; systemctl daemon-reload`);
  };
  const directory = '/run/systemd/system/beat.service.d';
  await guests.request(unit, 'disable');
  await guests.untilOff([unit]);
  await onAll(`mkdir ${directory}; printf '[Service]\\nExecStartPre=false\\n' >${directory}/fails.conf`);
  await guests.request(unit, 'enable');
  const failed = async () => {
    const service = (await lab.status(host))?.services.find(({ sid }) => sid === unit);
    return service?.state === 'error' && service.detail?.includes('start failed');
  };
  await until(`${unit} to be given up with a reason`, failed, patienceMs);
  await onAll(`rm -r ${directory}`);
  await guests.request(unit, 'disable');
  await guests.untilOff([unit]);
  await guests.request(unit, 'enable');
  await guests.untilRunning([unit]);
  guests.judge();
}

async function missingUnit(guests: Guests): Promise<void> {
  const { lab } = guests;
  const [unit = vm] = small;
  const file = '/etc/systemd/system/beat.service';
  await guests.gather(host);
  await lab.run(target, 'sh', '-c', `mv ${file} ${file}.away; systemctl daemon-reload`);
  await guests.move(unit, 'relocate', target);
  await until(`${unit} to stop`, async () => (await lab.runsOn(unit)) === null, patienceMs);
  await guests.untilRunning([unit], lab.othersOf(target));
  await lab.run(target, 'sh', '-c', `mv ${file}.away ${file}; systemctl daemon-reload`);
  guests.judge();
}

async function fullDisk(guests: Guests): Promise<void> {
  const { lab } = guests;
  // libvirt keeps a directory here for each VM that runs.
  const directory = '/var/lib/libvirt/qemu';
  await guests.gather(host);
  await guests.request(vm, 'disable');
  await guests.untilOff([vm]);
  await lab.run(host, 'mount', '-t', 'tmpfs', '-o', 'nr_inodes=1', 'full', directory);
  await guests.request(vm, 'enable');
  await guests.untilRunning([vm], lab.othersOf(host));
  await lab.run(host, 'umount', directory);
  guests.judge();
}

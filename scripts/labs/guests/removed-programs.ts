/** The programs that Holdfast asks about its guests are removed with apt, while the guests run. */

import { setTimeout as sleep } from 'node:timers/promises';
import { ResourceRecord } from '../cluster/records.js';
import { until } from '../command.js';
import { expectNoDoubleRuns } from '../runner/double-runs.js';
import type { Step } from '../steps.js';
import { Guests, patienceMs, sids } from './guests.js';
import type { GuestLab } from './lab.js';

const victim = 2;
const packages = ['resource-agents', 'libvirt-dbus'];
const ocf = 'ocf:kept';
/** Its resource agent is one of those that are removed. It records when it runs, and whether it ever ran twice. */
const parameters = [
  'binfile=/usr/lib/ocf/resource.d/holdfast/exclusive',
  'cmdline_options=hold /shared kept /run/kept.pid',
];
/** An unanswered request fails after two minutes. Running resources must keep running after that, too. */
const removedMs = 150_000;

export async function removedPrograms(lab: GuestLab, step: Step): Promise<void> {
  await Guests.use(lab, (guests) => removePrograms(guests, step));
}

export async function removePrograms(guests: Guests, step: Step): Promise<void> {
  const { lab } = guests;
  const record = new ResourceRecord(lab.shared('kept.log'));
  const onVictim = (command: string) => lab.shell(victim, command);
  const isThere = async () => (await lab.runsOn(ocf)) === victim;
  await step(`apt removes ${packages.join(' and ')} under what runs, and it runs on`, async () => {
    const add = ['holdfast', 'add', ocf, '--agent', 'ocf:heartbeat:anything', '--node', `node${victim}`];
    await lab.run(1, ...add, ...parameters);
    await guests.gather(victim);
    await until(`${ocf} to run`, isThere, patienceMs);
    const names = sids.map((sid) => guests.place(sid).name);
    const before = record.instances().length;
    await onVictim(
      `dpkg -L ${packages.join(' ')} | sort -u | tar --no-recursion -cf /root/removed.tar -T - 2>/dev/null || :`,
    );
    await onVictim(`apt-get remove -y ${packages.join(' ')}; systemctl reload dbus`);
    await sleep(removedMs);
    const isTold = async () => {
      const services = (await lab.status(1))?.services.filter(({ sid }) => sid === ocf || sid === 'vm:beat') ?? [];
      return services.length === 2 && services.every(({ state, detail }) => state === 'started' && detail !== null);
    };
    await until('the status to say that it is unknown whether they run', isTold, patienceMs);
    await onVictim('tar -xf /root/removed.tar -C /; systemctl daemon-reload; systemctl reload dbus');
    await guests.untilRunning(sids, [victim]);
    await until(`${ocf} to be seen again`, isThere, patienceMs);
    if (record.instances().length !== before) throw new Error(`${ocf} was restarted`);
    if (sids.some((sid, i) => guests.place(sid).name !== names[i])) throw new Error('a guest was restarted');
    expectNoDoubleRuns([[ocf, record]]);
    guests.judge();
  });
  await lab.run(1, 'holdfast', 'remove', ocf);
}

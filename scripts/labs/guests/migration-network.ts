/** A live migration takes the migration network, and keeps to its bandwidth. */

import { readFileSync } from 'node:fs';
import { until } from '../command.js';
import { print, type Step } from '../steps.js';
import type { GuestLab } from './lab.js';

const sid = 'vm:mover';
const limitMiBPerS = 4;
const patienceMs = 120_000;

export async function migrationNetwork(lab: GuestLab, step: Step): Promise<void> {
  const holdfast = (words: string) => lab.shell(1, `holdfast ${words} 2>&1 || :`);
  const expectText = async (words: string, pattern: RegExp, isExpected = true) => {
    const said = await holdfast(words);
    if (pattern.test(said) !== isExpected) throw new Error(`'holdfast ${words}' says: ${said}`);
  };
  /** Returns the speed in MiB/s. */
  const migrate = async (from: number, to: number) => {
    const sent = async () => {
      const counters = ['fast', 'wire'].map((nic) => `/sys/class/net/${nic}/statistics/tx_bytes`);
      return counters.map((file) => Number(readFileSync(lab.inside(from, file), 'utf8')) / 2 ** 20);
    };
    const [[fast = 0, wire = 0], fromMs] = [await sent(), performance.now()];
    await lab.run(1, 'holdfast', 'migrate', sid, `node${to}`, '--wait');
    const [[fastNow = 0, wireNow = 0], tookS] = [await sent(), (performance.now() - fromMs) / 1_000];
    const [onFast, onWire] = [fastNow - fast, wireNow - wire];
    const figures = `${onFast.toFixed(1)} MiB took the migration network and ${onWire.toFixed(1)} MiB corosync's, in ${tookS.toFixed(1)} s`;
    if (onFast < 20 || onWire > 2) throw new Error(figures);
    print(`  ${figures}`);
    return onFast / tookS;
  };
  await step('node1 and node2 get a second cable, and a VM starts', async () => {
    const ends = ['fast', 'netns', String(lab.pid(1)), 'type', 'veth', 'peer', 'fast', 'netns', String(lab.pid(2))];
    await lab.inHub('ip', 'link', 'add', ...ends);
    for (const node of [1, 2]) {
      const addresses = `ip address add 10.79.0.${node}/24 dev fast; ip address add fd79::${node}/64 dev fast nodad`;
      await lab.shell(node, `${addresses}; ip link set fast up`);
    }
    await lab.addVm('mover');
    await lab.run(1, 'virsh', 'start', 'mover');
    await lab.run(1, 'holdfast', 'add', sid, '--wait');
    await until('its system to run', () => lab.serialOutput(1, 'mover').includes('LAB up'), patienceMs);
  });
  const sharing = /share corosync's only link/;
  await step("doctor notices that migrations share corosync's link", () => expectText('doctor --local', sharing));
  await step('a migration takes the network at once, and keeps to the bandwidth', async () => {
    await holdfast(`options migration-network=10.79.0.0/24 migration-bandwidth=${limitMiBPerS}`);
    const speed = await migrate(1, 2);
    // QEMU sends the last pages at full speed.
    if (speed > 1.2 * limitMiBPerS) throw new Error(`it ran at ${speed.toFixed(1)} MiB/s`);
  });
  await step('so does one over IPv6, without a limit', async () => {
    await holdfast('options migration-network=fd79::/64 migration-bandwidth=0');
    await migrate(2, 1);
    await expectText('doctor --local', sharing, false);
  });
  await step('node3 has no address there: that is said beforehand, and the VM stays', async () => {
    for (const words of ['status', `migrate ${sid} node3 --dry-run`, `migrate ${sid} node3 --wait`])
      await expectText(words, /node3 has no address in the migration network/);
    await lab.shell(1, 'virsh domstate mover | grep -q running');
  });
  await holdfast('options migration-network=');
  await lab.run(1, 'holdfast', 'remove', sid, '--wait');
  await lab.run(1, 'ip', 'link', 'delete', 'fast');
}

/** Live migration between nodes on which nobody has set up any ssh key. */

import { until } from '../command.js';
import { print, type Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

export const sshPackages = ['openssh-server', 'openssh-client'];

const sid = 'vm:trusted';
const login = 'ssh -F /run/holdfast/migration/ssh_config -l holdfast-migration';

/** Makes the nodes migrate over ssh, as they do outside the lab. Their image has the same host keys for all. */
export async function useDefaultUri(lab: GuestLab): Promise<void> {
  for (const node of lab.machines) {
    await lab.shell(
      node,
      `sed -i /^migrateUri/d /etc/holdfast/holdfast.conf
      rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh holdfast`,
    );
    await lab.untilWhole(patienceMs);
  }
}

/** Returns what opens them again. */
export async function closeQemuPorts(lab: GuestLab, node: number): Promise<() => Promise<unknown>> {
  const nft = (rules: string) => lab.inHub('nsenter', '--target', String(lab.pid(node)), '--net', 'nft', rules);
  const table = 'add table inet lab; add chain inet lab in { type filter hook input priority 0; }';
  await nft(`${table}; add rule inet lab in tcp dport 49152-49215 reject`);
  return () => nft('delete table inet lab');
}

export async function migrationTrust(lab: GuestLab, step: Step): Promise<void> {
  const sh = (node: number, script: string): Promise<string> => lab.shell(node, script);
  const reaches = async (from: number, to: number): Promise<boolean> => {
    const uri = `qemu+ssh://holdfast-migration@node${to}/system?no_tty=1&command=/usr/sbin/holdfast-ssh`;
    return (await sh(from, `virsh --connect '${uri}' hostname 2>&1 || :`)).trim() === `node${to}`;
  };
  const migrate = async (to: number): Promise<void> => {
    const fromMs = performance.now();
    await sh(1, `holdfast migrate ${sid} node${to} --wait`);
    await sh(to, 'virsh domstate trusted --reason | grep -q migrated');
    print(`  it took ${((performance.now() - fromMs) / 1_000).toFixed(1)} s`);
  };
  const untilStatus = (words: string, isThere: boolean) =>
    until(
      `the status ${isThere ? 'to say' : 'to drop'} "${words}"`,
      async () => (await sh(1, 'holdfast status')).includes(words) === isThere,
      2 * patienceMs,
    );
  await step('the nodes get the default URI, and trust each other by themselves', async () => {
    await useDefaultUri(lab);
    await until(
      'the logins',
      async () => (await reaches(1, 2)) && (await reaches(2, 1)) && (await reaches(3, 1)),
      patienceMs,
    );
    await lab.addVm('trusted');
    await sh(1, `holdfast add ${sid} --node node1 --stop-timeout 5 --wait`);
    await until('its system to run', () => lab.serialOutput(1, 'trusted').includes('LAB up'), 2 * patienceMs);
  });
  await step('the key gives no shell and no tunnel', async () => {
    await sh(
      1,
      `${login} node2 'touch /tmp/shell' </dev/null >/dev/null 2>&1 || :; ! ${login} -W localhost:22 node2 </dev/null`,
    );
    await sh(2, '[ ! -e /tmp/shell ] && [ ! -e /root/.ssh/authorized_keys ]');
  });
  await step('a VM migrates through the tunnel', async () => {
    await migrate(2);
    if (/ moves:.*(unreachable|not encrypted)/.test(await sh(2, 'holdfast doctor --local || :')))
      throw new Error('doctor objects');
  });
  await step("on a trusted network it migrates directly, and a firewall before QEMU's ports is reported", async () => {
    await sh(1, 'holdfast options migration-trusted=1');
    await migrate(1);
    const open = await closeQemuPorts(lab, 2);
    await untilStatus("from node1 to node2, because QEMU's port", true);
    await sh(1, 'holdfast options migration-trusted=0');
    await untilStatus("QEMU's port", false);
    await migrate(2);
    await open();
  });
  await step('a node with an unknown host key is not trusted', async () => {
    await sh(
      3,
      "ssh-keygen -q -t ed25519 -N '' -f /run/other; echo 'HostKey /run/other' >/etc/ssh/sshd_config.d/lab.conf; systemctl restart ssh",
    );
    if (await reaches(1, 3)) throw new Error('node1 has logged in');
    await sh(3, 'rm /etc/ssh/sshd_config.d/lab.conf; systemctl restart ssh');
  });
  await step("a removed node's key no longer works", async () => {
    await sh(1, `holdfast remove ${sid} --wait`);
    await sh(3, 'systemctl stop holdfast corosync');
    if (!(await reaches(3, 1))) throw new Error('it does not work before the removal either');
    const without = "perl -0pi -e 's/node \\{[^}]*name: node3[^}]*\\}//' /etc/corosync/corosync.conf";
    for (const node of [1, 2]) await sh(node, without);
    await sh(1, 'corosync-cfgtool -R');
    await until('its key to go', async () => !(await reaches(3, 1)), patienceMs);
  });
}

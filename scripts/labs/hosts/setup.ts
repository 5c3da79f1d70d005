/** Brings the hosts to where scenarios begin. What a lab that has stayed up already has is not done again. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { hashOf } from '../images.js';
import { sources } from './image.js';
import { eventually, type HostLab, patienceMs } from './lab.js';
import { hosts, nameOf, nodes, storageServer } from './rack.js';

/** Waits for the first boot, starts the storage server, and checks that the nodes are what the lab claims. */
export async function firstBoot(lab: HostLab): Promise<void> {
  await Promise.all(hosts.map((host) => lab.untilUp(host)));
  await lab.shell(storageServer, readFileSync(join(sources, 'guest', 'serve-storage'), 'utf8'));
  await lab.onAllNodes('systemctl is-system-running --wait || :');
  await lab.onAllNodes('grep -qx "libvirtd (enforce)" /sys/kernel/security/apparmor/profiles');
  await lab.onAllNodes('grep -qx "eth1 eth2" /sys/class/net/bond0/bonding/slaves');
}

/** Ends the fault in which an earlier scenario may have failed. */
export async function repair(lab: HostLab): Promise<void> {
  await lab.heal();
  await Promise.all(hosts.map((host) => lab.boot(host)));
  const left = (await lab.status(1))?.nodes.filter(({ maintenance }) => maintenance) ?? [];
  for (const { name } of left) await lab.change(1, `/v1/nodes/${name}/maintenance`, { enabled: false }, patienceMs);
}

/** Removes the VMs that it has left. */
export async function clearCluster(lab: HostLab): Promise<void> {
  const left = (await lab.status(1))?.services.filter(({ isRemoving }) => !isRemoving) ?? [];
  for (const { sid } of left) await lab.change(1, `/v1/resources/${sid}/remove`, {}, patienceMs);
  await eventually('the VMs to be removed', async () => (await lab.status(1))?.services.length === 0);
  await lab.onAllNodes('for vm in $(virsh list --all --name); do virsh "destroy $vm; undefine $vm"; done');
}

/** Installs or upgrades the package. */
export async function installPackage(lab: HostLab, deb: string): Promise<void> {
  const hash = hashOf(deb);
  const install = async (node: number) => {
    if (await lab.succeeds(node, `grep -qx ${hash} installed-package`)) return;
    await lab.copy(deb, node, '/var/tmp/holdfast.deb');
    await lab.shell(
      node,
      `apt-get install -y --reinstall --allow-downgrades /var/tmp/holdfast.deb
      echo ${hash} >installed-package
      sync`,
    );
  };
  await Promise.all(nodes.map(install));
}

/** Lets root log in from each node to the others, by name and by address. */
export async function trustEachOther(lab: HostLab): Promise<void> {
  const keys = await lab.onAllNodes(
    `[ -f .ssh/id_ed25519 ] || ssh-keygen -q -t ed25519 -N '' -f ~/.ssh/id_ed25519
    cat .ssh/id_ed25519.pub`,
  );
  const names = nodes.map((node) => `192.0.2.${node} ${nameOf(node)}`);
  // All hosts have the host key of the image.
  await lab.onAllNodes(
    `echo '${keys.join('')}' >.ssh/authorized_keys
    echo "node?,192.0.2.? $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >.ssh/known_hosts
    echo '${['127.0.0.1 localhost', ...names].join('\n')}' >/etc/hosts
    sync`,
  );
}

export async function formCluster(lab: HostLab): Promise<void> {
  if (!(await lab.succeeds(3, 'test -e /etc/corosync/authkey'))) {
    await trustEachOther(lab);
    const members = nodes.map((node) => `${nameOf(node)}=192.0.2.${node}`);
    await lab.shell(1, `holdfast cluster create lab ${members.join(' ')} --ssh`);
  }
  await lab.untilWhole();
}

const portal = '198.51.100.10';
export const targetOf = (lun: string) => `iqn.2001-04.com.example:${lun}`;
export const deviceOf = (lun: string) => `/dev/disk/by-path/ip-${portal}:3260-iscsi-${targetOf(lun)}-lun-1`;

/** Logs all nodes in to a LUN of guest/serve-storage, now and at each boot. */
export async function attachLun(lab: HostLab, lun: string): Promise<void> {
  const iscsiadm = `iscsiadm --mode node --targetname ${targetOf(lun)} --portal ${portal}`;
  await lab.onAllNodes(
    `[ ! -e ${deviceOf(lun)} ] || exit 0
    ${iscsiadm} --op new
    ${iscsiadm} --op update --name node.startup --value automatic
    ${iscsiadm} --login
    udevadm wait ${deviceOf(lun)}
    sync`,
  );
}

/** The README's commands on a lab's nodes. */

import { copyFileSync } from 'node:fs';
import type { GuestLab } from '../guests/lab.js';

/** Runs `holdfast cluster join` on these nodes, with the token that another command has printed. */
export async function join(lab: GuestLab, nodes: readonly number[], said: string): Promise<void> {
  const token = /holdfast-[\w-]{50,}/.exec(said)?.[0];
  if (token === undefined) throw new Error(`there is no token in: ${said}`);
  // They wait for each other.
  await Promise.all(nodes.map((node) => lab.run(node, 'sh', '-c', `echo ${token} | holdfast cluster join`)));
}

export async function install(lab: GuestLab, node: number, file: string): Promise<void> {
  copyFileSync(file, lab.shared('holdfast.deb'));
  await lab.run(node, 'apt-get', 'install', '-y', '/shared/holdfast.deb');
}

/** The nodes have no real watchdog, and libvirt accepts VMs from other nodes without a password. */
const labConf = `migrateUri = "qemu+tcp://{node}/system"
[watchdog]
emulator = "/lab/watchdog.sock"
`;

export async function installForLab(lab: GuestLab, node: number, file: string): Promise<void> {
  await install(lab, node, file);
  await lab.shell(node, `cat >>/etc/holdfast/holdfast.conf <<'EOF'\n${labConf}EOF\nsystemctl restart holdfast`);
}

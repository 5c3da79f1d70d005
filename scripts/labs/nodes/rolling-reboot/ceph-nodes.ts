/** Debian's Ceph on the nodes themselves, under its own units: each has a monitor and an OSD, and there are three copies. */

import { randomUUID } from 'node:crypto';
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../command.js';
import { cephClientPackages } from '../../guests/ceph/ceph.js';
import { patienceMs } from '../../guests/guests.js';
import { address, type GuestLab } from '../../guests/lab.js';
import { type Volume, volumeBytes } from '../../storage/cluster.js';

export const cephPackages = [...cephClientPackages, 'ceph-mon', 'ceph-mgr', 'ceph-osd', 'ceph-mds'];

/** This node lacks the administrator's key, and has one with only the rights that the hook needs. */
export const restrictedNode = 2;
/** It has the administrator's key, and stays up when another one dies. */
const adminNode = 3;
const hookRights = [
  'allow r',
  'allow command "osd set-group"',
  'allow command "osd unset-group"',
  ...['dump', 'set', 'rm'].map((verb) => `allow command "config-key ${verb}" with key prefix holdfast/`),
].join(', ');
const pollMs = 3_000;

export class NodeCeph {
  readonly #lab: GuestLab;
  readonly #secret = randomUUID();

  constructor(lab: GuestLab) {
    this.#lab = lab;
  }

  /** Node N has the OSD with the id N. */
  async deploy(): Promise<void> {
    const lab = this.#lab;
    const everywhere = (script: (node: number) => string) =>
      Promise.all(lab.machines.map((node) => lab.shell(node, script(node))));
    writeFileSync(lab.shared('ceph.conf'), configuration(lab.machines));
    await this.shell(keys);
    await everywhere(monitor);
    await everywhere(otherDaemons);
    await this.shell('ceph osd pool create vms 8; ceph osd pool application enable vms rbd');
    await this.untilClean();
    await this.shell(`
      ceph auth get-or-create-key client.libvirt mon 'profile rbd' osd 'profile rbd pool=vms' >/shared/libvirt.key
      ceph auth get-or-create client.holdfast mon '${hookRights}' mgr 'allow r' >/shared/ceph.client.holdfast.keyring`);
    await everywhere(() => libvirtSecret(this.#secret));
    await lab.shell(
      restrictedNode,
      'rm /etc/ceph/ceph.client.admin.keyring; cp /shared/ceph.client.holdfast.keyring /etc/ceph',
    );
  }

  shell(script: string): Promise<string> {
    return this.#lab.shell(adminNode, script);
  }

  /** Waits until Ceph could do without any one OSD. */
  async untilClean(): Promise<void> {
    const script = this.#lab.machines.map((node) => `timeout 30 ceph osd ok-to-stop ${node}`).join('\n');
    const isClean = () =>
      this.shell(script).then(
        () => true,
        () => sleep(pollMs, false),
      );
    await until('Ceph to have three copies', isClean, 2 * patienceMs);
  }

  /** Returns the ids of the OSDs with the flag noout, and the keys that the hook has stored. */
  async traces(): Promise<{ flagged: number[]; keys: string[] }> {
    const dump = await this.shell('ceph osd dump --format json');
    const { osds } = JSON.parse(dump) as { osds: { osd: number; state: string[] }[] };
    return {
      flagged: osds.flatMap(({ osd, state }) => (state.includes('noout') ? osd : [])),
      keys: Object.keys(JSON.parse(await this.shell('ceph config-key dump holdfast/')) as object),
    };
  }

  volumeOf(name: string): Volume {
    const copy = `${name}.raw`;
    const hosts = this.#lab.machines.map((node) => `<host name='${address(node)}'/>`).join('');
    const auth = `<auth username='libvirt'><secret type='ceph' uuid='${this.#secret}'/></auth>`;
    return {
      name,
      type: 'network',
      source: `<source protocol='rbd' name='vms/${name}'>${hosts}${auth}</source>`,
      create: async (bootSector) => {
        writeFileSync(this.#lab.shared(copy), bootSector);
        truncateSync(this.#lab.shared(copy), volumeBytes);
        await this.shell(`rbd import --no-progress /shared/${copy} vms/${name}`);
      },
      read: async (bytes) => {
        await this.shell(`rm -f /shared/${copy}; rbd export --no-progress vms/${name} /shared/${copy}`);
        return readFileSync(this.#lab.shared(copy)).subarray(0, bytes);
      },
    };
  }
}

/** All timeouts are Ceph's own. The monitors would stop on a host whose disk is nearly full. */
function configuration(nodes: readonly number[]): string {
  return `[global]
fsid = ${randomUUID()}
mon_host = ${nodes.map(address).join(',')}
mon_initial_members = ${nodes.map((node) => `node${node}`).join(',')}
public_network = ${address(0)}/24
osd_pool_default_pg_autoscale_mode = off
mon_data_avail_crit = 0
auth_allow_insecure_global_id_reclaim = false
mgr_initial_modules =
[osd]
bluestore_block_size = ${2 * 2 ** 30}
osd_memory_target = ${2 ** 30}
`;
}

const keys = `
cd /shared
ceph-authtool --create-keyring ceph.client.admin.keyring --gen-key --name client.admin \\
  --cap mon 'allow *' --cap osd 'allow *' --cap mgr 'allow *' --cap mds 'allow *'
ceph-authtool --create-keyring mon.keyring --gen-key --name mon. --cap mon 'allow *'
ceph-authtool mon.keyring --import-keyring ceph.client.admin.keyring`;

function monitor(node: number): string {
  return `
cp /shared/ceph.conf /shared/ceph.client.admin.keyring /etc/ceph
ceph-mon --id node${node} --mkfs --keyring /shared/mon.keyring
chown -R ceph: /var/lib/ceph /var/log/ceph
systemctl enable --now ceph.target ceph-mon.target ceph-mon@node${node}`;
}

/** The MDS is a standby without a file system. */
function otherDaemons(node: number): string {
  const name = `node${node}`;
  return `
cd /var/lib/ceph
mkdir -p osd/ceph-${node} mgr/ceph-${name} mds/ceph-${name}
uuid=$(cat /proc/sys/kernel/random/uuid)
ceph osd new $uuid ${node}
ceph auth get-or-create osd.${node} mon 'allow profile osd' mgr 'allow profile osd' osd 'allow *' >osd/ceph-${node}/keyring
ceph auth get-or-create mgr.${name} mon 'allow profile mgr' osd 'allow *' mds 'allow *' >mgr/ceph-${name}/keyring
ceph auth get-or-create mds.${name} mon 'allow profile mds' mgr 'allow profile mds' osd 'allow *' >mds/ceph-${name}/keyring
ceph-osd --id ${node} --mkfs --osd-uuid $uuid
chown -R ceph: /var/lib/ceph /var/log/ceph
systemctl enable --now ceph-osd.target ceph-mgr.target ceph-mds.target ceph-osd@${node} ceph-mgr@${name} ceph-mds@${name}`;
}

function libvirtSecret(uuid: string): string {
  const usage = "<usage type='ceph'><name>client.libvirt</name></usage>";
  return `
echo "<secret private='yes'><uuid>${uuid}</uuid>${usage}</secret>" | virsh secret-define /dev/stdin
tr -d '\\n' </shared/libvirt.key | virsh secret-set-value ${uuid} --file /dev/stdin`;
}

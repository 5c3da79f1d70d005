/** Debian's Ceph on the lab's bridge: one monitor and one OSD that keeps its data in memory, with cephx. */

import { randomUUID } from 'node:crypto';
import { copyFileSync, mkdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { examplesOf, manualPage } from '../../hosts/manual.js';
import { withCache } from '../../images.js';
import { print } from '../../steps.js';
import { type Volume, volumeBytes } from '../../storage/cluster.js';
import { prepareLayer, sources } from '../images.js';
import { type GuestLab, serverAddress } from '../lab.js';

/** All that a node needs. It has neither ceph-common nor a ceph.conf. */
export const cephClientPackages = ['qemu-block-extra'];

/** The capabilities that holdfast-storage(7) asks for. */
const usualCapabilities = "mon 'profile rbd' osd 'profile rbd pool=vms'";

export interface CephUser {
  readonly name: string;
  /** The UUID of its libvirt secret. */
  readonly secret: string;
  readonly key: string;
}

export class Ceph {
  readonly #lab: GuestLab;
  readonly #layers: string;

  private constructor(lab: GuestLab, layers: string) {
    this.#lab = lab;
    this.#layers = layers;
  }

  /** Starts a new Ceph cluster with the pool `vms`. */
  static async start(lab: GuestLab): Promise<Ceph> {
    const say = (text: string) => print(`guests: ${text}`);
    const [system] = lab.images.systems;
    const layer = await withCache(say, [], () => prepareLayer(say, system, ['ceph-mon', 'ceph-osd']));
    const ceph = new Ceph(lab, `${layer}:${system.root}`);
    mkdirSync(ceph.#file(''));
    writeFileSync(ceph.#file('ceph.conf'), configuration(randomUUID()));
    await lab.inHub('ip', 'address', 'replace', `${serverAddress}/24`, 'dev', 'br0');
    await ceph.shell(deployment);
    return ceph;
  }

  /** Ends the daemons, and removes their data and the nodes' secrets. */
  async stop(): Promise<void> {
    const undefine = `virsh -q secret-list | awk '$2 == "ceph" { print $1 }' | xargs -rn1 virsh secret-undefine`;
    for (const node of this.#lab.machines) await this.#lab.run(node, 'sh', '-c', undefine);
    await this.shell('kill -KILL $(cat mon.a.pid osd.0.pid)');
    rmSync(this.#file(''), { recursive: true, maxRetries: 10 });
  }

  /** Runs a script on the server as Ceph's administrator, and returns its output. */
  shell(script: string): Promise<string> {
    const server = ['bash', join(sources, 'ceph/server'), this.#lab.dir, this.#layers, script];
    return this.#lab.inHub('unshare', '--mount', ...server);
  }

  /** Creates a user, and gives its key to libvirt on all nodes. */
  async addUser(name: string, capabilities = usualCapabilities): Promise<CephUser> {
    const key = (await this.shell(`ceph auth get-or-create-key client.${name} ${capabilities}`)).trim();
    const user = { name, secret: randomUUID(), key };
    for (const node of this.#lab.machines) await this.setSecret(node, user, key);
    return user;
  }

  /** Replaces a user's libvirt secret on one node. Null leaves the secret without a value. */
  async setSecret(node: number, { name, secret }: CephUser, key: string | null): Promise<void> {
    const usage = `<usage type='ceph'><name>client.${name}</name></usage>`;
    const script = [
      key === null ? `virsh secret-undefine ${secret}` : '',
      `echo "<secret private='yes'><uuid>${secret}</uuid>${usage}</secret>" | virsh secret-define /dev/stdin`,
      key === null ? '' : `printf %s ${key} | virsh secret-set-value ${secret} --file /dev/stdin`,
    ];
    await this.#lab.shell(node, script.join('\n'));
  }

  /** Runs the recipe of holdfast-storage(7), and returns its image. Only the monitor's address is changed. */
  async followManual(): Promise<Volume> {
    const blocks = examplesOf(manualPage('holdfast-storage.7')).filter(
      ({ section, isInline }) => section === 'CEPH' && !isInline,
    );
    const [onServer, onNodes, source, ...more] = blocks.map(({ text }) => text);
    if (onServer === undefined || onNodes === undefined || source === undefined || more.length > 0) {
      throw new Error(`the Ceph recipe in holdfast-storage(7) has ${blocks.length} blocks instead of 3: adapt the lab`);
    }
    await this.shell(onServer);
    for (const node of this.#lab.machines) {
      copyFileSync(this.#file('libvirt.key'), this.#lab.inside(node, '/root/libvirt.key'));
      await this.#lab.run(node, 'env', '--chdir=/root', 'sh', '-ec', onNodes);
    }
    return { ...this.#image('web', source.replace(/\d+(\.\d+){3}/, serverAddress)), name: 'rbd' };
  }

  /** An image that is named after its user. */
  volumeOf({ name, secret }: CephUser): Volume {
    const auth = `<auth username='${name}'><secret type='ceph' uuid='${secret}'/></auth>`;
    return this.#image(
      name,
      `<source protocol='rbd' name='vms/${name}'><host name='${serverAddress}'/>${auth}</source>`,
    );
  }

  /** An RBD image with the default features, which include the exclusive lock. */
  #image(name: string, source: string): Volume {
    const copy = `${name}.raw`;
    return {
      name,
      type: 'network',
      source,
      create: async (bootSector) => {
        writeFileSync(this.#file(copy), bootSector);
        truncateSync(this.#file(copy), volumeBytes);
        await this.shell(`rbd rm --no-progress vms/${name} || :; rbd import --no-progress ${copy} vms/${name}`);
      },
      read: async (bytes) => {
        await this.shell(`rm -f ${copy}; rbd export --no-progress vms/${name} ${copy}`);
        return readFileSync(this.#file(copy)).subarray(0, bytes);
      },
    };
  }

  #file(name: string): string {
    return join(this.#lab.dir, 'ceph', name);
  }
}

/** All timeouts are Ceph's own. The monitor would stop on a host whose disk is nearly full. */
function configuration(fsid: string): string {
  return `[global]
fsid = ${fsid}
mon_host = ${serverAddress}
run_dir = /tmp
osd_pool_default_size = 1
[mon]
pid_file = /tmp/$name.pid
mon_data_avail_crit = 0
auth_allow_insecure_global_id_reclaim = false
[osd]
pid_file = /tmp/$name.pid
public_addr = ${serverAddress}
cluster_addr = ${serverAddress}
osd_objectstore = memstore
`;
}

/** The daemons must not keep the script's output open. */
const deployment = `
mkdir -p mon/ceph-a osd/ceph-0
ceph-authtool --create-keyring keyring --gen-key --name mon. --cap mon 'allow *'
ceph-authtool keyring --gen-key --name client.admin --cap mon 'allow *' --cap osd 'allow *'
ceph-mon --id a --mkfs --keyring keyring
ceph-mon --id a >daemons.log 2>&1
uuid=$(cat /proc/sys/kernel/random/uuid)
ceph --connect-timeout 60 osd new $uuid
ceph auth get-or-create osd.0 mon 'allow profile osd' osd 'allow *' >osd/ceph-0/keyring
ceph-osd --id 0 --mkfs --osd-uuid $uuid
ceph-osd --id 0 >>daemons.log 2>&1
ceph osd pool create vms 8
timeout 120 rbd pool init vms`;

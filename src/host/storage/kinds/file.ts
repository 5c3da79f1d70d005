/** Files on local, network and cluster file systems. */

import { existsSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { backendsOf } from '../../health/device-identity.js';
import type { Question } from '../../health/storage-monitor.js';
import { idOfMount } from '../../heartbeat-disk/shared-storage.js';
import { isReadOnly, type Mount } from '../../os/mounts.js';
import { BlockStacks } from '../block-stack.js';
import { backendsOfClustered, backendsOfDataset } from '../file-systems.js';
import { PathVolume } from '../path-volume.js';
import type { InspectedPath } from '../paths.js';
import type { Identity, Monitoring, StorageHost, StorageKind, Volume, WatchedDisk } from '../volume.js';

/** All clients of these file systems see the server's inode numbers. */
const withSharedInodes = ['nfs', 'nfs4', 'ceph', 'fuse.glusterfs', 'gfs2', 'ocfs2', 'lustre', 'gpfs'];
const clusterTypes = ['gfs2', 'ocfs2'];
const networkTypes = [...withSharedInodes, 'cifs', 'smb3'];
const localTypes = ['ext2', 'ext3', 'ext4', 'xfs', 'btrfs', 'zfs', 'f2fs', 'jfs', 'bcachefs', 'tmpfs', 'overlay'];
/** For a server that does not say when it drops a silent client. CephFS does so after this time. */
const assumedLockMs = 300_000;

export class FileKind implements StorageKind {
  readonly #host: StorageHost;

  constructor(host: StorageHost) {
    this.#host = host;
  }

  async volumeOf(path: InspectedPath): Promise<Volume> {
    return new FileVolume(path, this.#host);
  }

  async monitoringOf({ mount }: WatchedDisk): Promise<Monitoring | null> {
    return mount === undefined ? null : monitoringOfMount(mount);
  }
}

export function monitoringOfMount(mount: Mount): Monitoring {
  // A file system that has become read-only can still be read, but no VM can run on it.
  const question: Question = async (read) => {
    const answer = await read();
    const isFound = answer.kind === 'read' || answer.kind === 'cached';
    return isFound && isReadOnly(mount) ? { kind: 'failed', error: 'EROFS' } : answer;
  };
  return { key: `${mount.number} ${mount.point}`, place: mount.point, question };
}

export class FileVolume extends PathVolume {
  get mount(): Mount | undefined {
    return this.path.type === 'file' ? this.path.mount : undefined;
  }

  override get lockMs(): number {
    return networkTypes.includes(this.path.mount?.type ?? '') ? assumedLockMs : 0;
  }

  async identify(): Promise<Identity | null> {
    const { real, inode, birth, mount, isOnRoot, isEmpty } = this.path;
    if (this.path.type === 'missing') return null;
    if (this.path.type === 'hangs') throw new Error(`the disk ${this.label} does not answer`);
    if (this.path.type === 'unknown') throw new Error('its disks cannot be located');
    const unknown = { kind: 'unknown', storage: `a file system of type ${mount?.type}`, id: '', inode: '' } as const;
    // If the file itself is mounted, its directory says nothing about it.
    if (mount === undefined || mount.point === real) return { ...unknown, storage: 'a mount of its own' };
    const { type, point, number } = mount;
    if (networkTypes.includes(type)) {
      const id = `export:${join(idOfMount(mount), relative(point, dirname(real)), '.')}`;
      const found = identifyExport(mount, id, withSharedInodes.includes(type) ? inode : '');
      const within = join(mount.root, relative(point, dirname(real)));
      const backends = clusterTypes.includes(type) ? await backendsOfClustered(mount, within, this.host.root) : [];
      return backends.length === 0 ? found : { ...found, backends };
    }
    if (!localTypes.includes(type)) return { ...unknown, inode: `${type} ${point}` };
    if (isOnRoot) return { kind: 'root', storage: 'the root file system', id: '', inode, ...(isEmpty && { isEmpty }) };
    const storage = `the local ${type} file system ${point}`;
    // Both are preserved when another node mounts the file system. A copy has a different birth time.
    const directory = `${inode} ${birth}`;
    if (existsSync(join(this.host.root, 'run/systemd/container'))) {
      return { kind: 'bound', storage, id: `bound:${number} ${directory}`, inode };
    }
    const id = Number(birth) > 0 ? `directory:${directory}` : '';
    if (type === 'zfs')
      return { kind: 'local', storage, id, inode, backends: await backendsOfDataset(mount, this.host) };
    // Btrfs makes up its device number.
    const device = type === 'btrfs' ? await new BlockStacks(this.host.root).attributeOf(mount.source, 'dev') : number;
    return { kind: 'local', storage, id, inode, ...(await backendsOf([device ?? number], this.host.root)) };
  }
}

/** NFS and SMB show the address of their server, which nodes may know by different names. */
function identifyExport({ type, source, options }: Mount, id: string, inode: string): Identity {
  const address = options.find((option) => option.startsWith('addr='))?.slice('addr='.length);
  if (address === undefined) return { kind: 'network', storage: source, id, inode };
  if (/^(127\.|::1$)/.test(address)) return { kind: 'unknown', storage: `its own ${type} server`, id, inode };
  const directory = id.replace(/^export:(\/[^/]*|.*?:(?=\/))/, '');
  return { kind: 'network', storage: source, id, inode, backends: [`server:${address}:${directory}`] };
}

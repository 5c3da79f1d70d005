/** The disk that all hosts start from: Debian 13 as a virtualization host and storage server, without Holdfast. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../command.js';
import { run } from '../host.js';
import {
  buildInitrd,
  cached,
  cachedKernel,
  debianWith,
  hashOf,
  installDebian,
  type Kernel,
  type Say,
  withCache,
} from '../images.js';

/** The directory with the scripts of this lab. */
export const sources = join(root, 'scripts', 'labs', 'hosts');

/** Paths of the parts. */
export interface Image {
  readonly vmlinux: string;
  readonly loader: string;
  readonly disk: string;
  /** The private ssh key with which the lab logs in. */
  readonly key: string;
}

const debian = 13;
const neededPackages = [
  ...['qemu-system-x86', 'mmdebstrap', 'kmod', 'e2fsprogs', 'xz-utils', 'zstd', 'busybox-static'],
  ...['iproute2', 'nftables', 'openssh-client', 'openipmi', 'socat'],
];
const recipe = [
  ...debianWith('minbase', [
    ...['systemd-sysv', 'libpam-systemd', 'udev', 'kmod', 'dbus', 'polkitd', 'apparmor', 'openssh-server'],
    ...['ifupdown', 'ifenslave', 'bridge-utils', 'iproute2', 'iputils-ping', 'nftables', 'netbase'],
    ...['procps', 'psmisc', 'e2fsprogs', 'dmidecode', 'strace', 'socat'],
    ...['libvirt-daemon-system', 'libvirt-clients', 'libvirt-dbus'],
    ...['qemu-system-x86', 'qemu-utils', 'qemu-block-extra', 'ovmf', 'swtpm', 'swtpm-tools'],
    ...['nfs-common', 'open-iscsi', 'multipath-tools', 'lvm2', 'thin-provisioning-tools', 'drbd-utils'],
    ...['nfs-kernel-server', 'tgt'],
    ...['corosync', 'libvotequorum8', 'nodejs', 'resource-agents', 'fence-agents-ipmilan', 'ipmitool'],
  ]),
  '--dpkgopt=force-unsafe-io',
];
const setupScript = join(sources, 'guest', 'prepare-root');
const loaderScript = join(sources, 'guest', 'load-root');
const loaderModules = ['virtio_pci', 'virtio_blk', 'virtio_net', 'crc32c_generic', 'ext4'];

/** Returns the image, built now or taken from the cache. Rejects with an UnfitMachine if it cannot be built here. */
export function prepareImage(say: Say): Promise<Image> {
  return withCache(say, neededPackages, async () => {
    const base = await cached(say, 'host-root', [recipe], (to) => installDebian(join(to, 'root'), recipe, debian));
    const kernel = await cachedKernel(say, debian);
    const disk = await cached(say, 'host-disk', [base, kernel.name, hashOf(setupScript)], (to) =>
      buildDisk(to, join(base, 'root'), kernel),
    );
    const loader = await cached(say, 'host-loader', [kernel.name, loaderModules, hashOf(loaderScript)], (to) =>
      buildInitrd(join(to, 'initrd'), kernel, loaderModules, loaderScript),
    );
    return {
      vmlinux: kernel.vmlinux,
      loader: join(loader, 'initrd'),
      disk: join(disk, 'disk'),
      key: join(disk, 'key'),
    };
  });
}

async function buildDisk(directory: string, base: string, kernel: Kernel): Promise<void> {
  const tree = join(directory, 'root');
  const key = join(directory, 'key');
  await run('cp', ['--archive', base, tree]);
  await run('cp', ['--archive', join(kernel.directory, 'lib', 'modules'), join(tree, 'usr', 'lib')]);
  await run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', 'lab', '-f', key]);
  await run('cp', [`${key}.pub`, join(tree, 'etc/ssh/lab_keys')]);
  await run('cp', [setupScript, tree]);
  await run('chroot', [tree, '/prepare-root']);
  await run('mke2fs', ['-q', '-t', 'ext4', '-E', 'lazy_itable_init=0', '-d', tree, join(directory, 'disk'), '12G']);
  rmSync(tree, { recursive: true });
}

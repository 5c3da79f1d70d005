/** The root of the workstation, and a stand-in for Debian's cloud image, which the lab cannot download. */

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../command.js';
import { prepareImages } from '../guests/images.js';
import { run } from '../host.js';
import { emulationWords } from '../hosts/rack.js';
import { cached, debianWith, hashOf, installDebian, type Say, withCache } from '../images.js';

export const sources = join(root, 'scripts', 'labs', 'vm-nodes');

export interface Images {
  /** The layers of the workstation's root, the top one first. */
  readonly layers: readonly string[];
  readonly cloudImage: string;
}

const workstationPackages = ['virtinst', 'xorriso', 'openssh-server', 'openssh-client', 'iputils-ping'];
/** What the cloud image has, and what Holdfast's package would fetch from a mirror. */
const recipe = [
  ...debianWith('minbase', [
    ...['systemd-sysv', 'libpam-systemd', 'udev', 'kmod', 'dbus', 'iproute2', 'procps', 'openssh-server', 'cloud-init'],
    ...['linux-image-amd64', 'tiny-initramfs', 'syslinux', 'syslinux-common', 'mtools', 'dosfstools', 'fdisk'],
    ...['corosync', 'libvotequorum8', 'nodejs', 'resource-agents', 'iputils-arping'],
  ]),
  '--dpkgopt=force-unsafe-io',
];
const buildScript = join(sources, 'build-image');

export async function prepareVmImages(say: Say): Promise<Images> {
  const [system] = (await prepareImages(say, { debian: 13, packages: workstationPackages })).systems;
  return withCache(say, ['qemu-utils', 'e2fsprogs'], async () => {
    const base = await cached(say, 'cloud-root', [recipe], (to) => installDebian(join(to, 'root'), recipe, 13));
    // libvirt emulates a processor with every feature, and some of them are slow.
    const words = [...emulationWords(), 'no5lvl clearcpuid=avx,avx2,smap,smep'].join(' ');
    const image = await cached(say, 'cloud-image', [base, words, hashOf(buildScript)], async (to) => {
      await run('cp', ['--archive', join(base, 'root'), to]);
      writeFileSync(join(to, 'kernel-words'), words);
      await run('unshare', ['--mount', buildScript], { cwd: to, name: 'build-image' });
      rmSync(join(to, 'root'), { recursive: true });
    });
    return { layers: [system.packages ?? [], system.root].flat(), cloudImage: join(image, 'image.qcow2') };
  });
}

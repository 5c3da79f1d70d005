/**
 * The disks of the lab: the root that all nodes share, with Debian as a virtualization host, and a small VM and a small
 * container to run on them.
 */

import { copyFileSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '../command.js';
import { run } from '../host.js';
import {
  buildInitrd,
  cached,
  cachedKernel,
  type Debian,
  debianWith,
  hashOf,
  installDebian,
  type Kernel,
  programPath,
  type Say,
  usualDebian,
  withCache,
} from '../images.js';

/** The directory with the scripts and units of this lab. */
export const sources = join(root, 'scripts', 'labs', 'guests');

/** The read-only layers under the disk of a node. */
export interface System {
  readonly debian: Debian;
  readonly root: string;
  /** A layer over the root with the packages that only some scenarios need; null if there are none. */
  readonly packages: string | null;
  /** A layer over the root that has a language and sets it for all services; null where they speak English. */
  readonly language: string | null;
}

export interface Images {
  /** The nodes take turns: node1 has the first. */
  readonly systems: readonly [System, ...System[]];
  /** Has `vmlinux`, `initrd` and `container`. */
  readonly guests: string;
}

export interface Choice {
  /** `mixed`: the nodes alternate between Debian 12 and 13. */
  readonly debian?: Debian | 'mixed';
  /** The name of a locale, such as de_DE.UTF-8. */
  readonly lang?: string | undefined;
  /** More packages for the nodes. */
  readonly packages?: readonly string[];
}

/** Returns the disks, built now or taken from the cache. Rejects with an UnfitMachine if they cannot be built here. */
export function prepareImages(say: Say, { debian = usualDebian, ...choice }: Choice = {}): Promise<Images> {
  return withCache(say, neededPackages, async () => {
    const first = await prepareSystem(say, debian === 'mixed' ? 12 : debian, choice);
    const others = debian === 'mixed' ? [await prepareSystem(say, 13, choice)] : [];
    const kernel = await cachedKernel(say, first.debian);
    const guestParts = [kernel.name, modules, ...[vmInit, containerInit, programPath('busybox')].map(hashOf)];
    const guests = await cached(say, 'small-guests', guestParts, (to) => buildGuests(to, kernel));
    return { systems: [first, ...others], guests };
  });
}

export function systemOf({ systems }: Images, node: number): System {
  return systems[(node - 1) % systems.length] ?? systems[0];
}

async function prepareSystem(say: Say, debian: Debian, { lang, packages: names = [] }: Choice): Promise<System> {
  const rootDisk = await cached(say, `node-root${debian}`, [recipe, setup], (to) => buildRoot(to, debian));
  const nodeRoot = join(rootDisk, 'root');
  const packages = names.length === 0 ? null : await prepareLayer(say, { debian, root: nodeRoot }, names);
  if (lang === undefined) return { debian, root: nodeRoot, packages, language: null };
  const language = await cached(say, 'language', [rootDisk, lang], (to) => buildLanguage(to, nodeRoot, lang));
  return { debian, root: nodeRoot, packages, language };
}

const neededPackages = ['systemd-container', 'nftables', 'mmdebstrap', 'kmod', 'xz-utils', 'zstd', 'busybox-static'];

// --- the root of the nodes

const recipe = debianWith(
  'minbase',
  [
    ...['systemd', 'systemd-sysv', 'dbus', 'libpam-systemd', 'udev', 'iproute2', 'procps', 'iputils-arping'],
    ...['corosync', 'resource-agents', 'python3-minimal', 'nodejs', 'locales', 'libvirt-l10n'],
    ...['systemd-container', 'libvirt-daemon-system', 'libvirt-clients', 'libvirt-dbus'],
    ...['qemu-system-x86', 'qemu-utils', 'fence-agents', 'ipmitool'],
    ...['postgresql', 'psmisc', 'kmod', 'e2fsprogs'],
  ],
  ['/usr/share/i18n/*', '/usr/share/locale/*/LC_MESSAGES/libvirt.mo'],
);
/**
 * Runs in the root. Timers and consoles would only take time from the nodes. VMs migrate over TCP without
 * authentication, which only the nodes can reach. PostgreSQL runs only as a resource.
 */
const setup = `
systemctl --quiet mask console-getty.service getty@tty1.service logrotate.timer
systemctl --quiet mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_all.timer fstrim.timer
systemctl --quiet mask postgresql.service postgresql@.service
systemctl --quiet enable libvirtd-tcp.socket
echo 'auth_tcp = "none"' >>/etc/libvirt/libvirtd.conf`;

async function buildRoot(directory: string, debian: Debian): Promise<void> {
  const place = join(directory, 'root');
  await installDebian(place, recipe, debian);
  await run('chroot', [place, 'sh', '-ec', setup]);
}

/** Installs packages into an overlay of the root `$1`. No service starts, and apt's lists and archives are not kept. */
const installation = `
mkdir layer work merged
mount -t overlay -o "lowerdir=$1,upperdir=layer,workdir=work" layer merged
shift
mount -t proc proc merged/proc
for place in run var/lib/apt/lists var/cache/apt; do mount -t tmpfs tmpfs merged/$place; done
cp --remove-destination /etc/hosts /etc/resolv.conf merged/etc
printf '#!/bin/sh\\nexit 101\\n' | install /dev/stdin merged/usr/sbin/policy-rc.d
chroot merged apt-get -q update --error-on=any
chroot merged apt-get -q install -y --no-install-recommends "$@"
umount --recursive merged
rm layer/etc/hosts layer/etc/resolv.conf layer/usr/sbin/policy-rc.d`;

/** Returns a layer over the root of a system in which these packages are installed. Call it within `withCache`. */
export async function prepareLayer(
  say: Say,
  system: Pick<System, 'debian' | 'root'>,
  packages: readonly string[],
): Promise<string> {
  const names = [...new Set(packages)].sort();
  const install = async (cwd: string) => {
    const script = ['--mount', 'sh', '-ec', installation, 'sh', system.root, ...names];
    await run('unshare', script, { cwd, name: `the installation of ${names.join(', ')}` });
  };
  return join(await cached(say, `${names.join('+')}.${system.debian}`, [system.root, installation], install), 'layer');
}

/** Returns a directory with the files of packages that the nodes have, and of what their present versions need. */
export async function downloadPackages(
  { systems: [{ debian, root: base }] }: Images,
  names: readonly string[],
): Promise<string> {
  const download = installation
    .replace('--no-install-recommends', '$& --reinstall --download-only')
    .replace('umount --recursive', 'mkdir debs; cp merged/var/cache/apt/archives/*.deb debs\n$&');
  const fill = async (cwd: string) => {
    await run('unshare', ['--mount', 'sh', '-ec', download, 'sh', base, ...names], {
      cwd,
      name: `the download of ${names.join(', ')}`,
    });
  };
  const quiet: Say = () => undefined;
  return join(await withCache(quiet, [], () => cached(quiet, `debs.${debian}`, [base, download, names], fill)), 'debs');
}

/** Fills `directory` with the layer for the locale `lang`. */
async function buildLanguage(directory: string, nodeRoot: string, lang: string): Promise<void> {
  const [, source = lang, charset = 'UTF-8'] = /^(.+)\.(.+)$/.exec(lang) ?? [];
  const locales = join(directory, 'usr/lib/locale');
  mkdirSync(locales, { recursive: true });
  const compile = 'mount --bind "$1" "$2/mnt"; chroot "$2" localedef --no-archive -i "$3" -f "$4" "/mnt/$5"';
  await run('unshare', ['--mount', 'sh', '-ec', compile, 'sh', locales, nodeRoot, source, charset, lang], {
    name: `localedef for '${lang}'`,
  });
  // Debian 12 has its own name for the file that systemd reads.
  for (const name of ['etc/locale.conf', 'etc/default/locale']) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), `LANG=${lang}\n`);
  }
}

// --- what runs on them

const vmInit = join(sources, 'vm-init');
const containerInit = join(sources, 'container-init');
/** The modules of the VM: its ACPI button, its NIC, its disk, and the channel of its guest agent. */
const modules = ['button', 'evdev', 'virtio_pci', 'virtio_net', 'virtio_blk', 'virtio_console'];

async function buildGuests(directory: string, kernel: Kernel): Promise<void> {
  copyFileSync(kernel.vmlinux, join(directory, 'vmlinux'));
  await buildInitrd(join(directory, 'initrd'), kernel, modules, vmInit);
  const container = join(directory, 'container');
  for (const name of ['bin', 'sbin', 'etc', 'usr/lib', 'proc', 'sys', 'dev', 'run', 'tmp', 'var']) {
    mkdirSync(join(container, name), { recursive: true });
  }
  copyFileSync(programPath('busybox'), join(container, 'bin/busybox'));
  symlinkSync('busybox', join(container, 'bin/sh'));
  copyFileSync(containerInit, join(container, 'sbin/init'));
  // systemd-nspawn takes a directory for a system only if it finds this file.
  writeFileSync(join(container, 'usr/lib/os-release'), 'ID=small\n');
}

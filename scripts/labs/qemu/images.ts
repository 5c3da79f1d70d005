/**
 * The parts of a guest: Debian's kernel, a root file system with Debian and this host's Node, the loader that mounts
 * it, and the programs that test Holdfast. All of it is built once and kept in a cache outside of the checkout.
 */

import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { run, unfitIfFailed } from '../host.js';
import {
  buildInitrd,
  cacheDirectory,
  cached,
  cachedKernel,
  copyModules,
  type Debian,
  debianWith,
  hashOf,
  installDebian,
  type Kernel,
  programPath,
  type Say,
  withCache,
} from '../images.js';
import { guestSources } from './files.js';

const loaderScript = join(guestSources, 'load-root');
/** The static busybox runs in the loader, where there is no libc yet. */
const neededPackages = [
  ...['qemu-system-x86', 'mmdebstrap', 'squashfs-tools', 'kmod', 'e2fsprogs', 'xz-utils', 'zstd', 'g++'],
  'busybox-static',
];

/** Paths of the parts. `programs` is a directory. */
export interface Images {
  readonly vmlinux: string;
  readonly root: string;
  readonly loader: string;
  readonly programs: string;
}

/**
 * Returns the parts, built now or taken from the cache. Rejects with an UnfitMachine if this host can run no guests.
 */
export function prepareImages(say: Say, debian?: Debian): Promise<Images> {
  return withCache(say, neededPackages, async () => {
    await unfitIfFailed(run('qemu-system-x86_64', ['--version']));
    return buildImages(say, debian);
  });
}

/** Builds first what needs no network. Each part is built again when anything changes that it is made from. */
async function buildImages(say: Say, debian?: Debian): Promise<Images> {
  const thisFile = hashOf(fileURLToPath(import.meta.url));
  const get = (kind: string, ingredients: readonly string[], build: (directory: string) => Promise<void>) =>
    cached(say, kind, [thisFile, ...ingredients], build);
  const compiler = await run('g++', ['--version']);
  const programs = await get('programs', [compiler, ...programSources().map(hashOf)], compilePrograms);
  const kernel = await cachedKernel(say, debian);
  const root = await get('root', [kernel.name, hashOf(process.execPath)], (to) => buildRoot(to, kernel, debian));
  const loaderParts = [kernel.name, hashOf(loaderScript), hashOf(programPath('busybox'))];
  const loader = await get('loader', loaderParts, (to) =>
    buildInitrd(join(to, 'loader.cpio.gz'), kernel, loaderModules, loaderScript),
  );
  say(`guests have ${kernel.name}; to get what Debian has now, remove ${cacheDirectory}`);
  return {
    vmlinux: kernel.vmlinux,
    root: join(root, 'root.squashfs'),
    loader: join(loader, 'loader.cpio.gz'),
    programs,
  };
}

// --- the root file system

/** The packages that the agent and corosync need, and a shell. The guest has no systemd, so it boots in a second. */
const rootPackages = [
  ...['base-files', 'busybox-static', 'dash', 'coreutils', 'kmod', 'iproute2'],
  ...['corosync', 'libcpg4', 'libcmap4', 'libquorum5', 'libvotequorum8', 'libstdc++6'],
];
export const rootModules = [
  ...['softdog', 'i6300esb', 'i2c-i801', 'lpc_ich', 'iTCO_wdt', 'ib700wdt', 'ipmi_si', 'ipmi_watchdog'],
  ...['virtio_net', 'ext4', 'ramoops'],
];

/** Fills `directory` with root.squashfs. */
async function buildRoot(directory: string, kernel: Kernel, debian?: Debian): Promise<void> {
  const root = join(directory, 'root');
  // The scripts of the packages do not run. The guest's init sets up what it needs.
  await installDebian(root, debianWith('extract', rootPackages), debian);
  await run('install', ['-D', '-m755', process.execPath, join(root, 'usr/local/bin/node')]);
  await copyModules(kernel, root, rootModules);
  const options = ['-comp', 'zstd', '-Xcompression-level', '3', '-noappend', '-quiet', '-no-progress'];
  await run('mksquashfs', [root, join(directory, 'root.squashfs'), ...options]);
  rmSync(root, { recursive: true, force: true });
}

/** The modules of the loader, for finding the root and for talking to the lab. */
const loaderModules = ['virtio_pci', 'virtio_blk', 'virtio_console', 'overlay', 'squashfs'];

// --- the guest's own programs

function programSources(): string[] {
  const names = readdirSync(guestSources).filter((name) => name.endsWith('.cc'));
  return names.sort().map((name) => join(guestSources, name));
}

/** Fills `directory` with the programs. They are static, because the guest may have older libraries. */
async function compilePrograms(directory: string): Promise<void> {
  for (const source of programSources()) {
    const output = join(directory, source.slice(guestSources.length + 1, -'.cc'.length));
    await run('g++', ['-std=c++17', '-O2', '-Wall', '-Wextra', '-static', '-o', output, source]);
  }
}

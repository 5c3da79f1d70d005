/**
 * Builds the parts of the disk images of lab nodes: Debian's packages, its kernel, and the archives that a kernel
 * unpacks. Each part is built once and kept in a cache outside the checkout.
 */

import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { gzipSync } from 'node:zlib';
import { alone, run, UnfitMachine, unfitIfFailed } from './host.js';

export const cacheDirectory = process.env.HOLDFAST_LABS_CACHE ?? '/var/cache/holdfast-labs';

export type Say = (text: string) => void;

// --- the cache

/**
 * Does `work` while no other process uses the cache, after these packages have been installed on this host. Rejects
 * with an UnfitMachine if this host cannot build images.
 */
export async function withCache<T>(say: Say, packages: readonly string[], work: () => Promise<T>): Promise<T> {
  if (process.arch !== 'x64') throw new UnfitMachine(`the guests are x86-64, and this host is ${process.arch}`);
  mkdirSync(cacheDirectory, { recursive: true });
  return alone(cacheDirectory, say, async () => {
    await installMissing(say, packages);
    return work();
  });
}

/** The last builds of each kind that are kept. */
const kept = 3;
const unfinished = '.new';
/** The programs of a lab that was killed may still write for some seconds. */
const removal = { recursive: true, force: true, maxRetries: 15, retryDelay: 200 };

/**
 * Returns the directory of `kind` for these ingredients. `build` fills it if it is not there, so it is built again when
 * an ingredient changes.
 */
export async function cached(
  say: Say,
  kind: string,
  ingredients: readonly unknown[],
  build: (directory: string) => Promise<void>,
): Promise<string> {
  const hash = createHash('sha256').update(JSON.stringify(ingredients)).digest('hex').slice(0, 16);
  const place = join(cacheDirectory, `${kind}-${hash}`);
  if (!existsSync(place)) {
    say(`building ${kind}`);
    await fill(place, build);
  }
  const now = new Date();
  utimesSync(place, now, now);
  removeOld(kind);
  return place;
}

/** Fills the directory under another name until it is complete, so that an interrupted build is never used. */
async function fill(place: string, build: (directory: string) => Promise<void>): Promise<void> {
  const directory = `${place}${unfinished}`;
  rmSync(directory, removal);
  mkdirSync(directory);
  try {
    await build(directory);
    await run('sync', ['--file-system', directory]);
    renameSync(directory, place);
  } finally {
    rmSync(directory, removal);
  }
}

function removeOld(kind: string): void {
  const names = readdirSync(cacheDirectory).filter((name) => name.startsWith(`${kind}-`));
  const interrupted = names.filter((name) => name.includes(unfinished));
  const usedMs = (name: string) => statSync(join(cacheDirectory, name)).mtimeMs;
  const complete = names.filter((name) => !interrupted.includes(name)).sort((a, b) => usedMs(b) - usedMs(a));
  for (const name of [...complete.slice(kept), ...interrupted]) rmSync(join(cacheDirectory, name), removal);
}

/** Returns the path of a program, which may have been installed a moment ago. */
export function programPath(name: string): string {
  const directories = (process.env.PATH ?? '').split(':');
  return directories.map((directory) => join(directory, name)).find((path) => existsSync(path)) ?? `/bin/${name}`;
}

export function hashOf(path: string): string {
  return createHash('sha256').update(readFileSync(path)).digest('hex');
}

// --- Debian's packages

/** Another process may be installing something. */
const lockWaitS = 300;

async function installMissing(say: Say, packages: readonly string[]): Promise<void> {
  const status = (await run('dpkg-query', ['-W', '-f', `\${db:Status-Abbrev} \${Package}\n`])).split('\n');
  const missing = packages.filter((name) => !status.includes(`ii  ${name}`));
  if (missing.length > 0) {
    say(`installing with apt: ${missing.join(' ')}`);
    await withFreshLists(() => aptGet(['install', '-y', '--no-install-recommends', ...missing]));
  }
}

function aptGet(args: readonly string[], cwd?: string): Promise<string> {
  const all = [...args, '-q', '-o', `DPkg::Lock::Timeout=${lockWaitS}`];
  return unfitIfFailed(run('apt-get', all, cwd === undefined ? {} : { cwd }));
}

/** Tries `ask` a second time after an update, because apt's lists may be missing or outdated. */
async function withFreshLists<T>(ask: () => Promise<T>): Promise<T> {
  try {
    return await ask();
  } catch (error) {
    if (!(error instanceof UnfitMachine)) throw error;
    // An update that fails in part may have renewed the list that matters.
    await aptGet(['update']).catch(() => undefined);
    return ask();
  }
}

/**
 * Returns a directory with the files of these packages, and of those that they need and this host lacks. Nothing is
 * installed, so none of their services starts.
 */
export async function cachedPackages(say: Say, kind: string, packages: readonly string[]): Promise<string> {
  const plan = await withFreshLists(() =>
    aptGet(['install', '-s', '--reinstall', '--no-install-recommends', ...packages]),
  );
  const versions = [...plan.matchAll(/^Inst (\S+) (?:\[\S+\] )?\((\S+)/gm)].map(
    ([, name, version]) => `${name}=${version}`,
  );
  const unpack = async (directory: string) => {
    await withFreshLists(() => aptGet(['download', ...versions], directory));
    for (const name of readdirSync(directory)) {
      await run('dpkg-deb', ['--extract', name, '.'], { cwd: directory });
      rmSync(join(directory, name));
    }
  };
  mkdirSync(cacheDirectory, { recursive: true });
  return alone(cacheDirectory, say, () => cached(say, kind, versions, unpack));
}

/** The versions of Debian that nodes can have, with their names in the archive. */
const suites = { 12: 'bookworm', 13: 'trixie' } as const;
export type Debian = keyof typeof suites;
export const usualDebian: Debian = 12;

/** Reads the option `--debian`. */
export function debianVersion(text: string = String(usualDebian)): Debian {
  const versions = Object.keys(suites).map(Number) as Debian[];
  const chosen = versions.find((version) => text === String(version));
  if (chosen === undefined) throw new Error(`--debian is '${text}': use ${versions.join(' or ')}`);
  return chosen;
}

const leftOut = ['/usr/share/doc/*', '/usr/share/man/*', '/usr/share/locale/*', '/usr/share/i18n/*'];
/** mmdebstrap starts Perl and Python for many packages, and those that a user has installed are slower. */
const systemPath = 'PATH=/usr/sbin:/usr/bin:/sbin:/bin';

/**
 * Returns what makes `installDebian` install these packages and those that they need. With the variant `extract` their
 * scripts do not run. `exceptions` are patterns of files that the nodes need of those that are left out.
 */
export function debianWith(
  variant: 'extract' | 'minbase',
  packages: readonly string[],
  exceptions: readonly string[] = [],
): string[] {
  const filters = [
    ...leftOut.map((pattern) => `--dpkgopt=path-exclude=${pattern}`),
    ...exceptions.map((pattern) => `--dpkgopt=path-include=${pattern}`),
  ];
  return ['--mode=root', `--variant=${variant}`, `--include=${packages.join(',')}`, ...filters];
}

/** Fills a new directory. */
export async function installDebian(
  directory: string,
  options: readonly string[],
  debian: Debian = usualDebian,
): Promise<void> {
  const suite = suites[debian];
  const mirror = `deb http://deb.debian.org/debian ${suite} main`;
  // In a mount namespace nothing stays mounted below the directory if mmdebstrap is killed, whoever removes it then.
  const mmdebstrap = [programPath('mmdebstrap'), '--quiet', ...options, suite, directory, mirror];
  await unfitIfFailed(run('unshare', ['--mount', 'env', systemPath, ...mmdebstrap]));
}

// --- the kernel

/** Debian's kernel for clouds has no watchdog driver except softdog. */
const kernelPackage = 'linux-image-amd64';
const unpackMs = 300_000;
/** RFC 8878, 3.1.1. */
const zstdMagic = 0xfd2fb528;

export interface Kernel {
  readonly name: string;
  readonly vmlinux: string;
  /** Has the modules below lib/modules. */
  readonly directory: string;
}

/** Returns the kernel of a Debian, fetched now or taken from the cache. */
export async function cachedKernel(say: Say, debian: Debian = usualDebian): Promise<Kernel> {
  const ingredients = [hashOf(fileURLToPath(import.meta.url))];
  const directory = await cached(say, `kernel${debian}`, ingredients, (to) => fetchKernel(to, debian));
  return { name: `Linux ${kernelVersion(directory)}`, vmlinux: join(directory, 'vmlinux'), directory };
}

/** Fills `directory` with vmlinux and the modules below lib/modules. */
async function fetchKernel(directory: string, debian: Debian): Promise<void> {
  const from = join(directory, 'root');
  await installDebian(from, debianWith('extract', [kernelPackage]), debian);
  // In Debian 13 it is usr/lib.
  const modules = ['usr/lib/modules', 'lib/modules'].find((place) => existsSync(join(from, place))) ?? '';
  mkdirSync(join(directory, 'lib'));
  renameSync(join(from, modules), join(directory, 'lib', 'modules'));
  const version = kernelVersion(directory);
  await run('depmod', ['-b', directory, version]);
  const image = readFileSync(join(from, 'boot', `vmlinuz-${version}`));
  writeFileSync(join(directory, 'vmlinux'), unpackImage(image));
  rmSync(from, removal);
}

/**
 * Returns the ELF file in a bzImage. It is unpacked here once, because a guest with an emulated processor would need
 * seconds for it at every boot. Documentation/x86/boot.rst: setup_sects is at 0x1f1, payload_offset and payload_length
 * are at 0x248.
 */
function unpackImage(image: Buffer): Buffer {
  const setupSectors = image.readUInt8(0x1f1) || 4;
  const start = (setupSectors + 1) * 512 + image.readUInt32LE(0x248);
  const payload = image.subarray(start, start + image.readUInt32LE(0x24c));
  // The unpacked size follows the stream. xz has to be told to stop there, and zstd complains about it in the end.
  const [program, ...args] = payload.readUInt32LE(0) === zstdMagic ? ['zstd'] : ['xz', '--single-stream'];
  const options = { input: payload, maxBuffer: 512 * 1024 * 1024, timeout: unpackMs };
  const kernel = spawnSync(program ?? '', [...args, '--decompress', '--stdout'], options).stdout;
  if (kernel?.subarray(0, 4).toString('latin1') === '\x7fELF') return kernel;
  throw new Error('the kernel image is not an ELF file packed with xz or zstd, as it is in Debian 12 and 13');
}

function kernelVersion(directory: string): string {
  const [version] = readdirSync(join(directory, 'lib', 'modules'));
  if (version === undefined) throw new Error(`there are no modules in ${directory}`);
  return version;
}

/** Copies kernel modules into a root, with the modules that they need and the lists that modprobe reads. */
export async function copyModules(kernel: Kernel, root: string, names: readonly string[]): Promise<void> {
  const version = kernelVersion(kernel.directory);
  const files = new Set(
    ['builtin', 'order', 'builtin.modinfo'].map((name) => `lib/modules/${version}/modules.${name}`),
  );
  for (const name of names) {
    const text = await run('modprobe', ['-d', kernel.directory, '-S', version, '--show-depends', name]);
    for (const [, path = ''] of text.matchAll(/^insmod (\S+)/gm)) files.add(path.slice(path.indexOf('lib/modules/')));
  }
  for (const file of files) await run('install', ['-D', '-m644', join(kernel.directory, file), join(root, file)]);
  await run('depmod', ['-b', root, version]);
}

// --- the first root of a guest: an archive in the format newc, which the kernel unpacks, see cpio(5)

export interface GuestFile {
  readonly path: string;
  readonly mode: number;
  readonly bytes: Buffer;
}

/** Writes a root with busybox, kernel modules, and the script `init` as the first program. */
export async function buildInitrd(
  path: string,
  kernel: Kernel,
  modules: readonly string[],
  init: string,
): Promise<void> {
  const root = `${path}.root`;
  await copyModules(kernel, root, modules);
  const files: GuestFile[] = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(root, name)).isFile())
    .map((name) => ({ path: name, mode: 0o644, bytes: readFileSync(join(root, name)) }));
  files.push({ path: 'init', mode: 0o755, bytes: readFileSync(init) });
  files.push({ path: 'bin/busybox', mode: 0o755, bytes: readFileSync(programPath('busybox')) });
  const archive = cpioArchive([
    ...entriesOf(files),
    { path: 'dev', type: 'directory', mode: 0o755 },
    { path: 'dev/console', type: 'device', mode: 0o600, device: [5, 1] },
  ]);
  writeFileSync(path, gzipSync(archive, { level: 1 }));
  rmSync(root, { recursive: true });
}

const types = { file: 0o100000, directory: 0o040000, device: 0o020000 };
const trailer = 'TRAILER!!!';

interface Entry {
  readonly path: string;
  readonly type: keyof typeof types;
  readonly mode: number;
  readonly bytes?: Buffer;
  /** Major and minor number. */
  readonly device?: readonly [number, number];
}

/** Packs the entries. A directory has to come before its content. */
export function cpioArchive(entries: readonly Entry[]): Buffer {
  const parts = entries.map((entry, i) => member(entry, types[entry.type] | entry.mode, i + 1));
  return Buffer.concat([...parts, member({ path: trailer }, 0, 0)]);
}

function member(
  { path, bytes = Buffer.alloc(0), device = [0, 0] }: Partial<Entry>,
  mode: number,
  inode: number,
): Buffer {
  const name = Buffer.from(`${path}\0`);
  // inode, mode, uid, gid, links, time, size, device, device number, length of the name, checksum
  const numbers = [inode, mode, 0, 0, 1, 0, bytes.length, 0, 0, ...device, name.length, 0];
  const header = `070701${numbers.map((number) => number.toString(16).padStart(8, '0')).join('')}`;
  return Buffer.concat([padded(Buffer.concat([Buffer.from(header), name])), padded(bytes)]);
}

/** The kernel looks for each member, and for a second archive, at a multiple of four. */
export function padded(bytes: Buffer): Buffer {
  return Buffer.concat([bytes, Buffer.alloc(-bytes.length & 3)]);
}

/** Returns the entries for these files and for all directories above them. */
export function entriesOf(files: readonly GuestFile[]): Entry[] {
  const directories = new Set<string>();
  for (const { path } of files) {
    const parts = path.split('/').slice(0, -1);
    for (let i = 1; i <= parts.length; i++) directories.add(parts.slice(0, i).join('/'));
  }
  return [
    ...[...directories].sort().map((path) => ({ path, type: 'directory', mode: 0o755 }) as const),
    ...files.map((file) => ({ type: 'file', ...file }) as const),
  ];
}

/**
 * Detects storage that would fail exactly when the heartbeat disk is needed. Like shared-storage.ts, this touches no
 * disk. It sends nothing either: connecting a UDP socket to a server is enough to learn the route from the kernel.
 */

import { readlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import type { Problem } from '../../core/problem.js';
import { problem } from '../../core/problem.js';
import { readAttribute } from '../os/files.js';
import { type Mount, mountOf, readMounts } from '../os/mounts.js';
import { runProgram } from '../os/programs.js';
import { interfaceWith, localAddressTowards, nicsOf } from '../os/routes.js';
import { type BlockDevice, hasExclusiveLock, readBlockDevices, refusedType } from './shared-storage.js';

/**
 * Returns the problems with a heartbeat disk at this path, as sentences with a remedy.
 * @param links the addresses of corosync's links, of any node
 * @param root prefix of /proc, /sys, /dev and /run, for tests
 */
export async function storageProblems(path: string, links: readonly string[], root = '/'): Promise<Problem[]> {
  if (path.startsWith('/dev/')) {
    const { device, devices } = await deviceAt(path, root);
    if (device === undefined) return [];
    if (hasExclusiveLock(device)) return [lockProblem(path)];
    const isQueueing = device.dmUuid !== '' && (await waitsForPaths(device.name, root));
    const waiting = problem(
      `writes to ${path} block while all paths are down (queue_if_no_path)`,
      'set no_path_retry to fail for it in multipath.conf',
    );
    return [
      ...(isQueueing ? [waiting] : []),
      ...(await routeProblem(path, await targetsOf(device, devices, root), links)),
    ];
  }
  const mount = mountOf(path, await readMounts(root));
  if (mount === undefined) return [];
  const refusal = refusedType(mount.type);
  if (refusal !== null)
    return [problem(`${path} cannot be the heartbeat disk, because ${refusal}`, 'choose other storage')];
  if (localTypes.includes(mount.type)) {
    return [
      problem(`${path} is on a local disk (${mount.type}), which no other node can reach`, 'mount the shared storage'),
    ];
  }
  return routeProblem(path, serversOf(mount), links);
}

/** Returns why the device at this path must not be prepared although it is writable, with a remedy; otherwise null. */
export async function deviceRefusal(path: string, root = '/'): Promise<Problem | null> {
  const { device } = await deviceAt(path, root);
  return device !== undefined && hasExclusiveLock(device) ? lockProblem(path) : null;
}

async function deviceAt(path: string, root: string) {
  const devices = path.startsWith('/dev/') ? await readBlockDevices(root) : [];
  const name = devices.length === 0 ? '' : basename(await readlink(join(root, path)).catch(() => path));
  return { device: devices.find((each) => each.name === name), devices };
}

function lockProblem(path: string): Problem {
  const cause =
    'it is an RBD image with exclusive-lock, so the nodes would take the lock from each other for every write';
  return problem(
    `${path} cannot be the heartbeat disk, because ${cause}`,
    "create an image with 'rbd create --image-shared'",
  );
}

const localTypes: readonly string[] = [
  'btrfs',
  'ext2',
  'ext3',
  'ext4',
  'f2fs',
  'overlay',
  'ramfs',
  'tmpfs',
  'xfs',
  'zfs',
];

// ---- the servers ----

/** Returns the addresses of the servers behind a mount; for CephFS, those of its monitors. */
export function serversOf({ type, source, options }: Mount): string[] {
  const option = (name: string): string | undefined =>
    options.find((each) => each.startsWith(`${name}=`))?.slice(name.length + 1);
  if (type === 'ceph') return addressesIn(option('mon_addr') ?? source.slice(0, source.indexOf(':/')));
  return [option('addr') ?? []].flat();
}

function addressesIn(text: string): string[] {
  return [...text.matchAll(/\[([\da-f:.]+)\]|(\d+\.\d+\.\d+\.\d+)/gi)].map(([, v6, v4]) => v6 ?? v4 ?? '');
}

/** Returns the addresses of the iSCSI targets or of Ceph's monitors behind a device. */
async function targetsOf(device: BlockDevice, devices: readonly BlockDevice[], root: string): Promise<string[]> {
  const { name, place, slaves } = device;
  const [, image] = /^rbd(\d+)/.exec(name) ?? [];
  if (image !== undefined) {
    return addressesIn((await readAttribute(join(root, 'sys/bus/rbd/devices', image), 'config_info')) ?? '');
  }
  const [, session] = /\/session(\d+)\//.exec(place) ?? [];
  if (session !== undefined) {
    const connection = join(root, 'sys/class/iscsi_connection', `connection${session}:0`);
    return [(await readAttribute(connection, 'persistent_address')) ?? []].flat();
  }
  const below = devices.filter((each) => slaves.includes(each.name));
  return (await Promise.all(below.map((each) => targetsOf(each, devices, root)))).flat();
}

// ---- the routes ----

async function routeProblem(path: string, servers: readonly string[], links: readonly string[]): Promise<Problem[]> {
  const ofLinks = new Set((await Promise.all(links.map((link) => nicsOf(interfaceWith(link))))).flat());
  const routes = await Promise.all(
    servers.map(async (server) => {
      const name = interfaceWith(await localAddressTowards(server));
      const nics = await nicsOf(name);
      return { server, name, isLink: nics.length > 0 && nics.every((nic) => ofLinks.has(nic)) };
    }),
  );
  const [first] = routes;
  // One route that avoids corosync's links is enough.
  if (first === undefined || !routes.every(({ isLink }) => isLink)) return [];
  const text = `${path} does not help if all links fail, because the route to its server ${first.server} uses a corosync link (${first.name})`;
  return [problem(text, 'connect the storage through a separate network')];
}

// ---- multipath ----

/** Returns false if it is unknown, because only root can query it. */
async function waitsForPaths(device: string, root: string): Promise<boolean> {
  const name = await readAttribute(join(root, 'sys/class/block', device), 'dm/name');
  if (!name) return false;
  const { stdout } = await runProgram({ file: 'dmsetup', args: ['table', name], timeoutMs: 5_000, keepBytes: 65_536 });
  return stdout.includes(' queue_if_no_path ');
}

/** Asks the kernel which files processes write to. It reads only /proc and the control groups, and so touches no storage. */

import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join, relative } from 'node:path';
import { type Mount, mountOf, parseMounts } from '../../os/mounts.js';
import { Batch } from './batch.js';
import type { Scripts } from './scripts.js';

/** A user or a group. Without a name, the number stands for it. */
export interface Account {
  readonly id: string;
  readonly name: string;
}

export interface SeenProcess {
  readonly pid: string;
  user: Account;
  group: Account;
  /** These are empty if the kernel does not say, as for a process that has ended. */
  exe: string;
  cwd: string;
  root: string;
  /** The files that it has open or mapped for writing, as it sees them. Its standard output and error are not among them. */
  readonly written: string[];
}

/** The workers of a server all write to the same places. */
const mostProcesses = 128;

/** Prints records that end with NUL: the path below /proc, the owner, and the target. The mode of a link says how it is open. */
const scanScript = String.raw`cd /proc
find "$@" -maxdepth 0 -printf '%p %U:%u:%G:%g\0'
find $(printf '%s/cwd ' "$@"; printf '%s/root ' "$@"; printf '%s/exe ' "$@"; printf '%s/fd ' "$@") \
  -maxdepth 1 ! -name '[12]' -type l -perm -u+w -printf '%p %l\0' | grep -az '^[^ ]* /'
grep -aH ' .w.s .* /' $(printf '%s/maps ' "$@") | sed 's|:[^/]*| |' | tr '\n' '\0'`;

const mountsScript = String.raw`for pid; do printf '%s\0' "$pid"; cat "/proc/$pid/mountinfo"; printf '\0'; done`;
const nobody: Account = { id: '', name: '' };

export class Processes {
  readonly #scans: Batch<string, ReadonlyMap<string, SeenProcess>>;
  readonly #mounts: Batch<string, ReadonlyMap<string, string>>;

  constructor(scripts: Scripts) {
    this.#scans = new Batch(async (pids) => parseScan(await scripts.run('processes', scanScript, pids)));
    this.#mounts = new Batch(async (pids) => pairsIn(await scripts.run('mounts', mountsScript, pids)));
  }

  /** Leaves out those that have ended. Of very many, it looks at the oldest and the newest. */
  async scan(all: readonly string[]): Promise<SeenProcess[]> {
    if (all.length === 0) return [];
    const half = mostProcesses / 2;
    const pids = all.length > mostProcesses ? [...all.slice(0, half), ...all.slice(-half)] : all;
    const seen = await this.#scans.ask(pids);
    return pids.flatMap((pid) => seen.get(pid) ?? []);
  }

  /**
   * Returns the paths under which the host has these files of a process that may have mounts of its own. Files in memory are
   * left out, and null stands for one that the host has not mounted.
   */
  async onHost({ pid, root }: SeenProcess, paths: readonly string[]): Promise<(string | null)[]> {
    // After chroot(2), the kernel shows the paths of the host.
    if (root !== '/' || paths.length === 0) return [...paths];
    const tables = await this.#mounts.ask(['self', pid]);
    const [own, ofHost] = [parseMounts(tables.get(pid) ?? ''), parseMounts(tables.get('self') ?? '')];
    return paths.flatMap((path) => {
      const mount = mountOf(path, own);
      if (mount === undefined) return path;
      return ['tmpfs', 'ramfs', 'hugetlbfs'].includes(mount.type) ? [] : translated(path, mount, ofHost);
    });
  }
}

function translated(path: string, { number, root, point }: Mount, ofHost: readonly Mount[]): string | null {
  const inner = join(root, relative(point, path));
  const candidates = ofHost
    .filter((each) => each.number === number && `${inner}/`.startsWith(join(each.root, '/')))
    .map((each) => join(each.point, relative(each.root, inner)));
  return candidates.includes(path) ? path : (candidates[0] ?? null);
}

function pairsIn(output: string): Map<string, string> {
  return new Map([...output.matchAll(/([^\0]*)\0([^\0]*)\0/g)].map(([, key = '', value = '']) => [key, value]));
}

function parseScan(output: string): Map<string, SeenProcess> {
  const all = new Map<string, SeenProcess>();
  for (const [, pid = '', link, target = ''] of output.matchAll(/(\d+)(?:\/(\w+)\S*)? ([^\0]*)\0/g)) {
    const process = all.get(pid) ?? { pid, user: nobody, group: nobody, exe: '', cwd: '', root: '', written: [] };
    all.set(pid, process);
    if (link === 'cwd' || link === 'root' || link === 'exe') process[link] = target;
    else if (link !== undefined) process.written.push(target);
    else {
      const [uid = '', user = '', gid = '', group = ''] = target.split(':');
      process.user = { id: uid, name: user };
      process.group = { id: gid, name: group };
    }
  }
  return all;
}

/**
 * Returns the processes of a control group and of those below it; none if it is gone. The kernel answers from memory, so
 * another thread would only add overhead.
 */
export function pidsIn(directory: string): string[] {
  try {
    const own = readFileSync(`${directory}/cgroup.procs`, 'latin1').match(/\d+/g) ?? [];
    // A directory has one more link for each directory in it.
    if (statSync(directory).nlink === 2) return own;
    const below = readdirSync(directory, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    return [...own, ...below.flatMap(({ name }) => pidsIn(join(directory, name)))];
  } catch (error) {
    if (['ENOENT', 'ENODEV'].includes((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

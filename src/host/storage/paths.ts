/** Finds out what the path of a disk leads to on this node. It opens neither files nor devices. */

import { constants } from 'node:fs';
import { join } from 'node:path';
import { type Mount, mountOf, parseMounts, readMounts } from '../os/mounts.js';
import { type Inspections, isPlainPath, NoAnswer } from './inspections.js';

export interface InspectedPath {
  readonly name: string;
  /** Without symbolic links; the name itself if that is unknown. */
  readonly real: string;
  /** `unknown`: it is no plain path, or the inspection has failed. */
  readonly type: 'file' | 'device' | 'other' | 'missing' | 'hangs' | 'unknown';
  /** Of a device, as in `8:16`. */
  readonly number: string;
  /** Of its directory. */
  readonly inode: string;
  readonly birth: string;
  /** Only for a name that ends with a slash. */
  readonly isEmpty: boolean;
  readonly mount: Mount | undefined;
  readonly isOnRoot: boolean;
}

const fileTypes = new Map<number, InspectedPath['type']>([
  [constants.S_IFBLK, 'device'],
  [constants.S_IFREG, 'file'],
]);

/**
 * Prints two records: the real path, and its mode and device number with the inode and the birth time of its directory.
 * A name that ends with a slash is a directory, which stands for itself, and may be `empty`.
 * Both are empty if it cannot be found. The mount table comes last, because the agent sees only that of its sandbox.
 */
const script = `case $1 in */) itself=/.;; esac
if real=$(realpath -e -- "$1")$itself && own=$(stat -c '%f %t %T' -- "$real") && above=$(stat -c '%i %.9W' -- "\${real%/*}/")
then printf '%s\\0%s\\0' "$real" "$own $above\${itself:+ $(find "$real" -maxdepth 0 -empty -printf empty)}"
else printf '\\0\\0'
fi
cat "$0"`;

/** Never rejects. @param root prefix of /proc, for tests */
export async function inspectPath(name: string, inspections: Inspections, root: string): Promise<InspectedPath> {
  const blank = {
    name,
    real: name,
    number: '',
    inode: '',
    birth: '',
    isEmpty: false,
    mount: undefined,
    isOnRoot: false,
  };
  if (!isPlainPath(name)) return { ...blank, type: 'unknown' };
  const program = ['sh', '-c', script, join(root, 'proc/self/mountinfo')];
  const inspect = () => inspections.run('check:locations', program, [name]).catch((error: Error) => error);
  const first = await inspect();
  // A busy systemd may fail to run it, which says nothing about the path.
  const isLost = !(first instanceof NoAnswer) && (first instanceof Error || first.stdout === '');
  const end = isLost ? await inspect() : first;
  if (end instanceof NoAnswer) {
    return { ...blank, type: 'hangs', mount: mountOf(name, await readMounts(root).catch(() => [])) };
  }
  const [real = '', facts = '', table] = end instanceof Error || end.truncated ? [] : end.stdout.split('\0');
  if (table === undefined) return { ...blank, type: 'unknown' };
  if (real === '') return { ...blank, type: 'missing' };
  const words = facts.split(' ');
  const [mode = 0, major, minor] = words.map((digits) => Number.parseInt(digits, 16));
  const [inode = '', birth = '', content] = words.slice(3);
  const mounts = parseMounts(table);
  const mount = mountOf(real, mounts);
  const type = fileTypes.get(mode & constants.S_IFMT) ?? 'other';
  const isOnRoot = mount?.number === mountOf('/', mounts)?.number;
  return { name, real, type, number: `${major}:${minor}`, inode, birth, isEmpty: content === 'empty', mount, isOnRoot };
}

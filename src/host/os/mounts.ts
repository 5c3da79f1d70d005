/** The mount table. The kernel keeps it in memory, so nothing here touches a disk or a mount. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

export interface Mount {
  /** The device number, as in `8:16`. */
  readonly number: string;
  /** The directory of the file system that is mounted. */
  readonly root: string;
  readonly point: string;
  readonly type: string;
  readonly source: string;
  /** The superblock options. The per-mount options always say `ro`, because the agent runs in a sandbox. */
  readonly options: readonly string[];
}

/** @param text the content of /proc/self/mountinfo */
export function parseMounts(text: string): Mount[] {
  return text.split('\n').flatMap((line) => {
    const [mount = '', fileSystem = ''] = line.split(' - ');
    const [, , number, root, point] = mount.split(' ').map(unescaped);
    const [type, source, options] = fileSystem.split(' ').map(unescaped);
    if (number === undefined || root === undefined || point === undefined) return [];
    if (type === undefined || source === undefined || options === undefined) return [];
    return [{ number, root, point, type, source, options: options.split(',') }];
  });
}

/** The kernel escapes spaces and the like in octal. */
export function unescaped(word: string): string {
  return word.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/** @param root prefix of /proc, for tests */
export async function readMounts(root = '/'): Promise<Mount[]> {
  return parseMounts(await readFile(join(root, 'proc/self/mountinfo'), 'utf8'));
}

/** Returns the mount that the path is on. Links in the path are not followed, because that would touch the disk. */
export function mountOf(path: string, mounts: readonly Mount[]): Mount | undefined {
  const above = mounts.filter(({ point }) => point === '/' || path === point || path.startsWith(`${point}/`));
  // Of two mounts at the same point, the later one is visible.
  return above.reduce<Mount | undefined>(
    (best, each) => (each.point.length >= (best?.point.length ?? 0) ? each : best),
    undefined,
  );
}

/** Returns a function that finds the mount point above a path, in a time that does not grow with the table. */
export async function readMountPoints(): Promise<(path: string) => string> {
  const points = new Set((await readMounts()).map(({ point }) => point));
  return (path) => {
    let point = path;
    while (point !== '' && !points.has(point)) point = point.slice(0, Math.max(0, point.lastIndexOf('/')));
    return point || '/';
  };
}

/** After an error, ext4 on newer kernels refuses writes but stays `rw`, and adds `emergency_ro`. */
export function isReadOnly({ options }: Mount): boolean {
  return options.includes('ro') || options.includes('emergency_ro');
}

/** The table of mounts. The kernel keeps it in memory, so nothing here touches a disk or a mount. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

export interface Mount {
  /** The number of the device, as in `8:16`. */
  readonly number: string;
  /** The directory of the file system that is mounted. */
  readonly root: string;
  readonly point: string;
  readonly type: string;
  readonly source: string;
  /** Those of the file system. The others say `ro` for every mount, because the agent runs in a sandbox. */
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

/** The kernel writes blanks and the like as octal numbers. */
function unescaped(word: string): string {
  return word.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

/** @param root prefix of /proc, for tests */
export async function readMounts(root = '/'): Promise<Mount[]> {
  return parseMounts(await readFile(join(root, 'proc/self/mountinfo'), 'utf8'));
}

/** Returns the mount that the path is on. Links in the path are not followed, because that would touch the disk. */
export function mountOf(path: string, mounts: readonly Mount[]): Mount | undefined {
  const above = mounts.filter(({ point }) => point === '/' || path === point || path.startsWith(`${point}/`));
  // The later of two mounts at the same place is seen.
  return above.reduce<Mount | undefined>(
    (best, each) => (each.point.length >= (best?.point.length ?? 0) ? each : best),
    undefined,
  );
}

/** After an error, ext4 on newer kernels refuses writes but stays `rw`, and adds `emergency_ro`. */
export function isReadOnly({ options }: Mount): boolean {
  return options.includes('ro') || options.includes('emergency_ro');
}

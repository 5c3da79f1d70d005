/**
 * A VM's cloud-init seed: a small read-only image with the label `cidata` or `config-2`. A guest that boots without it may
 * take itself for a new instance, and lose its static address.
 */

import { problem } from '../../../../core/problem.js';
import { isPlainPath } from '../../../storage/inspections.js';
import type { Domain } from '../domain.js';
import type { HostFiles } from './host-files.js';
import type { Kind } from './kind.js';

/** Where ISO 9660, FAT16 and FAT32 have their label, and its length. */
const labels = [
  [16 * 2_048 + 40, 32],
  [43, 11],
  [71, 11],
] as const;
const headBytes = 17 * 2_048;

function hasSeedLabel(image: Buffer): boolean {
  return labels.some(([at, length]) => /^(cidata|config-2)[ \0]*$/i.test(image.toString('latin1', at, at + length)));
}

/** Rejects if the file cannot be read. */
export async function isSeed(file: string, files: HostFiles): Promise<boolean> {
  return hasSeedLabel((await files.read(file, headBytes)) ?? Buffer.alloc(0));
}

function candidatesOf({ images }: Domain): string[] {
  const isCandidate = (file: string): boolean => isPlainPath(file) && !file.startsWith('/dev/');
  return images.flatMap(({ file, pool, isWritten }) =>
    file !== null && pool === null && !isWritten && isCandidate(file) ? file : [],
  );
}

/** The state is the path, a newline and the image. Returns null unless the VM still has that medium. */
export function storedSeed(stored: Buffer | null, domain: Domain): { file: string; image: Buffer } | null {
  const end = stored?.indexOf('\n') ?? -1;
  const file = stored?.toString('utf8', 0, end) ?? '';
  return stored !== null && candidatesOf(domain).includes(file) ? { file, image: stored.subarray(end + 1) } : null;
}

export const seed: Kind = {
  home: 'file-of-all',
  rereadMs: 600_000,
  ifTooLarge: 'a node that lacks the file starts it without its seed: put that on shared storage',

  async read({ vm: { domain }, files, stored }) {
    const known = storedSeed(stored, domain)?.file;
    for (const file of known === undefined ? candidatesOf(domain) : [known]) {
      const image = (await isSeed(file, files)) ? await files.read(file) : null;
      if (image !== null && hasSeedLabel(image)) return Buffer.concat([Buffer.from(`${file}\n`), image]);
    }
    return null;
  },

  isMissing: ({ vm, stored }) => storedSeed(stored, vm.domain) !== null,

  /** Other VMs often have a seed of the same name, so only a file that was this VM's is replaced. */
  async place({ vm: { domain }, files, stored }, _, origin) {
    const wanted = storedSeed(stored, domain);
    if (wanted === null) return null;
    const { file, image } = wanted;
    if (origin === 'outdated' || (await files.read(file, 1)) === null) await files.write(file, image);
    else if (!(await files.isShared(file))) {
      const cause = `${file} differs from its cloud-init seed, and it would boot here with that file`;
      return { ...problem(cause, "delete or rename the file, and this node gets the cluster's"), effect: 'unsafe' };
    }
    return null;
  },
};

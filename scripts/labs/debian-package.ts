/** Builds the Debian package of this checkout for the labs. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './command.js';
import { alone, run } from './host.js';
import { cacheDirectory, cached, hashOf, type Say } from './images.js';

const buildMs = 600_000;

/** Returns the path of the package. Its version is that of the checkout unless one is given. */
export async function buildPackage(version = ''): Promise<string> {
  const said = await run('env', ['FAST=1', `${root}scripts/package`, version], { limitMs: buildMs });
  return `${root}${/^package: (\S+\.deb)$/m.exec(said)?.[1] ?? 'no package'}`;
}

/** Returns a directory with the package's programs and its Node, which `scripts/lab` accepts as `BUILD`. */
export function unpackedPackage(say: Say): Promise<string> {
  mkdirSync(cacheDirectory, { recursive: true });
  return alone(cacheDirectory, say, async () => {
    const file = await buildPackage();
    const unpack = async (to: string) => void (await run('dpkg-deb', ['--extract', file, to]));
    return join(await cached(say, 'holdfast-package', [hashOf(file)], unpack), 'usr/lib/holdfast');
  });
}

/** Builds the Debian package of this checkout for the labs. */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './command.js';
import { alone, run } from './host.js';
import { cacheDirectory, cached, hashOf, type Say } from './images.js';

/** Returns the path of the package. Its version is that of the checkout unless one is given. */
export async function buildPackage(version = ''): Promise<string> {
  const said = await run('env', ['FAST=1', `${root}scripts/package`, version]);
  return `${root}${/^package: (\S+\.deb)$/m.exec(said)?.[1] ?? 'no package'}`;
}

/** Returns a directory with the package's programs and their bytecode, which `scripts/lab` accepts as `BUILD`. */
export function unpackedPackage(say: Say): Promise<string> {
  mkdirSync(cacheDirectory, { recursive: true });
  return alone(cacheDirectory, say, async () => {
    const file = await buildPackage();
    const unpack = async (to: string) => {
      await run('dpkg-deb', ['--extract', file, to]);
      const paths = ['holdfast/scripts/bytecode.mjs', 'holdfast/dist/bundle/bin', 'systemd/system/holdfast.service'];
      await run(
        process.execPath,
        paths.map((path) => join(to, 'usr/lib', path)),
      );
    };
    return join(await cached(say, 'holdfast-package', [hashOf(file), process.version], unpack), 'usr/lib/holdfast');
  });
}

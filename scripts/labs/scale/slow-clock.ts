/** Lets a host carry more nodes than it has CPU time for, by slowing down their clocks (slow-clock.cc). */

import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Settings } from '../cluster/packaged.js';
import { root } from '../command.js';
import { run } from '../host.js';
import { cacheDirectory, cached, hashOf, type Say } from '../images.js';

/** Returns the settings of `scripts/lab` for clocks that are this many times as slow. */
export async function withSlowClock(say: Say, slowdown: number): Promise<Settings> {
  if (slowdown === 1) return {};
  const source = join(root, 'scripts/labs/scale/slow-clock.cc');
  const flags = ['-std=c++17', '-O2', '-shared', '-fPIC', '-fno-exceptions', '-fno-threadsafe-statics'];
  const compile = async (to: string) =>
    void (await run('g++', [...flags, `-DSLOWDOWN=${slowdown}`, '-o', join(to, 'slow-clock.so'), source]));
  mkdirSync(cacheDirectory, { recursive: true });
  return { PRELOAD: join(await cached(say, 'slow-clock', [hashOf(source), slowdown], compile), 'slow-clock.so') };
}

/** Checks whether this node could use a path as the heartbeat disk, without writing to it. */

import type { CommandRunner } from '../os/process.js';
import { packageFile } from '../package-files.js';

const timeoutMs = 15_000;

/** Returns a problem of native/heartbeat_disk/problems.h; null if the disk is ready. */
export async function inspectDisk(run: CommandRunner, path: string, clusterName: string): Promise<string | null> {
  const end = await run('heartbeat-disk', {
    file: packageFile('build/Release/holdfast-disk'),
    args: ['--inspect', path, clusterName],
    environment: { LC_ALL: 'C' },
    timeoutMs,
    killGraceMs: 1_000,
    keepBytes: 4_096,
  });
  if (end.kind === 'timeout') return 'timeout';
  if (end.kind !== 'exit' || end.status !== 0) throw new Error(`holdfast-disk ended with ${end.kind}`);
  const result = end.stdout.trim();
  return result === 'ready' ? null : result;
}

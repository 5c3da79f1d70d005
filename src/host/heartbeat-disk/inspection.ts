/** Checks whether this node could use a path as the heartbeat disk, without writing to it. */

import type { CommandRunner } from '../os/process.js';
import { runProgram } from '../os/programs.js';
import { packageFile } from '../package-files.js';

const timeoutMs = 15_000;

/** Returns a problem of native/heartbeat_disk/problems.h; null if the disk is ready. */
export async function inspectDisk(run: CommandRunner, path: string, clusterName: string): Promise<string | null> {
  const end = await runProgram(
    {
      name: 'heartbeat-disk',
      file: packageFile('build/Release/holdfast-disk'),
      args: ['--inspect', path, clusterName],
      timeoutMs,
    },
    run,
  );
  if (end.kind === 'timeout') return 'timeout';
  if (end.failure !== null) throw new Error(`holdfast-disk failed: ${end.failure}`);
  const result = end.stdout.trim();
  return result === 'ready' ? null : result;
}

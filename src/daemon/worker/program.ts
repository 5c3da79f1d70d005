/** The command that starts a worker. */

import { openSync, readlinkSync } from 'node:fs';
import type { Program } from '../../host/os/spawn.js';
import { packageFile } from '../../host/package-files.js';

/** The preview of the largest configuration needs less than half of this. */
const heapMiB = 1_024;

/** Node cannot run a file that has been deleted, but it can read one. */
const loader =
  'const [,source,filename]=process.argv;' +
  "vm.compileFunction(fs.readFileSync(source,'utf8'),['require','__filename'],{filename})(require,filename)";

/**
 * An upgrade replaces Node and the bundle while the old agent is still running, and a worker has to match its agent. So
 * the agent keeps the bundle open, and the command names both files through /proc.
 */
export function openWorkerProgram(bundle = packageFile('dist/bundle/bin/worker.js')): Program {
  const agent = `/proc/${readlinkSync('/proc/self')}`;
  const source = `${agent}/fd/${openSync(bundle, 'r')}`;
  return {
    file: `${agent}/exe`,
    args: [
      `--max-old-space-size=${heapMiB}`,
      // A request allocates much, and a young generation that starts small is collected hundreds of times.
      '--min-semi-space-size=16',
      '--v8-pool-size=1',
      '--title=holdfast-worker',
      // Without it, Node cannot start in a unit that forbids writable machine code.
      ...process.execArgv.filter((option) => option === '--jitless'),
      '-e',
      loader,
      source,
      bundle,
    ],
    environment: Object.fromEntries(
      ['TZ', 'LD_LIBRARY_PATH'].flatMap((name) => (process.env[name] ? [[name, process.env[name]]] : [])),
    ),
  };
}

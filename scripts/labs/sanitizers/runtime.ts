/** How code is built and run under ASan and UBSan, so that every report ends up in a file and is counted. */

import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf, root } from '../command.js';
import { run } from '../host.js';

/** `undefined` leaves out casts from floating point, which is how the addon gets its numbers from JavaScript. */
const sanitize = '-fsanitize=address,undefined,float-cast-overflow';

/** A fortified function would abort without a report. */
export const compilerFlags = [sanitize, '-O1', '-g1', '-fno-omit-frame-pointer', '-U_FORTIFY_SOURCE'];

/** GCC's UBSan ignores `log_path` if it shares its symbols with ASan, so each binary gets a private copy. */
export const linkerFlags = [sanitize, '-static-libubsan', '-Wl,--exclude-libs,libubsan.a'];

/**
 * Returns the environment for a test, as NAME=VALUE. Reports go to files in `folder`, because many tests expect a
 * process to die, and discard what it prints.
 */
async function sanitizerEnvironment(folder: string): Promise<readonly string[]> {
  return [
    `SANITIZED_NODE=${process.execPath}`,
    `SANITIZED_LIBRARY=${(await run('g++', ['-print-file-name=libasan.so'])).trim()}`,
    // Leaks are found only at an exit. The tests kill most programs, and Node does not free all its memory.
    `ASAN_OPTIONS=log_path=${join(folder, 'asan')}:detect_leaks=0`,
    `UBSAN_OPTIONS=log_path=${join(folder, 'ubsan')}:print_stacktrace=1`,
  ];
}

/** Starts Node with ASan, in a command for `failuresOf`. */
export const sanitizedNode = join(root, 'scripts/labs/sanitizers/node');

const limitMs = 600_000;

/** Runs a command. Returns the reports of all its processes, and its output if it has failed; nothing if all is well. */
export async function failuresOf(command: readonly string[], cwd: string): Promise<readonly string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-sanitizers-'));
  const read = (name: string) => readFileSync(join(folder, name), 'utf8');
  try {
    // Some of the processes run as other users.
    chmodSync(folder, 0o1777);
    const redirect = ['-c', 'exec env "$@" >"$0" 2>&1', join(folder, 'output')];
    const args = [...redirect, ...(await sanitizerEnvironment(folder)), ...command];
    const failure = await run('sh', args, { cwd, limitMs, name: 'the test' }).then(
      () => [],
      (error: unknown) => [read('output') + messageOf(error)],
    );
    const reports = readdirSync(folder).filter((name) => name !== 'output');
    return [...failure, ...reports.map(read)];
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** How code is built and run under ASan and UBSan, so that every report ends up in a file and is counted. */

import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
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

/** Leaks are found only at an exit. The tests kill most programs, and Node does not free all its memory. */
const asanOptions = (folder: string) => `log_path=${join(folder, 'asan')}:detect_leaks=0`;
const ubsanOptions = (folder: string) => `log_path=${join(folder, 'ubsan')}:print_stacktrace=1`;

/**
 * Holdfast starts some programs with a clean environment, so the options are built in as well. Empties `folder`, and
 * returns the linker arguments that send the reports of such programs there.
 */
export function reportByDefaultTo(folder: string): readonly string[] {
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder);
  const hook = (name: string, options: string) =>
    `extern "C" const char* __${name}_default_options() { return ${JSON.stringify(options)}; }\n`;
  writeFileSync(`${folder}.cc`, hook('asan', asanOptions(folder)) + hook('ubsan', ubsanOptions(folder)));
  return ['-fPIC', `${folder}.cc`];
}

export function reportsIn(folder: string): readonly string[] {
  const names = readdirSync(folder).filter((name) => /^(asan|ubsan)\./.test(name));
  return names.map((name) => readFileSync(join(folder, name), 'utf8'));
}

/**
 * Returns the environment for a test, as NAME=VALUE. Reports go to files in `folder`, because many tests expect a
 * process to die, and discard what it prints.
 */
async function sanitizerEnvironment(folder: string): Promise<readonly string[]> {
  return [
    `SANITIZED_NODE=${process.execPath}`,
    `SANITIZED_LIBRARY=${(await run('g++', ['-print-file-name=libasan.so'])).trim()}`,
    `ASAN_OPTIONS=${asanOptions(folder)}`,
    `UBSAN_OPTIONS=${ubsanOptions(folder)}`,
  ];
}

/** Starts Node with ASan, in a command for `failuresOf`. */
export const sanitizedNode = join(root, 'scripts/labs/sanitizers/node');

const limitMs = 600_000;

/** Runs a command. Returns the reports of all its processes, and its output if it has failed; nothing if all is well. */
export async function failuresOf(command: readonly string[], cwd: string): Promise<readonly string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'holdfast-sanitizers-'));
  const output = join(folder, 'output');
  try {
    // Some of the processes run as other users.
    chmodSync(folder, 0o1777);
    const redirect = ['-c', 'exec env "$@" >"$0" 2>&1', output];
    const args = [...redirect, ...(await sanitizerEnvironment(folder)), ...command];
    const failure = await run('sh', args, { cwd, limitMs, name: 'the test' }).then(
      () => [],
      (error: unknown) => [readFileSync(output, 'utf8') + messageOf(error)],
    );
    return [...failure, ...reportsIn(folder)];
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * Runs the tests of the native code under ASan and UBSan, and prints `ok` or `FAILED` for each file. Arguments replace
 * the list of files. See native/README.md.
 */

import { mkdirSync, rmSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { root, seconds } from '../command.js';
import { run } from '../host.js';
import { inParallel } from '../runner/runner.js';
import { compilerFlags, failuresOf, linkerFlags, reportByDefaultTo, reportsIn, sanitizedNode } from './runtime.js';

/**
 * The longest come first, so that none runs alone at the end. keeper-faults and keeper-lateness are left out: they measure
 * page faults and delays, and ASan causes both.
 */
const nativeTests = [
  'host/corosync/link.slow',
  'host/heartbeat-disk/heartbeat-disk.slow',
  'host/health/beacon.slow',
  'host/watchdog/validation-emulated.slow',
  'host/health/beacon-replay.slow',
  'cli/heartbeat-disk/prepare.slow',
  'host/health/storage-watch',
  'api/socket',
  'daemon/watchdog',
  'host/watchdog/keeper-lease',
  'host/watchdog/keeper-process',
  'host/watchdog/set',
  'host/watchdog/emulator',
  'host/watchdog/devices',
  'host/watchdog/arguments',
  'host/os/spawn',
  'host/os/journal',
];

/** The tests wait most of the time. */
const jobs = 2;

/**
 * Code finds the binaries relative to its own file. So the tests run in a copy of the checkout, the agent needs no switch
 * that makes it load other code, and a sanitized binary is never packaged.
 */
const copy = join(root, 'build', 'sanitized');
const defaultReports = join(copy, 'reports');

async function build(): Promise<void> {
  const copied = ['binding.gyp', 'package.json', 'native', 'scripts', 'dist'];
  const linked = ['node_modules', 'src', 'test'];
  mkdirSync(copy, { recursive: true });
  for (const name of [...copied, ...linked]) rmSync(join(copy, name), { recursive: true, force: true });
  await run('cp', ['-a', ...copied, copy], { cwd: root });
  for (const name of linked) symlinkSync(join('..', '..', name), join(copy, name));
  // The sources may be as they were while the flags have changed. Only make notices that, so it must not be skipped.
  rmSync(join(copy, 'build', 'Release', 'holdfast.node'), { force: true });
  const linking = [...linkerFlags, ...reportByDefaultTo(defaultReports)];
  const flags = [`CXXFLAGS=${compilerFlags.join(' ')}`, `LDFLAGS=${linking.join(' ')}`];
  const options = { cwd: copy, name: 'the sanitized build' };
  await run('env', [...flags, process.execPath, 'scripts/build-addon.mjs'], options);
}

async function test(name: string): Promise<void> {
  const startedMs = performance.now();
  const failures = await failuresOf(['env', 'TAP_TIMEOUT=600', sanitizedNode, `dist/test/${name}.test.js`], copy);
  printVerdict(`${name} (${seconds(performance.now() - startedMs, 0)})`, failures);
}

function printVerdict(subject: string, failures: readonly string[]): void {
  console.log(`${failures.length === 0 ? 'ok    ' : 'FAILED'} under ASan and UBSan: ${subject}`);
  for (const failure of failures) console.log(failure.replace(/^/gm, '    '));
  if (failures.length > 0) process.exitCode = 1;
}

await build();
await inParallel(process.argv.length > 2 ? process.argv.slice(2) : nativeTests, jobs, test);
printVerdict('programs that were started with a clean environment', reportsIn(defaultReports));

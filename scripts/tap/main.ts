/**
 * Has tap run the compiled test files that its arguments name, and prints TAP. The command `tap run` is not used, because
 * it adds a module loader to every Node process that a test starts, even with coverage off.
 */

import { fileURLToPath } from 'node:url';
import t from 'tap';
import { inParallel } from '../labs/runner/runner.js';
import { groupOf, mostlyWaits } from './groups.js';

/** Only there to end a process that hangs. The longest takes ten minutes beside the others, and thrice that on a slow machine. */
const timeoutS = Number(process.env.TAP_TIMEOUT ?? 1_800);
const together = fileURLToPath(new URL('together.js', import.meta.url));
const { NODE_OPTIONS } = process.env;
/** `t.spawn` puts that loader into NODE_OPTIONS too, so env(1) restores the variable. */
const node = [NODE_OPTIONS ? `NODE_OPTIONS=${NODE_OPTIONS}` : '--unset=NODE_OPTIONS', process.execPath];

/** Simulations make much garbage, and the other processor is busy with another suite. */
const v8Options = ['--max-semi-space-size=64', '--single-threaded-gc'];

/** The suites that compute fill the processors, and those that mostly wait run beside them. */
const jobs = { computing: 2, waiting: 4 };

const files = [...new Set(process.argv.slice(2))];
const names = [...new Set(files.map((file) => groupOf(file) ?? file))];
/** The slow suites start first, and then the whole folders and the demo, so that none of them runs alone at the end. */
const rankOf = (name: string): number => (name.includes('.slow.') ? 0 : /\/(demo\.test\.js)?$/.test(name) ? 1 : 2);
const ordered = names.sort((a, b) => rankOf(a) - rankOf(b));

async function runSuite(name: string): Promise<void> {
  const members = files.filter((file) => groupOf(file) === name);
  const env = { ...process.env, TAP_TIMEOUT: String(timeoutS), TEST_FILES: members.join('\n') };
  const args = [...node, ...(members.length > 0 ? [...v8Options, together, name] : [name])];
  const results = await t.spawn('env', args, { env, timeout: timeoutS * 1_000, buffered: true, at: null }, name);
  // tap would count it as skipped.
  if (results?.count === 0) t.fail(`${name} has ended without a test`, { diagnostic: false });
}

t.setTimeout(0);
t.jobs = jobs.waiting + jobs.computing;
const computing = ordered.filter((name) => !mostlyWaits(name));
await Promise.all([
  inParallel(ordered.filter(mostlyWaits), jobs.waiting, runSuite),
  inParallel(computing, jobs.computing, runSuite),
]);

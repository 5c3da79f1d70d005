/**
 * Has tap run the compiled test files that its arguments name, and prints TAP. The command `tap run` is not used, because
 * it adds a module loader to every Node process that a test starts, even with coverage off.
 */

import { fileURLToPath } from 'node:url';
import t from 'tap';
import { groupOf } from './groups.js';

/** Only there to end a process that hangs. The longest takes ten minutes beside the others, and thrice that on a slow machine. */
const timeoutS = Number(process.env.TAP_TIMEOUT ?? 1_800);
const together = fileURLToPath(new URL('together.js', import.meta.url));
const { NODE_OPTIONS } = process.env;
/** `t.spawn` puts that loader into NODE_OPTIONS too, so env(1) restores the variable. */
const node = [NODE_OPTIONS ? `NODE_OPTIONS=${NODE_OPTIONS}` : '--unset=NODE_OPTIONS', process.execPath];

const files = [...new Set(process.argv.slice(2))];
const names = [...new Set(files.map((file) => groupOf(file) ?? file))];
/** The slow files and the whole folders start first, so that none of them runs alone at the end. */
const isLong = (name: string): boolean => name.includes('.slow.') || name.endsWith('/');
t.setTimeout(0);
// Many tests wait most of the time, so more processes run at once than there are processors.
t.jobs = 4;
for (const name of [...names.filter(isLong), ...names.filter((each) => !isLong(each))]) {
  const members = files.filter((file) => groupOf(file) === name);
  const env = { ...process.env, TAP_TIMEOUT: String(timeoutS), TEST_FILES: members.join('\n') };
  const args = [...node, ...(members.length > 0 ? [together, name] : [name])];
  const spawned = t.spawn('env', args, { env, timeout: timeoutS * 1_000, buffered: true, at: null }, name);
  void spawned.then((results) => {
    // tap would count it as skipped.
    if (results?.count === 0) t.fail(`${name} has ended without a test`, { diagnostic: false });
  });
}

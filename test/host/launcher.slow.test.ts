/** The bundle of the command line, and its stored bytecode. */

import { execFileSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { packageFile } from '../../src/host/package-files.js';

const root = t.testdir();
for (const path of ['package.json', 'dist/bundle/bin'])
  cpSync(packageFile(path), join(root, path), { recursive: true });
// The build may have used another Node.js.
execFileSync(process.execPath, [
  packageFile('scripts/bytecode.mjs'),
  join(root, 'dist/bundle/bin'),
  packageFile('src/package/holdfast.service'),
]);
const file = (name: string): string => join(root, 'dist/bundle/bin', name);
const help = (): string => execFileSync(process.execPath, [file('holdfast.js'), 'help', '--all'], { encoding: 'utf8' });

t.test('the bytecode is used only with the source that it was compiled from', async (t) => {
  const edited = readFileSync(file('holdfast.main.js'), 'latin1').replace('show this help', 'SHOW THIS HELP');
  writeFileSync(file('holdfast.main.js'), edited, 'latin1');
  t.match(help(), 'show this help', 'with the same hash');
  writeFileSync(file('holdfast.main.js'), edited.replace(/^\/\/ ./, '// x'), 'latin1');
  t.match(help(), 'SHOW THIS HELP', 'with another hash');
  rmSync(file('holdfast.bytecode'));
  t.match(help(), 'SHOW THIS HELP', 'without bytecode');
});

t.test('the status has a bundle of its own, which answers like the whole program', async (t) => {
  const status = () => execFileSync(process.execPath, [file('holdfast.js'), 'status', '--help'], { encoding: 'utf8' });
  const small = status();
  const whole = readFileSync(file('holdfast.main.js'), 'latin1');
  writeFileSync(file('holdfast.main.js'), whole.replace('Global options: --json', 'GLOBAL OPTIONS: --json'), 'latin1');
  t.equal(status(), small, 'an edit of the whole program has no effect');
  rmSync(file('holdfast-status.main.js'));
  t.equal(status(), small.replace('Global options', 'GLOBAL OPTIONS'));
  t.not(status(), small);
});

t.test('the declarations of the commands load no zod', async (t) => {
  const program = `
    await import(${JSON.stringify(packageFile('dist/src/cli/program.js'))});
    await import(${JSON.stringify(packageFile('dist/src/cli/status/status.js'))});
    const before = '__zod_globalRegistry' in globalThis;
    await import(${JSON.stringify(packageFile('dist/src/control/fields.js'))});
    console.log(before, '__zod_globalRegistry' in globalThis);`;
  t.equal(execFileSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' }), 'false true\n');
});

t.test('the programs run on Node.js 18', async (t) => {
  const directory = packageFile('dist/bundle/bin');
  for (const name of readdirSync(directory).filter((each) => each.endsWith('.js')))
    t.same(readFileSync(join(directory, name), 'latin1').match(/\.(toSorted|toReversed|toSpliced)\(/g), null, name);
  const atExit = 'import net from "net"; process.on("exit", () => console.log(net.getDefaultAutoSelectFamily()))';
  const args = ['--import', `data:text/javascript,${atExit}`, join(directory, 'holdfast.js'), '--version'];
  t.match(execFileSync(process.execPath, args, { encoding: 'utf8' }), /\ntrue\n$/, 'they try all addresses of a name');
});

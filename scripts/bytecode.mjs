// `node scripts/bytecode.mjs DIRECTORY UNIT` stores the bytecode of the bundles in DIRECTORY, for src/host/launcher.ts. It
// serves only the version of Node that runs this, and for holdfastd only the options of Node in the file UNIT. So the
// Debian package runs this on each host.
import { execFileSync } from 'node:child_process';
import { fsyncSync, openSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { setFlagsFromString } from 'node:v8';
import { Script } from 'node:vm';

const [, self, directory, unitFile, name] = process.argv;
if (name === undefined) {
  const unit = readFileSync(unitFile, 'utf8');
  const options = { holdfast: [], 'holdfast-status': [], holdfastd: /^ExecStart=.*/m.exec(unit)[0].match(/--\S+/g) };
  for (const [each, own] of Object.entries(options))
    execFileSync(process.execPath, [...own, self, directory, unitFile, each], { stdio: 'pipe' });
} else {
  const filename = resolve(directory, `${name}.main.js`);
  const source = readFileSync(filename, 'latin1');
  const stamp = Buffer.from(source.slice(0, source.indexOf('\n') + 1));
  // The status needs nearly all of its bundle. V8 accepts bytecode only under the options with which it was stored.
  if (name === 'holdfast-status') setFlagsFromString('--no-lazy');
  const script = new Script(source, { filename });
  if (name === 'holdfast-status') setFlagsFromString('--lazy');
  process.on('exit', () => {
    // V8 does not notice bytecode that a power loss has damaged.
    const file = resolve(directory, `${name}.bytecode`);
    const descriptor = openSync(`${file}.new`, 'w', 0o644);
    writeFileSync(descriptor, Buffer.concat([stamp, script.createCachedData()]));
    fsyncSync(descriptor);
    renameSync(`${file}.new`, file);
  });
  // V8 compiles a function when it is first called. This calls those that every start needs.
  process.argv.splice(2, 3, '--version');
  script.runInThisContext()(createRequire(filename), filename);
}

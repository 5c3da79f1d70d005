// `node scripts/bytecode.mjs DIRECTORY` stores the bytecode of the bundle DIRECTORY/commands.js, for src/cli/launcher.ts.
// It serves only the version of Node that runs this. V8 compiles a function when it is first called, so the bundle runs
// `holdfast --version` first, which declares all commands.
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { Script } from 'node:vm';

const [directory] = process.argv.splice(2, Number.POSITIVE_INFINITY, '--version');
const filename = resolve(directory, 'commands.js');
const source = readFileSync(filename, 'latin1');
const stamp = Buffer.from(source.slice(0, source.indexOf('\n') + 1));
const script = new Script(source, { filename });
process.on('exit', () => {
  writeFileSync(resolve(directory, 'commands.bytecode'), Buffer.concat([stamp, script.createCachedData()]));
});
script.runInThisContext()(createRequire(filename), filename);

// Builds the native addon (build/Release/holdfast.node), holdfast-disk, holdfast-beacon and holdfast-probe with node-gyp, and in
// a checkout the watchdog emulator, unless they are newer than their sources. It needs no network: the headers of Node have to
// be installed.
//
// npm calls this with --installed whenever it has installed the modules of a checkout or the package itself. Only the
// package gets its addon then. If that fails, the installation succeeds all the same, because only holdfastd needs the
// addon, and says what is missing.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, realpathSync, statSync, utimesSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = dirname(dirname(fileURLToPath(import.meta.url)));
const isInstalling = process.argv.includes('--installed');
// The package does not have the emulator.
const hasEmulator = existsSync(join(root, 'native', 'emulator', 'main.cc'));
const programs = ['holdfast-disk', 'holdfast-beacon', 'holdfast-probe'];
const targets = ['holdfast', ...programs, ...(hasEmulator ? ['watchdog-emulator'] : [])];
const outputs = targets.map((name) => join(root, 'build', 'Release', name === 'holdfast' ? 'holdfast.node' : name));

/** Returns the prefix below which the running Node's headers are. Without it node-gyp would download them. */
function findNodeDir() {
  const prefixes = [dirname(dirname(realpathSync(process.execPath))), '/usr', '/usr/local'];
  return prefixes.find((prefix) => existsSync(join(prefix, 'include', 'node', 'node_api.h')));
}

function findNodeGyp() {
  try {
    return createRequire(import.meta.url).resolve('node-gyp/bin/node-gyp.js');
  } catch {
    // npm has its own, and passes the path to its scripts.
    return process.env.npm_config_node_gyp ?? fail('node-gyp is not installed: run npm ci, or this by `npm run addon`');
  }
}

function sources() {
  const files = readdirSync(join(root, 'native'), { recursive: true, withFileTypes: true });
  const native = files.filter((file) => file.isFile()).map((file) => join(file.parentPath ?? file.path, file.name));
  return [...native, join(root, 'binding.gyp')];
}

function upToDate() {
  if (!outputs.every((path) => existsSync(path))) return false;
  const oldest = Math.min(...outputs.map((path) => statSync(path).mtimeMs));
  return sources().every((path) => statSync(path).mtimeMs < oldest);
}

function fail(sentence) {
  console.error(`build-addon: ${sentence}`);
  process.exit(isInstalling ? 0 : 1);
}

if (isInstalling && basename(dirname(root)) !== 'node_modules') process.exit(0);
if (upToDate()) {
  console.log('build-addon: up to date');
  process.exit(0);
}
const nodeDir = findNodeDir();
if (!nodeDir) {
  fail(
    "Node's headers are missing (include/node/node_api.h): install them beside Node, in /usr or in /usr/local; those of Debian's nodejs are in libnode-dev",
  );
}
const nodeGyp = findNodeGyp();

console.log('build-addon: compiling the native addon');
for (const step of [['configure'], ['build', ...targets]]) {
  const args = [nodeGyp, ...step, '--nodedir', nodeDir, '--silent', '--jobs', '2'];
  const { status, stdout } = spawnSync(process.execPath, args, { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] });
  if (status === 0) continue;
  process.stdout.write(stdout ?? '');
  const { config } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  fail(`node-gyp ${step[0]} failed; it needs Debian's packages ${config.addonNeeds}`);
}
// make does not touch an output whose inputs have not changed. Its time must still show that it is up to date.
const now = new Date();
for (const path of outputs) utimesSync(path, now, now);

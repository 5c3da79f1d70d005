/**
 * Repeats tests on Debian's own Node.js, which runs the package and may be older than this host's. Nothing is installed:
 * an overlay replaces Node.js for the tests alone. Arguments name other compiled test files than the usual ones.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { root } from '../command.js';
import { cachedPackages } from '../images.js';

/** The quick tests of all that touches files, sockets, child processes or the addon. */
const folders = /^(agent|api|cli|control|daemon|host|incidents|notify|proxmox|resets|status|wire)\//;
/** The slow ones that use a part of Node which no quick test does. */
const slowTests = [
  'api/openapi',
  'api/status-server',
  'cli/configuration/apply',
  'cli/configuration/export',
  'cli/report/report',
  'cli/secrets',
  'daemon/exit-wait',
  'daemon/stopping',
  'host/config',
  'host/drivers/libvirt/state',
  'host/drivers/libvirt/vm-driver',
  'host/drivers/systemd/unit-driver',
  'host/fence-devices/host-fence-devices',
  'host/fence-devices/libvirt',
  'host/fence-devices/proxmox-ve',
  'host/health/guest-networks',
  'host/launcher',
  'host/storage/lvm',
  'host/store/releases',
  'host/watchdog/validation-agent',
  'labs/lab-shutdown',
  'proxmox/bridge/configuration',
  'resets/notes',
];

const usual = readdirSync(join(root, 'dist/test'), { recursive: true, encoding: 'utf8' })
  .filter((file) => folders.test(file) && /(?<!\.slow)\.test\.js$/.test(file))
  .concat(slowTests.map((name) => `${name}.slow.test.js`))
  .map((file) => join('dist/test', file))
  .sort();
const suite = /^VERSION_CODENAME=(\w+)/m.exec(readFileSync('/etc/os-release', 'utf8'))?.[1];
const packages = await cachedPackages(console.log, 'nodejs', [`nodejs/${suite}`]);
const script = 'mount -nt overlay -o "lowerdir=$0/usr:/usr" overlay /usr && PATH=/usr/bin:$PATH exec node "$@"';
const tests = ['dist/scripts/tap/main.js', ...(process.argv.length > 2 ? process.argv.slice(2) : usual)];
const child = spawn('unshare', ['--mount', 'sh', '-c', script, packages, ...tests], {
  cwd: root,
  stdio: ['ignore', 'pipe', 'inherit'],
});
const closed = once(child, 'close');
let isDiagnostic = false;
for await (const line of createInterface(child.stdout)) {
  const [, failed, name] = /^(not )?ok \d+ - (\S+)/.exec(line) ?? [];
  isDiagnostic ||= line.trim() === '---';
  if (name !== undefined) console.log(`${failed ? 'FAILED' : 'ok    '} on Debian's Node.js: ${name}`);
  else if (isDiagnostic || line.trimStart().startsWith('not ok ')) console.log(line);
  isDiagnostic &&= line.trim() !== '...';
}
process.exitCode = (await closed)[0] === 0 ? 0 : 1;

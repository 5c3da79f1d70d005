import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, readlinkSync, symlinkSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { OcfDriver } from '../../../../src/host/drivers/ocf/driver.js';
import type { ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { isAlive } from '../../../fixtures/host/live-process.js';

/**
 * Starts and stops agents of Debian's package resource-agents. They configure addresses, mounts and
 * files below /run, so the test runs in namespaces of its own.
 */
const marker = 'HOLDFAST_TEST_NAMESPACES';

function reasonToSkip(): string | false {
  if (process.getuid?.() !== 0) return 'needs root';
  if (!existsSync('/usr/lib/ocf/resource.d/heartbeat/IPaddr2')) return 'needs the package resource-agents';
  const tried = spawnSync('unshare', ['--mount', '--net', 'true']);
  return tried.status !== 0 && 'needs mount and network namespaces';
}

const own = process.env[marker];
const skip = reasonToSkip();
if (skip !== false) {
  t.pass('skipped', { skip });
} else if (own === undefined) {
  const namespace = readlinkSync('/proc/self/ns/net');
  const file = fileURLToPath(import.meta.url);
  // tap would add its loader, which does not run on Node.js 18.
  const node = ['env', '--unset=NODE_OPTIONS', process.execPath];
  t.spawn('unshare', ['--mount', '--net', '--propagation', 'private', ...node, file], {
    env: { ...process.env, [marker]: namespace },
  });
} else {
  if (readlinkSync('/proc/self/ns/net') === own) throw new Error('not in a network namespace of its own');
  execFileSync('mount', ['-t', 'tmpfs', 'holdfast-test', '/run']);
  execFileSync('ip', ['link', 'set', 'lo', 'up']);
  if (!existsSync('/sbin/modprobe')) {
    // The agent Filesystem requires modprobe, although tmpfs needs no module. The mount exists only in this namespace.
    execFileSync('mount', ['-t', 'tmpfs', 'holdfast-test', '/usr/local/sbin']);
    symlinkSync('/bin/true', '/usr/local/sbin/modprobe');
  }
  // The agent `anything` starts login shells, which may be slow because of what this user's profile does.
  for (const name of ['.profile', '.bash_profile', '.bash_login']) {
    const profile = join(homedir(), name);
    if (existsSync(profile)) execFileSync('mount', ['--bind', '/dev/null', profile]);
  }
  cycles();
}

function cycles(): void {
  const driver = new OcfDriver();
  const addresses = () => execFileSync('ip', ['-o', 'addr', 'show', 'lo'], { encoding: 'utf8' });
  const mounts = () => readFileSync('/proc/self/mounts', 'utf8');
  const heartbeat = (agent: string, parameters: Record<string, string> = {}): ResourceDefinition => ({
    sid: `ocf:real-${agent}`,
    agent: `ocf:heartbeat:${agent}`,
    parameters,
    definition: '',
  });

  /** Starts and stops a resource, each twice, with monitors in between. `visible` checks the effect on the system. */
  function cycle(definition: ResourceDefinition, visible: () => boolean): void {
    t.test(definition.agent, async (t) => {
      await driver.validate(definition);
      const steps = [
        ['monitor', 'stopped'],
        ['start', 'running'],
        ['start', 'running'],
        ['monitor', 'running'],
        ['stop', 'stopped'],
        ['stop', 'stopped'],
        ['monitor', 'stopped'],
      ] as const;
      for (const [operation, outcome] of steps) {
        const result = await driver.run(operation, definition);
        t.equal(result.outcome, outcome, `${operation}: ${result.detail} (${result.durationMs} ms)`);
        t.equal(visible(), outcome === 'running', 'and the system agrees');
      }
    });
  }

  cycle(heartbeat('Dummy'), () => existsSync('/run/resource-agents/Dummy-real-Dummy.state'));
  cycle(heartbeat('dummypy', { state: '/run/dummypy.state' }), () => existsSync('/run/dummypy.state'));
  cycle(heartbeat('IPaddr2', { ip: '192.0.2.10', cidr_netmask: '32', nic: 'lo' }), () =>
    addresses().includes('192.0.2.10/32'),
  );
  const mountPoint = '/run/mount-point';
  mkdirSync(mountPoint);
  cycle(heartbeat('Filesystem', { device: 'holdfast-test', directory: mountPoint, fstype: 'tmpfs' }), () =>
    mounts().includes(` ${mountPoint} tmpfs`),
  );
  cycle(heartbeat('symlink', { link: '/run/link', target: tmpdir() }), () => existsSync('/run/link'));
  cycle(heartbeat('anything', { binfile: '/bin/sleep', cmdline_options: '300' }), () =>
    processRuns('/run/anything_real-anything.pid'),
  );
  cycle(heartbeat('Route', { destination: '198.51.100.0/24', device: 'lo' }), () =>
    execFileSync('ip', ['route'], { encoding: 'utf8' }).includes('198.51.100.0/24'),
  );

  t.test('missing software is named, with the agent’s own message', async (t) => {
    const result = await driver.run('start', heartbeat('conntrackd'));
    t.match(result, { outcome: 'unable', detail: /is not installed \(5\): .*conntrackd/ });
  });

  t.test('an agent slower than its timeout', async (t) => {
    const result = await driver.run('start', heartbeat('Delay', { startdelay: '30' }), 700);
    t.match(result, { outcome: 'error', detail: /timed out after 0.7 s/ });
    t.ok(result.durationMs < 4000, `${result.durationMs} ms`);
  });
}

function processRuns(pidFile: string): boolean {
  try {
    return isAlive(Number(readFileSync(pidFile, 'utf8')));
  } catch {
    return false;
  }
}

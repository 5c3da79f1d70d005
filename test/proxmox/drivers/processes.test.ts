/** Finding and ending the processes of guests, in a tree that imitates /proc, /run and /sys. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import t, { type Test } from 'tap';
import type { CommandRunner } from '../../../src/host/os/process.js';
import { HostGuestProcesses } from '../../../src/proxmox/drivers/processes.js';
import { fakeQmp } from '../../fixtures/proxmox/fake-qmp.js';
import { directory } from '../../fixtures/proxmox/pve-directory.js';

function host(t: Test, ...sockets: readonly string[]) {
  const tree = directory(t);
  const calls: string[] = [];
  const run: CommandRunner = async (_name, { file, args }) => {
    calls.push([file, ...args].join(' '));
    return { kind: 'exit', status: 0, stdout: '', stderr: '', truncated: false };
  };
  tree.write(
    'proc/net/unix',
    sockets.map((name) => `0000: 00000002 00000000 00010000 0001 01 4711 ${name}\n`).join(''),
  );
  tree.write('run/qemu-server/100.pid', '');
  return { ...tree, calls, processes: new HostGuestProcesses(run, tree.root) };
}

t.test('a guest is absent only if nothing shows it', async (t) => {
  const { processes, write, path } = host(
    t,
    '/var/run/qemu-server/101.qmp',
    '/run/qemu-server/102.qga',
    '@/var/lib/lxc/200/command',
  );
  await fakeQmp(t, path('run/qemu-server/100.qmp'), { return: { status: 'inmigrate' } });
  write('sys/fs/cgroup/lxc/201/cgroup.events', 'populated 1\nfrozen 0\n');
  write('sys/fs/cgroup/lxc/202/cgroup.events', 'populated 0\nfrozen 0\n');
  const vms = { 'vm:100': 'inmigrate', 'vm:101': 'silent', 'vm:102': 'absent', 'vm:200': 'absent' };
  for (const [sid, state] of Object.entries({ ...vms, 'ct:200': 'running', 'ct:201': 'orphaned', 'ct:202': 'absent' }))
    t.equal(await processes.stateOf(sid), state, sid);
  t.strictSame([processes.count('vm'), processes.count('ct')], [1, 1]);
  t.strictSame([processes.count('ct', ['ct:200']), processes.count('ct', ['ct:201'])], [0, 1], 'unmanaged ones');
  rmSync(path('proc/net/unix'));
  for (const sid of ['vm:102', 'ct:202']) await t.rejects(processes.stateOf(sid), { code: 'ENOENT' });
});

t.test('a VM is killed by its cgroup, and by its pid file only while it has a socket', async (t) => {
  for (const [file, sockets, expected] of [
    ['sys/fs/cgroup/qemu.slice/100.scope/cgroup.procs', [], 'SIGKILL'],
    ['run/qemu-server/100.pid', ['/run/qemu-server/100.qmp'], 'SIGKILL'],
    ['run/qemu-server/100.pid', [], 'SIGTERM'],
  ] as const) {
    const { processes, write } = host(t, ...sockets);
    const child = spawn('sleep', ['60']);
    const exited = once(child, 'exit');
    write(file, `${child.pid}\n`);
    await processes.kill('vm:100', 'SIGKILL');
    child.kill('SIGTERM');
    t.strictSame(await exited, [null, expected], file);
  }
});

t.test('a container is stopped through LXC', async (t) => {
  const { processes, calls } = host(t);
  await processes.powerDown('ct:200');
  await processes.kill('ct:200', 'SIGKILL');
  t.strictSame(calls, ['lxc-stop -n 200 --nokill --nowait', 'lxc-stop -n 200 --kill']);
});

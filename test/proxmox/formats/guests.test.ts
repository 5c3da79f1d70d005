/** The configuration files of VMs and containers. */

import t from 'tap';
import { guestFile, isGuest, parseGuest, withoutLock } from '../../../src/proxmox/formats/guests.js';

t.test('a guest has a type and a number, and its file is in the directory of its node', async (t) => {
  const sids = ['vm:100', 'ct:999999999', 'vm:web', 'vm:0100', 'vm:100/../1', 'ocf:100'];
  t.strictSame(sids.filter(isGuest), ['vm:100', 'ct:999999999']);
  t.equal(guestFile('vm:100', 'a'), 'nodes/a/qemu-server/100.conf');
  t.equal(guestFile('ct:200', 'b'), 'nodes/b/lxc/200.conf');
});

t.test('the size of a guest', async (t) => {
  for (const [sid, text, cpus, memoryMiB] of [
    ['vm:100', '', 1, 512],
    ['vm:100', 'sockets: 2\ncores: 3\nmemory: 2048', 6, 2_048],
    ['vm:100', 'cores: 8\nvcpus: 2\nmemory: current=4096', 2, 4_096],
    ['vm:100', 'cores: -1\nmemory: plenty', 1, 512],
    ['ct:200', '', 0, 512],
    ['ct:200', 'cores: 4\ncpulimit: 1.5', 1.5, 512],
  ] as const)
    t.has(parseGuest(sid, text), { cpus, memoryMiB }, text);
});

t.test('descriptions, pending changes and snapshots are not the current configuration', async (t) => {
  const current = '#lock: clone\nnet0: virtio=02:00:00:00:00:01,bridge=vmbr0,tag=20\nnet1: e1000,bridge=vmbr0\n';
  const rest = '\n[PENDING]\nmemory: 64\n\n[before]\nlock: snapshot\nscsi0: local:a\n';
  t.strictSame(parseGuest('vm:100', current + rest), {
    lock: null,
    bridges: ['vmbr0'],
    cpus: 1,
    memoryMiB: 512,
  });
  const locked = `${current}lock: backup\n${rest}`;
  t.equal(parseGuest('vm:100', locked).lock, 'backup');
  t.equal(withoutLock(locked), current + rest);
  t.equal(withoutLock(current + rest), current + rest);
});

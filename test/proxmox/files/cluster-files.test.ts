/** Snapshots of /etc/pve. An empty or changing directory must never look like an empty configuration. */

import { mkdirSync, rmSync } from 'node:fs';
import t, { type Test } from 'tap';
import { ClusterFiles } from '../../../src/proxmox/files/cluster-files.js';
import type { FileAccess } from '../../../src/proxmox/files/protocol.js';
import { agentLock, paths } from '../../../src/proxmox/files/snapshot.js';
import { pveDirectory } from '../../fixtures/proxmox/pve-directory.js';

function cluster(t: Test, wrap = (access: FileAccess) => access) {
  const tree = pveDirectory(t);
  const place = (node: string, version: number, text: string) => {
    const ids = { 100: { node, type: 'qemu', version }, 200: { node: 'node2', type: 'lxc', version: 1 } };
    tree.write('.vmlist', JSON.stringify({ version, ids }));
    tree.write(`nodes/${node}/qemu-server/100.conf`, text);
  };
  place('node1', 1, 'cores: 2\n');
  tree.write('nodes/node2/lxc/200.conf', '');
  tree.write(paths.resources, 'vm: 100\n\nvm: 200\n\nvm: 300\n');
  return { ...tree, place, files: new ClusterFiles(wrap(tree.access), () => ['ct:200', 'ocf:ip']) };
}

t.test('a snapshot has the guests of the files and of the log, and follows their changes', async (t) => {
  const { files, place, write } = cluster(t);
  write(paths.replication, 'local: 100-0\n\ttarget node2\n');
  const { guests, onlineNodes } = await files.read();
  t.strictSame([[...guests.keys()], [...onlineNodes]], [['vm:100', 'ct:200'], ['node1']]);
  t.has(guests.get('vm:100'), { node: 'node1', cpus: 2, replicas: [{ node: 'node2' }] });
  place('node1', 2, 'lock: backup\n');
  t.has((await files.read()).guests.get('vm:100'), { lock: 'backup' });
  place('node2', 2, 'cores: 3\n');
  t.has((await files.read()).guests.get('vm:100'), { node: 'node2', cpus: 3 });
  place('node2', 2, 'cores: 4\n');
  write('.version', '{"starttime":2}');
  t.has((await files.read()).guests.get('vm:100'), { cpus: 4 }, 'a restarted pmxcfs reuses its versions');
});

t.test("only a plain file locks Proxmox VE's daemons out, not a lock that they hold", async (t) => {
  const { files, path, write } = cluster(t);
  for (const lock of [paths.managerLock, agentLock('node1')]) mkdirSync(path(lock));
  write(agentLock('node2'), '');
  const { isTakenOver, isLockedOut, lockedOutNodes } = await files.read();
  t.strictSame([isTakenOver, isLockedOut, [...lockedOutNodes]], [false, false, ['node2']]);
  rmSync(path(paths.managerLock), { recursive: true });
  for (const name of [paths.managerLock, paths.switch]) write(name, '');
  t.has(await files.read(), { isTakenOver: true, isLockedOut: true });
});

t.test('an empty or incomplete directory is an error, and the last snapshot stays', async (t) => {
  for (const name of ['', '.version', '.vmlist', '.members']) {
    const { files, path, root } = cluster(t);
    const before = await files.read();
    rmSync(path(name), { recursive: true });
    mkdirSync(root, { recursive: true });
    await t.rejects(files.read(), { code: 'HF_BUSY' }, `without /${name}`);
    t.strictSame([files.latest === before, files.fault], [true, null]);
  }
});

t.test('a torn read is repeated, but not for ever', async (t) => {
  for (const [changed, tears, isRead] of [
    ['starttime', 2, true],
    [paths.resources, 2, true],
    ['vmlist', 99, false],
  ] as const) {
    let left = 0;
    const { files } = cluster(t, (access) => async (request) => {
      const all = await access(request);
      if (left-- <= 0) return all;
      const version = { text: JSON.stringify({ starttime: 1, vmlist: 1, [changed]: 2 }), modifiedMs: 0 };
      return [...all.slice(0, 3), ...all.slice(4).map(() => null), version];
    });
    await files.read();
    left = tears;
    if (isRead) t.equal((await files.read()).resources.resources.length, 3, changed);
    else await t.rejects(files.read(), { code: 'HF_BUSY' });
  }
});

t.test('without a successful write, the files do not count as current', async (t) => {
  const { files } = cluster(
    t,
    (access) => (request) => (request.type === 'read' ? access(request) : Promise.reject(new Error('EACCES'))),
  );
  await t.rejects(files.readCurrent(), { code: 'HF_BUSY' });
  await t.resolves(files.read());
});

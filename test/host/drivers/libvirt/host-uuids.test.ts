import t from 'tap';
import { findMoveProblems } from '../../../../src/host/drivers/libvirt/checks/moves.js';
import { Libvirt } from '../../../../src/host/drivers/libvirt/libvirt.js';
import { putIntoPath } from '../../../fixtures/host/fake-programs.js';
import { nodeWithVm, vmWith } from '../../../fixtures/host/storage-host.js';

t.test('nodes with the same host UUID are reported, because libvirt refuses to migrate between them', async (t) => {
  const { bus } = await nodeWithVm(t, {}, vmWith());
  const uuids = 'case "$2" in *node2*) id=b;; *node[45]*) id=c;; *) id=a;; esac';
  putIntoPath(t)('virsh', `${uuids}; printf '<capabilities>\\n<host>\\n  <uuid>%s</uuid>%9000s' $id ''`);
  const found = (...nodes: string[]) =>
    findMoveProblems({ migrateUri: 'qemu+ssh://{node}/system', nodes, sids: ['vm:gone'] }, new Libvirt(bus));
  t.same(await found('node2', 'node4'), []);
  t.match(await found('node2', 'node3', 'node4', 'node5'), [
    ['warning', { text: /between this node and node3, .*same host UUID/, remedy: /host_uuid/ }],
    ['warning', { text: /between node4 and node5,/ }],
  ]);
});

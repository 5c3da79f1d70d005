/** ZFS, OCFS2 and GFS2 on nodes that each have their own mount table and /sys, beside nodes and records of 0.5.0. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import t, { type Test } from 'tap';
import { compareLocations, type DiskLocation } from '../../../src/core/state/disk-locations.js';
import { Storage } from '../../../src/host/storage/storage.js';
import { putIntoPath } from '../../fixtures/host/fake-programs.js';

/** The attributes of a device in /sys, and below it those of the device that it is built on. */
type Stack = readonly Readonly<Record<string, string>>[];

const lun = (wwid: string) => ({ 'device/wwid': wwid });
const multipath = (wwid: string): Stack => [{ 'dm/uuid': `mpath-${wwid}` }, lun(wwid)];
const volume = (name: string): Stack => [{ 'dm/uuid': `LVM-${'g'.repeat(64)}`, 'dm/name': `vg-${name}` }, lun('1')];

/** Returns a function that locates one directory on a new node. A copy by `zfs send` has its inode and birth time too. */
function nodesOf(t: Test) {
  const top = t.testdir({ data: { 'vm.img': '' } });
  let count = 0;
  return async (type: string, source: string, stack: Stack = [], names = ['a', 'b']): Promise<DiskLocation> => {
    const root = join(top, `node${count++}`);
    const place = (path: string): string => {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      return join(root, path);
    };
    for (const [at, attributes] of stack.entries()) {
      const folder = `sys/class/block/${names[at]}`;
      for (const [name, value] of Object.entries({ dev: '8:16', ...attributes }))
        writeFileSync(place(`${folder}/${name}`), value);
      writeFileSync(place(`dev/${names[at]}`), '');
      symlinkSync(place(folder), place(at === 0 ? 'sys/dev/block/8:16' : `sys/class/block/${names[0]}/slaves/below`));
    }
    const mounts = `1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 8:16 / ${top}/data rw - ${type} ${source} rw\n`;
    writeFileSync(place('proc/self/mountinfo'), mounts);
    const found = await (await new Storage(undefined, root).volumeOf(`${top}/data/vm.img`)).identify();
    if (found === null) throw new Error('it is not located');
    return { path: 'vm.img', ...found };
  };
}

function compare(recorded: DiskLocation, found: DiskLocation, nodeId = 2): string {
  return compareLocations({ ...recorded, nodeId: 1, node: 'node1' }, found, nodeId, { sid: 'vm:1', after: ['ocf:a'] });
}

/** Holds a location against what 0.5.0 has made of the same directory, as the record and as what a node finds. */
function isSameAsReleased(t: Test, released: DiskLocation, found: DiskLocation): void {
  const answers = [1, 2].flatMap((nodeId) => [compare(released, found, nodeId), compare(found, released, nodeId)]);
  t.strictSame(answers, ['same', 'same', 'same', 'same']);
  // An agent of 0.5.0 finds no backends, and so goes by these alone.
  t.has(found, released);
}

for (const type of ['ocfs2', 'gfs2']) {
  t.test(`${type} is identified by its device, whatever that is called`, async (t) => {
    const locate = nodesOf(t);
    const sdb = await locate(type, '/dev/sdb', [lun('1')]);
    const sdc = await locate(type, '/dev/sdc', [lun('1')]);
    t.equal(compare(sdb, sdc), 'same');
    t.equal(compare(sdb, sdc, 1), 'same', 'after a reboot');
    const other = await locate(type, '/dev/sdb', [lun('2')]);
    t.strictSame([compare(sdb, other), compare(sdb, other, 1)], ['different', 'different'], 'another LUN');
    const mpatha = await locate(type, '/dev/mapper/mpatha', multipath('1'));
    t.equal(compare(mpatha, await locate(type, '/dev/mapper/mpathb', multipath('1'))), 'same');
    t.equal(compare(mpatha, sdb), 'same', 'one of its paths');
    const [a, b] = [await locate(type, '/dev/dm-1', volume('a')), await locate(type, '/dev/dm-1', volume('b'))];
    t.equal(compare(a, b), 'different', 'two volumes on one LUN');
    t.equal(compare(sdb, await locate(type, '/dev/sdb', [{}])), 'same', 'without an id, the name counts');
    const released = { kind: 'network', storage: '/dev/sdb', id: 'export:/dev/sdb' } as const;
    isSameAsReleased(t, { path: 'vm.img', inode: sdb.inode, ...released }, sdb);
  });
}

t.test('a ZFS dataset is told from its replica by its pool', async (t) => {
  const [locate, program] = [nodesOf(t), putIntoPath(t)];
  const inPool = (guid: string, stack: Stack = []) => {
    const answers = `"get -Hp -o value guid tank") echo ${guid} ;; "list -HLPv tank") printf 'tank\\t1G\\n\\t/dev/drbd3\\t1G\\n' ;;`;
    program('zpool', `case "$*" in ${answers} *) exit 2 ;; esac`);
    return locate('zfs', 'tank/vms', stack, ['drbd3']);
  };
  const original = await inPool('11');
  t.equal(compare(original, await inPool('11')), 'same', 'the pool is imported on another node');
  t.equal(compare(original, await inPool('22')), 'different');
  t.strictSame((await inPool('11', [{}])).backends, ['zpool:11', 'drbd:/dev/drbd3']);
  const unread = await inPool('; exit 1');
  t.strictSame([compare(original, unread), compare(original, unread, 1)], ['unknown', 'same'], 'zpool fails');
  const { backends: _, ...released } = original;
  t.match(released, { kind: 'local', id: /^directory:\d+ [\d.]+$/ });
  isSameAsReleased(t, released, original);
});

t.test('what is built on DRBD names its device, which may have another number on each node', async (t) => {
  const locate = nodesOf(t);
  const ext4 = await locate('ext4', '/dev/drbd0', [{}], ['drbd0']);
  t.strictSame(ext4.backends, ['drbd', 'drbd:/dev/drbd0']);
  t.equal(compare(ext4, await locate('ext4', '/dev/drbd1', [{}], ['drbd1'])), 'same');
  t.strictSame(
    [compare({ ...ext4, backends: ['drbd'] }, ext4), compare(ext4, { ...ext4, backends: ['drbd'] })],
    ['same', 'same'],
  );
  t.strictSame((await locate('ocfs2', '/dev/drbd0', [{}], ['drbd0'])).backends, ['cluster:drbd:/dev/drbd0 /']);
});

import t from 'tap';
import { mountOf, parseMounts } from '../../../src/host/os/mounts.js';

t.test('a path is on the mount that is visible there', async (t) => {
  const mounts = parseMounts(`26 1 254:0 / / ro,relatime shared:1 - ext4 /dev/vda rw
60 26 0:50 / /srv/disks rw shared:2 master:1 - nfs4 nas:/disks rw
61 60 0:51 / /srv/disks/fast rw - nfs4 nas:/fast rw
62 26 0:50 /office /srv/office rw - nfs4 nas:/disks rw
63 26 0:53 / /srv/the\\040old\\011disks\\134 rw - nfs4 nas:/my\\040-\\040disks rw
64 26 0:54 / /srv/twice rw - nfs4 nas:/below rw
65 64 0:55 / /srv/twice rw - nfs4 nas:/above rw
`);
  const numberOf = (path: string) => mountOf(path, mounts)?.number;
  t.strictSame(
    Object.fromEntries(mounts.map(({ point, number }) => [point, number])),
    {
      '/': '254:0',
      '/srv/disks': '0:50',
      '/srv/disks/fast': '0:51',
      '/srv/office': '0:50',
      '/srv/the old\tdisks\\': '0:53',
      '/srv/twice': '0:55',
    },
    'blanks are written as numbers',
  );
  t.equal(numberOf('/srv/disks'), '0:50');
  t.equal(numberOf('/srv/disks/a.img'), '0:50');
  t.equal(numberOf('/srv/disks2/a.img'), '254:0', 'a name may begin like that of a mount');
  t.equal(numberOf('/srv/disks/fast/a.img'), '0:51', 'a mount in a mount');
  t.equal(mountOf('/srv/office/a.img', mounts)?.root, '/office', 'a part of another mount');
  t.equal(numberOf('/srv/the old\tdisks\\/a.img'), '0:53');
  t.equal(numberOf('/srv/twice/a.img'), '0:55', 'the later mount hides the earlier one');
  t.equal(mountOf('/srv', []), undefined);
});

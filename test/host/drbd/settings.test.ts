/** What Holdfast makes of DRBD's settings, as the real tools print them. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { findingsOn, replicaOf } from '../../../src/agent/drbd/replica.js';
import { dumpCommand, showCommand } from '../../../src/host/drbd/settings.js';
import type { DrbdResource } from '../../../src/ports/drbd.js';
import { dumpOf, fakeDrbd, shownOf } from '../../fixtures/host/fake-drbd.js';
import { debians, recorded } from '../../fixtures/host/recordings.js';

const vm = { sid: 'vm:web', agent: '', parameters: {}, definition: '' };
const findingsWith = (all: readonly DrbdResource[], disk: string) => findingsOn(vm, replicaOf(vm, [disk], all));

for (const debian of debians) {
  t.test(`Debian ${debian}: a resource is found under every path of its volumes, and only on its hosts`, async (t) => {
    const { after } = fakeDrbd(t, debian);
    const found = await after('drbd');
    const pair = '198.51.100.1:7790 198.51.100.2:7790';
    t.match(found, { hasHandler: true, isShared: false, flaw: null, hazard: null, pair, remarks: { length: 0 } });
    for (const path of ['/dev/drbd1', '/dev/drbd_log', '/dev/drbd/by-res/db/1', '/dev/drbd/by-disk/vg0/a'])
      t.ok(found?.devices.includes(path), path);
    for (const situation of ['drbd other hosts', 'drbd no volumes', 'drbd no resources'])
      t.equal(await after('drbd down', situation), undefined, situation);
  });

  t.test(`Debian ${debian}: unsafe settings come with the lines that fix them`, async (t) => {
    const { after } = fakeDrbd(t, debian);
    t.equal(
      (await after('drbd defaults'))?.flaw?.remedy,
      `in its file on every node, set 'disk { fencing resource-and-stonith; } handlers { fence-peer "/usr/lib/holdfast/drbd-fence-peer"; }', then run 'drbdadm adjust db'`,
    );
    t.match(await after('drbd common'), { flaw: null, hasHandler: true }, 'the common section counts');
    t.match(
      (await after('drbd unsafe'))?.flaw?.remedy,
      /protocol C; .*allow-two-primaries no; .*fencing resource-and-stonith; }' and remove become-primary-on/,
    );
    t.equal((await after('drbd', 'drbd not adjusted'))?.flaw?.remedy, "run 'drbdadm adjust db'");
    t.match(await after('drbd', 'drbd diskless'), { flaw: null }, 'a volume without a disk has no fencing');
  });

  t.test(`Debian ${debian}: settings that make a later fault worse are found, and prevent no start`, async (t) => {
    const { after } = fakeDrbd(t, debian);
    const hazards = {
      'drbd resolves split brains': /0pri disconnect; .*1pri disconnect; .*2pri disconnect; .*rr-conflict disconnect; /,
      'drbd not adjusted for split brains': /does not use its configured after-sb-0pri/,
      'drbd timeout 600': /global { cmd-timeout-long 0; }/,
      'drbd timeout 30': /global { cmd-timeout-long 0; }/,
      'drbd floating': /is floating/,
    };
    for (const [situation, text] of Object.entries(hazards)) {
      const found = await after('drbd', situation);
      t.equal(found?.flaw, null, situation);
      t.match(
        findingsWith(found ? [found] : [], '/dev/drbd1'),
        { length: 1, 0: { text, effect: 'unsafe' } },
        situation,
      );
    }
  });

  t.test(`Debian ${debian}: a resource that drbdadm ignores is not promoted`, async (t) => {
    const { after, drbd } = fakeDrbd(t, debian);
    t.match((await after('drbd host renamed'))?.flaw, { text: /ignores/, remedy: /'on paris'/ });
    t.match(findingsWith(await drbd.read(), '/dev/drbd1'), [{ text: /ignores/, effect: 'cannot-run' }]);
    t.match((await after('drbd address gone', 'drbd floating, address gone'))?.flaw?.text, /ignores/);
    t.match(findingsWith(await drbd.read(), '/dev/drbd11'), [{ text: /twin is up, but drbdadm does not know it/ }]);
    t.match(findingsWith(await drbd.read(), '/dev/drbd7'), [
      { text: /no device \/dev\/drbd7/, effect: 'cannot-run-yet' },
    ]);
  });

  t.test(`Debian ${debian}: DRBD 9 is shared storage if its quorum outlasts a node`, async (t) => {
    const { after, loadVersion9 } = fakeDrbd(t, debian);
    loadVersion9();
    const unsafe = await after('drbd9 defaults');
    for (const disk of ['/dev/drbd0', '/dev/drbd/by-res/db/0', '/dev/drbd/by-disk/vg0/a'])
      t.match(findingsWith(unsafe ? [unsafe] : [], disk), [{ text: /options { quorum majority; }/ }], disk);
    for (const situation of ['drbd9', 'drbd9 address gone'])
      t.match(await after(situation), { isShared: true, flaw: null, hazard: null, remarks: [{ text: /migration/ }] });
    t.match(await after('drbd9 two hosts'), { flaw: null, hazard: { remedy: /third/ } });
    t.match(await after('drbd9 quorum all'), { flaw: null, hazard: { remedy: /quorum majority/ } });
    t.match((await after('drbd9 asynchronous'))?.flaw?.remedy, /protocol C; .*auto-promote yes/);
  });

  t.test(`Debian ${debian}: a broken file is an error, and the last good settings serve the handler`, async (t) => {
    const { after, drbd } = fakeDrbd(t, debian);
    await drbd.read();
    await t.rejects(after('drbd syntax error'), { code: 'HF_BUSY', message: /Parse error.* but got ';'/ });
    t.match(await drbd.read(), [{ name: 'db' }]);
  });
}

t.test('what the module of DRBD 9 uses counts too, for each connection', async (t) => {
  const { after, loadVersion9 } = fakeDrbd(t);
  const connection = (id: number, net: string) => `connection { _peer_node_id ${id};
    path { _this_host ipv4 198.51.100.1:7790; _remote_host ipv4 198.51.100.${id + 1}:7790; } net { ${net} _name "n"; } }`;
  const shown = (net: string) => `resource "db" { options { quorum majority; }
    _this_host { node-id 0; volume 0 { device minor 0; disk "/dev/vg0/a"; meta-disk internal; } }
    ${connection(1, '')} ${connection(2, net)} }`;
  loadVersion9(shown(''));
  t.equal((await after('drbd9'))?.flaw, null);
  loadVersion9(shown('protocol c;'));
  t.equal((await after('drbd9'))?.flaw, null, 'drbdadm accepts lower case');
  loadVersion9(shown('protocol A;'));
  t.match((await after('drbd9'))?.flaw?.text, /does not use its configured protocol/);
});

t.test('output that is not understood is an error, and never reads as a safe resource or as none', async (t) => {
  const { drbd, answer, replay } = fakeDrbd(t);
  const [dump, shown] = [dumpOf(), shownOf()];
  const outputs = [
    [dumpCommand, dump.slice(0, dump.lastIndexOf('}'))],
    [dumpCommand, `${dump}}`],
    [dumpCommand, `a warning\n${dump}`],
    [dumpCommand, 'usage: drbdadm COMMAND\n'],
    [dumpCommand, dump.replace('protocol', '"protocol')],
    [dumpCommand, dump.replaceAll(/#.*/g, '')],
    [dumpCommand, dump.replace(' minor 1;', ';')],
    [dumpCommand, dump.replace('on node1 {', 'on other {')],
    [showCommand, '{ "resource": "db" }'],
    [showCommand, shown.replace('_this_host', '_host')],
  ] as const;
  for (const [at, [command, stdout]] of outputs.entries()) {
    replay('drbd');
    answer(command, { stdout });
    await t.rejects(drbd.read(true), { code: 'HF_BUSY', message: /is not understood/ }, `output ${at}`);
  }
});

t.test(
  'a resource that would not come up, or go down too early, gets a remark with the name of its unit',
  async (t) => {
    const { drbd, write, answer, root } = fakeDrbd(t);
    const wants = 'etc/systemd/system/multi-user.target.wants';
    const remedies = async () => (await drbd.read(true))[0]?.remarks.map(({ remedy }) => remedy);
    rmSync(join(root, 'etc'), { recursive: true });
    t.strictSame(await remedies(), ["run 'systemctl enable --now drbd@db.target'"]);
    answer(dumpCommand, { stdout: dumpOf().replaceAll('resource db', 'resource web-data_1.a') });
    write(`${wants}/drbd@web-data_1.a.target`, '');
    t.strictSame(await remedies(), [`run 'systemctl enable --now "drbd@web\\x2ddata_1.a.target"'`]);
    write(`${wants}/drbd@web\\x2ddata_1.a.target`, '');
    t.strictSame(await remedies(), []);
    write(`${wants}/drbd.service`, '');
    t.match(await remedies(), [/^disable it/]);
  },
);

t.test('the quorum of DRBD 9 is judged by the hosts that have a disk', async (t) => {
  const { drbd, answer, loadVersion9 } = fakeDrbd(t);
  loadVersion9();
  // node3 has no disk.
  const two = recorded(13, 'drbd9').get(dumpCommand)?.stdout ?? '';
  const three = two.replace(/disk +none/, 'disk /dev/vg0/a');
  const one = two.replace(/disk +\/dev\/vg0\/a/, 'disk none');
  for (const [dump, quorum, expected] of [
    [three, '2', /^safe$/],
    [three, '1', /could lose data/],
    [three, '3', /loses its quorum/],
    [two, '2', /loses its quorum/],
    [two, '1', /could lose data/],
    [one, 'majority', /has a disk on only one node/],
  ] as const) {
    answer(dumpCommand, { stdout: dump.replaceAll('majority', quorum) });
    const [found] = await drbd.read(true);
    t.match((found?.flaw ?? found?.hazard)?.text ?? 'safe', expected, `quorum ${quorum}`);
  }
});

t.test("the remedies for a resource of LINSTOR are LINSTOR's commands", async (t) => {
  const { drbd, answer, loadVersion9, root } = fakeDrbd(t);
  loadVersion9();
  rmSync(join(root, 'etc'), { recursive: true });
  const dump = recorded(13, 'drbd9 defaults').get(dumpCommand)?.stdout ?? '';
  answer(dumpCommand, { stdout: dump.replace('at /etc/drbd.conf', 'at /var/lib/linstor.d/db.res') });
  const [found] = await drbd.read(true);
  t.equal(
    found?.flaw?.remedy,
    "run 'linstor resource-definition set-property db DrbdOptions/Resource/quorum majority'",
  );
  t.match(found?.remarks, { length: 1, 0: { remedy: /db DrbdOptions\/Net\/allow-two-primaries yes'/ } });
});

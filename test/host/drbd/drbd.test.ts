/** What Holdfast reads from DRBD, and the resources of type `drbd`. */

import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { HostDrbd } from '../../../src/host/drbd/drbd.js';
import { DrbdDriver } from '../../../src/host/drivers/drbd-driver.js';
import { drbdDevicesIn } from '../../../src/host/drivers/libvirt/disks/drbd-devices.js';
import { runChild } from '../../../src/host/os/process.js';
import { dumpOf, fakeDrbd, inSync, procOf, safeLines, shownOf } from '../../fixtures/host/fake-drbd.js';
import { vmWith } from '../../fixtures/host/storage-host.js';

const primary = inSync.replace('Secondary/', 'Primary/');

t.test('a resource is found under every path of its volumes, and only on its hosts', async (t) => {
  const [found] = await fakeDrbd(t).drbd.read();
  t.match(found, {
    name: 'db',
    hasHandler: true,
    isShared: false,
    flaw: null,
    pair: '198.51.100.1:7790 198.51.100.2:7790',
  });
  t.strictSame(found?.remarks, []);
  for (const path of ['/dev/drbd1', '/dev/drbd_log', '/dev/drbd/by-res/db/1', '/dev/drbd/by-disk/vg0/a'])
    t.ok(found?.devices.includes(path), path);
  const third = fakeDrbd(t, 'node3');
  third.write('shown', '');
  t.strictSame(await third.drbd.read(), []);
});

t.test('the state is that of the worst volume', async (t) => {
  const { drbd, write, root } = fakeDrbd(t);
  const resync = `cs:SyncTarget ro:Secondary/Primary ds:Inconsistent/UpToDate C r-----
\t[=>..................] sync'ed: 11.2% (35260/36824)K
\tfinish: 0:00:22 speed: 1,564 (1,564) K/sec`;
  const frozen = 'cs:WFConnection ro:Primary/Unknown ds:UpToDate/DUnknown C s---d-';
  const cases = [
    [[inSync, inSync], { disk: 'UpToDate', connection: 'Connected', isPrimary: false, peer: { disk: 'UpToDate' } }],
    [[inSync, resync], { disk: 'Inconsistent', connection: 'Connected', resyncPercent: 11, peer: { isPrimary: true } }],
    [[frozen, frozen], { connection: 'Connecting', isFrozen: true, isPrimary: true, peer: null }],
    [[inSync, inSync.replace('/UpToDate', '/Failed')], { disk: 'UpToDate', peer: { disk: 'Diskless' } }],
    [[inSync, inSync.replace('Connected', 'WFReportParams')], { connection: 'Connecting', peer: null }],
    [
      [inSync, inSync.replace('Connected', 'StandAlone').replace(' C ', '   ')],
      { connection: 'StandAlone', disk: 'UpToDate' },
    ],
    [[inSync, 'cs:Unconfigured'], { disk: 'Down' }],
  ] as const;
  for (const [states, wanted] of cases) {
    write('proc/drbd', procOf(...states));
    t.match((await drbd.read(true))[0]?.state, wanted);
  }
  rmSync(join(root, 'proc/drbd'));
  t.match((await drbd.read(true))[0], { flaw: null, state: { disk: 'Down', isPrimary: false } });
});

t.test('a slow read of the settings does not replace a later one', async (t) => {
  const { root, write } = fakeDrbd(t);
  const holds: (() => void)[] = [];
  let isHolding = true;
  const drbd = new HostDrbd(
    async (...args) => {
      const end = await runChild(...args);
      if (isHolding) await new Promise<void>((release) => holds.push(release));
      return end;
    },
    root,
    'node1',
  );
  write('dump', dumpOf(''));
  const slow = drbd.read(true);
  while (holds.length === 0) await sleep(10);
  isHolding = false;
  write('dump', dumpOf());
  await drbd.read(true);
  holds[0]?.();
  t.match(await slow, [{ flaw: null }]);
});

t.test('unsafe settings come with the lines that fix them', async (t) => {
  const { drbd, write } = fakeDrbd(t);
  const flawWith = async (dump: string, shown = shownOf()) => {
    write('dump', dump);
    write('shown', shown);
    return (await drbd.read(true))[0]?.flaw?.remedy ?? null;
  };
  t.equal(
    await flawWith(dumpOf('')),
    `in its file on every node, set 'disk { fencing resource-and-stonith; } handlers { fence-peer "/usr/lib/holdfast/drbd-fence-peer"; }', then run 'drbdadm adjust db'`,
  );
  t.equal(await flawWith(dumpOf('', safeLines)), null, 'the common section counts');
  t.match(await flawWith(dumpOf('disk { fencing resource-only; }', safeLines)), /fencing resource-and-stonith/);
  t.match(await flawWith(dumpOf(safeLines.replace(' C;', ' A;'))), /'net { protocol C; }'/);
  t.match(await flawWith(dumpOf(`${safeLines} startup { become-primary-on both; }`)), /remove become-primary-on/);
  t.match(await flawWith(dumpOf(safeLines, 'net { allow-two-primaries; }')), /allow-two-primaries no/);
  for (const shown of [shownOf({ disk: '' }), shownOf({ net: 'allow-two-primaries\tyes;' })])
    t.equal(await flawWith(dumpOf(), shown), "run 'drbdadm adjust db'", 'what the kernel uses counts too');
});

t.test('DRBD 9 is shared storage if it has a quorum', async (t) => {
  const { drbd, write } = fakeDrbd(t);
  write('proc/drbd', 'version: 9.2.14 (api:2/proto:86-123)\n');
  t.match((await drbd.read(true))[0], { isShared: true, flaw: { text: /options { quorum majority; }/ } });
  write('dump', dumpOf('options { quorum majority; }'));
  write('shown', shownOf({ options: 'quorum majority;' }));
  t.match((await drbd.read(true))[0], { flaw: null, remarks: [{ text: /live migration fails/ }] });
  write('dump', dumpOf('options { quorum majority; auto-promote no; }'));
  t.match((await drbd.read(true))[0]?.flaw?.text, /auto-promote yes/);
});

t.test('a resource that would not come up, or go down too early, gets a remark', async (t) => {
  const { drbd, write, root } = fakeDrbd(t);
  rmSync(join(root, 'etc'), { recursive: true });
  t.match((await drbd.read(true))[0]?.remarks, [{ remedy: /enable --now drbd@db.target/ }]);
  write('etc/systemd/system/multi-user.target.wants/drbd.service', '');
  t.match((await drbd.read(true))[0]?.remarks, [{ remedy: /^disable it/ }]);
});

t.test('a broken configuration is an error, and the last good one still serves the handler', async (t) => {
  const { drbd, root } = fakeDrbd(t);
  await drbd.read();
  rmSync(join(root, 'dump'));
  await t.rejects(drbd.read(true), { code: 'HF_BUSY' });
  t.match(await drbd.read(), [{ name: 'db' }]);
  const restarted = new HostDrbd(runChild, root, 'node1');
  for (const _ of [1, 2]) await t.rejects(restarted.read(), { code: 'HF_BUSY' }, 'it never reads as no resource');
});

t.test('drbd:NAME runs where DRBD is primary, and a failed demotion is a failed stop', async (t) => {
  const { drbd, write, root } = fakeDrbd(t);
  const driver = new DrbdDriver(drbd, async () => undefined);
  const db = { sid: 'drbd:db', agent: '', parameters: {}, definition: '' };
  const calls = () => readFileSync(join(root, 'calls'), 'utf8').trim().split('\n');
  t.match(await driver.run('monitor', db), { outcome: 'stopped' });
  t.match(await driver.run('monitor', { ...db, sid: 'drbd:other' }), { outcome: 'unable' });
  write('proc/drbd', procOf(primary, primary));
  t.match(await driver.run('monitor', db), { outcome: 'running' });
  t.match(await driver.run('stop', db), { outcome: 'stopped' });
  t.strictSame(calls(), ['secondary db']);
  write('refusal', '1: State change failed: (-12) Device is held open by someone\n');
  t.match(await driver.run('stop', db), { outcome: 'error', detail: /held open/ });
  await t.rejects(driver.validate({ ...db, parameters: { a: 'b' } }), { code: 'HF_ARGUMENT' });
});

t.test('only a forced promotion has --force', async (t) => {
  const { drbd, root } = fakeDrbd(t);
  t.strictSame([await drbd.promote('db', false), await drbd.promote('db', true)], [null, null]);
  t.equal(readFileSync(join(root, 'calls'), 'utf8'), 'primary db\nprimary --force db\n');
});

t.test("a VM's DRBD disks are found in its definition", async (t) => {
  const definition = vmWith("<source dev='/dev/drbd/by-res/db/0'/>", "<source file='/srv/dev/drbd.img'/>");
  t.strictSame(drbdDevicesIn(definition), ['/dev/drbd/by-res/db/0']);
  t.strictSame(drbdDevicesIn('<broken /dev/drbd0'), []);
});

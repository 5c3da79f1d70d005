/** The state of DRBD on this host, its changes, and the resources of type `drbd`. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { Checks } from '../../../src/agent/checks.js';
import { AgentDrbd } from '../../../src/agent/drbd/drbd.js';
import { HostDrbd } from '../../../src/host/drbd/drbd.js';
import { DrbdDriver } from '../../../src/host/drivers/drbd-driver.js';
import { drbdDevicesIn } from '../../../src/host/drivers/libvirt/disks/drbd-devices.js';
import { runChild } from '../../../src/host/os/process.js';
import { BlockStacks } from '../../../src/host/storage/block-stack.js';
import { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { fakeDrbd, inSync, procOf } from '../../fixtures/host/fake-drbd.js';
import { FakeLvm } from '../../fixtures/host/fake-lvm.js';
import { debians, recorded } from '../../fixtures/host/recordings.js';
import { vmWith } from '../../fixtures/host/storage-host.js';
import { request } from '../../fixtures/sim/workloads.js';

const db = { sid: 'drbd:db', agent: '', parameters: {}, definition: '' };
const driverOf = (drbd: HostDrbd) => new DrbdDriver(drbd, async () => undefined);

for (const debian of debians) {
  t.test(`Debian ${debian}: the state is that of the worst volume`, async (t) => {
    const { after } = fakeDrbd(t, debian);
    const states = {
      drbd: { disk: 'UpToDate', connection: 'Connected', isPrimary: false, peer: { disk: 'UpToDate' } },
      'drbd resync': {
        disk: 'Inconsistent',
        connection: 'Connected',
        resyncPercent: Number,
        peer: { isPrimary: true },
      },
      'drbd frozen': { connection: 'StandAlone', disk: 'UpToDate', isFrozen: true, isPrimary: true, peer: null },
      'drbd diskless': { disk: 'Down', isFrozen: false },
      'drbd down': { disk: 'Down', isPrimary: false },
    };
    for (const [situation, state] of Object.entries(states)) t.match(await after(situation), { state }, situation);
  });

  t.test(`Debian ${debian}: a new agent reads and promotes a replica whose address is gone`, async (t) => {
    const { drbd, after, replay } = fakeDrbd(t, debian);
    t.match(await after('drbd address gone'), { flaw: null, state: { disk: 'UpToDate' } });
    t.equal(await drbd.promote('db', false), null);
    replay('drbd peer is primary');
    t.match(await drbd.promote('db', false), /Multiple primaries not allowed.* exit code 11/);
  });

  t.test(`Debian ${debian}: a primary is seen and demoted although drbdadm cannot`, async (t) => {
    const { drbd, replay, changes } = fakeDrbd(t, debian);
    replay('drbd primary', 'drbd host renamed');
    t.match(await driverOf(drbd).run('monitor', db), { outcome: 'running' });
    replay('drbd syntax error');
    t.match(await driverOf(drbd).run('stop', db), { outcome: 'stopped' });
    t.strictSame(changes(), ['drbdsetup secondary 1', 'drbdsetup secondary 2']);
    replay('drbd held open');
    t.match(await driverOf(drbd).run('stop', db), { outcome: 'error', detail: /held open/ });
  });

  t.test(`Debian ${debian}: the logical volumes on a device are found, without LVM's own layers`, async (t) => {
    const { root, write } = fakeDrbd(t, debian);
    const [, listing] = [...recorded(debian, 'drbd held open').values()];
    for (const [path = '', text = ''] of listing?.stdout
      .trim()
      .split('\n')
      .map((line) => line.split(':')) ?? [])
      write(`sys/class/block/${path}`, text);
    const volumesOn = async (device: string) => (await new BlockStacks(root).volumesOn([device])).sort();
    t.strictSame(
      await volumesOn('drbd1'),
      ['backup', 'origin', 'plain'].map((name) => `/dev/mapper/above-${name}`),
    );
    t.strictSame(await volumesOn('drbd11'), []);
  });
}

t.test('a demotion deactivates the logical volumes on the device, and names one that is in use', async (t) => {
  const { drbd, root, write, replay } = fakeDrbd(t);
  const lvm = new FakeLvm(root).install();
  const volume = { letter: 'a', extent: 0 };
  lvm.map(volume);
  replay('drbd primary', 'drbd host renamed');
  write('sys/class/block/dm-0/slaves/drbd11', '');
  await driverOf(drbd).run('stop', db);
  t.same(lvm.mapping, volume, 'it is on another device');
  write('sys/class/block/dm-0/slaves/drbd2', '');
  t.match([await driverOf(drbd).run('stop', db), lvm.mapping], [{ outcome: 'stopped' }, null]);
  lvm.map(volume);
  lvm.write('open');
  replay('drbd held open');
  t.match(await drbd.demote('db'), /held open by someone: close \/dev\/mapper\/vms-db/);
});

t.test('passing states are read, and a state that is not understood is no stopped resource', async (t) => {
  const { drbd, write, root } = fakeDrbd(t);
  const cases = [
    [inSync.replace('/UpToDate', '/Failed'), { disk: 'UpToDate', peer: { disk: 'Diskless' } }],
    [inSync.replace('Connected', 'WFReportParams'), { connection: 'Connecting', peer: null }],
    [inSync.replace('ds:UpToDate', 'ds:Negotiating'), { disk: 'Diskless' }],
  ] as const;
  for (const [state, wanted] of cases) {
    write('proc/drbd', procOf(inSync, state));
    t.match((await drbd.read())[0]?.state, wanted);
  }
  const strange = [
    inSync.replace('ro:Secondary', 'ro:Leader'),
    inSync.replace('ro:', 'st:'),
    inSync.replace('r-', '?-'),
  ];
  for (const text of [
    ...strange.map((state) => procOf(inSync, state)),
    '',
    procOf(inSync, inSync).replace('8.4.', '10.0.'),
  ]) {
    write('proc/drbd', text);
    t.match(await driverOf(drbd).run('monitor', db), { outcome: 'unclear', detail: /is not understood/ });
  }
  rmSync(join(root, 'proc/drbd'));
  t.match((await drbd.read(true))[0], { flaw: null, state: { disk: 'Down', isPrimary: false } });
});

t.test('a slow read of the settings does not replace a later one', async (t) => {
  const { root, replay } = fakeDrbd(t);
  const holds: (() => void)[] = [];
  let isHolding = true;
  const drbd = new HostDrbd(async (...args) => {
    const end = await runChild(...args);
    if (isHolding) await new Promise<void>((release) => holds.push(release));
    return end;
  }, root);
  replay('drbd defaults');
  const slow = drbd.read(true);
  while (holds.length === 0) await sleep(10);
  isHolding = false;
  replay('drbd');
  await drbd.read(true);
  holds[0]?.();
  t.match(await slow, [{ flaw: null }]);
});

t.test('a broken configuration never reads as no resource', async (t) => {
  const { drbd, replay } = fakeDrbd(t);
  replay('drbd syntax error');
  for (const _ of [1, 2]) await t.rejects(drbd.read(), { code: 'HF_BUSY' });
});

t.test('the periodic checks cover drbd:NAME, and report settings that cannot be read', async (t) => {
  const world = new World({ seed: 1, nodes: [1, 2].map((nodeId) => ({ nodeId, name: `node${nodeId}` })) });
  await world.run(15_000);
  await request(world, add(db.sid, { requested: 'ignored' }));
  const { agent, clock } = world.node(1);
  if (agent === null) throw new Error('there is no agent');
  for (const [situation, text] of Object.entries({
    'drbd host renamed': /ignores/,
    'drbd syntax error': /Parse error/,
  })) {
    const { drbd, replay } = fakeDrbd(t);
    replay(situation);
    const drivers = new Map([['drbd', driverOf(drbd)]]);
    const checks = new Checks(drivers, undefined, new AgentDrbd(agent.node, { drbd, drivers, clock }, async () => 0));
    checks.advance(world.state, 1, 0);
    for (let waits = 0; !checks.hasNews && waits < 1_000; waits++) await sleep(10);
    t.match(
      checks.obstacles(() => false, world.state),
      [{ sid: db.sid, text }],
      situation,
    );
  }
});

t.test('drbd:NAME runs where DRBD is primary', async (t) => {
  const { drbd, replay } = fakeDrbd(t);
  const driver = driverOf(drbd);
  t.match(await driver.run('monitor', db), { outcome: 'stopped' });
  t.match(await driver.run('monitor', { ...db, sid: 'drbd:other' }), { outcome: 'unable' });
  replay('drbd primary');
  t.match(await driver.run('monitor', db), { outcome: 'running' });
  await t.rejects(driver.validate({ ...db, parameters: { a: 'b' } }), { code: 'HF_ARGUMENT' });
});

t.test('only a forced promotion has --force', async (t) => {
  const { drbd, changes } = fakeDrbd(t);
  for (const isForced of [false, true]) await drbd.promote('db', isForced);
  t.strictSame(changes(), ['drbdadm primary db', 'drbdadm primary --force db']);
});

t.test("a VM's DRBD disks are found in its definition", async (t) => {
  const disks = ['/dev/drbd/by-res/db/0', '/dev/drbd0', '/dev/drbd_log'];
  const others = ['/srv/dev/drbd.img', '/dev/drbdpool/web', '/dev/drbd_vg/web'];
  t.strictSame(drbdDevicesIn(vmWith(...[...disks, ...others].map((path) => `<source dev='${path}'/>`))), disks);
  t.strictSame(drbdDevicesIn('<broken /dev/drbd0'), []);
});

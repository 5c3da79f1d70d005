/** The check of an OCF resource names the unit that would start the same thing at boot. */

import { tmpdir } from 'node:os';
import t from 'tap';
import { Bus } from '../../../../src/host/drivers/dbus/bus.js';
import { findBootUnit } from '../../../../src/host/drivers/ocf/boot-units.js';
import { Systemd } from '../../../../src/host/drivers/systemd/systemd.js';
import { FakeSystemd } from '../../../fixtures/drivers/fake-systemd.js';
import { PrivateBus } from '../../../fixtures/drivers/private-bus.js';

const server = new PrivateBus();
await server.start();
const fake = new FakeSystemd();
await fake.start(server.socketPath);
const bus = new Bus({ socketPath: server.socketPath });
t.teardown(async () => {
  bus.close();
  await server.remove();
});
const systemd = new Systemd(bus);
const enabled = { UnitFileState: ['s', 'enabled'] } as const;

function found(agent: string, parameters = {}) {
  return findBootUnit(systemd, { sid: 'ocf:a', agent: `ocf:heartbeat:${agent}`, parameters, definition: '' }, tmpdir());
}

t.test('an enabled unit of the same daemon is named, as advice', async (t) => {
  t.same(await found('apache'), [], 'it is not installed');
  fake.add('apache2.service');
  t.same(await found('apache'), [], 'it is disabled');
  fake.add('apache2.service', { properties: enabled });
  t.match(await found('apache'), [
    { text: /start apache2.service .* run 'systemctl disable apache2.service'$/, effect: 'advice' },
  ]);
  fake.add('docker.service', { properties: enabled });
  t.same(await found('docker'), [], 'that agent needs its namesake');
});

t.test("Debian's postgresql.service counts only if it starts a cluster", async (t) => {
  fake.add('postgresql.service', { properties: enabled });
  t.same(await found('pgsql'), []);
  fake.add('postgresql.service', { properties: { ...enabled, Wants: ['as', ['postgresql@15-main.service']] } });
  t.equal((await found('pgsql')).length, 1);
});

t.test('a line in fstab is found, but not the mount of the resource itself', async (t) => {
  const [unit, directory] = ['srv-my\\x2ddb.mount', '/srv//my-db/'];
  const needed = { RequiredBy: ['as', ['graphical.target']], SourcePath: ['s', '/etc/fstab'] } as const;
  fake.add(unit, { properties: { ...needed, UnitFileState: ['s', ''] } });
  t.same(await found('Filesystem', { directory }), []);
  fake.add(unit, { properties: { ...needed, UnitFileState: ['s', 'generated'] } });
  t.match(await found('Filesystem', { directory }), [{ text: /noauto/, effect: 'unsafe' }]);
});

/** The rule for what is a secret. */

import t from 'tap';
import { isDeviceSecret, isSecret } from '../../src/core/secrets.js';
import { secretMarksOf } from '../../src/core/state/settings.js';
import fc from '../fixtures/seeded-fast-check.js';

t.test('addresses, numbers, switches and paths are harmless', async (t) => {
  const values = [
    ...['192.0.2.7', '192.0.2.0/24', '192.0.2.7:3306', 'fd77::2/64', '52:54:00:AB:cd:01', '192.0.2.1, 192.0.2.2'],
    ...['24', '5432', '0.5', '30s', '512MiB', 'true', 'No', 'ext4', 'rw,noatime,vers=4.2', 'eth0', 'enp3s0f1.20', ''],
    ...['/', '/dev/disk/by-id/scsi-SATA_ST1000', '/data/pg15/', '192.0.2.9:/export/home', '/etc/my.cnf'],
  ];
  t.strictSame(
    values.filter((value) => isSecret('x', value)),
    [],
  );
});

t.test('everything else is a secret, whatever its name', async (t) => {
  const values = [
    ...['app:Zq8vLw3xT1@tcp(db)/shop', 'scott/tiger@orcl', 'swordfish', 'correct horse battery staple', '83749201'],
    ...['deadbeef', 'dead:beef:cafe', '/Zq8vLw3xT1Zq8v', '/hooks/T0123/Zq8vLw3xT1', 'rw,Zq8vLw3xT1', 'true\nZq8v'],
    ...['/usr/bin/app Zq8vLw3xT1', '/srv/x?Zq8vLw3xT1', '192.0.2.7 Zq8v', 'https://192.0.2.7/Zq8v', ' '],
  ];
  for (const name of ['x', 'ip', 'port', 'directory'])
    t.strictSame(
      values.filter((value) => !isSecret(name, value)),
      [],
      name,
    );
  t.ok(isSecret('pin', '1234'), 'the name can make a harmless value a secret');
});

t.test('no generated password counts as harmless', async (t) => {
  const bytes = fc.noBias(fc.uint8Array({ minLength: 9, maxLength: 32 }));
  const password = fc.tuple(bytes, fc.constantFrom('base64', 'base64url', 'hex' as const));
  const isHidden = fc.property(password, ([random, form]) => isSecret('x', Buffer.from(random).toString(form)));
  t.doesNotThrow(() => fc.assert(isHidden, { numRuns: 5_000 }));
});

t.test('an operator overrules that, and secret wins', async (t) => {
  t.notOk(isSecret('keyfile', 'shop', { secret: [], public: ['keyfile'] }));
  t.ok(isSecret('image', 'shop', { secret: [], public: ['keyfile'] }));
  t.ok(isSecret('code', '1234', { secret: ['code'], public: ['code'] }));
});

t.test('the names of units and of Compose files are no secrets', async (t) => {
  t.notOk(isSecret('unit', 'postgresql@15-main.service', secretMarksOf('unit:db', {})));
  t.notOk(isSecret('file', 'compose.yaml,compose.prod.yaml', secretMarksOf('compose:wiki', {})));
  t.ok(isSecret('file', 'compose.yaml', secretMarksOf('ocf:wiki', {})), 'a resource agent may mean anything by it');
  t.ok(isSecret('unit', 'a.service', secretMarksOf('unit:db', { secretParameters: 'unit' })));
});

t.test('a fence device shows what it is and who logs in, and no other free text', async (t) => {
  t.notOk(isDeviceSecret('ip', 'bmc1.example.org'));
  t.notOk(isDeviceSecret('username', 'holdfast'));
  t.ok(isDeviceSecret('ip', 'https://admin:Zq8v@bmc1'));
  t.ok(isDeviceSecret('ssh_options', 'Zq8vLw3xT1'));
});

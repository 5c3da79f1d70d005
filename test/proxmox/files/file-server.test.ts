/** The program that touches /etc/pve, on a temporary directory. */

import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import t from 'tap';
import { answerMs } from '../../../src/proxmox/files/protocol.js';
import { configurationLock as lock } from '../../../src/proxmox/files/snapshot.js';
import { pveDirectory, until } from '../../fixtures/proxmox/pve-directory.js';

t.test('every byte survives, and a directory reads like a missing file', async (t) => {
  const { access } = pveDirectory(t);
  const text = String.fromCharCode(...Array(256).keys()).repeat(1_000);
  await access({ type: 'write', path: 'new/a', text });
  await access({ type: 'rename', path: 'new/a', to: 'ha/b' });
  await t.rejects(
    access({ type: 'rename', path: 'new/a', to: 'ha/c' }),
    { message: 'ENOENT' },
    'a second rename fails',
  );
  const files = await access({ type: 'read', paths: ['ha/b', 'new/a', 'ha', 'ha/b/c'] });
  t.strictSame(
    files.map((file) => file && file.text === text),
    [true, null, null, null],
  );
  for (const path of ['ha/b', 'ha/b', 'new']) await t.resolves(access({ type: 'remove', path }));
});

t.test('nothing is created in the mount point while pmxcfs is not mounted', async (t) => {
  const { access, root } = pveDirectory(t);
  rmSync(root, { recursive: true });
  mkdirSync(root);
  await t.rejects(access({ type: 'write', path: 'ha/a', text: '' }), { message: 'ENOENT' });
  await t.rejects(access({ type: 'lock', path: 'priv/a' }), { message: 'ENOENT' });
  t.strictSame(readdirSync(root), []);
});

t.test("another program's lock is respected, and the server's own is released when its input closes", async (t) => {
  const { access, client, path } = pveDirectory(t);
  const write = { type: 'write', path: 'ha/a', text: '', isLocked: true } as const;
  mkdirSync(path(lock));
  await t.rejects(access({ type: 'lock', path: lock }), { message: 'EEXIST' });
  await t.rejects(access(write));
  await access({ type: 'unlock' });
  t.strictSame([existsSync(path(lock)), readdirSync(path('ha'))], [true, []]);
  rmSync(path(lock), { recursive: true });
  await access({ type: 'lock', path: lock });
  await access(write);
  client.close();
  await until(() => !existsSync(path(lock)));
});

t.test('a late write is dropped, and an expired lock is left alone', async (t) => {
  const leapingClock = `data:text/javascript,${encodeURIComponent(`
    let ms = 0;
    Object.defineProperty(performance, 'now', { value: () => (ms += ${10 * answerMs}) });
    // The second reading of this clock is the one before the rename.
    const real = process.hrtime.bigint;
    let calls = 0;
    process.hrtime.bigint = () => real() + (++calls === 2 ? 10n ** 12n : 0n);`)}`;
  const { access, write, read, path } = pveDirectory(t, answerMs, ['--import', leapingClock]);
  write('ha/a', 'newer');
  await t.rejects(access({ type: 'write', path: 'ha/a', text: 'older' }), { message: 'ETIMEDOUT' });
  t.strictSame([read('ha/a'), readdirSync(path('ha'))], ['newer', ['a']]);
  await access({ type: 'lock', path: lock });
  await access({ type: 'unlock' });
  t.ok(existsSync(path(lock)));
});

/** A file server that hangs or dies. */

import { execFileSync } from 'node:child_process';
import { closeSync, existsSync, openSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { FileClient } from '../../../src/proxmox/files/file-client.js';
import { configurationLock as lock } from '../../../src/proxmox/files/snapshot.js';
import { pveDirectory, until } from '../../fixtures/proxmox/pve-directory.js';

t.test('a hung server is replaced, and the requests that waited for it are dropped', async (t) => {
  const { access, path } = pveDirectory(t, 3_000);
  execFileSync('mkfifo', [path('hung')]);
  await access({ type: 'lock', path: lock });
  const requests = [access({ type: 'read', paths: ['hung'] }), access({ type: 'write', path: 'ha/a', text: '' })];
  t.has(await Promise.allSettled(requests), [{ status: 'rejected' }, { status: 'rejected' }]);
  // This wakes the hung server. Its answer comes while the next one is starting.
  const next = access({ type: 'read', paths: ['ha/a'] });
  const writer = openSync(path('hung'), 'r+');
  t.strictSame(await next, [null]);
  await until(() => !existsSync(path(lock)));
  closeSync(writer);
});

t.test('a server that cannot start, exits or sends nonsense fails the request, and is tried again', async (t) => {
  for (const command of [['/nonexistent'], ['true'], ['sh', '-c', 'while read line; do echo nonsense; done']]) {
    const client = new FileClient(command, 3_600_000);
    for (const attempt of [1, 2])
      await t.rejects(client.request({ type: 'unlock' }), `${command[0]}, attempt ${attempt}`);
    client.close();
  }
});

t.test('a server that starts too late does not carry out a request that was given up', async (t) => {
  const slowStart = 'data:text/javascript,await new Promise((resolve)=>setTimeout(resolve,1500))';
  const { access, write, path } = pveDirectory(t, 200, ['--import', slowStart]);
  write('ha/a', 'kept');
  await t.rejects(access({ type: 'remove', path: 'ha/a' }));
  await sleep(3_000);
  t.ok(existsSync(path('ha/a')));
});

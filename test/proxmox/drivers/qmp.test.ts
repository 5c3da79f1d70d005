/** One command to a QEMU. Only a socket without a listener shows that there is none. */

import { once } from 'node:events';
import { createServer } from 'node:net';
import t from 'tap';
import { sendQmp } from '../../../src/proxmox/drivers/qmp.js';
import { fakeQmp } from '../../fixtures/proxmox/fake-qmp.js';
import { directory } from '../../fixtures/proxmox/pve-directory.js';

t.test('events and stale answers are skipped, and a failure is not an answer', async (t) => {
  for (const [answer, expected] of [
    [{ return: { status: 'paused' } }, { status: 'paused' }],
    [{ return: {} }, { status: null }],
    [{ error: { class: 'GenericError' } }, 'silent'],
    [null, 'silent'],
  ] as const) {
    const path = directory(t).path('qmp');
    const received = await fakeQmp(t, path, answer);
    t.strictSame(await sendQmp(path, 'query-status'), expected);
    t.strictSame(received, ['qmp_capabilities', 'query-status']);
  }
});

t.test('a hung QEMU is silent, and a dead one is closed', async (t) => {
  const { path, write } = directory(t);
  write('left', '');
  for (const name of ['missing', 'left']) t.equal(await sendQmp(path(name), 'cont'), 'closed', name);
  const server = createServer();
  t.teardown(() => server.close());
  await once(server.listen(path('hung')), 'listening');
  t.equal(await sendQmp(path('hung'), 'cont'), 'silent');
});

/** The role that an agent takes when it starts. */

import { mkdirSync } from 'node:fs';
import t from 'tap';
import { isProxmoxHost, MarkerFile, runsStandalone } from '../../src/proxmox/host.js';
import { service, stateWith } from '../fixtures/proxmox/builders.js';
import { directory } from '../fixtures/proxmox/pve-directory.js';

t.test('the marker survives a restart, and a damaged one counts as managing', async (t) => {
  const { root, path, write } = directory(t);
  const stored = async () => (await MarkerFile.open(root)).value;
  const marker = await MarkerFile.open(root);
  write('proxmox', 'swit');
  t.equal(await stored(), 'managing');
  for (const value of ['switching', 'managing', null] as const) {
    await marker.set(value);
    t.strictSame([marker.value, await stored()], [value, value]);
  }
  mkdirSync(path('proxmox'));
  t.equal(await stored(), 'managing', 'and so does an unreadable one');
});

t.test(
  "the back end is used on a host with Proxmox VE's LRM, unless Holdfast ran its own resources there",
  async (t) => {
    const { root, write } = directory(t);
    t.notOk(isProxmoxHost(root));
    write('usr/sbin/pve-ha-lrm', '');
    t.ok(isProxmoxHost(root));
    for (const [changes, marker, expected] of [
      [{}, null, false],
      [{ sid: 'ocf:ip' }, null, true],
      [{ definition: '<domain/>' }, null, true],
      [{ sid: 'ocf:ip' }, 'managing', false],
    ] as const)
      t.equal(runsStandalone(stateWith([service(changes)]), marker), expected);
  },
);

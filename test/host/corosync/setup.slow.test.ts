/** Installs a cluster's files on a host whose programs are scripts. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { newConf, withVersion } from '../../../src/host/corosync/conf.js';
import { install } from '../../../src/host/corosync/setup.js';
import { recordedTools } from '../../fixtures/corosync/recorded-tools.js';

t.test('a slow systemd does not undo a cluster that has formed', async (t) => {
  const directory = t.testdir({});
  const conf = withVersion(newConf('office', [{ name: 'node1', addresses: ['192.0.2.1'] }]), 7);
  const programs = {
    systemctl: '[ "$1" != enable ] || /bin/sleep 17',
    corosync: '',
    ...recordedTools(13, 'alone'),
  };
  for (const [name, script] of Object.entries(programs)) {
    writeFileSync(join(directory, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  }
  process.env.PATH = directory;
  await install({ conf, key: Buffer.alloc(256), with: [1] }, false, new AbortController().signal, directory);
  t.equal(readFileSync(join(directory, 'corosync.conf'), 'utf8'), conf.text);
});

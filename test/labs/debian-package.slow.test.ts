/** The files of the Debian package. */

import { execFileSync } from 'node:child_process';
import t from 'tap';
import { buildPackage } from '../../scripts/labs/debian-package.js';

/** Where pve-ha-manager 5.2.0 has its files. A final slash stands for everything below. */
const ofProxmox = [
  ...['ha-manager', 'pve-ha-crm', 'pve-ha-lrm'].flatMap((name) => [
    `/usr/sbin/${name}`,
    `/usr/share/bash-completion/completions/${name}`,
    `/usr/share/zsh/vendor-completions/_${name}`,
  ]),
  ...['pve-ha-crm', 'pve-ha-lrm', 'watchdog-mux'].map((name) => `/usr/lib/systemd/system/${name}.service`),
  ...['man1/ha-manager.1', 'man8/pve-ha-crm.8', 'man8/pve-ha-lrm.8'].map((page) => `/usr/share/man/${page}.gz`),
  '/etc/default/pve-ha-manager',
  '/usr/sbin/watchdog-mux',
  '/usr/share/perl5/PVE/',
  '/usr/share/pve-manager/',
];

const timeout = 600_000;
t.setTimeout(timeout);

t.test(
  'the package can be installed beside pve-ha-manager',
  { timeout, skip: process.getuid?.() !== 0 && 'needs root' },
  async (t) => {
    const file = await buildPackage();
    const listing = execFileSync('dpkg-deb', ['--contents', file], { encoding: 'utf8' });
    const paths = [...listing.matchAll(/ \.(\/\S+)/g)].map(([, path = '']) => path);
    t.ok(paths.includes('/usr/bin/holdfast'));
    t.ok(paths.includes('/usr/share/cockpit/holdfast/manifest.json'));
    t.ok(paths.includes('/usr/lib/systemd/system/corosync.service.d/holdfast.conf'));
    t.same(
      paths.filter((path) => ofProxmox.includes(path)),
      [],
    );
    const relations = execFileSync('dpkg-deb', ['--field', file, 'Replaces', 'Conflicts', 'Breaks'], {
      encoding: 'utf8',
    });
    t.equal(relations.trim(), '');
    t.match(execFileSync('dpkg-deb', ['--field', file, 'Pre-Depends'], { encoding: 'utf8' }), /^nodejs /);
  },
);

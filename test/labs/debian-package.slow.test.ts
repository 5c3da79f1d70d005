/** The files of the Debian package. */

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../scripts/labs/command.js';
import { buildPackage } from '../../scripts/labs/debian-package.js';
import { hookNames } from '../../src/ports/rolling-reboot.js';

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

t.test('the package', { skip: process.getuid?.() !== 0 && 'needs root' }, async (t) => {
  const file = await buildPackage();
  const listing = execFileSync('dpkg-deb', ['--contents', file], { encoding: 'utf8' });
  const paths = [...listing.matchAll(/ \.(\/\S+)/g)].map(([, path = '']) => path);
  const textOf = (path: string): string =>
    execFileSync('sh', ['-c', 'dpkg-deb --fsys-tarfile "$0" | tar -xO ".$1"', file, path], { encoding: 'utf8' });

  await t.test('has the page for Cockpit, with its fonts', async (t) => {
    const place = '/usr/share/cockpit/holdfast/';
    const fonts = ['Display', 'Mono', 'Text'].map((name) => `RedHat${name}VF.woff2`);
    t.same(
      paths.filter((path) => path.startsWith(place)).sort(),
      ['', ...fonts, 'app.css', 'app.js', 'index.html', 'manifest.json'].map((name) => place + name),
    );
  });

  await t.test("has the licences of the page's libraries, fonts and icons", async (t) => {
    const copyright = textOf('/usr/share/doc/holdfast/copyright');
    for (const name of ['react', 'react-dom', '@patternfly/react-core', '@patternfly/react-table'])
      t.ok(copyright.includes(`==== ${name} `), name);
    t.ok(copyright.includes(readFileSync(join(root, 'src/page/notices.txt'), 'utf8').trim()));
  });

  await t.test('has the directories of the hooks, and the hook for Ceph', async (t) => {
    for (const hook of hookNames) t.ok(paths.includes(`/etc/holdfast/${hook}.d/`), hook);
    t.match(listing, /^-rwxr-xr-x .* \.\/usr\/lib\/holdfast\/src\/package\/ceph-hook$/m);
    t.match(listing, /^-rwxr-xr-x .* \.\/usr\/lib\/holdfast\/src\/package\/drbd-hook$/m);
  });

  await t.test('can be installed beside pve-ha-manager', async (t) => {
    t.ok(paths.includes('/usr/bin/holdfast'));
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
  });
});

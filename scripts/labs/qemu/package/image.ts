/** The root of a guest with systemd, on which dpkg has installed Holdfast's package. */

import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { run } from '../../host.js';
import {
  cached,
  cachedKernel,
  copyModules,
  debianWith,
  hashOf,
  installDebian,
  type Say,
  withCache,
} from '../../images.js';
import { rootModules } from '../images.js';

const recipe = debianWith('minbase', [
  ...['systemd', 'systemd-sysv', 'dbus', 'kmod', 'iproute2', 'procps', 'busybox-static', 'corosync', 'nodejs'],
]);
/** Runs in the root. Timers, consoles, generators and SysV scripts would only take time from the guests. */
const setup = `
dpkg --install /holdfast.deb
rm /holdfast.deb /etc/init.d/corosync /lib/systemd/system-generators/*
systemctl --quiet mask getty.target timers.target e2scrub_reap.service
systemctl --quiet mask sys-kernel-{debug,config}.mount dev-{hugepages,mqueue}.mount modprobe@{drm,fuse,configfs,loop,dm_mod,efi_pstore}.service
systemctl --quiet mask systemd-{sysusers,binfmt,repart,update-utmp,update-utmp-runlevel}.service
: >/etc/machine-id
rm -f /var/lib/dbus/machine-id`;
/** An emulated processor would need seconds at every boot to unpack Node. */
const uncompressed = ['-noI', '-noD', '-noF', '-noappend', '-quiet', '-no-progress'];

/** Returns the path of the image, built now or taken from the cache. */
export function preparePackagedRoot(say: Say, packageFile: string): Promise<string> {
  return withCache(say, [], async () => {
    const kernel = await cachedKernel(say);
    const base = await cached(say, 'systemd-root', [recipe], (to) => installDebian(join(to, 'root'), recipe));
    const ingredients = [base, kernel.name, rootModules, setup, hashOf(packageFile)];
    const directory = await cached(say, 'packaged-root', ingredients, async (to) => {
      const root = join(to, 'root');
      await run('cp', ['--archive', join(base, 'root'), root]);
      copyFileSync(packageFile, join(root, 'holdfast.deb'));
      await run('chroot', [root, 'bash', '-ec', setup]);
      await copyModules(kernel, root, rootModules);
      await run('mksquashfs', [root, join(to, 'root.squashfs'), ...uncompressed]);
      rmSync(root, { recursive: true });
    });
    return join(directory, 'root.squashfs');
  });
}

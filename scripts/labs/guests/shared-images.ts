/** A directory for disk images that all nodes share, and from which libvirt migrates VMs. */

import { existsSync, mkdirSync } from 'node:fs';
import { basename } from 'node:path';
import { withCache } from '../images.js';
import { print } from '../steps.js';
import type { GuestLab } from './lab.js';

export const images = '/lab/images';

/**
 * libvirt migrates only from file systems that it knows as shared, hence the type. Each node has a mount of its own, so QEMU's
 * locks do not reach the others and cannot prevent a second start.
 */
export async function mountImages(lab: GuestLab): Promise<void> {
  if (existsSync(lab.shared('images'))) return;
  await withCache(print, ['bindfs'], async () => undefined);
  mkdirSync(lab.shared('images'));
  await lab.powerOff(...lab.machines);
  // The hub ends all that is in the lab's control group.
  const cgroup = `/sys/fs/cgroup/${basename(lab.dir)}/images`;
  const options =
    '--perms=a+rwX --chown-ignore --chgrp-ignore --xattr-none -o subtype=glusterfs,attr_timeout=0,entry_timeout=0';
  const mount = `mkdir -p $0 $2; echo $$ >$0/cgroup.procs; exec bindfs ${options} $1 $2`;
  for (const node of lab.machines)
    await lab.inHub('sh', '-ec', mount, cgroup, lab.shared('images'), lab.path(node, 'lab/images'));
  await lab.boot(...lab.machines);
  await lab.untilWhole(180_000);
}

/** Makes Podman and Docker work on the nodes, and gives them an image. */

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Debian } from '../../images.js';
import type { GuestLab } from '../lab.js';

export const containerPackages = ['podman', 'crun', 'docker.io', 'docker-cli', 'docker-compose'];

/** Debian 12 has neither Quadlet nor Compose 2. */
export function enginePackagesOf(debian: Debian): readonly string[] {
  return debian === 12 ? ['docker.io', 'docker-compose'] : containerPackages;
}

export const image = 'localhost/web';

/** Returns the words of a process that does nothing. Its command line shows from outside where it runs. */
export function idleProgram(mark: string): string[] {
  return ['/bin/sh', '-c', 'trap exit TERM; while :; do busybox sleep 1 2>&- || sleep 1; done', mark];
}

const runtime = '/usr/local/bin/lab-runc';

/** The nodes are containers themselves, on an overlay, and without cgroup controllers, netfilter or keyrings. */
const settings = {
  '/etc/docker/daemon.json': JSON.stringify({
    'storage-driver': 'vfs',
    iptables: false,
    ip6tables: false,
    bridge: 'none',
    runtimes: { lab: { path: runtime } },
    'default-runtime': 'lab',
  }),
  // The controller that the lab lists for libvirt cannot be enabled.
  '/etc/systemd/system/cgroup-controllers.service': '[Service]\nType=oneshot\nExecStart=true\n',
  [runtime]: `#!/bin/bash\nfor word; do words+=("$word"); [ "$word" != create ] || words+=(--no-new-keyring); done\nexec runc "\${words[@]}"\n`,
  '/etc/containers/storage.conf':
    '[storage]\ndriver = "vfs"\nrunroot = "/run/containers/storage"\ngraphroot = "/var/lib/containers/storage"\n',
  '/etc/containers/containers.conf': '[containers]\nkeyring = false\npids_limit = 0\ndefault_sysctls = []\n',
};

export function writeOnAll(lab: GuestLab, file: string, text: string): void {
  for (const node of lab.machines) {
    mkdirSync(dirname(lab.inside(node, file)), { recursive: true });
    writeFileSync(lab.inside(node, file), text);
  }
}

export async function setUpEngines(lab: GuestLab): Promise<void> {
  for (const [file, text] of Object.entries(settings)) writeOnAll(lab, file, text);
  const restart = `chmod +x ${runtime}; umount /sys/fs/cgroup/cgroup.controllers || :
    systemctl daemon-reload; systemctl reset-failed; systemctl restart docker`;
  await Promise.all(lab.machines.map((node) => lab.shell(node, restart)));
  await lab.shell(1, 'tar -C /srv/guests/container -cf /run/web.tar .');
  await lab.run(
    1,
    'docker',
    'import',
    '--change',
    `CMD ${JSON.stringify(idleProgram('lab-web'))}`,
    '/run/web.tar',
    image,
  );
  await spreadImage(lab, image);
}

/** Gives all engines on all nodes the image that Docker has on node1, as a registry would. */
export async function spreadImage(lab: GuestLab, name: string): Promise<void> {
  await lab.shell(1, `docker save --output /shared/image.tar ${name}`);
  const load = 'for engine in docker $(command -v podman); do $engine load --input /shared/image.tar; done';
  await Promise.all(lab.machines.map((node) => lab.shell(node, load)));
}

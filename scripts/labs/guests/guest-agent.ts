/** A VM without a network is probed through the real QEMU guest agent, and restarted when that no longer answers. */

import { writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

const sid = 'vm:agent';
const channel = "<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>";

/** It runs before the small VM's own program. */
const init = `#!/bin/busybox sh
: >/dev/null # the shell opens it for a job in the background
(
  until [ -c /dev/null ]; do /bin/busybox sleep 0.2; done
  for module in virtio_pci virtio_console; do /bin/busybox modprobe $module; done
  until [ -e /dev/vport0p1 ] || [ -e /dev/vport1p1 ]; do /bin/busybox sleep 0.2; done
  /usr/sbin/qemu-ga --path /dev/vport?p1 --statedir /
) &
exec /init
`;

/** The kernel unpacks one archive after the other. */
const buildInitrd = `
cd "$(mktemp -d)"
cp --dereference --parents /usr/sbin/qemu-ga $(ldd /usr/sbin/qemu-ga | grep -o '/[^ ]*') .
install /shared/agent-init init-agent
find . | /srv/guests/container/bin/busybox cpio -o -H newc | gzip -1 | cat /srv/guests/initrd - >/shared/agent-initrd`;

export async function guestAgent(lab: GuestLab, step: Step): Promise<void> {
  const sh = async (script: string) => (await lab.shell(1, script)).trim();
  const runId = () => sh('virsh domid agent');
  const command = (execute: string, rest: object = {}) =>
    lab.run(1, 'virsh', 'qemu-agent-command', 'agent', JSON.stringify({ execute, ...rest }));
  await step('a VM without a channel cannot have the probe guest-agent', async () => {
    await lab.addVm('agent');
    const said = await sh(`holdfast add ${sid} --probe guest-agent 2>&1 || :`);
    if (!said.includes('HF_ARGUMENT')) throw new Error(said);
  });
  await step('with one, it runs for as long as its guest agent answers', async () => {
    writeFileSync(lab.shared('agent-init'), init);
    await sh(buildInitrd);
    const edits = `s#/srv/guests/initrd#/shared/agent-initrd#; s#quiet#& rdinit=/init-agent#; s#>96<#>160<#; s#</devices>#${channel}&#`;
    await sh(`sed "${edits}" /shared/agent.xml | virsh define /dev/stdin`);
    await sh(`holdfast add ${sid} --node node1 --probe guest-agent --probe-interval 1 --stop-timeout 1 --wait`);
    await until('the first answer', async () => (await lab.runsOn(sid)) === 1, 2 * patienceMs);
    const before = await runId();
    await sleep(8_000);
    if ((await runId()) !== before) throw new Error('it was restarted');
  });
  await step('it is restarted when its guest agent hangs', async () => {
    const before = await runId();
    const hang = { arguments: { path: '/bin/busybox', arg: ['killall', '-STOP', 'qemu-ga'] } };
    await command('guest-exec', hang).catch(() => undefined);
    await until('a restart', async () => ![before, '-'].includes(await runId()), 2 * patienceMs);
    await sh(`holdfast remove ${sid} --wait`);
  });
}

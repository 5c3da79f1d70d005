/** A cluster that uses every kind of setting is exported, wiped, and restored from the file. */

import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import { addHeartbeatDisk, untilHeartbeatDiskWorks } from './heartbeat-disk.js';
import { address, type GuestLab } from './lab.js';

const secret = 'open-sesame';
const localDisk = '/var/lib/libvirt/images/local.raw';
const sids = ['vm:shared', 'vm:diskless', 'vm:local', 'ct:kept', 'unit:kept.service', 'ocf:base', 'ocf:top'];

/** Each with the node that it is run on. */
const commands: readonly (readonly [node: number, command: string])[] = [
  [2, 'options shutdown_policy=migrate on-degraded=restart migrate-uri=qemu+tcp://{node}/system'],
  [3, `notify set command -- /usr/bin/tee -a /shared/${secret}.json`],
  // No BMC answers there, which only keeps the device from being validated.
  [1, `fence add node2 --agent fence_ipmilan ip=${address(2)} username=lab password=${secret}`],
  [1, 'groupadd front --nodes node1:2,node2'],
  [1, 'add vm:shared --max-restart 3 --node node1'],
  [2, 'add vm:local'],
  [1, 'add vm:diskless'],
  [1, 'add ct:kept --group front --unshared-disks replicated'],
  [1, 'add unit:kept.service --after vm:shared'],
  [1, `add ocf:base --agent ocf:heartbeat:Dummy fake=${secret} --secret-params fake --stack pair`],
  [1, 'add ocf:top --agent ocf:heartbeat:Dummy --stack pair --probe command:/bin/true'],
  [1, 'rules add resource-affinity apart --resources ocf:base,unit:kept.service --affinity negative'],
];

export async function restore(lab: GuestLab, step: Step): Promise<void> {
  const onAll = async (script: string): Promise<void> => {
    for (const node of lab.machines) await lab.run(node, 'sh', '-c', script);
  };
  const untilRunning = async (): Promise<void> => {
    for (const sid of sids) await until(`${sid} to run`, async () => (await lab.runsOn(sid)) !== null, patienceMs);
  };
  const apply = (...options: readonly string[]) => lab.run(3, 'holdfast', 'apply', '/shared/cluster.toml', ...options);
  await step('a cluster has resources of each type, rules, options, a heartbeat disk and a fence device', async () => {
    await prepareHosts(lab, onAll);
    await addHeartbeatDisk(lab);
    for (const [node, command] of commands) await lab.run(node, 'holdfast', ...command.split(' '));
    await untilRunning();
  });
  const exported = await step('it is exported without its secrets', async () => {
    const text = await lab.run(1, 'holdfast', 'export', '--secrets', '/shared/secrets.toml');
    if (text.includes(secret.slice(0, 8))) throw new Error(`the export has a secret:\n${text}`);
    writeFileSync(lab.shared('cluster.toml'), text);
    return text;
  });
  await step("all nodes lose their power, the cluster's state and the VMs' definitions", async () => {
    await onAll(
      'systemctl mask --runtime holdfast; systemctl kill --signal KILL holdfast; rm -rf /var/lib/holdfast/* /etc/libvirt/qemu/*.xml',
    );
    await lab.powerOff(...lab.machines);
    await lab.boot(...lab.machines);
    await lab.untilWhole(patienceMs);
    expect('resources after the wipe', (await lab.status(1))?.services.length, 0);
  });
  await step('the file is applied, and everything runs', async () => {
    await apply('--secrets', '/shared/secrets.toml', '--yes');
    await untilRunning();
    await untilHeartbeatDiskWorks(lab);
    expect('the node of vm:local', await lab.runsOn('vm:local'), 2);
    await lab.run(2, 'holdfast', 'notify', 'test');
  });
  await step('a VM migrates live, and the export is the same as before', async () => {
    const target = (await lab.runsOn('vm:diskless')) === 3 ? 1 : 3;
    await lab.run(1, 'holdfast', 'migrate', 'vm:diskless', `node${target}`);
    await until('it to migrate', async () => (await lab.runsOn('vm:diskless')) === target, 60_000);
    expect('the second export', await lab.run(2, 'holdfast', 'export'), exported);
    expect('a second run', await apply('--prune'), 'nothing to change\n');
  });
  await step("an edit of a definition reaches the VM's node, unless libvirt would reject it", async () => {
    const edit = (to: string) => writeFileSync(lab.shared('cluster.toml'), exported.replaceAll('<acpi/>', to));
    edit('<acpi/><no-such-feature/>');
    const refusal = await lab.run(3, 'sh', '-c', '! holdfast apply /shared/cluster.toml --yes 2>&1');
    expect('the number of refusals', refusal.match(/cluster.toml:\d+: .*HF_ARGUMENT/g)?.length, 3);
    edit('<acpi/><pae/>');
    await apply('--yes');
    const isDefined = async () => (await lab.run(2, 'virsh', 'dumpxml', '--inactive', 'local')).includes('<pae/>');
    await until('libvirt to have it', isDefined, patienceMs);
    expect('a second run', await apply(), 'nothing to change\n');
  });
  await step('a file without items removes everything', async () => {
    writeFileSync(lab.shared('cluster.toml'), 'format = 1\n');
    await apply('--prune', '--yes');
    await until('them to stop', async () => (await lab.status(1))?.services.length === 0, patienceMs);
    await onAll(`mv /etc/holdfast/lab.conf /etc/holdfast/holdfast.conf; systemctl restart holdfast`);
    await lab.untilWhole(patienceMs);
  });
  if (!existsSync(lab.shared(`${secret}.json`)) || readFileSync(lab.shared(`${secret}.json`)).length === 0)
    throw new Error('no notification has arrived');
}

async function prepareHosts(lab: GuestLab, onAll: (script: string) => Promise<void>): Promise<void> {
  // The key would override the cluster option.
  await onAll(
    'cd /etc/holdfast; cp holdfast.conf lab.conf; sed -i /^migrateUri/d holdfast.conf; systemctl restart holdfast',
  );
  await lab.untilWhole(patienceMs);
  // Every node has a file of that name, and only that of node2 is the VM's disk.
  await onAll(`truncate --size 4M ${localDisk} /storage/shared.raw`);
  await lab.addVm('shared', { disk: '/storage/shared.raw', ip: address(60) });
  // libvirt does not know that /storage is shared, so only this one can migrate.
  await lab.addVm('diskless');
  await lab.addVm('local', { disk: localDisk });
  await lab.run(
    1,
    'sh',
    '-c',
    `sed -i "s|<devices>|&<graphics type='vnc' passwd='${secret.slice(0, 8)}'/><video><model type='none'/></video>|" /shared/diskless.xml; virsh define /shared/diskless.xml`,
  );
  await lab.addContainer('kept');
  await lab.addUnit('kept.service', '[Service]\nExecStart=sleep infinity\n');
}

function expect(what: string, actual: unknown, expected: unknown): void {
  if (actual !== expected) throw new Error(`${what} is\n${actual}\ninstead of\n${expected}`);
}

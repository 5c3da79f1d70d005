/** The agent is restarted while libvirt is blocked on storage that does not answer. No node may be reset. */

import { writeFileSync } from 'node:fs';
import { WatchdogRecord } from '../cluster/records.js';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';
import { disk, GuestNeeds } from './supplies.js';

const host = 1;
const vm = 'vm:stuck';
const unit = 'unit:idle.service';

const domain = `<domain type='qemu'><name>stuck</name><memory unit='MiB'>32</memory><os><type arch='x86_64'>hvm</type></os>
<devices><memballoon model='none'/><disk type='file'><driver type='raw' cache='none' error_policy='stop'/>
<source file='${disk}'/><target dev='vda' bus='virtio'/></disk></devices></domain>`;

export async function hungRestart(lab: GuestLab, step: Step): Promise<void> {
  const supplies = new GuestNeeds(lab);
  const sh = (command: string) => lab.shell(host, command);
  const request = (sid: string, verb: string, body = {}) =>
    lab.change(2, `/v1/resources/${sid}/${verb}`, body, patienceMs);
  const untilState = (sid: string, state: string | undefined) => {
    const stateOf = async () => (await lab.status(host))?.services.find((each) => each.sid === sid)?.state;
    return until(`${sid} to be ${state ?? 'removed'}`, async () => (await stateOf()) === state, patienceMs);
  };
  const watchdog = new WatchdogRecord(lab.path(host, 'emulator.log'));
  const resetsBefore = watchdog.resetTimes().length;

  /** libvirt waits for the disk in a job, and every other job of the VM waits for that one. */
  const blockLibvirt = async () => {
    supplies.storage('sticks', [host]);
    await sh('systemd-run --quiet --collect virsh domblkinfo stuck vda');
    const isBlocked = async () => (await sh('timeout 3 virsh domjobinfo stuck >/dev/null || echo $?')) === '124\n';
    await until('libvirt to block', isBlocked, patienceMs);
  };
  const restart = async () => {
    const isReset = () => watchdog.resetTimes().length > resetsBefore;
    let hasRestarted = false;
    // A reset ends the command.
    sh('systemctl restart holdfast').then(
      () => (hasRestarted = true),
      () => undefined,
    );
    const isTakenOver = async () => hasRestarted && (await lab.status(host))?.watchdog?.state === 'armed';
    await until('the next agent to pet the watchdog', async () => isReset() || (await isTakenOver()), patienceMs);
    supplies.storage('works', [host]);
    if (isReset()) throw new Error(`the watchdog has reset node${host}`);
    await lab.untilWhole(patienceMs);
  };

  try {
    await supplies.begin(lab.shared('visits.log'));
    await lab.addUnit('idle.service', '[Service]\nExecStart=sleep infinity\n');
    writeFileSync(lab.shared('stuck.xml'), domain);
    await sh('virsh define /shared/stuck.xml');
    for (const sid of [vm, unit]) {
      await lab.change(host, '/v1/resources', { sid, node: `node${host}` }, patienceMs);
      await until(`${sid} to run`, async () => (await lab.runsOn(sid)) === host, patienceMs);
    }
    await step('the agent is restarted while libvirt is blocked on the disk of a running VM', async () => {
      await blockLibvirt();
      await restart();
    });
    await step('the same, while systemd waits for libvirtd to restart', async () => {
      await blockLibvirt();
      await sh('systemctl --no-block restart libvirtd');
      await restart();
      await sh('systemctl start libvirtd; virsh domjobinfo stuck');
    });
    await step('the same, while a write of the agent hangs and its successor is slow to start', async () => {
      // Opening a FIFO waits for a reader. The start takes longer than the usual timeout of the watchdog.
      const fifo = '/var/lib/holdfast/resets/boot.json.new';
      const dropIn = '/etc/systemd/system/holdfast.service.d/slow.conf';
      await sh(
        `printf '[Service]\\nExecStartPre=rm ${fifo}\\nExecStartPre=sleep 8\\n' >${dropIn}; systemctl daemon-reload`,
      );
      await sh(`until mkfifo ${fifo}; do sleep 0.1; done`);
      await blockLibvirt();
      await restart();
      await sh(`rm ${dropIn}; systemctl daemon-reload`);
    });
    await step('the same, just after the last resource of the node has stopped', async () => {
      await request(vm, 'stop', { timeoutS: 0 });
      await untilState(vm, 'stopped');
      await blockLibvirt();
      // This agent never gets an answer about the VM, so it cannot tell that nothing runs here.
      await sh('systemctl restart holdfast');
      await request(unit, 'stop');
      await untilState(unit, 'stopped');
      // The next agent must find that in its store.
      await lab.change(2, '/v1/options', { shutdownPolicy: 'conditional' });
      await restart();
    });
    for (const sid of [vm, unit]) {
      await request(sid, 'remove');
      await untilState(sid, undefined);
    }
    await sh('virsh undefine stuck || :');
  } finally {
    supplies.end();
  }
}

/** The start guard with real libvirt and systemd: what it refuses, and what it must never block. */

import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

const sid = 'vm:guarded';
const start = 'virsh start guarded';
/** Starts a copy whether or not the node still has a definition. */
const create = 'virsh create /shared/guarded.xml';
const migrateTo = (node: number, how = '--live') =>
  `virsh migrate ${how} --p2p --persistent guarded qemu+tcp://node${node}/system`;

/** A VM without a system starts at once. */
function domainXml(name: string, devices = ''): string {
  return `<domain type='qemu'><name>${name}</name><uuid>${randomUUID()}</uuid><memory unit='MiB'>32</memory>
<os><type arch='x86_64' machine='pc-i440fx-7.2'>hvm</type></os><devices><memballoon model='none'/>${devices}</devices></domain>`;
}

const disk = `<disk type='file'><driver type='qcow2' cache='none'/><source file='/shared/reverted.qcow2'/><target dev='vda' bus='virtio'/></disk>`;

class Trial {
  readonly lab: GuestLab;

  constructor(lab: GuestLab) {
    this.lab = lab;
  }

  sh(node: number, command: string): Promise<string> {
    return this.lab.shell(node, command);
  }

  /** Throws unless the command fails and says `words`. */
  async refused(node: number, command: string, words: string): Promise<void> {
    const said = await this.sh(node, `if (${command}) 2>&1; then echo SUCCEEDED; fi`);
    if (said.includes('SUCCEEDED') || !said.includes(words)) {
      throw new Error(`'${command}' on node${node} was not refused with "${words}": ${said.trim()}`);
    }
  }

  /** Throws unless exactly these nodes have a QEMU of the VM. */
  async runsOnlyOn(...nodes: readonly number[]): Promise<void> {
    const found = [];
    for (const node of this.lab.machines) {
      if ((await this.sh(node, "pgrep --full 'guest=[g]uarded,' || :")) !== '') found.push(node);
    }
    if (found.join() !== nodes.join()) throw new Error(`${sid} runs on nodes [${found}] instead of [${nodes}]`);
  }

  async untilOn(node: number, which = sid): Promise<void> {
    await until(`${which} to run on node${node}`, async () => (await this.lab.runsOn(which)) === node, patienceMs);
  }

  async untilState(state: string | undefined, which = sid): Promise<void> {
    const isThere = async () =>
      (await this.lab.statuses()).every(
        (status) => status !== null && status.services.find((each) => each.sid === which)?.state === state,
      );
    await until(`${which} to be ${state ?? 'removed'}`, isThere, patienceMs);
  }

  request(verb: string, body: object = {}, which = sid): Promise<void> {
    return this.lab.change(1, `/v1/resources/${which}${verb === '' ? '' : `/${verb}`}`, body, patienceMs);
  }

  /** Does `work` while an agent is stopped, so that only the guard can act. */
  async withoutAgent(node: number, work: () => Promise<unknown>): Promise<void> {
    await this.sh(node, 'systemctl stop holdfast');
    try {
      await work();
    } finally {
      await this.sh(node, 'systemctl start holdfast');
    }
    await this.lab.untilWhole(patienceMs);
  }
}

export async function startGuard(lab: GuestLab, step: Step): Promise<void> {
  const trial = new Trial(lab);
  writeFileSync(lab.shared('guarded.xml'), domainXml('guarded'));
  await trial.sh(1, 'virsh define /shared/guarded.xml');
  await lab.change(1, '/v1/resources', { sid, node: 'node1' }, patienceMs);
  await trial.untilOn(1);
  await whileItRuns(trial, step);
  await migrations(trial, step);
  await whileItIsStopped(trial, step);
  await containers(trial, step);
}

async function whileItRuns(trial: Trial, step: Step): Promise<void> {
  const { lab } = trial;
  await step('other nodes refuse a second start, and name the owner', async () => {
    for (const node of [2, 3]) await trial.refused(node, create, `assigned ${sid} to node1`);
    await trial.runsOnlyOn(1);
  });
  await step('an unmanaged VM starts, also with the name of the managed one', async () => {
    writeFileSync(lab.shared('namesake.xml'), domainXml('guarded'));
    await trial.sh(3, 'virsh create /shared/namesake.xml; virsh destroy guarded');
  });
  await step('the owner can destroy and start it, save and restore it, and revert a snapshot', async () => {
    await trial.sh(1, 'systemctl restart holdfast');
    await lab.untilWhole(patienceMs);
    await trial.withoutAgent(1, () =>
      trial.sh(1, `virsh destroy guarded; ${start}; virsh managedsave guarded; ${start}`),
    );
    await revertSnapshot(trial);
    await trial.sh(1, 'systemctl restart libvirtd; virsh domstate guarded | grep running');
    await trial.runsOnlyOn(1);
  });
  await step('autostart is refused at boot, before the agent is up', async () => {
    const hold = '/etc/systemd/system/holdfast.service.d/hold.conf';
    await trial.sh(2, `printf '[Unit]\\nConditionPathExists=/run/released\\n' >${hold}`);
    // The agent would remove the copy.
    await trial.sh(2, 'systemctl stop holdfast; virsh define /shared/guarded.xml; virsh autostart guarded');
    await lab.shutDown(2, 'reboot');
    await lab.boot(2);
    const hasTried = async () => (await trial.sh(2, 'journalctl -b -u libvirtd')).includes('does not yet know');
    await until('libvirt to log the refusal', hasTried, patienceMs);
    await trial.refused(2, start, 'systemctl start holdfast');
    await trial.runsOnlyOn(1);
    await trial.sh(2, `virsh undefine guarded; rm ${hold}; systemctl daemon-reload; systemctl start holdfast`);
    await lab.untilWhole(patienceMs);
  });
  await step('doctor notices a hook that is missing or not loaded', async () => {
    const doctor = async (words: string) => {
      const said = await trial.sh(3, 'holdfast doctor --local | grep start-guard:');
      if (!said.includes(words)) throw new Error(`doctor does not say "${words}": ${said}`);
    };
    const hook = '/etc/libvirt/hooks/qemu.d/holdfast';
    await doctor('cannot be started');
    await trial.sh(3, `chmod -x ${hook}; systemctl restart libvirtd`);
    await doctor('not executable');
    await trial.sh(3, `virsh list; chmod +x ${hook}`);
    await doctor('has not loaded');
    await trial.sh(3, 'systemctl reload libvirtd; sleep 1');
    await doctor('cannot be started');
    await trial.refused(3, create, 'node1');
  });
}

/** Takes another VM, because libvirt does not migrate one with a local disk. */
async function revertSnapshot(trial: Trial): Promise<void> {
  const other = 'vm:reverted';
  writeFileSync(trial.lab.shared('reverted.xml'), domainXml('reverted', disk));
  await trial.sh(1, 'qemu-img create -q -f qcow2 /shared/reverted.qcow2 1M; virsh define /shared/reverted.xml');
  await trial.lab.change(1, '/v1/resources', { sid: other, node: 'node1' }, patienceMs);
  await trial.untilOn(1, other);
  await trial.sh(1, 'for verb in create-as revert delete; do virsh snapshot-$verb reverted first; done');
  await trial.request('stop', { timeoutS: 0 }, other);
  await trial.untilState('stopped', other);
  await trial.request('remove', {}, other);
  await trial.untilState(undefined, other);
  await trial.sh(1, 'virsh undefine reverted || :');
}

async function migrations(trial: Trial, step: Step): Promise<void> {
  await step('an offline migration opens no way for a start', async () => {
    await trial.withoutAgent(3, async () => {
      await trial.sh(1, migrateTo(3, '--offline'));
      await trial.refused(3, start, 'node1');
      await trial.sh(3, 'virsh undefine guarded');
    });
  });
  await step('after virsh migrate, the old node refuses a start before its agent knows', async () => {
    await trial.withoutAgent(1, async () => {
      await trial.sh(1, migrateTo(3));
      await trial.refused(1, start, 'has migrated');
    });
    // The refused start has overwritten libvirt's reason why the VM is off. The agent must not take it for a crash.
    await trial.untilOn(3);
    await trial.runsOnlyOn(3);
    await trial.sh(3, migrateTo(1));
    await trial.untilOn(1);
  });
  await step('after holdfast migrate, only the new owner may start it', async () => {
    await trial.request('migrate', { node: 'node2' });
    await trial.untilOn(2);
    await trial.refused(1, create, 'node2');
    await trial.withoutAgent(2, () => trial.sh(2, `virsh destroy guarded; ${start}`));
  });
  await step('the agent starts it on a node that it has left by migration', async () => {
    await trial.request('stop', { timeoutS: 0 });
    await trial.untilState('stopped');
    await trial.request('relocate', { node: 'node1' });
    await trial.request('enable');
    await trial.untilOn(1);
  });
}

async function whileItIsStopped(trial: Trial, step: Step): Promise<void> {
  await step('a VM that Holdfast keeps stopped starts only with the override', async () => {
    await trial.request('stop', { timeoutS: 0 });
    await trial.untilState('stopped');
    await trial.refused(1, start, `holdfast start ${sid}`);
    await trial.withoutAgent(1, async () => {
      await trial.sh(1, `touch /run/holdfast-override; ${start}; virsh destroy guarded`);
    });
    await trial.sh(1, 'journalctl -t holdfast | grep overridden; holdfast doctor | grep overridden');
    await trial.sh(1, "touch -d '11 minutes ago' /run/holdfast-override");
    await trial.refused(1, start, 'holdfast start');
  });
  await step('an ignored VM starts anywhere', async () => {
    await trial.request('', { state: 'ignored' });
    await trial.untilState('ignored');
    await trial.sh(3, `${create}; virsh destroy guarded`);
  });
  await trial.request('remove');
  await trial.untilState(undefined);
  for (const node of trial.lab.machines) await trial.sh(node, 'virsh undefine guarded || :');
}

async function containers(trial: Trial, step: Step): Promise<void> {
  const container = 'ct:guarded';
  await step('a container starts only on its owner, and anywhere once it is removed', async () => {
    await trial.lab.addContainer('guarded');
    await trial.lab.change(1, '/v1/resources', { sid: container, node: 'node1' }, patienceMs);
    await trial.untilOn(1, container);
    const explained = 'machinectl start guarded || { journalctl --sync; journalctl -u systemd-nspawn@guarded; false; }';
    for (const node of [2, 3]) await trial.refused(node, explained, `assigned ${container} to node1`);
    // The agents must not take a refused start for a second copy.
    for (const node of [2, 3]) await trial.sh(node, '! journalctl -u systemd-nspawn@guarded | grep code=killed');
    await trial.request('remove', {}, container);
    await trial.untilState(undefined, container);
    await trial.sh(2, 'machinectl start guarded; machinectl terminate guarded');
  });
}

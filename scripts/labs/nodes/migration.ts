/** Live migration on fresh nodes, after the README's commands and nothing else: also with firewalld, and in secret. */

import { readFileSync } from 'node:fs';
import { until } from '../command.js';
import { patienceMs } from '../guests/guests.js';
import { address, type GuestLab } from '../guests/lab.js';
import { sshPackages } from '../guests/migration-trust.js';
import { print, step } from '../steps.js';
import { install, join } from './installation.js';

export const migrationPackages = [...sshPackages, 'firewalld', 'tcpdump'];

const sid = 'vm:mover';
/** It is on the command line of the guest's kernel, and so in its memory. */
const marker = 'no_timer_check';
/** Memory that is neither empty nor in use, so that the time is that of the transfer. */
const ballastMiB = 1_024;

export async function migration(lab: GuestLab, file: string): Promise<void> {
  const everywhere = async (script: string) => {
    for (const node of lab.machines) await lab.shell(node, script);
  };
  let from = 1;
  const migrate = async (): Promise<void> => {
    from = (from % lab.machines.length) + 1;
    await lab.shell(1, `holdfast migrate ${sid} node${from} --wait`);
    await lab.shell(from, 'virsh domstate mover --reason | grep -q migrated');
  };
  await step('three nodes boot, each with its own host key, and without a firewall', async () => {
    await lab.up();
    await everywhere('rm /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh; systemctl stop firewalld');
    // Only Holdfast's own way to the other nodes is left.
    await everywhere('systemctl stop libvirtd libvirtd-tcp.socket; systemctl mask libvirtd-tcp.socket');
  });
  await step("the README's commands make a cluster", async () => {
    for (const node of lab.machines) await install(lab, node, file);
    // The nodes have no real watchdog.
    await everywhere(
      `printf '[watchdog]\\nemulator = "/lab/watchdog.sock"\\n' >>/etc/holdfast/holdfast.conf; systemctl restart holdfast`,
    );
    const names = lab.machines.map((node) => `node${node}=${address(node)}`);
    await join(lab, lab.othersOf(1), await lab.run(1, 'holdfast', 'cluster', 'create', 'lab', ...names));
    await lab.untilWhole(patienceMs);
  });
  await step('a VM is added, and migrates live', async () => {
    await lab.addVm('mover');
    await lab.shell(1, `holdfast add ${sid} --node node1 --stop-timeout 1 --wait`);
    await until('its system to run', () => lab.serialOutput(1, 'mover').includes('LAB up'), 2 * patienceMs);
    await migrate();
  });
  await step("with firewalld and the package's service, it migrates through the tunnel and directly", async () => {
    await everywhere('firewall-offline-cmd --add-service=holdfast; systemctl start firewalld; firewall-cmd --state');
    await migrate();
    await lab.shell(1, 'holdfast options migration-trusted=1');
    await migrate();
  });
  await step("a packet has the guest's memory only on a network that is declared trusted", async () => {
    for (const isTrusted of [true, false]) {
      await lab.shell(1, `holdfast options migration-trusted=${Number(isTrusted)}`);
      const [node, frames] = [from, `frames-${isTrusted}`];
      await lab.shell(
        node,
        `systemd-run --unit capture -p Type=exec tcpdump -Z root -B 262144 -i wire -w /run/${frames} tcp; sleep 1`,
      );
      await migrate();
      await lab.shell(node, 'systemctl stop capture');
      const packets = readFileSync(lab.inside(node, `/run/${frames}`));
      await lab.run(node, 'rm', `/run/${frames}`);
      if (packets.length < 20 * 2 ** 20) throw new Error(`only ${packets.length} bytes were captured`);
      if (packets.includes(marker) !== isTrusted)
        throw new Error(`trusted: ${isTrusted}, but the marker is ${isTrusted ? 'absent' : 'there'}`);
    }
  });
  await step(`the cost of the encryption, for a VM with ${ballastMiB} MiB of random data`, async () => {
    await addBallast(lab, from);
    for (const isTrusted of [false, true, false, true, false, true]) {
      await lab.shell(1, `holdfast options migration-trusted=${Number(isTrusted)}`);
      const cpuMs = (): number => lab.machines.reduce((sum, node) => sum + lab.cpuMs(node), 0);
      const [fromMs, fromCpuMs] = [performance.now(), cpuMs()];
      await migrate();
      const [tookS, cpuS] = [performance.now() - fromMs, cpuMs() - fromCpuMs].map((ms) => (ms / 1_000).toFixed(1));
      print(`  ${isTrusted ? 'direct' : 'tunnelled'}: ${tookS} s, ${cpuS} s of CPU on all nodes`);
    }
  });
}

/** Restarts the VM with more memory, into which QEMU loads random data. */
async function addBallast(lab: GuestLab, node: number): Promise<void> {
  const loader = `loader,file=/shared/ballast,addr=${128 * 2 ** 20},force-raw=on`;
  const device = `<commandline xmlns="http://libvirt.org/schemas/domain/qemu/1.0"><arg value="-device"/><arg value="${loader}"/></commandline>`;
  await lab.shell(
    node,
    `head --bytes=${ballastMiB}M /dev/urandom >/shared/ballast; chmod 644 /shared/ballast
    virsh setmaxmem mover ${ballastMiB + 256}M --config; virsh setmem mover ${ballastMiB + 256}M --config
    virsh dumpxml mover --inactive | sed 's|</domain>|${device}&|' | virsh define /dev/stdin
    holdfast restart ${sid} --wait; sleep 20`,
  );
}

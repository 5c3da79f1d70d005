/**
 * Renames a node, moves the cluster to new addresses, adds a link, rotates the key, and reinstalls the libraries under
 * it all, while a VM, a unit and a database stack run. Each command is interrupted once. Nothing may restart or be reset.
 */

import { cpSync, writeFileSync } from 'node:fs';
import { Watchdogs } from '../cluster/records.js';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import { addHeartbeatDisk, removeHeartbeatDisk, untilHeartbeatDiskWorks } from './heartbeat-disk.js';
import { downloadPackages } from './images.js';
import type { GuestLab } from './lab.js';
import { addStack, createDatabase, sids as stackSids } from './stack/database.js';

export const administrationPackages = ['openssh-server', 'openssh-client', 'needrestart'];

const reinstalled = ['libc6', 'corosync', 'libvirt0', 'libvirt-daemon', 'libvirt-daemon-system'];
const sids = ['vm:steady', 'unit:steady.service', ...stackSids];
/** Lists the processes of all resources on a node, with their start times. */
const processes = "ps -eo pid,lstart,args | grep -E '[g]uest=steady|[s]leep infinity|/bin/[p]ostgres' || :";
const files = 'cat /etc/corosync/authkey /etc/corosync/corosync.conf | grep -av config_version | sha256sum';

/** `$0` is the signal, and `$1` the progress line after which it is sent to the command's process group, as by Ctrl-C. */
const interrupt = `
line=$1; shift
set -m
holdfast cluster "$@" >/run/said 2>&1 &
until grep -q "$line" /run/said; do kill -0 $! || break; sleep 0.02; done
kill -$0 -- -$!
wait $! || echo "exit $?"
cat /run/said`;

export async function administration(lab: GuestLab, step: Step): Promise<void> {
  const sh = async (node: number, script: string) => (await lab.shell(node, script)).trim();
  const onAll = (script: (node: number) => string) => Promise.all(lab.machines.map((node) => sh(node, script(node))));
  const cluster = (...args: readonly string[]) => lab.run(1, 'holdfast', 'cluster', ...args);
  const placesIn = (network: string) =>
    lab.machines.map((node) => `${node === 2 ? 'hv2' : `node${node}`}=${network}.${node}`);
  const watchdogs = new Watchdogs(lab);
  let before = '';
  const undisturbed = (title: string, work: () => Promise<unknown>) =>
    step(title, async () => {
      await work();
      await lab.untilWhole(patienceMs);
      await lab.change(3, '/v1/options', { shutdownPolicy: 'conditional' }, patienceMs);
      if (watchdogs.resets().length > 0) throw new Error('a node was reset');
      const now = (await onAll(() => processes)).join('\n');
      if (now !== before) throw new Error(`a resource was restarted:\n${before}\nand now:\n${now}`);
    });
  const undone = (signal: 'INT' | 'HUP' | 'KILL', line: string, ...args: readonly string[]) =>
    undisturbed(
      `'cluster ${args[0]}' gets SIG${signal} while it is ${line}, and leaves things as they were`,
      async () => {
        const old = await onAll(() => files);
        const said = await lab.run(1, 'bash', '-c', interrupt, signal, line, ...args);
        if (!said.includes(signal === 'KILL' ? 'exit 137' : 'exit 3')) throw new Error(said);
        if (signal === 'KILL') await cluster('sync');
        if ((await onAll(() => files)).join() !== old.join()) throw new Error(`the files have changed: ${said}`);
        await cluster('status');
      },
    );
  const rejoins = async (node: number) => {
    await sh(node, 'systemctl restart corosync');
    await until(
      'the ring',
      () =>
        cluster('status').then(
          () => true,
          () => false,
        ),
      patienceMs,
    );
  };

  await step('the nodes get ssh keys, more addresses, a VM, a unit and a database', async () => {
    await sh(1, "ssh-keygen -q -t ed25519 -N '' -f /shared/id");
    const ssh = 'install -Dm 600 /shared/id /root/.ssh/id_ed25519; cp /shared/id.pub /root/.ssh/authorized_keys';
    await onAll(
      (node) => `${ssh}; printf 'StrictHostKeyChecking accept-new\\nLogLevel error\\n' >/root/.ssh/config
      for network in 10.79.0 10.80.0; do ip address add $network.${node}/24 dev host0; done`,
    );
    await addHeartbeatDisk(lab);
    await createDatabase(lab);
    await addStack(lab);
    await lab.addVm('steady');
    await lab.addUnit('steady.service', '[Service]\nExecStart=sleep infinity\n');
    await sh(1, 'holdfast rules add node-affinity home --resources vm:steady --nodes node2 --strict');
    await sh(
      1,
      'holdfast add vm:steady --wait; holdfast add unit:steady.service --wait; holdfast start stack:db --wait',
    );
    before = (await onAll(() => processes)).join('\n');
    if (before.split('\n').filter(Boolean).length !== 3) throw new Error(`these processes run: ${before}`);
  });

  await undisturbed('a rename is refused while the new name does not resolve', async () => {
    const said = await sh(1, 'holdfast cluster rename node2 hv2 2>&1 || :');
    if (!said.includes('HF_CONFLICT')) throw new Error(said);
    await onAll(() => 'echo 10.78.0.2 hv2 >>/etc/hosts');
  });
  await undone('INT', 'installing', 'rename', 'node2', 'hv2');
  await undisturbed('node2 is renamed, with its rule', async () => {
    await cluster('rename', 'node2', 'hv2');
    if (!(await sh(3, 'holdfast rules config')).includes('hv2')) throw new Error('the rule has the old name');
  });
  await undone('INT', 'removing link 0', 'set-address', ...placesIn('10.79.0'));
  await undone('KILL', 'adding link 0', 'set-address', ...placesIn('10.79.0'));
  await undisturbed('the cluster moves to new addresses', async () => {
    await cluster('set-address', ...placesIn('10.79.0'));
    const links = await sh(3, 'corosync-cfgtool -n');
    if (links.includes('10.78.0') || !links.includes('10.79.0.1')) throw new Error(links);
  });
  await undone('HUP', 'adding link 1', 'add-link', ...placesIn('10.80.0'));
  await undisturbed('a second link is added', () => cluster('add-link', ...placesIn('10.80.0')));
  await undone('INT', 'installing', 'rotate-key');
  await undisturbed('the key is rotated, and a restarted corosync rejoins with it', async () => {
    const old = await sh(1, files);
    await cluster('rotate-key');
    const now = new Set(await onAll(() => files));
    if (now.size !== 1 || now.has(old)) throw new Error('the nodes do not have one new key');
    await rejoins(3);
    await untilHeartbeatDiskWorks(lab);
  });
  await undisturbed(
    "status notices another key and another corosync.conf, and 'cluster sync' repairs them",
    async () => {
      const warnings = async () =>
        ((await lab.status(1))?.warnings ?? []).filter(({ about }) => about === 'corosync').length;
      await sh(
        3,
        "head -c 256 /dev/urandom >/etc/corosync/authkey; sed -i 's/^totem {/&\\n  token: 4000/' /etc/corosync/corosync.conf",
      );
      await until('two warnings', async () => (await warnings()) === 2, patienceMs);
      await cluster('sync');
      await until('no warning', async () => (await warnings()) === 0, patienceMs);
    },
  );
  await undisturbed(`${reinstalled.join(', ')} are reinstalled on all nodes, with needrestart active`, async () => {
    cpSync(await downloadPackages(lab.images, reinstalled), lab.shared('debs'), { recursive: true });
    const apt =
      'DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=a apt-get -q install -y --reinstall -o Dpkg::Options::=--force-confold /shared/debs/*.deb';
    const said = (await onAll(() => `${apt} 2>&1`)).join('\n');
    writeFileSync(lab.shared('apt.log'), said);
    const deferred = said.match(/being deferred:\n( .*\n)+/g)?.join() ?? '';
    if (!deferred.includes('steady.service') || !deferred.includes('holdfast:ocf:pg'))
      throw new Error(`needrestart has not deferred them: ${said}`);
  });
  await step('a migration shows its progress, and a restart takes the dependants along', async () => {
    await sh(
      1,
      'holdfast rules remove home; holdfast migrate vm:steady node1 --wait; holdfast migrate vm:steady hv2 --wait',
    );
    const said = await sh(1, 'holdfast restart ocf:fs --wait');
    if (!stackSids.every((sid) => said.includes(`${sid} is running`))) throw new Error(said);
  });
  await step('the resources are removed, and the cluster is as it was', async () => {
    for (const sid of [...sids].reverse()) await sh(1, `holdfast remove ${sid} --wait`);
    await removeHeartbeatDisk(lab);
    await cluster('rename', 'hv2', 'node2');
  });
}

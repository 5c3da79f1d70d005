/** The life of a cluster, from the installation of the package to its removal. */

import { copyFileSync } from 'node:fs';
import { root, until } from '../command.js';
import { Guests, patienceMs, sids } from '../guests/guests.js';
import { address, type GuestLab } from '../guests/lab.js';
import { shutdown } from '../guests/operations.js';
import { removePrograms } from '../guests/removed-programs.js';
import { step } from '../steps.js';
import { fenceDevices } from './fence-devices.js';
import { pulseDisk } from './heartbeat-disk.js';
import { install, installForLab, join } from './installation.js';

const ocf = 'ocf:db';

export async function life(lab: GuestLab, first: string, second: string): Promise<void> {
  const [one = 1, ...others] = lab.machines;
  const names = lab.machines.map((node) => `node${node}=${address(node)}`);
  await step('three nodes boot', () => lab.up());

  await step('apt installs the package on each', async () => {
    for (const node of lab.machines) await installForLab(lab, node, first);
  });
  await step("'holdfast cluster' makes a cluster of them", async () => {
    await join(lab, others, await lab.run(one, 'holdfast', 'cluster', 'create', 'lab', ...names));
    await lab.untilWhole(patienceMs);
  });

  await Guests.use(lab, async (guests) => {
    const isolated = async (what: string, work: () => Promise<void>, mayReset = false) => {
      await step(what, work);
      await lab.untilWhole(patienceMs);
      guests.judge(mayReset);
    };
    await isolated('an OCF resource runs beside them, outside of the sandbox', async () => {
      const options = ['--agent', 'ocf:holdfast:exclusive', 'record=/shared'];
      await lab.run(one, 'holdfast', 'add', ocf, ...options);
      await until(`${ocf} to run`, () => lab.runsOn(ocf), patienceMs);
    });
    await isolated('each node is upgraded, and everything runs on', async () => {
      const before = sids.map((sid) => guests.place(sid).name);
      for (const node of lab.machines) {
        await install(lab, node, second);
        await lab.untilWhole(patienceMs);
      }
      const isSame = sids.every((sid, i) => guests.place(sid).name === before[i]);
      if (!isSame) throw new Error('a guest was restarted');
    });
    await isolated('the start guard of the package refuses a second copy', async () => {
      for (const node of lab.othersOf(guests.place('vm:beat').node)) {
        await lab.run(node, 'sh', '-c', "virsh create /shared/beat.xml 2>&1 | grep 'Holdfast has assigned vm:beat'");
        await lab.run(node, 'sh', '-c', "holdfast doctor | grep 'good .*start-guard'");
      }
    });
    await pulseDisk(guests, isolated, step);
    await isolated('a fault in holdfast.conf does not end the agent', async () => {
      const file = '/etc/holdfast/holdfast.conf';
      await lab.run(one, 'sh', '-c', `cp ${file} ${file}.good; sed -i '1i logLevel = "verbose"' ${file}`);
      await lab.run(one, 'systemctl', 'restart', 'holdfast');
      await lab.untilWhole(patienceMs);
      const { warnings = [] } = (await lab.status(one)) ?? {};
      if (!warnings.some(({ text }) => text.includes('"verbose"'))) throw new Error('the status does not show it');
      await lab.run(one, 'sh', '-c', `mv ${file}.good ${file}; systemctl restart holdfast`);
    });
    await isolated('an agent that hangs is started again before its lease ends', async () => {
      const pid = () => lab.run(one, 'systemctl', 'show', '--value', '--property=MainPID', 'holdfast');
      copyFileSync(`${root}dist/scripts/labs/cluster/block-javascript.js`, lab.shared('block-javascript.mjs'));
      const hook = '[Service]\nEnvironment=NODE_OPTIONS=--import=/shared/block-javascript.mjs\n';
      const place = '/run/systemd/system/holdfast.service.d';
      await lab.run(one, 'sh', '-c', `mkdir ${place}; printf '${hook}' >${place}/hook.conf; systemctl daemon-reload`);
      await lab.run(one, 'systemctl', 'restart', 'holdfast');
      await lab.untilWhole(patienceMs);
      const hung = await pid();
      await lab.run(one, 'kill', '-USR2', hung.trim());
      await until('systemd to start it again', async () => ![hung, '0\n'].includes(await pid()), patienceMs);
      await lab.run(one, 'sh', '-c', `rm -r ${place}; systemctl daemon-reload`);
    });
    await removePrograms(guests, step);
    await isolated(
      'a node is isolated: what it ran starts elsewhere',
      async () => {
        const { node } = guests.place('vm:beat');
        await lab.cut(node);
        const rest = lab.othersOf(node);
        await until(`node${node} to be reset`, () => lab.status(node).then((status) => status === null), patienceMs);
        await guests.untilRunning(sids, rest);
        await lab.heal();
      },
      true,
    );
    await isolated('the power of all nodes fails: everything runs again', async () => {
      await lab.powerOff(...lab.machines);
      await lab.boot(...lab.machines);
      await lab.untilWhole(patienceMs);
      await guests.untilRunning(sids);
    });
    await lab.run(one, 'holdfast', 'remove', ocf);
  });
  await step('fence agents power-cycle a node, called from inside the sandbox', () => fenceDevices(lab));
  await shutdown(lab, step);

  const last = lab.machines.at(-1) ?? 3;
  await step('a package whose node runs something cannot be removed', async () => {
    const options = ['--agent', 'ocf:holdfast:exclusive', 'record=/shared'];
    await lab.run(one, 'holdfast', 'add', ocf, '--node', `node${last}`, ...options);
    await until(`${ocf} to run`, () => lab.runsOn(ocf), patienceMs);
    const refusal = await lab.run(last, 'apt-get', 'purge', '-y', 'holdfast').then(
      () => null,
      (error: Error) => error.message,
    );
    if (refusal === null) throw new Error('it was removed');
    await lab.run(one, 'holdfast', 'remove', ocf);
    await until(`${ocf} to be gone`, async () => (await lab.status(one))?.services.length === 0, patienceMs);
  });
  await step('a node leaves the cluster, and its package leaves nothing', async () => {
    await lab.run(last, 'apt-get', 'purge', '-y', 'holdfast');
    await lab.run(last, 'systemctl', 'disable', '--now', 'corosync');
    const rest = lab.othersOf(last);
    await join(lab, rest.slice(1), await lab.run(one, 'holdfast', 'cluster', 'remove', `node${last}`));
    const find = 'find /etc /usr /var/lib /run -name "*holdfast*" -not -path "/usr/lib/ocf/*" -not -name "*.service.d"';
    const left = (
      await lab.run(last, 'sh', '-c', `${find}; systemctl list-units --all --no-legend 'holdfast*'`)
    ).trim();
    if (left !== '') throw new Error(`this is left: ${left.replaceAll('\n', ', ')}`);
    await until(
      'the others to keep running',
      async () => {
        const statuses = await Promise.all(rest.map((node) => lab.status(node)));
        return statuses.every((status) => status?.cluster.quorate === true && status.nodes.length === rest.length);
      },
      patienceMs,
    );
  });
}

/** Mishaps of a healthy host that have a gentler remedy than a reset. Its resource has to keep running throughout. */

import { setTimeout as sleep } from 'node:timers/promises';
import { WatchdogRecord } from '../cluster/records.js';
import { until } from '../command.js';
import type { Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

const host = 2;
const sid = 'unit:steady.service';
/** Many times the delay with which systemd restarts corosync. */
const restartMs = 2_000;

export async function noReset(lab: GuestLab, step: Step): Promise<void> {
  const sh = async (command: string) => (await lab.shell(host, command)).trim();
  const pidOf = (unit: string) => sh(`systemctl show --property=MainPID --value ${unit}`);
  const watchdog = new WatchdogRecord(lab.path(host, 'emulator.log'));
  const resetsBefore = watchdog.resetTimes().length;
  await lab.addUnit('steady.service', '[Service]\nExecStart=sleep infinity\n');
  await lab.change(1, '/v1/resources', { sid, node: `node${host}` }, patienceMs);
  await until(`${sid} to run`, async () => (await lab.runsOn(sid)) === host, patienceMs);
  const resourcePid = await pidOf('steady');
  const survives = (title: string, mishap: () => Promise<unknown>) =>
    step(title, async () => {
      await mishap();
      await lab.untilWhole(patienceMs);
      await lab.change(host, '/v1/options', { shutdownPolicy: 'conditional' }, patienceMs);
      await until('an armed watchdog', async () => (await lab.status(host))?.watchdog?.state === 'armed', patienceMs);
      if (watchdog.resetTimes().length > resetsBefore) throw new Error(`node${host} was reset`);
      if ((await pidOf('steady')) !== resourcePid) throw new Error(`${sid} was restarted`);
    });

  for (const signal of ['KILL', 'SEGV']) {
    await survives(`corosync is restarted after SIG${signal}`, async () => {
      const crashed = await pidOf('corosync');
      await sh(`kill -${signal} ${crashed}`);
      await until('a new corosync', async () => ![crashed, '0'].includes(await pidOf('corosync')), patienceMs);
    });
  }
  for (const command of ['systemctl stop corosync', 'corosync-cfgtool -H', `corosync-cfgtool -k ${host}`]) {
    await survives(`corosync stays stopped after '${command}'`, async () => {
      const stopped = await pidOf('corosync');
      // The tool may lose its connection before it has an answer.
      await sh(`${command} || :`);
      await until('corosync to exit', async () => (await pidOf('corosync')) !== stopped, patienceMs);
      await sleep(restartMs);
      if ((await pidOf('corosync')) !== '0') throw new Error('corosync was restarted');
      await sh('systemctl start corosync');
    });
  }
  await survives('the agent is stopped while systemd is slow to answer', async () => {
    const slow = '/usr/local/bin/systemctl';
    await sh(`printf '#!/bin/sh\\nsleep 7\\nexec /bin/systemctl "$@"\\n' >${slow}; chmod +x ${slow}`);
    await sh(`/bin/systemctl stop holdfast; rm ${slow}`);
    const isReleased = (await lab.status(1))?.nodes.some(({ nodeId, unprotected }) => nodeId === host && unprotected);
    if (!isReleased) throw new Error('the agent has left its watchdog armed');
    await sh('systemctl start holdfast');
  });
  await survives('a stop waits while its vote is needed, and systemd shows why', () => stopBothOthers(lab));
  const machineId = await sh('cat /etc/machine-id');
  await survives('the agent is restarted with a new machine id', () =>
    sh('systemd-id128 new >/etc/machine-id; systemctl restart holdfast'),
  );
  await sh(`echo ${machineId} >/etc/machine-id`);
  await lab.change(1, `/v1/resources/${sid}/remove`, {}, patienceMs);
  const isRemoved = async () => (await lab.status(1))?.services.every((each) => each.sid !== sid) === true;
  await until(`${sid} to be removed`, isRemoved, patienceMs);
}

async function stopBothOthers(lab: GuestLab): Promise<void> {
  const [first, last] = [3, 1];
  const shown = async (property: string) =>
    (await lab.run(last, 'systemctl', 'show', `--property=${property}`, '--value', 'holdfast')).trim();
  await lab.run(first, 'systemctl', 'stop', 'holdfast');
  await lab.run(last, 'systemctl', 'stop', '--no-block', 'holdfast');
  const isBroadcast = async (): Promise<boolean> => {
    const status = await shown('StatusText');
    const broadcasts = await lab.run(last, 'journalctl', '--unit=holdfast', '--priority=emerg', '--output=cat');
    return status !== '' && broadcasts.includes(status);
  };
  await until('a status line, and its broadcast', isBroadcast, patienceMs);
  await lab.run(first, 'systemctl', 'start', 'holdfast');
  await until('the stop to end', async () => (await shown('ActiveState')) === 'inactive', patienceMs);
  if ((await shown('StatusText')) !== '') throw new Error('the stopped unit still shows that it waits');
  await lab.run(last, 'systemctl', 'start', 'holdfast');
}

/** Five faults in one night. Afterwards the manual's commands find each of them, with curl and jq on a node that had none. */

import { copyFileSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../command.js';
import { print, type Step } from '../steps.js';
import { patienceMs } from './guests.js';
import type { GuestLab } from './lab.js';

export const nightPackages = ['curl', 'jq', 'prometheus', 'monitoring-plugins-basic', 'libmonitoring-plugin-perl'];

const failing = `[Service]\nExecStartPre=sh -c 'echo "FATAL: cannot read /etc/app.conf"; exit 3'\nExecStart=sleep infinity\n`;

/** SIGSTOP would stop the keeper too. This traces only the main thread (PTRACE_SEIZE, PTRACE_INTERRUPT), until systemd kills it. */
const holdMainThread =
  '$pid = 0 + shift; syscall(101, $_, $pid, 0, 0) == 0 or die $! for 0x4206, 0x4207; 1 while waitpid($pid, 0x40000000) > 0';

/** Each is on a line with its time. */
const traces = [
  /the agent on node2 has hung or crashed/,
  /node3 was unreachable, but kept running.* 3 times/,
  /the disk of node2 took \d+\.\d s/,
  /unit:app\.service.*exit 3.*FATAL: cannot read/,
  /self-fenced/,
];

export async function night(lab: GuestLab, step: Step): Promise<void> {
  const isOnline = async (node: number) => (await lab.status(1))?.nodes[node - 1]?.state === 'online';
  const untilAway = (node: number) =>
    until(`node${node} to be missed`, async () => !(await isOnline(node)), patienceMs);
  await step('node2 and node3 run a service', async () => {
    await lab.shell(2, 'systemctl stop holdfast; cp -a /var/lib/holdfast /storage/store');
    await lab.shell(2, 'mount --bind /storage/store /var/lib/holdfast; systemctl start holdfast');
    await lab.untilWhole(patienceMs);
    for (const node of [2, 3]) {
      await lab.addUnit(`idle${node}.service`, '[Service]\nExecStart=sleep infinity\n');
      await lab.shell(1, `holdfast add unit:idle${node}.service --node node${node} --wait`);
    }
  });
  await step('the agent of node2 hangs', async () => {
    await lab.shell(2, `perl -e '${holdMainThread}' "$(systemctl show --property=MainPID --value holdfast)"`);
    await lab.untilWhole(patienceMs);
  });
  await step('the link of node3 flaps', async () => {
    for (let flap = 0; flap < 3; flap++) {
      await lab.isolate(3);
      await untilAway(3);
      await lab.heal();
      await lab.untilWhole(patienceMs);
      await sleep(15_000);
    }
  });
  await step('the disk of node2 stalls', async () => {
    await lab.freeze();
    await Promise.all([lab.shell(1, 'holdfast options max-booting=7'), sleep(12_000).then(() => lab.thaw())]);
  });
  await step('a unit fails to start', async () => {
    await lab.addUnit('app.service', failing);
    await lab.shell(1, '! holdfast add unit:app.service --node node2 --wait');
  });
  await step('node3 is isolated until it resets itself', async () => {
    await lab.isolate(3);
    await until(
      'its service to fail over',
      async () => ((await lab.runsOn('unit:idle3.service', [1, 2])) ?? 3) !== 3,
      2 * patienceMs,
    );
    await lab.heal();
    await lab.untilWhole(2 * patienceMs);
    await sleep(15_000);
  });
  await step("the manual's commands on node1 find the cause and the time of each", async () => {
    const manual = readFileSync('src/man/holdfast-troubleshooting.7.md', 'utf8');
    const output = await lab.shell(1, /```sh\n(socket=.*?)```/s.exec(manual)?.[1] ?? 'false');
    print(output);
    const timed = output.split('\n').filter((line) => /^\d{4}-\d\d-\d\dT/.test(line));
    const missing = traces.filter((trace) => !timed.some((line) => trace.test(line)));
    if (missing.length > 0) throw new Error(`no line has ${missing.join(' or ')}`);
  });
  await step("Debian's monitoring tools accept the check, the metrics and the alert rules", () => checkMonitoring(lab));
}

async function checkMonitoring(lab: GuestLab): Promise<void> {
  copyFileSync('src/metrics/alerts.yml', lab.shared('alerts.yml'));
  const parse = `use Monitoring::Plugin::Performance; exit(scalar(@_ = Monitoring::Plugin::Performance->parse_perfstring(<>)) != 3)`;
  await lab.shell(
    1,
    `curl -s --unix-socket /run/holdfast/holdfast.sock http://holdfast/metrics | promtool check metrics
    promtool check rules /shared/alerts.yml
    /usr/lib/nagios/plugins/negate --critical=OK --warning=UNKNOWN "$(command -v holdfast)" health
    holdfast health | cut -d '|' -f 2 | perl -e '${parse}'`,
  );
}

/**
 * Nodes without a validation are fenced. Two guests form a cluster in which neither has quorum alone, and each runs a
 * resource. So one cut tests two watchdogs.
 */

import { monotonicMs } from '../../host.js';
import { type Bench, patienceMs } from '../bench.js';
import { checkReport, seconds } from '../checker.js';
import { type Driver, softdog } from '../drivers.js';
import { address } from '../files.js';
import { isRun } from '../guest.js';
import {
  boundMs,
  byBoth,
  bySoftdog,
  hasPrinted,
  type Outcome,
  runsProtected,
  type Site,
  slowMs,
  type Tell,
  unless,
} from './node.js';

/** The driver of ib700 does not show whether it has nowayout, so it is not armed without a validation. */
const onlySoftdog = [softdog.name, 'ib700'];

export async function fenceBoth(site: Site, tell: Tell, [one, other]: readonly [Driver, Driver]): Promise<void> {
  const pair = await Promise.all([
    site.boot({ driver: one, node: 1, nodes: 2 }),
    site.boot({ driver: other, node: 2, nodes: 2 }),
  ]);
  const onBoth = (step: string, work: (bench: Bench) => Promise<Outcome>) =>
    Promise.all(pair.map(async (bench) => tell(bench, step, await work(bench))));
  const runs = (bench: Bench) => runsProtected(bench, onlySoftdog.includes(bench.driver.name) ? bySoftdog : byBoth);

  await createCluster(...pair);
  await onBoth('runs a resource', runs);
  await onBoth('loses quorum', (bench) => loseQuorum(site, bench));
  for (const { guest } of pair) site.hub.heal(guest.name);
  await onBoth('runs it after the reset', runs);
  await onBoth('agent frozen', freeze);
}

async function createCluster(first: Bench, second: Bench): Promise<void> {
  const create = `holdfast cluster create lab node1=${address(1)} node2=${address(2)} --json`;
  const printed = await first.guest.sh(`${create} 2>/dev/console`, slowMs);
  const { token }: { token: string } = JSON.parse(printed);
  await second.guest.sh(`echo '${token}' | holdfast cluster join`, slowMs);
  for (const node of [1, 2])
    await first.untilDone(`holdfast add ocf:witness${node} --agent ocf:holdfast:witness --node node${node}`);
  await first.untilDone(
    'holdfast rules add resource-affinity apart --affinity negative --resources ocf:witness1,ocf:witness2',
  );
}

async function loseQuorum(site: Site, bench: Bench): Promise<Outcome> {
  const sinceMs = monotonicMs();
  site.hub.cut(bench.guest.name);
  const { told, failures } = await awaitFence(bench, sinceMs);
  // A BMC is not reset with its host, so its watchdog keeps counting until the driver is loaded.
  const isResetTwice = bench.driver.name === 'ipmi' && (await bench.allowSecondBoot());
  return { told: isResetTwice ? `${told}, and again during the boot` : told, failures };
}

/** Only softdog may reset the node: not the unvalidated hardware, and not an agent that systemd has restarted. */
async function freeze(bench: Bench): Promise<Outcome> {
  const pid = await bench.guest.sh('systemctl show --value --property=MainPID holdfast');
  const sinceMs = monotonicMs();
  await bench.guest.sh(`[ ${pid} -gt 0 ] && kill -STOP ${pid}`);
  const { told, failures, by, end } = await awaitFence(bench, sinceMs);
  const former = new Set(end.pets.filter(({ atMs }) => atMs < sinceMs).map(({ thread }) => thread));
  const isRestarted =
    end.pets.some(({ thread }) => !former.has(thread)) || hasPrinted(bench, sinceMs, 'Watchdog timeout');
  return {
    told,
    failures: [
      ...failures,
      ...unless(by === 'softdog', 'softdog has not fired'),
      ...checkReport(end.announced, false),
      ...unless(!isRestarted, 'systemd has killed the agent before the reset'),
    ],
  };
}

async function awaitFence(bench: Bench, sinceMs: number) {
  const end = await bench.awaitReset(sinceMs, boundMs + patienceMs);
  const tookMs = end.resetMs - sinceMs;
  const by = resetter(bench, sinceMs);
  const failures = [
    ...unless(tookMs <= boundMs, `the bound is ${seconds(boundMs)}`),
    ...unless(bench.guest.find(sinceMs, isRun).length > 0, 'the resource did not run at the time of the fault'),
  ];
  return { told: `reset after ${seconds(tookMs)} by ${by}`, failures, by, end };
}

/** By the last words of the kernel. */
function resetter(bench: Bench, sinceMs: number): 'softdog' | 'the agent' | 'hardware' {
  if (hasPrinted(bench, sinceMs, 'softdog: Initiating system reboot')) return 'softdog';
  return hasPrinted(bench, sinceMs, 'sysrq: Resetting') ? 'the agent' : 'hardware';
}

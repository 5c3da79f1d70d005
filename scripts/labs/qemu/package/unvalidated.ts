/** A single node without a validation: what its hardware adds to softdog, and a softdog that would reset nothing. */

import { setTimeout as sleep } from 'node:timers/promises';
import { monotonicMs } from '../../host.js';
import { type Bench, patienceMs } from '../bench.js';
import { checkReport, seconds } from '../checker.js';
import { i6300esb, softdog } from '../drivers.js';
import { isPet, isRun } from '../guest.js';
import {
  boundMs,
  byBoth,
  hasPrinted,
  type Outcome,
  runsProtected,
  type Site,
  slowMs,
  statusOf,
  type Tell,
  unless,
} from './node.js';

/** Longer than any timeout that a restart leaves behind, and than an agent needs to start a resource. */
const watchedMs = 30_000;

export async function restartAgent(site: Site, tell: Tell): Promise<void> {
  // On a busy host an emulated agent takes longer to restart than a watchdog allows.
  const bench = await site.bootAlone(i6300esb, { ownTime: true });
  await bench.addWitness();
  await bench.ready();
  tell(bench, 'agent restarted', await restart(bench, 'systemctl restart holdfast'));
  tell(bench, 'agent killed', await restart(bench, 'systemctl kill --kill-whom=main --signal=KILL holdfast'));
  tell(bench, 'agent stopped', await stop(bench));
}

async function restart(bench: Bench, command: string): Promise<Outcome> {
  const { guest } = bench;
  const sinceMs = monotonicMs();
  await guest.sh(command, slowMs);
  await guest.sh(`sleep ${watchedMs / 1_000}`, slowMs);
  const { told, failures } = await runsProtected(bench, byBoth);
  await guest.until('running resource', monotonicMs(), isRun, watchedMs);
  const isUndisturbed = guest.find(sinceMs, isRun).every(({ count }) => count > 1);
  return {
    told: `no reset in ${seconds(monotonicMs() - sinceMs)}; ${told}`,
    failures: [...failures, ...unless(isUndisturbed, 'the resource was restarted')],
  };
}

async function stop({ guest }: Bench): Promise<Outcome> {
  await guest.sh(`systemctl stop holdfast && sleep ${watchedMs / 1_000}`, slowMs);
  await guest.until('running resource', monotonicMs(), isRun, watchedMs);
  const states = await guest.sh('echo $(cat /sys/class/watchdog/*/state)');
  return {
    told: `no reset in ${seconds(watchedMs)}`,
    failures: unless(states === 'inactive inactive', `the states of the watchdogs are: ${states}`),
  };
}

export async function crashKernel(site: Site, tell: Tell): Promise<void> {
  const bench = await site.bootAlone(i6300esb);
  await bench.addWitness();
  await bench.ready();
  tell(bench, 'kernel panic', await panic(bench));
}

async function panic(bench: Bench): Promise<Outcome> {
  const sinceMs = monotonicMs();
  bench.guest.sh('echo c >/proc/sysrq-trigger').catch(() => undefined); // no answer will come
  const { resetMs, announced } = await bench.awaitReset(sinceMs, boundMs + patienceMs);
  return {
    told: `reset after ${seconds(resetMs - sinceMs)}`,
    failures: [
      ...unless(hasPrinted(bench, sinceMs, 'Kernel panic'), 'the kernel has not panicked'),
      ...checkReport(announced, true),
      ...unless(resetMs - sinceMs <= boundMs, `the bound is ${seconds(boundMs)}`),
    ],
  };
}

/** sysfs does not show `soft_noboot`, and the agent's sandbox hides the kernel log. */
export async function refuseNoboot(site: Site, tell: Tell): Promise<void> {
  const bench = await site.bootAlone({ ...softdog, modules: ['softdog,soft_noboot=1'] });
  await bench.addWitness();
  await sleep(watchedMs);
  const { protection, watchdog } = await statusOf(bench);
  tell(bench, 'soft_noboot=1', {
    told: `${protection}: ${watchdog.detail}`,
    failures: [
      ...unless(protection === 'UNPROTECTED (no watchdog)', 'the node claims to have a watchdog'),
      ...unless(watchdog.detail?.includes('soft_noboot') ?? false, 'the status does not name the parameter'),
      ...unless(bench.guest.find(0, isPet).length === 0, 'softdog is petted'),
      ...unless(bench.guest.find(0, isRun).length === 0, 'the resource runs'),
    ],
  });
}

/** The life of a server: a burn-in before it is in a cluster, and then changes to its hardware and firmware. */

import { monotonicMs } from '../../host.js';
import type { Bench } from '../bench.js';
import { checkReport, seconds } from '../checker.js';
import { type Driver, i6300esb, itco } from '../drivers.js';
import { isReset } from '../guest.js';
import { checkRecord, lastRecord, type Validation } from '../validate-part.js';
import {
  byBoth,
  type Expected,
  hasPrinted,
  type Outcome,
  runsProtected,
  type Site,
  slowMs,
  type Tell,
  unless,
} from './node.js';

const loadS = 20;
const firstBios = '1.0.7';
const byHardware: Expected = { protection: 'protected', identity: /i6300/i, hasSecondary: false };
const dropIn = '/etc/systemd/system.conf.d/watchdog.conf';

/** A board with two watchdogs, numbered in this order. The one that is validated is i6300esb. */
function board(order: readonly Driver[], bios = firstBios): Driver {
  return {
    ...i6300esb,
    machine: itco.machine,
    devices: [...i6300esb.devices, ...itco.devices, '-smbios', `type=0,vendor=Lab,version=${bios}`],
    modules: order.flatMap(({ modules }) => modules),
  };
}

export async function validateAndChange(site: Site, tell: Tell): Promise<void> {
  const usual = [i6300esb, itco];
  const fresh = await site.bootAlone(board(usual));
  tell(fresh, 'validate --load', await fresh.attempt(() => validateUnderLoad(fresh)));
  tell(fresh, 'validate --crash', await validateCrash(fresh));
  tell(fresh, 'validate --result', await readReport(fresh));
  await fresh.addWitness();
  tell(fresh, 'validated', await runsProtected(fresh, { ...byHardware, device: '/dev/watchdog0' }));

  const swapped = await site.reboot(fresh, board([itco, i6300esb]));
  tell(swapped, 'watchdogs swapped', await runsProtected(swapped, { ...byHardware, device: '/dev/watchdog1' }));

  await swapped.guest.sh(`mkdir -p $(dirname ${dropIn}); printf '[Manager]\\nRuntimeWatchdogSec=120\\n' >${dropIn}`);
  const held = await site.reboot(swapped, board(usual));
  tell(held, 'held by systemd', await runsBesideSystemd(held));

  await held.guest.sh(`rm ${dropIn}`);
  const updated = await site.reboot(held, board(usual, '2.0.1'));
  tell(updated, 'another BIOS', await runsProtected(updated, { ...byBoth, warning: /firmware|BIOS/ }));
}

/** The sandbox hides the holder from the agent, so its warning refers to the command that names it. */
async function runsBesideSystemd(bench: Bench): Promise<Outcome> {
  const { told, failures } = await runsProtected(bench, { ...byBoth, warning: /watchdog0.*(systemd|watchdog list)/ });
  const list = await bench.guest.sh('holdfast watchdog list');
  return { told, failures: [...failures, ...unless(list.includes('RuntimeWatchdogSec'), 'the list omits the holder')] };
}

/** Runs a validation up to its reset, and returns the verdict that the next boot gives. */
async function validate(bench: Bench, options: string) {
  const sinceMs = monotonicMs();
  const command = `holdfast watchdog validate --yes ${options} || echo 'LAB FAILED: the validation has ended'`;
  await bench.guest.sh(`{ ${command}; } >/dev/console 2>&1 &`);
  const end = await bench.awaitReset(sinceMs, slowMs);
  const record = await lastRecord(bench);
  if (record === null) throw new Error('the guest was reset, but there is no record of the validation');
  return { sinceMs, end, record };
}

async function validateUnderLoad(bench: Bench) {
  const isRepeated = bench.guest.find(0, isReset).length > 0;
  const { end, record } = await validate(bench, `--load ${loadS}${isRepeated ? ' --again' : ''}`);
  const outcome = checkRecord(record, end, bench.driver);
  const { load } = record;
  return {
    ...outcome,
    told: `${outcome.told}; ${load?.pets} pets under load, longest gap ${seconds(load?.longestGapMs ?? Number.NaN)}`,
    failures: [...outcome.failures, ...checkLoad(record)],
  };
}

function checkLoad({ load, timeoutAskedS }: Validation): string[] {
  return unless(
    load?.seconds === loadS && load.pets > 0 && load.longestGapMs < timeoutAskedS * 1_000,
    `the record of the load is ${JSON.stringify(load)}`,
  );
}

async function validateCrash(bench: Bench): Promise<Outcome> {
  const { sinceMs, end, record } = await validate(bench, '--crash');
  const seenMs = end.firedMs - (end.pets.at(-1)?.atMs ?? Number.NaN);
  return {
    told: `${record.crash?.sentence} (seen ${seconds(seenMs)})`,
    failures: [
      ...unless(hasPrinted(bench, sinceMs, 'Kernel panic'), 'the kernel has not panicked'),
      ...checkReport(end.announced, true),
      ...unless(record.crash?.result === 'resets', `the result of the crash is ${record.crash?.result}`),
      ...unless(record.verdict === 'resets', `the verdict is '${record.verdict}': ${record.sentence}`),
      ...checkLoad(record),
    ],
  };
}

/** One report has the results of both validations, and says what they apply to. */
async function readReport({ guest }: Bench): Promise<Outcome> {
  const facts = ['QEMU', firstBios, 'i6300', await guest.sh('uname -r'), 'load', 'crash'];
  const failures = [];
  for (const options of ['--result', '--result --json']) {
    const report = await guest.sh(`holdfast watchdog validate ${options}`);
    failures.push(...facts.flatMap((fact) => unless(report.includes(fact), `${options} does not mention ${fact}`)));
  }
  return { told: `text and JSON, searched for ${facts.join(', ')}`, failures };
}

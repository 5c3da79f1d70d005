/** `holdfast sign-off` on a new server: one command, and no further login until the sheet is on the console. */

import type { Sheet } from '../../../../src/cli/sign-off/sheet.js';
import { monotonicMs } from '../../host.js';
import type { Bench } from '../bench.js';
import type { Driver } from '../drivers.js';
import { isReset, type Seen } from '../guest.js';
import { type Outcome, type Site, slowMs, type Tell, unless } from './node.js';

const loadS = 20;
const serial = 'LAB-4711';

const prints = (words: string) => (each: Seen) => each.kind === 'console' && each.line.includes(words);
const isSheet = prints('Sign-off ');

async function boot(site: Site, driver: Driver): Promise<Bench> {
  const bench = await site.bootAlone({ ...driver, devices: [...driver.devices, '-smbios', `type=1,serial=${serial}`] });
  await bench.untilDone('holdfast status --json 2>/dev/null');
  return bench;
}

/**
 * Follows a sign-off from outside, and returns its sheet and the number of resets.
 * @param cuts the power is cut once after each of these lines, in this order
 */
async function signOff(bench: Bench, cuts: readonly string[] = [], seconds = loadS) {
  let sinceMs = monotonicMs();
  await bench.guest.sh(`holdfast sign-off --yes --load ${seconds}`, slowMs);
  const left = [...cuts];
  for (let resets = 0; ; ) {
    const isCue = (each: Seen): boolean => left[0] !== undefined && prints(left[0])(each);
    const matches = (each: Seen): boolean => isSheet(each) || isCue(each) || (isReset(each) && each.by !== 'lab');
    const seen = await bench.guest.until('the next step of the sign-off', sinceMs, matches, 2 * slowMs);
    if (isSheet(seen)) return { sheet: await sheetOf(bench), resets };
    if (isCue(seen)) {
      left.shift();
      bench.cutPower();
    } else {
      await bench.awaitReset(sinceMs, slowMs);
      resets++;
    }
    sinceMs = monotonicMs();
  }
}

async function sheetOf(bench: Bench): Promise<Sheet> {
  await bench.answering();
  return JSON.parse(await bench.guest.sh('holdfast sign-off --result --json || :', slowMs));
}

async function judge(
  bench: Bench,
  { sheet, resets }: Awaited<ReturnType<typeof signOff>>,
  result: Sheet['result'],
): Promise<Outcome> {
  await bench.untilDone('! systemctl is-enabled --quiet holdfast-sign-off');
  const shared = await bench.guest.sh('holdfast sign-off --anonymous --json || :', slowMs);
  const tests = sheet.tests.map(
    ({ stage, verdict = 'cut short', timeoutS }) => `${stage} (${timeoutS ?? '-'} s) ${verdict}`,
  );
  return {
    told: `${sheet.result} after ${resets} resets: ${sheet.reason}; ${tests.join(', ')}\n${await bench.guest.sh('holdfast sign-off --result || :', slowMs)}`,
    failures: [
      ...unless(sheet.result === result, `the sign-off has not ${result}`),
      ...unless(sheet.serial?.includes(serial) === true, 'the sheet lacks the serial number'),
      ...unless(!shared.includes(serial) && !shared.includes(`"${sheet.host}"`), 'the anonymous sheet names the host'),
      ...unless(result !== 'passed' || sheet.tests.some(({ load }) => load?.seconds === loadS), 'no load test'),
      ...unless(result !== 'passed' || sheet.tests.at(-1)?.crash?.result === 'resets', 'no crash test'),
    ],
  };
}

export function signsOff(driver: Driver, result: Sheet['result']) {
  return async (site: Site, tell: Tell): Promise<void> => {
    const bench = await boot(site, driver);
    tell(bench, 'sign-off', await judge(bench, await signOff(bench), result));
  };
}

export function signsOffDespitePowerLosses(driver: Driver) {
  return async (site: Site, tell: Tell): Promise<void> => {
    const bench = await boot(site, driver);
    const cuts = ['the sign-off goes on', 'petted for the last time', 'crashing the kernel'];
    tell(bench, 'power losses', await judge(bench, await signOff(bench, cuts), 'passed'));
  };
}

/** Nothing can tell a power loss under load from a watchdog that fires early, so that fails the sign-off. */
export function endsUnderLoad(driver: Driver) {
  return async (site: Site, tell: Tell): Promise<void> => {
    const bench = await boot(site, driver);
    const loading = 'petting under load';
    tell(bench, 'power loss under load', await judge(bench, await signOff(bench, [loading], 3_600), 'failed'));
    // The next one begins with the test that has failed.
    const sinceMs = monotonicMs();
    await bench.guest.sh('holdfast sign-off --yes', slowMs);
    await bench.guest.until('the load test', sinceMs, prints(loading), slowMs);
    await bench.guest.sh('holdfast sign-off --cancel; sleep 20', slowMs);
    tell(bench, 'cancelled', await judge(bench, { sheet: await sheetOf(bench), resets: 0 }, 'cancelled'));
  };
}

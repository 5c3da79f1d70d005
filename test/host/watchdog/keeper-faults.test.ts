import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { loadNative } from '../../../src/host/os/native.js';
import { createWatchdog } from '../../../src/host/watchdog/keeper.js';
import { EmulatedNode } from '../../fixtures/watchdog/emulated-machine.js';

/** Returns the page faults of the keeper's thread in this process so far. */
function keeperFaults(): number {
  const tasks = readdirSync('/proc/self/task').map((task) => readFileSync(`/proc/self/task/${task}/stat`, 'utf8'));
  const keeper = tasks.find((stat) => stat.includes('(hf-keeper)'));
  return Number(keeper?.split(') ')[1]?.split(' ')[7]);
}

t.test('child processes make the keeper fault at most once each', async (t) => {
  const lab = await EmulatedNode.start(t);
  const watchdog = createWatchdog({ emulator: lab.socket });
  const leaseDeadlineMs = loadNative().boottimeMs() + 60_000;
  await watchdog.arm({ timeoutS: 30, petIntervalMs: 50, leaseMs: 60_000, leaseDeadlineMs });
  await sleep(200);
  const before = keeperFaults();
  const children = 20;
  for (let child = 0; child < children; child++) {
    execFileSync('true');
    await sleep(60);
  }
  // A page that a child shares is copied at the next write. Only the page with the thread's descriptor is shared.
  const faults = keeperFaults() - before;
  t.ok(faults <= children, `${faults} faults`);
  await watchdog.release();
});

/** A new agent, and the watchdog that an earlier agent of the same boot has left counting down. */

import { join } from 'node:path';
import { pino } from 'pino';
import t, { type Test } from 'tap';
import { findWatchdog, type LocalWatchdog } from '../../src/daemon/watchdog.js';
import { parseConfig } from '../../src/host/config.js';
import { createHostClock } from '../../src/host/os/machine.js';
import { loadNative } from '../../src/host/os/native.js';
import { EmulatedNode } from '../fixtures/watchdog/emulated-machine.js';

const native = loadNative();

async function inherit(
  t: Test,
  lab: EmulatedNode,
  timeoutS: number,
  earlier: { readonly armed: boolean; readonly parked: boolean },
): Promise<LocalWatchdog> {
  const agent = await lab.agent({ timeoutS, petIntervalMs: 100, leaseMs: 60_000, behave: 'wait' });
  agent.kill('SIGKILL');
  await lab.waitFor('release-pet');
  const config = `fenceBoundMs = 30000\nstateDir = "${join(t.testdir({}), 'state')}"\n[watchdog]\nemulator = "${lab.socket}"`;
  const log = pino({ level: 'silent' });
  return findWatchdog(parseConfig(config, ''), native, createHostClock(native), log, earlier);
}

t.test('a watchdog that is armed for running resources is left alone, whatever its timeout', async (t) => {
  const lab = await EmulatedNode.start(t, '--nowayout');
  const { keeper, info } = await inherit(t, lab, 60, { armed: true, parked: false });
  t.match(info, { active: true, timeoutS: 60 });
  t.equal(keeper?.stats().state, 'idle');
});

t.test('a parked watchdog is still petted', async (t) => {
  const lab = await EmulatedNode.start(t, '--nowayout');
  const { keeper, info } = await inherit(t, lab, 600, { armed: true, parked: true });
  t.match(info, { active: false });
  t.equal(keeper?.stats().state, 'parked');
});

t.test('the notes may still say that it is parked although it was armed since', async (t) => {
  // An agent that restarts gives its successor more time than an armed watchdog has.
  for (const timeoutS of [6, 26]) {
    const lab = await EmulatedNode.start(t, '--nowayout');
    const { keeper, info } = await inherit(t, lab, timeoutS, { armed: true, parked: true });
    t.match(info, { active: true, timeoutS });
    t.equal(keeper?.stats().state, 'idle');
  }
});

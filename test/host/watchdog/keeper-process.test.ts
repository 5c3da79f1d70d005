import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { createWatchdog } from '../../../src/host/watchdog/keeper.js';
import { EmulatedNode } from '../../fixtures/watchdog/emulated-machine.js';

/** Slack for a loaded test host. Everything here should take less than a millisecond. */
const promptMs = 250;

t.jobs = 4;

t.test('if JavaScript blocks, the keeper pets until the lease ends, then resets', async (t) => {
  const lab = await EmulatedNode.start(t);
  await lab.agent({ timeoutS: 3, petIntervalMs: 100, leaseMs: 1_500, behave: 'block' });
  const asked = await lab.waitFor('reset-requested');
  const pets = lab.petInstants();
  t.ok(pets.length >= 10, `${pets.length} pets while blocked`);
  t.ok(asked.bootMs - Math.max(...pets) < 100 + promptMs, 'it petted until the end');
  await lab.waitFor('machine-gone');
});

t.test('if the agent is killed, closing the device pets it, and it resets one timeout later', async (t) => {
  const lab = await EmulatedNode.start(t);
  const agent = await lab.agent({ timeoutS: 1, petIntervalMs: 100, leaseMs: 60_000, behave: 'wait' });
  await sleep(300);
  agent.kill('SIGKILL');
  const released = await lab.waitFor('release-pet');
  const expired = await lab.waitFor('expired');
  t.ok(expired.bootMs - released.bootMs >= 1_000);
  t.ok(expired.bootMs - released.bootMs < 1_000 + promptMs);
  await lab.waitFor('machine-gone');
  t.same(lab.events('magic-close'), []);
});

t.test('if the agent is stopped, the watchdog resets one timeout after the last pet', async (t) => {
  const lab = await EmulatedNode.start(t);
  const agent = await lab.agent({ timeoutS: 1, petIntervalMs: 100, leaseMs: 60_000, behave: 'wait' });
  agent.kill('SIGSTOP');
  const expired = await lab.waitFor('expired');
  const sincePetMs = expired.bootMs - Math.max(...lab.petInstants());
  t.ok(sincePetMs >= 1_000 && sincePetMs < 1_000 + promptMs, `${sincePetMs} ms`);
  t.same(lab.events('release-pet'), []);
  await lab.waitFor('machine-gone');
});

t.test('adopting a device neither pets it nor sets its timeout', async (t) => {
  const lab = await EmulatedNode.start(t);
  const agent = await lab.agent({ timeoutS: 2, petIntervalMs: 100, leaseMs: 60_000, behave: 'wait' });
  agent.kill('SIGKILL');
  const released = await lab.waitFor('release-pet');
  const watchdog = createWatchdog({ emulator: lab.socket });
  await watchdog.adopt();
  t.equal(watchdog.stats().state, 'open');
  t.match(lab.events('open')[1], { wasActive: true });
  const expired = await lab.waitFor('expired');
  const afterMs = expired.bootMs - released.bootMs;
  t.ok(afterMs >= 2_000 && afterMs < 2_000 + promptMs, 'only closing the device has petted it');
  t.equal(Math.max(...lab.petInstants()), released.bootMs);
  t.equal(watchdog.stats().pets, 0);
});

t.test('process.exit while armed does not disarm', async (t) => {
  const lab = await EmulatedNode.start(t);
  const agent = await lab.agent({ timeoutS: 1, petIntervalMs: 100, leaseMs: 60_000, behave: 'exit' });
  t.same(await once(agent, 'exit'), [0, null]);
  await lab.waitFor('release-pet');
  t.equal((await lab.waitFor('machine-gone')).cause, 'expired');
  t.same(lab.events('magic-close'), []);
});

t.test('Node can exit while the keeper has a notice for it', async (t) => {
  const lab = await EmulatedNode.start(t, '--no-reboot');
  const agent = await lab.agent({ behave: 'end' });
  t.same(await once(agent, 'exit'), [0, null]);
  t.match(await lab.waitFor('reset-requested'), { reason: 'ending' });
});

t.test('if a worker thread ends while armed, the process survives and the watchdog stays armed', async (t) => {
  const lab = await EmulatedNode.start(t);
  const agent = await lab.agent({ timeoutS: 3, petIntervalMs: 100, leaseMs: 1_500, behave: 'worker' });
  t.equal((await lab.waitFor('reset-requested')).reason, 'lease expired');
  t.equal(agent.exitCode, null, 'the process is alive');
  t.ok(lab.petInstants().length >= 10, 'it petted until the lease ended');
});

t.test('a worker thread with an idle keeper can end', async (t) => {
  const lab = await EmulatedNode.start(t);
  const agent = await lab.agent({ behave: 'idle-worker' });
  t.equal(agent.exitCode, null);
  t.same(lab.events('open'), []);
});

t.test('after garbage collection idle keepers end, and an armed one continues until its lease ends', async (t) => {
  const lab = await EmulatedNode.start(t);
  await lab.agent({ behave: 'collect' });
  await lab.agent({ timeoutS: 3, petIntervalMs: 100, leaseMs: 1_500, behave: 'forget' });
  t.equal((await lab.waitFor('reset-requested')).reason, 'lease expired');
});

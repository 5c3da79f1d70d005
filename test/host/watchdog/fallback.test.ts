/** A node uses the best watchdog that it can trust now, whatever has changed since its last boot. */

import { readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { defaultSubject } from '../../../src/cli/watchdog/validate.js';
import { assess, findConfiguredWatchdog, knownWatchdogs, type Policy } from '../../../src/host/watchdog/choice.js';
import { Inheritance } from '../../../src/host/watchdog/inheritance.js';
import { ValidationFiles } from '../../../src/host/watchdog/validation-record.js';
import { type Nature, verdictOf } from '../../fixtures/watchdog/validation-world.js';
import { fakeRoot, i6300esb, itco, softdog } from '../../fixtures/watchdog/watchdog-trees.js';

type Attributes = Readonly<Record<string, string>>;
const dead = { kappa: Number.POSITIVE_INFINITY };
const defaults = { kappa: null, allowUnvalidated: false };
const onlySoftdog = ['protected (not by hardware)', softdog.identity, undefined];
const both = ['protected (hardware not validated)', softdog.identity, itco.identity];
const hardware = ['protected', itco.identity, undefined];

/** One boot of a host with these watchdogs in this order. softdog comes last when it is loaded. */
function boot(t: Test, stateDir: string, watchdogs: readonly Attributes[], bios = '1.0') {
  const tree = fakeRoot(t);
  tree.board({ sys_vendor: 'Example', product_serial: '1', bios_version: bios });
  for (const [number, each] of watchdogs.entries()) tree.core(number, each, `driver_${each.max_timeout}`);
  const load = async () => {
    if (!watchdogs.includes(softdog)) tree.core(watchdogs.length, softdog, 'softdog');
  };
  const known = () => knownWatchdogs(stateDir, tree.root);
  return {
    tree,
    known,
    validate: async (number: number, nature: Partial<Nature> = {}) => {
      const { watchdogs: all, board } = await known();
      const { timeoutS: _, ...found } = all[number] ?? { timeoutS: 0 };
      await new ValidationFiles(stateDir).writeResult({ ...(await verdictOf(nature)), ...found, ...board });
    },
    /** Returns the protection, and the identities of the primary and the secondary watchdog. */
    choose: async (more: Partial<Policy> = {}, configured = 'auto') => {
      const policy = { ...defaults, ...more };
      const choice = await findConfiguredWatchdog(configured, stateDir, tree.root, load, policy);
      const { protection, problem } = assess(choice, policy);
      return [problem === null ? protection : 'refused', choice.known?.identity, choice.secondary?.identity];
    },
  };
}

t.test('a new node is protected without a validation, unless one is required', async (t) => {
  t.same(await boot(t, '/nowhere', []).choose(), onlySoftdog);
  const host = boot(t, '/nowhere', [itco]);
  t.same(await host.choose(), both);
  t.same(await host.choose({}, '/dev/watchdog0'), both);
  for (const configured of ['softdog', '/dev/watchdog9']) t.same(await host.choose({}, configured), onlySoftdog);
  t.same(await host.choose({ requireValidation: true }), ['refused', itco.identity, undefined]);
});

t.test('hardware that only raises an alarm, or cannot be stopped, is not armed', async (t) => {
  for (const flaw of [{ identity: 'iamt_wdt' }, { options: '0x8580' }])
    t.same(await boot(t, '/nowhere', [{ ...itco, ...flaw }]).choose({ allowUnvalidated: true }), onlySoftdog);
  t.same(await boot(t, '/nowhere', [{ ...itco, nowayout: '1' }]).choose(), onlySoftdog);
});

t.test('the sandboxed agent does not rely on a softdog with soft_noboot', async (t) => {
  const host = boot(t, '/nowhere', [itco]);
  host.tree.write('run/holdfast/watchdog-drivers.log', 'softdog: initialized. soft_noboot=1 soft_margin=60 sec\n');
  t.same(await host.choose(), ['refused', itco.identity, undefined]);
});

t.test('after a firmware update, or while systemd holds the hardware, softdog takes over', async (t) => {
  const state = t.testdir({});
  const host = boot(t, state, [itco, softdog]);
  await host.validate(0);
  await host.validate(1);
  t.same(await host.choose(), hardware);
  const updated = boot(t, state, [itco, softdog], '1.1');
  t.same(await updated.choose(), both);
  t.same(await updated.choose({ requireValidation: true }), onlySoftdog);
  host.tree.opens(1, 'systemd', 'dev/watchdog0');
  t.same(await host.choose(), onlySoftdog);
});

t.test('verdicts follow the hardware when the numbers swap, and a failure outlasts an update', async (t) => {
  const state = t.testdir({});
  await boot(t, state, [i6300esb, itco]).validate(0, dead);
  // This verdict is stored under the name that the first one had.
  await boot(t, state, [itco, i6300esb]).validate(0);
  t.same(await boot(t, state, [i6300esb, itco]).choose(), hardware);
  t.same(await boot(t, state, [itco]).choose(), hardware, 'now its driver is known');
  t.same(await boot(t, state, [i6300esb], '1.1').choose({ allowUnvalidated: true }), onlySoftdog);
  await boot(t, state, [itco, i6300esb]).validate(1);
  t.same(readdirSync(join(state, 'watchdog')).sort(), ['history', 'watchdog0.json', 'watchdog1.json']);
});

t.test('two watchdogs of one model have a verdict each', async (t) => {
  const state = t.testdir({});
  await boot(t, state, [itco, itco]).validate(1);
  const { watchdogs } = await boot(t, state, [softdog, itco, itco]).known();
  t.same(
    watchdogs.map(({ validation }) => validation?.verdict),
    [undefined, undefined, 'resets'],
  );
});

t.test('the one that is left of two like watchdogs gets no success, and any failure', async (t) => {
  const state = t.testdir({});
  await boot(t, state, [itco, itco]).validate(0);
  t.same(await boot(t, state, [itco]).choose(), both);
  await boot(t, state, [itco, itco]).validate(1, dead);
  t.same(await boot(t, state, [itco]).choose(), onlySoftdog);
});

t.test('hardware that has fired early, or may hide its nowayout, is no secondary watchdog', async (t) => {
  const host = boot(t, t.testdir({}), [itco]);
  await host.validate(0, { kappa: 0.5 });
  t.same(await host.choose(), onlySoftdog);
  for (const [driver, isArmed] of [
    ['ib700wdt', false],
    ['ipmi_watchdog', true],
  ] as const) {
    const tree = fakeRoot(t);
    tree.legacy(driver);
    const { secondary } = await findConfiguredWatchdog('auto', '/nowhere', tree.root, async () =>
      tree.core(1, softdog, 'softdog'),
    );
    t.equal(secondary !== null, isArmed, driver);
  }
});

t.test('after a failure, the next validation tests that hardware and not softdog', async (t) => {
  const host = boot(t, t.testdir({}), [softdog, itco]);
  await host.validate(1, dead);
  const { watchdogs } = await host.known();
  t.same([defaultSubject(watchdogs, false), defaultSubject(watchdogs, true)], ['/dev/watchdog1', 'softdog']);
});

t.test('older agents, which would ignore its delay, find no verdict on a late watchdog', async (t) => {
  const state = t.testdir({});
  const host = boot(t, state, [itco]);
  await host.validate(0);
  for (const earlyMs of [-3_000, -5_000]) {
    await host.validate(0, { earlyMs });
    t.same(
      readdirSync(join(state, 'watchdog')).filter((name) => name !== 'history'),
      ['hardware-iTCO_wdt-0.json'],
    );
  }
  t.same(await host.choose(), hardware);
});

t.test("in the sandbox, a counting watchdog is another program's unless an agent may have armed it", async (t) => {
  const state = t.testdir({});
  const host = boot(t, state, [{ ...itco, state: 'active' }]);
  await host.validate(0);
  const unit = { NOTIFY_SOCKET: 'unused' };
  t.same(await host.choose(await Inheritance.read(false, unit)), onlySoftdog);
  t.same(await host.choose(await Inheritance.read(true, unit)), hardware);
  t.same(await host.choose(await Inheritance.read(false, {})), hardware);
  host.tree.write('proc/self/fd/0', '');
  symlinkSync('/dev/watchdog', join(host.tree.root, 'proc/self/fd/3'));
  const passed = await Inheritance.read(
    false,
    { ...unit, LISTEN_PID: String(process.pid), LISTEN_FDNAMES: 'watchdog' },
    host.tree.root,
  );
  t.same(await host.choose(passed), hardware);
  t.same(
    [passed.storeNameOf('/dev/watchdog0', false), passed.storeNameOf('/dev/watchdog1', true)],
    ['watchdog', 'dev-watchdog1'],
  );
});

t.test('the records that ed1af5eb wrote keep their meaning, also under other numbers', async (t) => {
  const state = fileURLToPath(new URL('../../../../test/fixtures/releases/ed1af5eb', import.meta.url));
  const { tree } = boot(t, state, []);
  tree.core(0, itco, 'iTCO_wdt', 'platform');
  tree.core(1, { ...i6300esb, identity: 'intel_oc_wdt' }, 'intel_oc_wdt', 'platform');
  const choice = await findConfiguredWatchdog('auto', state, tree.root, async () => undefined);
  t.same(
    choice.watchdogs.map(({ validation }) => validation?.verdict),
    ['resets', 'did-not-reset'],
  );
  t.same(assess(choice, defaults), { kappa: 2, validated: true, problem: null, protection: 'protected', caveat: null });
});

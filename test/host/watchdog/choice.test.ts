import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { choiceOf } from '../../../src/cli/watchdog/list.js';
import {
  findConfiguredWatchdog,
  type KnownWatchdog,
  knownProblem,
  knownWatchdogs,
  trustIn,
  watchdogAt,
} from '../../../src/host/watchdog/choice.js';
import { findWatchdogs } from '../../../src/host/watchdog/devices.js';
import { ValidationChanges } from '../../../src/host/watchdog/validation-changes.js';
import {
  boardClockErrorMs,
  readBoard,
  type Validation,
  ValidationFiles,
} from '../../../src/host/watchdog/validation-record.js';
import { protectionWarning } from '../../../src/status/warnings/watchdog.js';
import { type FakeRoot, fakeRoot, i6300esb, itco, softdog } from '../../fixtures/watchdog/watchdog-trees.js';

const noLoading = () => Promise.reject(new Error('softdog must not be loaded'));

/** The choice if unvalidated hardware may be relied on. fallback.test.ts has the default. */
function choose({ root }: FakeRoot, watchdogs: readonly KnownWatchdog[]) {
  const config = {
    kind: 'kernel',
    device: 'auto',
    kappa: null,
    allowUnvalidated: true,
    requireValidation: false,
  } as const;
  return choiceOf(config, watchdogs, root);
}

const verdict: Validation = {
  run: '0123456789abcdef',
  device: '/dev/watchdog0',
  driver: 'i6300esb',
  kind: 'hardware',
  identity: 'i6300ESB timer',
  board: 'Here Inc., Board 1',
  machine: '4c4c4544-0001, SN 1',
  firmware: '1.2, 01/02/2025',
  when: '2026-11-22T10:00:00.000Z',
  bootBefore: 'before',
  bootAfter: null,
  timeoutAskedS: 10,
  timeoutS: 10,
  verdict: 'resets',
  kappa: 1,
  measuredMs: 10_100,
  uncertaintyMs: 250,
  sentence: 'it resets',
  evidence: [],
  rounding: [],
  timeLeftS: null,
  pets: null,
};

/** Creates a state directory with these records. */
function remember(root: FakeRoot, ...verdicts: readonly Validation[]): string {
  const stateDir = join(root.root, 'state');
  mkdirSync(join(stateDir, 'watchdog'), { recursive: true });
  for (const each of verdicts) {
    writeFileSync(join(stateDir, 'watchdog', `${each.device.slice('/dev/'.length)}.json`), JSON.stringify(each));
  }
  return stateDir;
}

const here = {
  ...{ sys_vendor: 'Here Inc.', product_name: 'Board 1', board_vendor: 'Here Inc.' },
  ...{ product_uuid: '4c4c4544-0001', product_serial: 'SN 1', board_serial: 'SN 1' },
  ...{ bios_version: '1.2', bios_date: '01/02/2025' },
};

t.test('a hardware watchdog that uses the kernel’s watchdog core', async (t) => {
  const root = fakeRoot(t);
  root.core(0, { ...i6300esb, state: 'active', timeleft: '7' }, 'i6300esb');
  t.same(await findWatchdogs(root.root), {
    watchdogs: [
      {
        device: '/dev/watchdog0',
        driver: 'i6300esb',
        kind: 'hardware',
        identity: 'i6300ESB timer',
        active: true,
        timeoutS: 30,
        minTimeoutS: 1,
        maxTimeoutS: 2046,
        pretimeoutS: 0,
        timeLeftS: 7,
        nowayout: false,
        bootStatus: 0,
        stopsOnClose: false,
        inSysfs: true,
        holder: null,
        problem: null,
      },
    ],
    notes: [],
  });
});

t.test('a driver without a link is found by exclusion', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.core(1, itco, 'iTCO_wdt', 'platform');
  root.core(2, softdog, 'softdog');
  const drivers = async () => (await findWatchdogs(root.root)).watchdogs.map(({ driver }) => driver);
  t.same(await drivers(), ['i6300esb', 'iTCO_wdt', 'softdog']);
  root.write('sys/module/watchdog/holders/another_wdt', '');
  t.same(await drivers(), [null, 'iTCO_wdt', 'softdog'], 'not if there are two candidates');
});

t.test('hardware is preferred to softdog, whatever the numbers', async (t) => {
  const root = fakeRoot(t);
  root.core(0, softdog, 'softdog');
  root.core(1, itco, 'iTCO_wdt', 'platform');
  const { watchdogs } = await knownWatchdogs('/nowhere', root.root);
  t.match(watchdogs, [
    { device: '/dev/watchdog0', driver: 'softdog', kind: 'software' },
    { device: '/dev/watchdog1', driver: 'iTCO_wdt', kind: 'hardware' },
  ]);
  t.match(await choose(root, watchdogs), {
    device: '/dev/watchdog1',
    reason: /hardware; not validated yet; preferred to .*dog0/,
  });
  const validated = watchdogs.map((each) => (each.kind === 'software' ? { ...each, validation: verdict } : each));
  t.match(await choose(root, validated), { device: '/dev/watchdog1' }, 'even if only softdog is validated');
  t.match(await choose(root, watchdogs.slice(0, 1)), {
    device: '/dev/watchdog0',
    reason: /not hardware.*hung kernel/,
  });
});

t.test('a legacy driver has only /dev/watchdog', async (t) => {
  const ib700 = fakeRoot(t);
  ib700.legacy('ib700wdt');
  t.match((await findWatchdogs(ib700.root)).watchdogs, [
    {
      device: '/dev/watchdog',
      driver: 'ib700wdt',
      kind: 'hardware',
      identity: 'unknown',
      inSysfs: false,
      problem: null,
    },
  ]);
  const ipmi = fakeRoot(t);
  ipmi.legacy('ipmi_watchdog', { timeout: '10', pretimeout: '0', nowayout: 'Y', action: 'reset' });
  ipmi.opens(77, 'watchdogd', 'dev/watchdog');
  t.match((await findWatchdogs(ipmi.root)).watchdogs, [
    {
      device: '/dev/watchdog',
      driver: 'ipmi_watchdog',
      timeoutS: 10,
      nowayout: true,
      holder: { pid: 77, program: 'watchdogd', setting: null },
      problem: null,
    },
  ]);
  ipmi.write('sys/module/ipmi_watchdog/parameters/action', 'none\n');
  t.match((await findWatchdogs(ipmi.root)).watchdogs, [
    { problem: /cannot reset this node: ipmi_watchdog is configured to do nothing/ },
  ]);
  t.match(await choose(ipmi, (await knownWatchdogs('/nowhere', ipmi.root)).watchdogs), {
    device: null,
    reason: /do nothing/,
  });
});

t.test('beside a legacy driver there is no watchdog0', async (t) => {
  const root = fakeRoot(t);
  root.legacy('ib700wdt');
  root.core(1, softdog, 'softdog');
  const { watchdogs } = await knownWatchdogs('/nowhere', root.root);
  t.same(
    watchdogs.map(({ device, driver }) => [device, driver]),
    [
      ['/dev/watchdog1', 'softdog'],
      ['/dev/watchdog', 'ib700wdt'],
    ],
  );
  t.match(await choose(root, watchdogs), { device: '/dev/watchdog' });
});

const forbidden = 'iTCO_wdt iTCO_wdt.1.auto: unable to reset NO_REBOOT flag, device disabled by hardware/BIOS';

t.test('iTCO with a firmware that forbids the reset', async (t) => {
  const root = fakeRoot(t);
  root.write('sys/module/iTCO_wdt/refcnt', '0\n');
  root.kernelSays('Linux version 6.1', forbidden);
  t.match(await findWatchdogs(root.root), { watchdogs: [], notes: [/iTCO_wdt is loaded but .*NO_REBOOT/] });
  root.core(0, itco, 'iTCO_wdt', 'platform');
  t.match((await findWatchdogs(root.root)).watchdogs, [{ problem: /firmware forbids the reset \(NO_REBOOT/ }]);
  root.kernelSays(forbidden, 'iTCO_wdt iTCO_wdt.1.auto: initialized. heartbeat=30 sec (nowayout=0)');
  t.match(
    await findWatchdogs(root.root),
    { watchdogs: [{ problem: null }], notes: [] },
    'the last line in the log counts',
  );
});

t.test('softdog with soft_noboot', async (t) => {
  const root = fakeRoot(t);
  root.core(0, softdog, 'softdog');
  const line = (noboot: number) =>
    `softdog: initialized. soft_noboot=${noboot} soft_margin=60 sec soft_panic=0 (nowayout=0)`;
  root.kernelSays(line(1));
  t.match((await findWatchdogs(root.root)).watchdogs, [{ problem: /soft_noboot=1/ }]);
  root.kernelSays(line(1), line(0));
  t.match((await findWatchdogs(root.root)).watchdogs, [{ problem: null }]);
});

t.test('the holder is found, and a watchdog that systemd holds comes last', async (t) => {
  const root = fakeRoot(t);
  root.core(0, { ...i6300esb, state: 'active' }, 'i6300esb');
  root.core(1, itco, 'iTCO_wdt', 'platform');
  root.core(2, softdog, 'softdog');
  root.opens(1, 'systemd', 'dev/watchdog0');
  const { watchdogs } = await knownWatchdogs('/nowhere', root.root);
  t.match(watchdogs[0], { holder: { pid: 1, program: 'systemd', setting: 'RuntimeWatchdogSec=30' } });
  t.match(await choose(root, watchdogs), { device: '/dev/watchdog1' });
  const [held, , soft] = watchdogs;
  t.match(
    await choose(
      root,
      [held, soft].filter((each) => each !== undefined),
    ),
    { device: '/dev/watchdog2' },
  );
});

t.test('a watchdog without a usable device file is reported but not used', async (t) => {
  const root = fakeRoot(t);
  root.watchdog('watchdog0', { ...i6300esb, dev: '511:0' });
  t.match(await findWatchdogs(root.root), { watchdogs: [], notes: [/there is no \/dev\/watchdog0/] });
  root.write('dev/watchdog0', 'a file');
  t.match(await findWatchdogs(root.root), { watchdogs: [], notes: [/is not a watchdog/] });
});

t.test('softdog is loaded if there is no other watchdog', async (t) => {
  const root = fakeRoot(t);
  const load = async () => root.core(0, softdog, 'softdog');
  t.match(await findConfiguredWatchdog('auto', '/nowhere', root.root, load), {
    device: '/dev/watchdog0',
    known: { driver: 'softdog', kind: 'software' },
  });
  let loads = 0;
  const count = async () => {
    loads += 1;
  };
  root.watchdog('watchdog0', { state: 'active' });
  t.match(await findConfiguredWatchdog('auto', '/nowhere', root.root, count), { device: '/dev/watchdog0' });
  t.equal(loads, 0, 'one that is counting is used at once');
  const none = fakeRoot(t);
  await t.rejects(findConfiguredWatchdog('auto', '/nowhere', none.root, noLoading), {
    code: 'HF_WATCHDOG',
    message: /no watchdog .*softdog/,
  });
  const named = await findConfiguredWatchdog('/dev/watchdog7', '/nowhere', none.root, count);
  t.match(named, { device: '/dev/watchdog7', known: null }, 'without softdog, the error is about the named device');
  t.equal(loads, 1);
});

t.test('/dev/watchdog is another name for watchdog0', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  const { watchdogs } = await knownWatchdogs('/nowhere', root.root);
  t.equal(watchdogs.length, 1);
  t.equal((await watchdogAt(watchdogs, '/dev/watchdog', root.root))?.device, '/dev/watchdog0');
  t.equal(await watchdogAt(watchdogs, '/dev/watchdog1', root.root), null);
});

t.test('a verdict counts only for the same device, driver, host and firmware', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.board(here);
  const trust = async (stateDir: string, kappa: 1 | 2 | null = null, allowUnvalidated = false) => {
    const { device, known } = await findConfiguredWatchdog('auto', stateDir, root.root, noLoading);
    return trustIn(device, known, { kappa, allowUnvalidated });
  };
  t.match(await trust(remember(root)), {
    validated: false,
    kappa: null,
    problem: { text: /never been seen to reset this node.*watchdog validate/ },
  });
  t.match(await trust(remember(root), 1, true), {
    validated: false,
    kappa: 1,
    problem: null,
    protection: 'UNPROTECTED (unvalidated)',
  });
  t.same(await trust(remember(root, verdict)), { kappa: 1, validated: true, problem: null, protection: 'protected' });
  t.match(await trust(remember(root, { ...verdict, kappa: 2 })), { kappa: 2, validated: true });
  t.match(await trust(remember(root, verdict), 2), { kappa: 2, validated: true });
  t.match(await trust(remember(root, { ...verdict, kappa: 2 }), 1, true), {
    protection: 'UNPROTECTED (no watchdog)',
    problem: { text: /watchdog.kappa is 1 in the configuration, but .* took 2 timeouts.*set it to 2/ },
  });
  for (const [other, why] of [
    [{ driver: 'iTCO_wdt' }, /^it was done with the driver iTCO_wdt$/],
    [{ board: 'Another board' }, /^it was done with the board Another board$/],
    [{ machine: '4c4c4544-0002, SN 2' }, /^it was done on another host of the same model/],
    [{ machine: null }, /^it was done on another host of the same model/],
    [{ firmware: '1.1' }, /^it was done with the firmware 1\.1, but this node now has 1\.2, 01\/02\/2025$/],
  ] as const) {
    const stateDir = remember(root, { ...verdict, ...other });
    t.match(await trust(stateDir), {
      validated: false,
      kappa: null,
      problem: { text: /does not apply, because it was done / },
    });
    t.match((await knownWatchdogs(stateDir, root.root)).watchdogs, [{ validation: null, foreign: { why } }]);
  }
  t.match(await trust(remember(root, { ...verdict, identity: 'another dog' })), { validated: false, kappa: null });
  t.match(await trust(remember(root, { ...verdict, verdict: 'unfinished' })), {
    validated: false,
    problem: { text: /gave no verdict/ },
  });
});

t.test('softdog protects less than hardware', async (t) => {
  const root = fakeRoot(t);
  root.core(0, softdog, 'softdog');
  root.board(here);
  const stateDir = remember(root, { ...verdict, driver: 'softdog', identity: 'Software Watchdog' });
  const { device, known } = await findConfiguredWatchdog('auto', stateDir, root.root, noLoading);
  const { protection, problem } = trustIn(device, known, { kappa: null, allowUnvalidated: false });
  t.equal(protection, 'protected (not by hardware)');
  t.match(
    protectionWarning(protection, device, problem)?.text,
    /watchdog0 is not hardware, and cannot reset a hung kernel/,
  );
});

t.test('a watchdog that did not reset the node is refused, whatever the configuration allows', async (t) => {
  const root = fakeRoot(t);
  root.core(0, itco, 'iTCO_wdt', 'platform');
  root.board(here);
  const failed = {
    ...verdict,
    driver: 'iTCO_wdt',
    identity: 'iTCO_wdt',
    verdict: 'did-not-reset',
    kappa: null,
  } as const;
  const stateDir = remember(root, failed);
  const { watchdogs } = await knownWatchdogs(stateDir, root.root);
  t.match(await choose(root, watchdogs), { device: null, reason: /did not reset this node when it was validated/ });
  const known = await watchdogAt(watchdogs, '/dev/watchdog0', root.root);
  t.match(known && knownProblem(known), /did not reset/);
  t.match(trustIn('/dev/watchdog0', known, { kappa: null, allowUnvalidated: true }), {
    validated: false,
    problem: { text: /did not reset/ },
    protection: 'UNPROTECTED (no watchdog)',
  });
  const load = async () => root.core(1, softdog, 'softdog');
  t.match(
    await findConfiguredWatchdog('auto', stateDir, root.root, load),
    { device: '/dev/watchdog1' },
    'softdog is used instead',
  );
});

t.test('a watchdog that did not reset the node is refused under its other names too', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.board(here);
  symlinkSync('watchdog0', join(root.root, 'dev/mydog'));
  root.device('another-node', 511, 0);
  const stateDir = remember(root, { ...verdict, verdict: 'did-not-reset', kappa: null });
  for (const named of ['/dev/mydog', '/dev/another-node', '/dev/watchdog']) {
    const { device, known } = await findConfiguredWatchdog(named, stateDir, root.root, noLoading);
    t.match(known, { device: '/dev/watchdog0' }, named);
    t.match(
      trustIn(device, known, { kappa: null, allowUnvalidated: true }),
      { problem: { text: /did not reset/ } },
      named,
    );
  }
});

t.test('a damaged record is reported and treated as a bad verdict', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  const stateDir = remember(root, verdict);
  for (const text of ['', '{', '{}', JSON.stringify({ ...verdict, kappa: 3 }), 'x'.repeat(2_000_000)]) {
    writeFileSync(join(stateDir, 'watchdog', 'watchdog0.json'), text);
    const { watchdogs } = await knownWatchdogs(stateDir, root.root);
    t.match(watchdogs, [{ validation: null, foreign: null, damagedRecord: /watchdog0\.json$/ }]);
    const [known = null] = watchdogs;
    t.match(trustIn('/dev/watchdog0', known, { kappa: null, allowUnvalidated: true }), {
      validated: false,
      problem: {
        text: /is damaged .*\(.*watchdog0\.json\), and may have said that .* does not reset .*: validate it again/,
      },
    });
  }
});

t.test('an unreadable record counts as damaged and does not affect other devices', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.core(1, softdog, 'softdog');
  root.board(here);
  const bad = { ...verdict, verdict: 'did-not-reset', kappa: null } as const;
  const stateDir = remember(root, bad);
  mkdirSync(join(stateDir, 'watchdog', 'watchdog1.json'));
  mkdirSync(join(stateDir, 'watchdog', 'watchdog7.json'));
  const { watchdogs, notes } = await knownWatchdogs(stateDir, root.root);
  t.match(watchdogs, [{ validation: bad }, { validation: null, damagedRecord: /watchdog1\.json$/ }]);
  t.same(notes, []);
  for (const known of watchdogs)
    t.match(trustIn(known.device, known, { kappa: null, allowUnvalidated: true }), {
      validated: false,
      problem: { text: /did not reset|is damaged or cannot be read/ },
    });
});

t.test('if the records cannot be listed, the agent uses no watchdog', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  const stateDir = join(root.root, 'state');
  mkdirSync(stateDir);
  symlinkSync('watchdog', join(stateDir, 'watchdog'));
  t.match(await knownWatchdogs(stateDir, root.root), {
    watchdogs: [{ validation: null, damagedRecord: null }],
    notes: [/cannot read .*ELOOP/],
  });
  for (const device of ['auto', '/dev/watchdog0'])
    await t.rejects(findConfiguredWatchdog(device, stateDir, root.root, noLoading), { code: 'HF_STORE' }, device);
});

t.test('only records with the name of their device count', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.core(1, itco, 'iTCO_wdt', 'platform');
  root.board(here);
  const bad = { ...verdict, verdict: 'did-not-reset', kappa: null } as const;
  const stateDir = remember(root, bad);
  const copies = ['watchdog0-2025.json', 'a.json', 'watchdog0.json.json', 'watchdog000.json'];
  for (const name of [...copies, ...Array.from({ length: 300 }, (_, nth) => `${nth}.json`)])
    writeFileSync(join(stateDir, 'watchdog', name), JSON.stringify(verdict));
  const files = new ValidationFiles(stateDir);
  const { results, damaged } = await files.records();
  t.same([results.length, damaged.size], [1, 0], 'other files are ignored');
  const known = async () => (await knownWatchdogs(stateDir, root.root)).watchdogs;
  t.match(await known(), [{ validation: { verdict: 'did-not-reset' }, damagedRecord: null }, { damagedRecord: null }]);
  writeFileSync(join(stateDir, 'watchdog', 'watchdog1.json'), JSON.stringify(verdict));
  t.match(await known(), [
    { validation: { verdict: 'did-not-reset' }, damagedRecord: null },
    { validation: null, foreign: null, damagedRecord: /watchdog1\.json$/ },
  ]);
});

t.test('a record of a newer format is not called damaged, refuses its watchdog, and is not replaced', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.board(here);
  const stateDir = remember(root, verdict);
  writeFileSync(join(stateDir, 'watchdog', 'watchdog0.json'), JSON.stringify({ ...verdict, format: 2 }));
  const message = /watchdog0\.json has format 2, which is newer/;
  await t.rejects(new ValidationFiles(stateDir).writeResult(verdict), { code: 'HF_STORE', message });
  const { watchdogs } = await knownWatchdogs(stateDir, root.root);
  t.match(watchdogs, [{ validation: null, damagedRecord: null, problem: message }]);
});

t.test('impossible numbers and times count as damage', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.board(here);
  for (const change of [{ when: 'never' }, { when: '+200000-01-01T00:00:00.000Z' }, { timeoutS: 1e300 }]) {
    const { watchdogs } = await knownWatchdogs(remember(root, { ...verdict, ...change }), root.root);
    t.match(watchdogs, [{ validation: null, damagedRecord: /watchdog0\.json$/ }], JSON.stringify(change));
  }
  const old = remember(root, { ...verdict, when: '1970-01-01T00:00:00.000Z' });
  t.match(
    (await knownWatchdogs(old, root.root)).watchdogs,
    [{ damagedRecord: null }],
    'the time of a board without a clock is valid',
  );
});

t.test('a name that is too long for a record is truncated', async (t) => {
  const root = fakeRoot(t);
  root.write('proc/device-tree/model', 'x'.repeat(3_000));
  t.equal((await readBoard(root.root)).board.length, 1_000);
});

t.test('the board is read from DMI, else from the device tree', async (t) => {
  const root = fakeRoot(t);
  t.same(await readBoard(root.root), { board: 'unknown board', machine: null, firmware: null });
  root.write('proc/device-tree/model', 'Small Computer 4\0');
  root.write('proc/device-tree/serial-number', '1000\0');
  t.same(await readBoard(root.root), { board: 'Small Computer 4', machine: '1000', firmware: null });
  root.board({ ...here, board_name: '' });
  t.same(await readBoard(root.root), {
    board: 'Here Inc., Board 1',
    machine: '4c4c4544-0001, SN 1',
    firmware: '1.2, 01/02/2025',
  });
});

t.test('the error of the board’s clock', async (t) => {
  const root = fakeRoot(t);
  t.equal(boardClockErrorMs(1_700_000_000_000, root.root), null);
  root.write('sys/class/rtc/rtc0/since_epoch', '1700000002\n');
  t.equal(boardClockErrorMs(1_700_000_000_000, root.root), 2_500);
  root.write('sys/class/rtc/rtc0/since_epoch', 'x\n');
  t.equal(boardClockErrorMs(1_700_000_000_000, root.root), null);
});

t.test('a kernel without any watchdog', async (t) => {
  const root = fakeRoot(t);
  symlinkSync('/nowhere', join(root.root, 'dev/kmsg'));
  t.same(await findWatchdogs(root.root), { watchdogs: [], notes: [] });
});

function directories(t: Test): { readonly stateDir: string; readonly directory: string } {
  const stateDir = mkdtempSync(join(tmpdir(), 'holdfast-'));
  t.teardown(() => rmSync(stateDir, { recursive: true, force: true }));
  return { stateDir, directory: join(stateDir, 'watchdog') };
}

t.test('a record that is written, removed or restored is a change, the steps of a validation are not', async (t) => {
  const { stateDir, directory } = directories(t);
  const record = join(directory, 'watchdog0.json');
  const put = (text: string): void => {
    writeFileSync(join(directory, 'new'), text);
    renameSync(join(directory, 'new'), record);
  };
  const none = await ValidationChanges.open(stateDir);
  t.equal(await none.problem(), null);
  mkdirSync(directory);
  t.equal(await none.problem(), null, 'an empty directory is no change');
  writeFileSync(join(directory, 'run'), 'a validation');
  t.equal(await none.problem(), null);
  put('one');
  t.match(await none.problem(), /have changed since this agent started: restart the agent/);
  const one = await ValidationChanges.open(stateDir);
  t.equal(await one.problem(), null);
  put('one');
  t.match(await one.problem(), /have changed/, 'of the same length, within the same second');
  const again = await ValidationChanges.open(stateDir);
  rmSync(record);
  t.match(await again.problem(), /have changed/, 'removed');
});

t.test('a change is reported once, as soon as it may be', async (t) => {
  const { stateDir, directory } = directories(t);
  const changes = await ValidationChanges.open(stateDir);
  let asked = 0;
  const told: number[] = [];
  changes.watch(
    () => ++asked > 5,
    () => told.push(asked),
    1,
  );
  mkdirSync(directory);
  writeFileSync(join(directory, 'watchdog0.json'), 'a verdict');
  while (told.length === 0) await sleep(1);
  t.ok((told[0] ?? 0) > 5, 'not earlier');
  const askedThen = asked;
  await sleep(50);
  t.equal(asked, askedThen, 'the watch has ended');
  t.equal(told.length, 1);
});

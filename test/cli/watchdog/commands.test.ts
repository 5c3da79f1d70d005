import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { plain } from '../../../src/cli/kit/output.js';
import { choiceOf, leftArmed } from '../../../src/cli/watchdog/list.js';
import {
  refusalOfAgent,
  refusalOfCluster,
  refusalOfDevice,
  refusalOfDirectory,
  refusalOfStore,
  refuseIfInUse,
} from '../../../src/cli/watchdog/refusals.js';
import { renderValidation, renderWatchdogs } from '../../../src/cli/watchdog/render.js';
import { flushDisks, timeoutWithinLimits } from '../../../src/cli/watchdog/run.js';
import { confirm, verdictOfBoot } from '../../../src/cli/watchdog/validate.js';
import { blankRecord } from '../../../src/core/log/log.js';
import { type ClusterState, emptyState } from '../../../src/core/state/cluster-state.js';
import { parseConfig } from '../../../src/host/config.js';
import { readBootId } from '../../../src/host/os/machine.js';
import { FileStore } from '../../../src/host/store/file-store.js';
import { findConfiguredWatchdog, knownWatchdogs, trustIn } from '../../../src/host/watchdog/choice.js';
import { busyCause } from '../../../src/host/watchdog/devices.js';
import {
  readBoard,
  type Step,
  type Validation,
  ValidationFiles,
} from '../../../src/host/watchdog/validation-record.js';
import { processStart } from '../../../src/host/watchdog/validation-verdict.js';
import type { StatusReport } from '../../../src/status/report.js';
import { FakeAgentControl, healthyReport } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { storeService } from '../../fixtures/core/stored-service.js';
import type { Ended } from '../../fixtures/host/node-program.js';
import { World } from '../../fixtures/watchdog/validation-world.js';
import { fakeRoot, i6300esb, itco, softdog } from '../../fixtures/watchdog/watchdog-trees.js';

const directory = mkdtempSync(join(tmpdir(), 'holdfast-cli-watchdog-'));
t.teardown(() => rmSync(directory, { recursive: true }));

const idle: StatusReport = {
  ...healthyReport,
  watchdog: { ...healthyReport.watchdog, state: 'idle' },
  services: [],
  nodes: healthyReport.nodes.map((node) => ({ ...node, services: 0, lrm: 'idle' as const, maintenance: true })),
};

/** A state with one resource, assigned to the given boots. */
function stateWith(service: { readonly bootId: string | null; readonly targetBootId: string | null }): ClusterState {
  const state = emptyState();
  Object.assign(state.services, { 'ocf:web': { sid: 'ocf:web', ...service } });
  return state;
}

t.test('a node is not reset while resources may run there', (t) => {
  t.equal(refusalOfAgent(idle), null);
  const [web] = healthyReport.services;
  if (web === undefined) throw new Error('a resource is needed');
  for (const state of ['started', 'request_start', 'freeze', 'ignored', 'error', 'fence']) {
    const refusal = refusalOfAgent({ ...idle, services: [{ ...web, state, node: 'node1' }] });
    t.match(
      refusal,
      /^ocf:web may be running on this node, which the validation would reset: 'holdfast maintenance enable node1' .*'holdfast disable SID' stops/,
      state,
    );
  }
  t.match(
    refusalOfAgent({ ...idle, services: [{ ...web, state: 'migrate', node: 'node2', target: 'node1' }] }),
    /ocf:web/,
  );
  t.equal(refusalOfAgent({ ...idle, services: [{ ...web, state: 'started', node: 'node2', target: null }] }), null);
  t.equal(refusalOfAgent({ ...idle, services: [{ ...web, state: 'stopped', node: 'node1', target: null }] }), null);
  for (const own of [{ services: 1 }, { lrm: 'active' as const }]) {
    const nodes = idle.nodes.map((node) => (node.nodeId === 1 ? { ...node, ...own } : node));
    t.match(refusalOfAgent({ ...idle, nodes }), /^resources may be running on this node/);
  }
  t.match(
    refusalOfAgent({ ...idle, local: { ...idle.local, name: null } }),
    /may be running/,
    'the agent does not know the name of its node',
  );
  t.match(
    refusalOfAgent({ ...idle, watchdog: { ...idle.watchdog, state: 'armed' } }),
    /the agent has .* open \(armed\)/,
  );
  t.equal(refusalOfAgent({ ...idle, watchdog: { ...idle.watchdog, state: 'refused' } }), null);
  t.end();
});

t.test('with quorum, only maintenance mode keeps resources off the node', (t) => {
  t.equal(refusalOfCluster(idle), null);
  const open = {
    ...idle,
    services: healthyReport.services,
    nodes: idle.nodes.map((node) => ({ ...node, maintenance: node.nodeId !== 1 })),
  };
  t.match(refusalOfCluster(open), /may start resources on this node .*'holdfast maintenance enable node1'/);
  t.equal(refusalOfCluster({ ...open, services: [] }), null, 'a cluster without resources starts none');
  const refused = { ...open, watchdog: { ...open.watchdog, state: 'refused' } } as const;
  t.equal(refusalOfCluster({ ...refused, protection: 'UNPROTECTED (unvalidated)' }), null, 'a new node starts nothing');
  t.not(refusalOfCluster({ ...refused, protection: 'protected' }), null, 'a refusal for corosync.conf may end');
  for (const lone of [{ connected: false }, { quorate: false }]) {
    t.equal(
      refusalOfCluster({ ...open, cluster: { ...open.cluster, ...lone } }),
      null,
      'a cluster without quorum starts nothing',
    );
  }
  t.match(refusalOfCluster({ ...idle, local: { ...idle.local, nodeId: 9 } }), /about to join/);
  t.end();
});

t.test('without the agent, its stored state shows what was started in this boot', (t) => {
  t.equal(refusalOfStore([], 'now'), null);
  t.equal(
    refusalOfStore([stateWith({ bootId: 'before', targetBootId: null })], 'now'),
    null,
    'services of an earlier boot no longer run',
  );
  t.match(
    refusalOfStore([stateWith({ bootId: 'now', targetBootId: null })], 'now'),
    /^ocf:web may be running .*: start holdfastd and wait for quorum, .*; or reboot this node/,
  );
  t.match(
    refusalOfStore([emptyState(), stateWith({ bootId: 'x', targetBootId: 'now' })], 'now'),
    /^ocf:web may be running/,
  );
  t.end();
});

t.test('the agent decides, or its stored state while it is down', async (t) => {
  const socket = join(directory, 'socket');
  const stateDir = join(directory, 'state');
  const conflict = { code: 'HF_CONFLICT' };
  await t.resolves(refuseIfInUse(socket, stateDir, 'now'), 'no agent has ever run here');
  const store = new FileStore(stateDir);
  await store.load();
  const snapshot = { index: 4, state: stateWith({ bootId: 'now', targetBootId: null }) };
  await store.save({ ...blankRecord(false), valid: true, snapshot, commitIndex: 4 });
  writeFileSync(join(stateDir, 'log'), 'damaged');
  await t.rejects(refuseIfInUse(socket, stateDir, 'now'), { ...conflict, message: /its stored state is damaged/ });
  const control = new FakeAgentControl();
  control.report = idle;
  const log = { warn: () => undefined, error: () => undefined };
  const peerCredentials = () => ({ pid: process.pid, uid: 0, gid: 0 });
  const server = createStatusServer({ socketPath: socket, control, clientCredentials: peerCredentials, log });
  await server.listen();
  t.teardown(() => server.close());
  await refuseIfInUse(socket, stateDir, 'now');
  const services = healthyReport.services.map((service) => ({ ...service, node: 'node2', target: null }));
  control.report = { ...idle, services, nodes: idle.nodes.map((node) => ({ ...node, maintenance: false })) };
  await t.rejects(refuseIfInUse(socket, stateDir, 'now'), { ...conflict, message: /maintenance enable node1/ });
  control.report = healthyReport;
  await t.rejects(refuseIfInUse(socket, stateDir, 'now'), {
    ...conflict,
    message: /ocf:web may be running on this node/,
  });
  control.report = { ...idle, local: { ...idle.local, name: null } };
  await t.rejects(
    refuseIfInUse(socket, stateDir, 'now'),
    { ...conflict, message: /damaged/ },
    'an agent that does not know its node',
  );
});

t.test('a start in the stored log counts even if its commit is not known', async (t) => {
  const socket = join(directory, 'nobody');
  for (const isKnown of [true, false]) {
    const stateDir = join(directory, `store-${isKnown}`);
    await storeService(stateDir, 'now', isKnown);
    const name = isKnown ? 'committed' : 'perhaps committed';
    await t.rejects(
      refuseIfInUse(socket, stateDir, 'now'),
      { code: 'HF_CONFLICT', message: /^ocf:web may be running/ },
      name,
    );
    await t.resolves(refuseIfInUse(socket, stateDir, 'a later boot'));
  }
});

t.test('a device in use, or one that cannot reset the node, is refused', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  const known = async () => (await knownWatchdogs('/nowhere', root.root)).watchdogs.map(refusalOfDevice);
  t.same(await known(), [null]);
  root.opens(1, 'systemd', 'dev/watchdog0');
  t.match(await known(), [/cannot validate \/dev\/watchdog0: held by pid 1 \(systemd, RuntimeWatchdogSec=30\)/]);
  const agent = fakeRoot(t);
  agent.core(0, i6300esb, 'i6300esb');
  agent.opens(711, 'node', 'dev/watchdog0');
  agent.write(
    'proc/711/cmdline',
    ['/usr/bin/node', '--enable-source-maps', '/usr/lib/bin/holdfastd.js', ''].join('\0'),
  );
  const { watchdogs } = await knownWatchdogs('/nowhere', agent.root);
  t.match(watchdogs.map(refusalOfDevice), [
    /held by pid 711 \(holdfastd\), which releases it when no resource runs .*do not kill that program before/,
  ]);
  t.match(await busyCause('/dev/watchdog0', agent.root), /\(holdfastd\).*do not kill that program before/);
  t.match(watchdogs, [{ holder: { pid: 711, program: 'holdfastd' } }]);
  const soft = fakeRoot(t);
  soft.core(0, softdog, 'softdog');
  soft.kernelSays('softdog: initialized. soft_noboot=1 soft_margin=60 sec soft_panic=0 (nowayout=0)');
  t.match((await knownWatchdogs('/nowhere', soft.root)).watchdogs.map(refusalOfDevice), [/soft_noboot/]);
  const stops = fakeRoot(t);
  stops.core(0, { ...i6300esb, options: '0x8080' }, 'i6300esb');
  t.match((await knownWatchdogs('/nowhere', stops.root)).watchdogs.map(refusalOfDevice), [
    /stops it when the agent dies/,
  ]);
});

t.test('the choice of softdog names the hardware that was refused', async (t) => {
  const root = fakeRoot(t);
  root.core(0, softdog, 'softdog');
  const configured = {
    kind: 'kernel',
    device: 'auto',
    kappa: null,
    allowUnvalidated: false,
    requireValidation: false,
  } as const;
  const stateDir = join(root.root, 'state');
  const chosen = async () => choiceOf(configured, (await knownWatchdogs(stateDir, root.root)).watchdogs, root.root);
  t.match(await chosen(), {
    device: '/dev/watchdog0',
    reason: /^not hardware, so it cannot reset a hung kernel/,
  });
  root.core(1, itco, 'iTCO_wdt', 'platform');
  t.match(await chosen(), { device: '/dev/watchdog0', secondary: '/dev/watchdog1' });
  root.write('state/watchdog/watchdog1.json', 'damaged');
  const damaged = /the validation record of \/dev\/watchdog1 .*damaged.*: validate it again/;
  t.match(await chosen(), { device: '/dev/watchdog0', caveat: { text: damaged } });
  const found = async () => findConfiguredWatchdog('auto', stateDir, root.root, async () => undefined);
  const { device, known, insteadOf } = await found();
  t.match(trustIn(device, known, { ...configured, requireValidation: true }, insteadOf), {
    problem: {
      text: /record of \/dev\/watchdog1 .*: validate it again; until then the agent uses \/dev\/watchdog0, but \/dev\/watchdog0 has never been seen/,
    },
  });
  const failed = { device: '/dev/watchdog1', driver: 'iTCO_wdt', identity: 'iTCO_wdt', verdict: 'did-not-reset' };
  root.write('state/watchdog/watchdog1.json', JSON.stringify({ ...validation, ...failed }));
  t.match(await chosen(), {
    device: '/dev/watchdog0',
    caveat: { text: /\/dev\/watchdog1 did not reset this node .*: fix the cause and validate it again/ },
  });
  rmSync(join(root.root, 'dev/watchdog0'));
  rmSync(join(root.root, 'state/watchdog/watchdog1.json'));
  t.match(await found(), { device: '/dev/watchdog1', insteadOf: null });
});

t.test('the list shows why the agent would not use the chosen watchdog', async (t) => {
  const root = fakeRoot(t);
  root.core(1, i6300esb, 'i6300esb');
  const said = async (device: string, allowUnvalidated: boolean) => {
    const all = await knownWatchdogs(join(root.root, 'state'), root.root);
    const choice = await choiceOf(
      { kind: 'kernel', device, kappa: null, allowUnvalidated, requireValidation: false },
      all.watchdogs,
      root.root,
    );
    return renderWatchdogs({ ...all, ...all.board, choice }, plain).at(-1);
  };
  for (const device of ['auto', '/dev/watchdog1']) {
    t.match(
      await said(device, false),
      /^the agent would use \/dev\/watchdog1 \(.*\), but it starts no resources, because softdog is missing .* \/dev\/watchdog1 has never been seen to reset this node: run 'holdfast watchdog validate \/dev\/watchdog1'/,
    );
    t.match(await said(device, true), /^the agent uses \/dev\/watchdog1: (hardware; not validated yet|named in the c)/);
  }
  t.match(
    await said('/dev/nope', true),
    /^the agent would use \/dev\/nope .*, because there is no \/dev\/nope \(ENOENT\): load/,
  );
  root.opens(7, 'watchdogd', 'dev/watchdog1');
  t.match(
    await said('auto', true),
    /would use .*, because \/dev\/watchdog1 is held by pid 7 \(watchdogd\): stop that program/,
  );
  root.write('proc/7/cmdline', ['node', '/usr/bin/holdfastd', ''].join('\0'));
  t.match(await said('auto', true), /^the agent uses /);
  rmSync(join(root.root, 'proc/7'), { recursive: true });
  root.opens(1, 'systemd', 'dev/watchdog1');
  t.match(await said('auto', true), /would use .*RuntimeWatchdogSec=30\): set RuntimeWatchdogSec=0/);
  root.opens(7, 'node', 'dev/watchdog1');
  root.write('proc/7/cmdline', ['node', '/usr/bin/holdfastd', ''].join('\0'));
  t.match(await said('auto', true), /^the agent uses /, 'systemd keeps it open for the next start of the agent');
  rmSync(join(root.root, 'proc/7'), { recursive: true });
  const all = await knownWatchdogs('/nowhere', root.root);
  const unread = renderWatchdogs({ ...all, ...all.board, choice: null }, plain).join('\n');
  t.match(unread, /\n\tits validations can be read only by root\nthe agent's choice is unknown: run this as root$/);
  t.notMatch(unread, /never validated/);
});

const validation: Validation = {
  ...{ run: '0123456789abcdef', device: '/dev/watchdog0', driver: 'i6300esb', kind: 'hardware' },
  ...{
    identity: 'i6300ESB timer',
    board: 'unknown board',
    machine: null,
    firmware: null,
    when: '2026-11-22T10:00:00.000Z',
    bootBefore: 'before',
    bootAfter: 'after',
    timeoutAskedS: 10,
    timeoutS: 10,
  },
  ...{ verdict: 'resets', kappa: 1, measuredMs: 10_100, uncertaintyMs: 250, sentence: 'it reset this machine' },
  evidence: ['one', 'two\u001b[31m'],
  rounding: [
    { askedS: 2, setS: null },
    { askedS: 5, setS: 6 },
    { askedS: 6, setS: 6 },
  ],
  ...{ timeLeftS: 9, pets: { count: 50, medianMs: 0.1234, maxMs: 1.5 } },
};

t.test('the printed list, and a printed verdict', async (t) => {
  const root = fakeRoot(t);
  root.core(0, { ...i6300esb, state: 'active', timeleft: '7', identity: 'evil\u001b[31m' }, 'i6300esb');
  root.core(1, softdog, 'softdog');
  root.write('state/watchdog/watchdog0.json', JSON.stringify(validation));
  root.write('state/watchdog/watchdog0.json', JSON.stringify({ ...validation, identity: 'evil\u001b[31m' }));
  root.write(
    'state/watchdog/watchdog1.json',
    JSON.stringify({ ...validation, device: '/dev/watchdog1', identity: softdog.identity }),
  );
  root.opens(12, 'watchdogd', 'dev/watchdog1');
  const all = await knownWatchdogs(join(root.root, 'state'), root.root);
  const text = renderWatchdogs(
    {
      ...all,
      ...all.board,
      choice: await choiceOf(parseConfig('', '').watchdog, all.watchdogs, root.root),
    },
    plain,
  ).join('\n');
  t.notOk(text.includes('\u001b'));
  t.match(
    text,
    /^unknown board\n\/dev\/watchdog0\n\tevil\\x1b\[31m, driver i6300esb\n\tarmed, 7 s left, timeout 30 s \(1 to 2046\)/,
  );
  t.match(text, /resets this node \(validated 2026-11-2\d \d\d:\d0:00 .*\): it reset this machine\n/);
  t.match(text, /Software Watchdog, driver softdog \(not hardware: it cannot reset a hung kernel\)/);
  t.match(text, /open by pid 12 \(watchdogd\)/);
  t.match(text, /a verdict that is no longer valid \(it was done with the driver i6300esb\)/);
  t.match(text, /the agent uses \/dev\/watchdog0: hardware; validated; preferred to \/dev\/watchdog1$/);
  const told = renderValidation(validation, null, plain).join('\n');
  t.match(
    told,
    /timeouts: 2 s refused, 5 s becomes 6 s\n\ttime left after a pet: 9 s\n\ta pet takes 0\.123 ms; the slowest of 50 took 1\.500 ms\n\tunder load: not tested .*\n\tcrashed kernel: not tested/,
  );
  t.notOk(told.includes('\u001b'));
});

const stateDir = join(directory, 'cli');
const config = join(directory, 'holdfast.conf');
writeFileSync(
  config,
  `stateDir = "${stateDir}"\n[watchdog]\ndevice = "/dev/watchdog-none"\nrequireValidation = true\n`,
);

function holdfast(...args: readonly string[]): Promise<Ended> {
  const socket = ['--socket', join(directory, 'no-agent')];
  return runHoldfast([...socket, 'watchdog', ...args, '--config', config]);
}

t.test('list and validate', async (t) => {
  t.match(await holdfast('list'), {
    exitCode: 0,
    stdout:
      /the agent would use \/dev\/watchdog-none \(named in the configuration(; the agent tries softdog when it starts)?\), but it starts no resources, because there is no \/dev\/watchdog-none \(ENOENT\): load /,
  });
  const list = JSON.parse((await holdfast('list', '--json')).stdout);
  const choice = { device: '/dev/watchdog-none', problem: /there is no/ };
  t.match(list, { watchdogs: Array, notes: Array, board: String, choice });
  t.match(await holdfast('validate', '--yes'), {
    exitCode: 1,
    stderr: /there is no watchdog \/dev\/watchdog-none:/,
  });
  t.match(await holdfast('validate', '--timeout', '4'), {
    exitCode: 2,
    stderr: /--timeout must be an integer from 5 to 60/,
  });
  t.match(await holdfast('validate', '--result'), {
    exitCode: 1,
    stderr: /no watchdog of this node has been validated: run 'holdfast watchdog validate' /,
  });
  t.match(await holdfast('validate', '--help'), {
    stdout: /RESET THIS NODE/,
  });
});

t.test('contradictory and empty arguments are refused', async (t) => {
  for (const option of [['--yes'], ['--again'], ['--timeout', '10']]) {
    t.match(await holdfast('validate', '--result', ...option), {
      exitCode: 2,
      stderr: new RegExp(`'--result' cannot be used with option '${option[0]}`),
    });
  }
  t.match(await holdfast('validate', ''), {
    exitCode: 2,
    stderr: /the device must not be empty: give a name, or omit/,
  });
  const socket = ['--socket', join(directory, 'no-agent')];
  for (const command of ['list', 'validate']) {
    t.match(await runHoldfast([...socket, 'watchdog', command, '--config', '']), {
      exitCode: 2,
      stderr: /--config must not be empty: give a name, or omit it/,
    });
  }
});

const { board: hereBoard, machine: hereMachine, firmware: hereFirmware } = await readBoard();
const here = { board: hereBoard, machine: hereMachine, firmware: hereFirmware };

t.test('the repeated command shows the verdict, and starts no other validation', async (t) => {
  mkdirSync(join(stateDir, 'watchdog'), { recursive: true });
  const wallMs = Date.now() - 3_600_000;
  const begin: Step = {
    ...{ step: 'begin', run: '0123456789abcdef', device: '/dev/watchdog0', driver: 'dog', kind: 'hardware' },
    ...{
      identity: 'a dog',
      ...here,
      bootId: 'before',
      pid: 1,
      pidStarted: '1',
      bootMs: 5,
      wallMs,
      timeoutAskedS: 10,
    },
  };
  const write = (...steps: readonly Step[]) =>
    writeFileSync(join(stateDir, 'watchdog', 'run'), steps.map((step) => `${JSON.stringify(step)}\n`).join(''));
  write(begin, { step: 'last-pet-due', bootMs: 99 });
  t.match(await holdfast('list'), {
    exitCode: 0,
    stdout: /a validation of \/dev\/watchdog0 ended with a reset or a crash and has no verdict yet: /,
  });
  const { exitCode, stdout, stderr } = await holdfast('validate', '--yes', '--json');
  t.equal(exitCode, 1);
  t.match(stderr, /no new validation was started, .*: 'validate --again' starts another/);
  t.match(JSON.parse(stdout), { verdict: 'unfinished', device: '/dev/watchdog0', driver: 'dog', kappa: null });
  t.match(await holdfast('validate', '--result'), { exitCode: 1, stdout: /no verdict .*unfinished/, stderr: '' });
  write(begin, { step: 'aborted', reason: 'ended by Ctrl-C' });
  t.match(await holdfast('validate', '--yes'), {
    exitCode: 1,
    stderr: /no new validation was started[\s\S]*ended before the last pet: ended by Ctrl-C/,
  });
  const own = { bootId: readBootId(), pid: process.pid, pidStarted: (await processStart(process.pid)) ?? '' };
  write({ ...begin, ...own } as Step);
  t.match(await holdfast('validate', '--yes'), {
    exitCode: 3,
    stderr: /is already being validated \(pid \d+\): wait for it/,
  });
  t.match(await holdfast('list'), {
    stdout: new RegExp(`/dev/watchdog0 is being validated \\(pid ${process.pid}\\) and will reset`),
  });
  write({ ...begin, ...own, pidStarted: 'another' } as Step);
  t.match(await holdfast('list'), { stdout: /a validation of \/dev\/watchdog0 ended without a reset/ });
});

t.test('damaged and misplaced records are reported', async (t) => {
  const folder = join(stateDir, 'watchdog');
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, 'run'), 'garbage\n');
  t.match(await holdfast('list'), { exitCode: 0, stdout: /cli\/watchdog\/run is damaged, so .*: remove the file/ });
  rmSync(folder, { recursive: true });
  symlinkSync('watchdog', folder);
  const { stdout } = await holdfast('list');
  t.match(stdout, /cli\/watchdog: ELOOP: [\s\S]*\nthe agent's choice is unknown/m);
  t.equal(stdout.match(/cannot read/g)?.length, 1);
  rmSync(folder);
  writeFileSync(folder, '');
  t.match(await holdfast('list'), { exitCode: 0, stdout: /cli\/watchdog is not a directory, so .*: remove it/ });
  rmSync(stateDir, { recursive: true });
  writeFileSync(stateDir, '');
  t.match(await holdfast('list'), { exitCode: 0, stdout: /cli is not a directory, so .*: remove it/ });
  rmSync(stateDir);
});

t.test('--result shows the last verdict, of all devices or of one', async (t) => {
  const folder = join(stateDir, 'watchdog');
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  const write = (device: string, changes: Partial<Validation>) =>
    writeFileSync(
      join(folder, `${device}.json`),
      JSON.stringify({ ...validation, ...here, ...changes, device: `/dev/${device}` }),
    );
  write('watchdog97', { when: '2026-11-22T10:00:00.000Z' });
  write('watchdog98', { when: '2026-11-22T11:00:00.000Z', verdict: 'did-not-reset', kappa: null });
  write('watchdog99', { when: '2026-11-22T10:30:00.000Z' });
  const last = await holdfast('validate', '--result', '--json');
  t.equal(last.exitCode, 1, 'it does not reset the node');
  t.match(JSON.parse(last.stdout), { device: '/dev/watchdog98', verdict: 'did-not-reset', mismatch: null });
  t.match(await holdfast('validate', '--result', '/dev/watchdog97'), {
    exitCode: 0,
    stdout: /^\/dev\/watchdog97 .*\n\tresets this node/,
  });
  t.match(await holdfast('validate', '--result', '/dev/watchdog-none'), {
    exitCode: 1,
    stderr: /\/dev\/watchdog-none has never been validated: run 'holdfast watchdog validate \/dev\/watchdog-none'/,
  });
  write('watchdog96', { when: '2026-11-22T12:00:00.000Z', board: 'another board' });
  const foreign = await holdfast('validate', '--result');
  t.equal(foreign.exitCode, 1, 'it is no longer valid');
  t.match(
    foreign.stdout,
    /^\/dev\/watchdog96 .*\n\ta verdict that is no longer valid \(it was done with the board anoth/,
  );
  t.notMatch(foreign.stdout, /resets this node/);
  const { stdout } = await holdfast('validate', '--result', '--json');
  t.match(JSON.parse(stdout), { verdict: 'resets', mismatch: /with the board another board/ });
  writeFileSync(join(folder, 'watchdog95.json'), '{');
  for (const named of [[], ['/dev/watchdog95']]) {
    t.match(await holdfast('validate', '--result', ...named), {
      exitCode: 1,
      stdout: '',
      stderr: /record of \/dev\/watchdog95 .*damaged .*watchdog95\.json.*: validate it again/,
    });
  }
  t.match(await holdfast('validate', '--result', '/dev/watchdog97'), { exitCode: 0 }, 'another device is not affected');
});

t.test('repeating the command after the reset does not reset the node again', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  root.write('state/watchdog/watchdog0.json', JSON.stringify(validation));
  const [known] = (await knownWatchdogs(join(root.root, 'state'), root.root)).watchdogs;
  if (known === undefined) throw new Error('a watchdog is needed');
  t.match(verdictOfBoot(known, 'after'), { run: validation.run });
  t.equal(verdictOfBoot(known, 'a later boot'), null);
  t.equal(verdictOfBoot({ ...known, validation: { ...validation, bootAfter: null } }, 'after'), null);
});

t.test('the timeout is adjusted to the limits of the driver', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  const [known] = (await knownWatchdogs('/nowhere', root.root)).watchdogs;
  if (known === undefined) throw new Error('a watchdog is needed');
  for (const [minTimeoutS, maxTimeoutS, askedS, setS] of [
    [1, 8, 10, 8],
    [20, 0, 10, 20],
    [1, 5, 60, 5],
    [1, 2_046, 33, 33],
  ] as const) {
    t.equal(timeoutWithinLimits(askedS, { ...known, minTimeoutS, maxTimeoutS }), setS);
  }
  t.throws(() => timeoutWithinLimits(10, { ...known, maxTimeoutS: 4 }), {
    code: 'HF_WATCHDOG',
    message: /accepts no timeout of 5 s or more/,
  });
});

t.test('a record in memory is refused', async (t) => {
  t.match(
    await refusalOfDirectory('/dev/shm/holdfast/not-yet-there'),
    /because \/dev\/shm\/holdfast\/not-yet-there is in memory/,
  );
  t.equal(await refusalOfDirectory('/proc/version/none'), null, 'a path below a file has an error of its own');
  t.equal(await refusalOfDirectory(fileURLToPath(new URL('.', import.meta.url))), null);
});

t.test('the caches are flushed to disk, unless the operator interrupts', async (t) => {
  await flushDisks(() => false, 'true');
  await flushDisks(() => true, 'cat');
  const store = { code: 'HF_STORE' };
  await t.rejects(
    flushDisks(() => false, 'false'),
    { ...store, message: /cannot flush the caches to disk \(false: / },
  );
  await t.rejects(
    flushDisks(() => false, '/nowhere/sync'),
    { ...store, message: /ENOENT/ },
  );
  const [program, pidFile] = [join(directory, 'sync'), join(directory, 'sync.pid')];
  writeFileSync(program, `#!/bin/sh\necho $$ >${pidFile}.new && mv ${pidFile}.new ${pidFile}\nkill -INT $$\n`, {
    mode: 0o755,
  });
  // True once the process has been reaped.
  const isGone = () => existsSync(pidFile) && !existsSync(`/proc/${readFileSync(pidFile, 'utf8').trim()}`);
  await t.resolves(flushDisks(isGone, program), 'being ended by the same Ctrl-C is not a failure');
});

t.test('only the name of this node confirms the reset', async (t) => {
  const root = fakeRoot(t);
  root.core(0, i6300esb, 'i6300esb');
  const [known] = (await knownWatchdogs('/nowhere', root.root)).watchdogs;
  if (known === undefined) throw new Error('a watchdog is needed');
  const answer = (typed: string, isTTY = true) => {
    const output = new PassThrough();
    const asked = confirm(known, { timeoutS: 10 }, { input: Object.assign(Readable.from([typed]), { isTTY }), output });
    return asked.then(
      () => 'confirmed',
      (error: Error) => error.message,
    );
  };
  t.equal(await answer(`${hostname()}\n`), 'confirmed');
  t.match(await answer('yes\n'), /not confirmed: nothing was done/);
  t.match(await answer('\n'), /not confirmed/);
  t.match(await answer(''), /not confirmed/, 'the end of the input is no answer');
  t.match(await answer(`${hostname()}\n`, false), /add --yes/);
});

t.test('the prompt names the device, and warns of nowayout', async (t) => {
  const root = fakeRoot(t);
  root.core(0, { ...i6300esb, identity: 'evil\u001b[31m' }, 'i6300esb');
  root.core(1, { ...i6300esb, nowayout: '1' }, 'i6300esb');
  const { watchdogs } = await knownWatchdogs('/nowhere', root.root);
  const questions = watchdogs.map(async (known) => {
    const output = new PassThrough();
    const input = Object.assign(Readable.from([`${hostname()}\n`]), { isTTY: true });
    await confirm(known, { timeoutS: 60 }, { input, output });
    return String(output.read());
  });
  const [harmless, final] = await Promise.all(questions);
  t.match(harmless, /^\/dev\/watchdog0 \(evil\\x1b\[31m\) will RESET THIS NODE/);
  t.notMatch(harmless, /nowayout/);
  t.match(
    final,
    /^\/dev\/watchdog1 .*\n60 s or 120 s after the last pet.*\nIts driver has nowayout set: .*\nType the name of this node to continue: $/,
  );
});

t.test('a write error has the remedy for its cause', async (t) => {
  const folder = join(directory, 'full', 'watchdog');
  mkdirSync(folder, { recursive: true });
  symlinkSync('/dev/full', join(folder, 'watchdog0.json.new'));
  const store = { code: 'HF_STORE' };
  await t.rejects(new ValidationFiles(join(directory, 'full')).writeResult(validation), {
    ...store,
    message: /cannot write .*full\/watchdog: ENOSPC: free up space on its file system$/,
  });
  writeFileSync(join(directory, 'file'), '');
  await t.rejects(new ValidationFiles(join(directory, 'file')).writeResult(validation), {
    ...store,
    message: /: ENOTDIR: remove the file that stands where a directory should be/,
  });
});

t.test('a watchdog that cannot be stopped and did not reset is not reported as about to', async (t) => {
  const { said, end } = await new World({ kappa: Number.POSITIVE_INFINITY, nowayout: true }).validate();
  t.equal(end, 'outlived');
  t.match(said.join('\n'), /nowayout set: the watchdog is still counting and may yet reset this node/);
  t.notMatch(said.join('\n'), /going to reset/);
});

t.test('an interrupted validation may leave its watchdog armed until the timeout has passed twice', async (t) => {
  const root = fakeRoot(t);
  root.legacy('ib700wdt');
  root.write('proc/sys/kernel/random/boot_id', '01234567-89ab-cdef-0123-456789abcdef\n');
  const bootId = readBootId(root.root);
  const left = join(root.root, 'state');
  const begin = {
    ...{ step: 'begin', run: validation.run, device: '/dev/watchdog', driver: 'ib700wdt', kind: 'hardware' },
    ...{ identity: 'unknown', ...here, bootId, pid: 99, pidStarted: '1', bootMs: 5, wallMs: 6, timeoutAskedS: 10 },
  };
  const due = { step: 'last-pet-due', bootMs: 99 };
  const ended = (agoS: number, ...steps: readonly object[]) => {
    root.write('state/watchdog/run', steps.map((step) => `${JSON.stringify(step)}\n`).join(''));
    const writtenS = Date.now() / 1_000 - agoS;
    utimesSync(join(left, 'watchdog/run'), writtenS, writtenS);
  };
  const said = async () => leftArmed((await knownWatchdogs(left, root.root)).watchdogs, left, root.root);
  t.same(await said(), []);
  ended(20, begin, due);
  t.match(await said(), [
    /^\/dev\/watchdog may still be armed \(its driver does not say\) .* at any moment, until 20[\d-]+ [\d:]+ \S+$/,
  ]);
  ended(30, begin, due);
  t.same(await said(), [], 'the timeout has passed twice');
  ended(30, begin);
  t.match(await said(), [/at any moment$/], 'the time of the last pet is not known');
  ended(0, { ...begin, bootId: 'before' }, due);
  t.same(await said(), [], 'another boot');
  ended(0, { ...begin, device: '/dev/watchdog1' }, due);
  t.same(await said(), [], 'another device');
  ended(0, begin, due);
  root.write('proc/99/stat', `99 (holdfast) S ${'0 '.repeat(18)}1 0`);
  t.same(await said(), [], 'the validation is still running');
  root.write('proc/99/stat', `99 (another) S ${'0 '.repeat(18)}2 0`);
  t.equal((await said()).length, 1, 'its pid belongs to another process now');
  root.opens(7, 'watchdogd', 'dev/watchdog');
  t.same(await said(), [], 'another program pets it');
});

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { createStatusServer } from '../../../src/api/status-server.js';
import { checks, diagnose, type Facts, type Finding } from '../../../src/cli/doctor/checks.js';
import { exitCodeFor } from '../../../src/cli/doctor/doctor.js';
import { renderFindings } from '../../../src/cli/doctor/render.js';
import { allowedSleepModes } from '../../../src/cli/doctor/sleep-modes.js';
import { plain } from '../../../src/cli/kit/output.js';
import { deriveBudget } from '../../../src/core/fencing/budget.js';
import { problem } from '../../../src/core/problem.js';
import { parseConf } from '../../../src/host/corosync/conf.js';
import type { NodeStatus, ServiceStatus, Warning } from '../../../src/status/report.js';
import { FakeAgentControl, summedUp } from '../../fixtures/agent/fake-agent-control.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import {
  choice,
  confText,
  device,
  disk,
  fenceDevices,
  healthy,
  neighbours,
  node,
  pulseDisk,
  status,
} from '../../fixtures/doctor-facts.js';
import { needsRoot } from '../../fixtures/needs-root.js';

const warned = (...warnings: readonly Omit<Warning, 'title'>[]): Partial<Facts> => ({
  status: summedUp({ ...status, warnings }),
});
const withNodes = (...nodes: readonly NodeStatus[]): Partial<Facts> => ({ status: { ...status, nodes } });
const withServices = (changes: Partial<ServiceStatus>): Partial<Facts> => ({
  status: summedUp({ ...status, services: status.services.map((service) => ({ ...service, ...changes })) }),
});
const chosen = (of: Partial<NonNullable<Facts['watchdogs']['choice']>>): Partial<Facts> => {
  const { watchdogs } = healthy;
  return { watchdogs: { ...watchdogs, choice: watchdogs.choice && { ...watchdogs.choice, ...of } } };
};
const file = (of: Partial<Facts['files'][number]>): Partial<Facts> => ({
  files: [{ path: '/f', userId: 0, mode: 0o644, isSecret: false, ...of }],
});

/** Returns all findings except the good ones. */
const found = (of: Partial<Facts>): readonly Finding[] =>
  diagnose({ ...healthy, ...of }).filter(({ level }) => level !== 'good');

t.test('a healthy node has one good line for each check', async (t) => {
  const findings = diagnose(healthy);
  const names = Object.values(checks).flatMap((group) => group.map(({ name }) => name));
  t.same(
    findings.map(({ check, level, remedy }) => [check, level, remedy]),
    names.filter((name) => !['proxmox', 'nfs-locks', 'hypervisors'].includes(name)).map((name) => [name, 'good', null]),
  );
  t.match(findings.find(({ check }) => check === 'links')?.text, /2 links/);
  t.equal(exitCodeFor(findings), 0);
  t.equal(renderFindings(findings, plain)[0], 'no problems found');
});

t.test('what cannot be confirmed is not reported as good', async (t) => {
  const unknown = { ...pulseDisk, nodes: [disk, { ...disk, node: 'node2', state: 'unknown' }] } as const;
  const cases: readonly (readonly [Partial<Facts>, string, RegExp])[] = [
    [{ status: { ...status, pulseDisk: unknown } }, 'disk', /^unknown, because no node confirms that it hears node2/],
    [{ neighbours: 'Local node ID 1, transport knet' }, 'links', /^unknown, because corosync cannot reach 1 of/],
    [{ sleepModes: null }, 'sleep', /^unknown, because systemd-logind/],
  ];
  for (const [facts, check, text] of cases) t.match(found(facts), [{ check, level: 'note', text }]);
});

t.test('only a refusal by logind rules out a sleep mode', async (t) => {
  const modes = (answers: Readonly<Record<string, string | null>>) =>
    allowedSleepModes(async (...args) => {
      const answer = answers[args.at(-1) ?? ''];
      return answer === undefined ? 's "na"' : answer;
    });
  t.strictSame(await modes({ CanSuspend: 's "no"' }), []);
  t.strictSame(await modes({ CanSuspend: 's "yes"', CanHibernate: 's "challenge"' }), ['suspend', 'hibernate']);
  t.strictSame(await modes({ CanSuspend: null }), null);
  t.strictSame(await modes({ CanSuspend: null, CanHybridSleep: 's "yes"' }), ['hybrid-sleep']);
});

/** Each fault, and the only finding that must follow: its check, level, text and remedy. */
const faults: readonly (readonly [string, Partial<Facts>, string, Finding['level'], RegExp, RegExp])[] = [
  ['no unit', { unitState: '' }, 'boot', 'warning', /there is no holdfast\.service/, /^run 'systemctl enable/],
  [
    'a resource that is not running',
    withServices({ state: 'error', running: false, detail: 'login failed with s3cret' }),
    'services',
    'problem',
    /^ocf:web should be running, but is in error on node1$/,
    /^run 'holdfast explain ocf:web'$/,
  ],
  [
    'a double run that nobody has acknowledged',
    {
      status: {
        ...status,
        incidents: ['17', 'twice-1'].map((id) => ({
          id,
          beganMs: 1,
          endedMs: 1,
          title: `about ${id}`,
          outcome: '',
          node: null,
          resources: [],
        })),
      },
    },
    'services',
    'problem',
    /^about twice-1$/,
    /'holdfast incidents --ack twice-1'$/,
  ],
  [
    'a resource that starts',
    withServices({ running: false, detail: 'starting' }),
    'services',
    'warning',
    /^ocf:web should be running, but is starting on node1$/,
    /^run 'holdfast explain/,
  ],
  [
    'a heartbeat disk behind a link of corosync',
    { diskProblems: [problem('/mnt/ha does not help', 'connect it otherwise')] },
    'disk',
    'warning',
    /^\/mnt\/ha does not help$/,
    /^connect it otherwise$/,
  ],
  [
    'a node without a fence device',
    { status: { ...status, fenceDevices: fenceDevices.slice(1) } },
    'fence-devices',
    'note',
    /^node1 has no fence device/,
    /^run 'holdfast fence scan --add --ssh /,
  ],
  [
    'a fence device in the network of corosync',
    { status: { ...status, fenceDevices: [device(1), device(2), device(3, '192.0.2.203')] } },
    'fence-devices',
    'note',
    /^corosync and the fence device node3\/1 seem to share a network/,
    /^connect the devices to a different switch/,
  ],
  [
    'a node that can sleep',
    { sleepModes: ['suspend', 'hibernate'] },
    'sleep',
    'warning',
    /^systemd allows suspend and hibernate here, .* run twice$/,
    /^set AllowSuspend, .* to no in \/etc\/systemd\/sleep\.conf\.d/,
  ],
  [
    'a node that is heard through the disk only',
    withNodes(node(1), node(2), node(3, { heardOnDiskOnly: true })),
    'links',
    'problem',
    /^all links to node3 are down$/,
    /^check the cables/,
  ],
  ['a disabled unit', { unitState: 'disabled' }, 'boot', 'warning', /is disabled/, /^run 'systemctl enable/],
  [
    'a bad configuration',
    { agentProblems: [problem('unknown key x', 'use y')] },
    'agent',
    'problem',
    /^unknown key x$/,
    /^use y$/,
  ],
  [
    'another program has the watchdog',
    chosen({ holder: '/dev/watchdog0 is held by pid 7 (wd): stop that program', holderRemedy: 'stop that program' }),
    'watchdog',
    'problem',
    /held by pid 7/,
    /^stop/,
  ],
  [
    'systemd wants the watchdog',
    { rivals: ['systemd'] },
    'watchdog',
    'warning',
    /next boot/,
    /^set RuntimeWatchdogSec=0/,
  ],
  ['corosync wants it', { rivals: ['corosync'] }, 'watchdog', 'warning', /next start/, /^set watchdog_device to off/],
  [
    'a disarmed cluster',
    warned({
      code: 'disarmed',
      subjects: [],
      about: 'watchdog',
      level: 'warning',
      ...problem('the cluster is disarmed', "run 'holdfast arm'"),
    }),
    'watchdog',
    'warning',
    /disarmed/,
    /^run 'holdfast arm'/,
  ],
  [
    'no cluster',
    { corosyncConf: parseConf('nodelist {\n node {\n ring0_addr: 127.0.0.1\n }\n}') },
    'corosync',
    'problem',
    /^this host has no cluster in corosync.conf/,
    /^run 'holdfast cluster create NAME'/,
  ],
  [
    'a single link',
    { corosyncConf: parseConf(confText.replaceAll(/ring1.*/g, '# ring1_addr: 198.51.100.1')) },
    'links',
    'warning',
    /a single link/,
    /holdfast cluster add-link/,
  ],
  [
    'a broken link',
    { neighbours: neighbours.replace(/connected (mtu: 1397\n)$/, '$1') },
    'links',
    'warning',
    /no connection from 198\.51\.100\.1 to 198\.51\.100\.2$/,
    /^check that network/,
  ],
  [
    'no encryption',
    { corosyncConf: parseConf(confText.replaceAll(/crypto_.*/g, '')) },
    'encryption',
    'warning',
    /anyone/,
    /crypto_hash to sha256/,
  ],
  [
    'a missing node',
    withNodes(node(1), node(2, { mode: null })),
    'nodes',
    'warning',
    /^node2 is unreachable/,
    /^power it on/,
  ],
  [
    'an unprotected node that was not asked',
    withNodes(node(1), node(2, { protection: 'UNPROTECTED (unvalidated)' })),
    'nodes',
    'warning',
    /^node2 is UNPROTECTED \(unvalidated\)$/,
    /^run 'holdfast watchdog list' there/,
  ],
  [
    'a node that has lost all links',
    { status: { ...status, cutOff: { kind: 'no-network', ms: 20_000 } } },
    'links',
    'problem',
    /^all links of node1 are down$/,
    /^check the cables/,
  ],
  [
    'an overridden option',
    {
      status: { ...status, options: { ...status.options, migrateUri: 'qemu+tls://{node}/system' } },
      config: { ...healthy.config, migrateUri: 'qemu+tcp://{node}/system' },
    },
    'configuration',
    'warning',
    /sets migrateUri to qemu\+tcp.* option migrate-uri=qemu\+tls/,
    /^remove migrateUri/,
  ],
  [
    'an overridden fence bound',
    {
      status: { ...status, options: { ...status.options, fenceBoundS: 14 } },
      config: { ...healthy.config, fenceBoundMs: 60_000 },
    },
    'configuration',
    'warning',
    /sets fenceBoundMs to 60000.* option fence-bound=14/,
    /^remove fenceBoundMs/,
  ],
  [
    'a shorter fence bound that would be safe',
    {
      status: {
        ...status,
        shorterBound: { boundMs: 14_000, failoverMs: 15_015, costs: ['x', 'y'], text: 'faster: do', remedy: 'do' },
      },
    },
    'times',
    'note',
    /^faster, but x; y$/,
    /^to accept that, do$/,
  ],
  [
    'a remark on a watchdog, which arrives as one sentence',
    { watchdogs: { ...healthy.watchdogs, notes: ['/w cannot be read (EIO: i/o error): repair it (see: dmesg)'] } },
    'watchdog',
    'warning',
    /^\/w cannot be read \(EIO: i\/o error\): repair it \(see: dmesg\)$/,
    /^see 'holdfast watchdog list'$/,
  ],
  [
    'a failing notification channel',
    warned({
      code: 'channel-failed',
      subjects: [],
      about: 'notifications',
      level: 'warning',
      text: 'notifications cannot be sent (webhook): 500',
    }),
    'notifications',
    'warning',
    /: 500$/,
    /holdfast notify test/,
  ],
  [
    'different versions',
    withNodes(node(1), node(2, { version: '0.2.0' }), node(3, { version: null })),
    'versions',
    'warning',
    /0\.1\.0 on node1; 0\.2\.0 on node2; an unknown version on node3/,
    /^upgrade/,
  ],
  [
    'a node that is left out',
    {
      status: {
        ...status,
        warnings: [
          {
            code: 'agent-too-old',
            title: '',
            subjects: [],
            about: 'versions',
            level: 'problem',
            ...problem('node3 is left out', 'upgrade it'),
          },
        ],
      },
    },
    'versions',
    'problem',
    /^node3 is left out$/,
    /^upgrade/,
  ],
  [
    'a state in memory',
    { volatileWarning: problem('/x is in memory', 'use a disk') },
    'store',
    'warning',
    /in memory$/,
    /disk/,
  ],
  [
    'a file of another user',
    file({ userId: 5 }),
    'permissions',
    'problem',
    /^\/f is not owned by root/,
    /^run 'chown root \/f'/,
  ],
  ['a writable file', file({ mode: 0o664 }), 'permissions', 'problem', /can change \/f/, /^run 'chmod go-w \/f'/],
  ['a readable key', file({ isSecret: true }), 'permissions', 'problem', /can read \/f/, /^run 'chmod go= \/f'/],
  ['a clock that runs free', { isClockSynchronized: false }, 'clock', 'warning', /not synchronized/, /set-ntp/],
];

for (const [name, facts, check, level, text, remedy] of faults) {
  t.test(`finding: ${name}`, async (t) => {
    // Without a cluster, other checks have no result.
    const findings = found(facts).filter((each) => !each.text.endsWith('because this host is not in a cluster'));
    t.match(findings, [{ check, level, text, remedy }]);
    t.equal(findings.length, 1);
    t.equal(exitCodeFor(findings), { problem: 1, warning: 7, note: 0, good: 0 }[level]);
  });
}

t.test("the agent's warnings are listed under their check, with the remedy separate", async (t) => {
  const times = { kappa: 1, minTimeoutS: 1, maxTimeoutS: 0, tokenMs: 30_000, consensusMs: 36_000 } as const;
  const [late = problem('')] = deriveBudget({ fenceBoundMs: 60_000, ...times }).problems;
  const findings = found(
    warned({ code: 'timing-inconsistent', subjects: [], about: 'times', level: 'warning', ...late }),
  );
  t.match(findings, [
    { check: 'times', level: 'warning', text: /corosync may need/, remedy: /^set token to \d+, .* -R$/ },
  ]);
  t.equal(findings.length, 1);
});

t.test('a note leaves the check good', async (t) => {
  const findings = diagnose({
    ...healthy,
    ...warned({
      code: 'node-is-vm',
      subjects: [],
      about: 'watchdog',
      level: 'note',
      ...problem('this is a VM', 'never pause it'),
    }),
  });
  t.match(
    findings.filter(({ check }) => check === 'watchdog'),
    [{ level: 'good' }, { level: 'note', remedy: 'never pause it' }],
  );
  t.equal(exitCodeFor(findings), 0);
});

t.test('with an invalid holdfast.conf, the watchdog is not judged by the defaults', async (t) => {
  const findings = diagnose({ ...healthy, status: null, isConfigValid: false, rivals: ['systemd'] });
  t.same(
    findings.flatMap(({ check, level, text }) => (check === 'watchdog' ? [[level, text]] : [])),
    [['note', 'unknown, because holdfast.conf is invalid']],
  );
});

t.test('without the agent, the rest is checked, and the watchdog is assessed as the agent would', async (t) => {
  const off = { status: null, agentProblems: [problem('no agent', 'start it')] };
  const findings = diagnose({ ...healthy, ...off });
  t.match(findings[0], { check: 'agent', level: 'problem', text: 'no agent', remedy: 'start it' });
  const unknown = findings.filter(({ text }) => text === 'unknown, because the agent does not answer');
  t.same(
    unknown.map(({ check }) => check),
    ['times', 'resets', 'quorum', 'nodes', 'versions', 'services', 'moves', 'store', 'notifications', 'configuration'],
  );
  t.equal(findings.find(({ check }) => check === 'watchdog')?.level, 'good');
  const untested = chosen({
    protection: 'UNPROTECTED (unvalidated)',
    problem: 'it was never tested: validate it',
    remedy: 'validate it',
  });
  t.match(
    found({ ...off, ...untested }).find(({ check }) => check === 'watchdog'),
    { level: 'problem', text: /^UNPROTECTED, .*it was never tested$/, remedy: 'validate it' },
  );
  t.match(found({ ...off, neighbours: null })[1], { check: 'corosync', level: 'problem', remedy: /start corosync/ });
  t.match(found({ ...off, neighbours: null, corosyncConf: null })[1], {
    check: 'corosync',
    text: /no cluster in corosync.conf/,
    remedy: /holdfast cluster create/,
  });
});

t.test('an agent that cannot reach corosync knows little, and none of that is reported as good', async (t) => {
  const cut = {
    ...status,
    cluster: { ...status.cluster, connected: false },
    nodes: [node(1), node(2, { mode: null })],
  };
  const unknown = found({ status: cut }).filter(({ text }) => /cannot reach corosync/.test(text));
  t.same(
    unknown.map(({ check }) => check),
    ['times', 'quorum', 'nodes', 'versions', 'services', 'moves'],
  );
});

t.test('the command', needsRoot, async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-doctor-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const socketPath = join(directory, 'holdfast.sock');
  const config = join(directory, 'holdfast.conf');
  writeFileSync(config, `stateDir = "${directory}"\nsocket = "${socketPath}"\n`);
  const args = ['doctor', '--config', config];
  const corosyncFile = join(directory, 'corosync.conf');
  writeFileSync(corosyncFile, 'totem {\n');
  process.env.COROSYNC_MAIN_CONFIG_FILE = corosyncFile;
  t.teardown(() => delete process.env.COROSYNC_MAIN_CONFIG_FILE);
  const off = await runHoldfast(args);
  t.match(off, {
    exitCode: 1,
    stdout: /^\d problems? \(agent.*\n.*\n\tPROBLEM {2}agent: cannot reach holdfastd.*\n.*-> start/,
  });
  t.match(
    off.stdout,
    /PROBLEM {2}corosync: .*the section totem is not closed \[corosync-conf-invalid\]\n.*-> correct it/,
  );

  const log = { warn: () => undefined, error: () => undefined };
  const clientCredentials = () => ({ pid: process.pid, uid: 0, gid: 0 });
  const server = createStatusServer({ socketPath, control: new FakeAgentControl(), clientCredentials, log });
  await server.listen();
  t.teardown(() => server.close());
  const findings = JSON.parse((await runHoldfast([...args, '--json'])).stdout) as readonly Finding[];
  t.match(findings[0], { check: 'agent', level: 'good', text: /holdfastd 0\.1\.0 is running$/, remedy: null });
});

t.test('a witness needs no watchdog, whether or not its agent answers', async (t) => {
  const without = {
    ...choice,
    device: null,
    protection: 'UNPROTECTED (no watchdog)',
    problem: 'there is none',
  } as const;
  const server = {
    ...healthy,
    watchdogs: { ...healthy.watchdogs, choice: without },
    sleepModes: ['suspend'],
    status: null,
  };
  const faulted = (facts: Facts): string[] =>
    diagnose(facts).flatMap(({ check, level }) => (level === 'warning' || level === 'problem' ? check : []));
  t.strictSame(faulted(server), ['watchdog', 'sleep']);
  t.strictSame(faulted({ ...server, isWitness: true }), []);
  t.strictSame(faulted({ ...server, status: { ...status, protection: 'not needed (witness)' } }), []);
});

t.test("Debian's sample corosync.conf is neither called authenticated nor well connected", async (t) => {
  const corosyncConf = parseConf('nodelist {\n node {\n ring0_addr: 127.0.0.1\n }\n}');
  const findings = diagnose({ ...healthy, corosyncConf });
  for (const name of ['links', 'encryption'])
    t.equal(findings.find(({ check }) => check === name)?.level, 'note', name);
});

t.test('a warning that only doctor finds has a code, and can be muted for some nodes or for all', async (t) => {
  const found = (mutedWarnings: string, code: string) =>
    diagnose({
      ...healthy,
      status: { ...status, options: { ...status.options, mutedWarnings } },
      isClockSynchronized: false,
      corosyncConf: healthy.corosyncConf && {
        ...healthy.corosyncConf,
        nodes: healthy.corosyncConf.nodes.map((each) => ({ ...each, addresses: each.addresses.slice(0, 1) })),
      },
    }).find((each) => each.code === code);
  t.has(found('', 'single-link'), { level: 'warning' });
  t.match(found('', 'single-link'), { remedy: /holdfast cluster add-link/ });
  t.has(found('single-link', 'single-link'), { level: 'note', isMuted: true });
  t.has(found('clock-unsynchronized,node2', 'clock-unsynchronized'), { level: 'warning' });
  t.has(found('clock-unsynchronized,node1', 'clock-unsynchronized'), { level: 'note', isMuted: true });
});

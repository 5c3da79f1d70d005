import { existsSync, unlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { HostFenceDevices } from '../../../src/host/fence-devices/host-fence-devices.js';
import type { PowerAction } from '../../../src/ports/fence-devices.js';
import { FakeFenceAgents } from '../../fixtures/drivers/fake-fence-agents.js';
import { isAlive } from '../../fixtures/host/live-process.js';

const fake = new FakeFenceAgents();
t.teardown(() => fake.remove());
const devices = new HostFenceDevices({ directory: fake.directory });
const parameters = { ip: '127.0.0.1', username: 'admin', password: 'S3cret.word', lanplus: '1', cipher: '17' };
/** More than a fake agent ever needs. */
const limitMs = 60_000;
const ask = (agent: string, action: PowerAction, more: Record<string, string> = {}) =>
  devices.run({ agent, parameters: { ...parameters, ...more } }, action, limitMs);

t.test(
  'only a reading before the power-off shows that the node was on, and a failed one holds nothing up',
  async (t) => {
    const readings = [
      ["echo 'Status: ON'", { power: 'off', wasOn: true }],
      ["echo 'Status: OFF'; exit 2", { power: 'off' }],
      ['exit 1', { power: 'off' }],
    ] as const;
    for (const [reading, answer] of readings) {
      const isReading = `grep -q '^action="status"' "$HERE/input"`;
      fake.agent('fence_ipmilan', `if ${isReading}; then ${reading}; else echo 'Success: Powered OFF'; fi`);
      t.strictSame(await devices.run({ agent: 'fence_ipmilan', parameters, readsFirst: true }, 'off', limitMs), answer);
    }
  },
);

t.test('only the exit status together with the output proves a state', async (t) => {
  const rows: [PowerAction, number, string, 'on' | 'off' | null][] = [
    ['status', 0, 'Status: ON', 'on'],
    ['status', 2, 'Status: OFF', 'off'],
    ['off', 0, 'Success: Powered OFF', 'off'],
    ['off', 0, 'Success: Already OFF', 'off'],
    ['on', 0, 'Success: Powered ON', 'on'],
    ['status', 0, 'Status: OFF', null],
    ['status', 2, '', null],
    ['status', 1, 'Status: OFF', null],
    ['off', 0, 'Usage:\n  fence_ipmilan [options]', null],
    ['off', 0, 'Success: Rebooted', null],
    ['off', 2, 'Success: Powered OFF', null],
    ['on', 0, 'Success: Powered OFF', null],
  ];
  for (const [action, status, words, power] of rows) {
    fake.agent('fence_ipmilan', `echo '${words}'; exit ${status}`);
    const answer = await ask('fence_ipmilan', action);
    if (power === null) t.match(answer, { problem: /^cannot be used, / }, `${action} ${status} ${words}`);
    else t.same(answer, { power }, `${action} ${status} ${words}`);
  }
});

t.test(
  'an agent gets its parameters in quotes through its standard input, which is closed, and nothing else',
  async (t) => {
    process.env.PCMK_service = 'pacemaker-fenced';
    t.teardown(() => delete process.env.PCMK_service);
    // The fake reads until the end of its input, which an open one never has.
    fake.agent(
      'fence_ipmilan',
      'env >"$HERE/env"; tr "\\0" " " </proc/$$/cmdline >"$HERE/args"; echo Success: Powered OFF',
    );
    const given = { ...parameters, password: ` "it's" \\ $A = ü `, ssl_insecure: 'no', ssl: '0', cipher: '3' };
    const theirs = { method: 'cycle', action: 'on', help: '0', 'missing-as-off': '1', delay: '9', unknown: 'x' };
    const device = { agent: 'fence_ipmilan', parameters: { ...given, ...theirs } };
    t.same(await devices.run(device, 'off', limitMs), { power: 'off' });
    t.equal(
      fake.read('input'),
      [
        ...['power_timeout="60"', 'ip="127.0.0.1"', 'username="admin"', 'lanplus="1"', 'cipher="3"', 'ssl="0"'],
        ...[
          'power_wait="0"',
          'verbose_level="2"',
          'use_sudo="1"',
          `sudo_path="/bin/sh -c 'eval "$HOLDFAST_IPMITOOL"' sh"`,
          'action="off"',
          '',
        ],
      ].join('\n'),
    );
    const environment = fake.read('env').split('\n');
    t.same(environment.filter((line) => /^(?:PATH|LC_ALL|PCMK|HOME)/.test(line)).sort(), [
      'LC_ALL=C',
      'PATH=/usr/sbin:/usr/bin:/sbin:/bin',
    ]);
    t.equal(fake.read('args'), `/bin/sh ${fake.path('fence_ipmilan')} `);
  },
);

t.test('an IPv6 address has brackets where the agent adds a port to it', async (t) => {
  for (const [agent, ip, sent] of [
    ['fence_redfish', '::1', '[::1]'],
    ['fence_redfish', '[::1]', '[::1]'],
    ['fence_redfish', '127.0.0.1', '127.0.0.1'],
    ['fence_ipmilan', '[::1]', '::1'],
  ] as const) {
    fake.agent(agent, 'echo Status: ON');
    t.same(await ask(agent, 'status', { ip }), { power: 'on' });
    t.match(fake.read('input'), `ip="${sent}"\n`);
  }
});

t.test('a silent agent is killed at the timeout, with all its children', async (t) => {
  const silent = 'sleep 300 & echo $! $$ >"$HERE/pids"; trap "" TERM; wait; sleep 300';
  fake.agent('fence_ipmilan', silent);
  await devices.checkDevice('fence_ipmilan', parameters);
  const device = { agent: 'fence_ipmilan', parameters };
  const startMs = performance.now();
  t.same(await devices.run(device, 'off', 3_000), {
    problem: 'did not answer within 3 s: check its address and the network path to it',
  });
  // A timer on a busy host may be late. Without the limit, it would take 300 s.
  t.ok(performance.now() - startMs < 30_000);
  const pids = fake.read('pids').trim().split(' ').map(Number);
  t.equal(pids.length, 2);
  // The kernel may still be killing them.
  while (pids.some(isAlive)) await sleep(20);
  t.pass('nothing is left');
});

t.test('an agent that exits leaves nothing running', async (t) => {
  fake.agent('fence_ipmilan', 'sleep 300 >/dev/null 2>&1 & echo $! >"$HERE/pids"; echo Success: Powered OFF');
  t.same(await ask('fence_ipmilan', 'off'), { power: 'off' });
  while (isAlive(Number(fake.read('pids')))) await sleep(20);
});

t.test('no power action is taken if there is no time left for it', async (t) => {
  fake.agent('fence_ipmilan', 'cat "$HERE/input" >>"$HERE/all"; echo Status: ON');
  const device = { agent: 'fence_ipmilan', parameters };
  t.match(await devices.run(device, 'off', 50), { problem: /^did not answer within 0.05 s: / });
  t.same(await ask('fence_ipmilan', 'status'), { power: 'on' });
  t.same(fake.read('all').match(/action=.*/g), ['action="status"']);
});

t.test("the timeout also applies while an agent's metadata is read", async (t) => {
  const waits = 'until [ -e "$HERE/go" ]; do sleep 0.05; done';
  fake.program('fence_ilo3', `${waits}\ncat <<'END'\n${fake.metaData()}\nEND`);
  t.match(await devices.run({ agent: 'fence_ilo3', parameters }, 'off', 200), {
    problem: /^did not answer within 0.2 s: /,
  });
  writeFileSync(fake.path('go'), '');
  t.same(await devices.checkDevice('fence_ilo3', parameters), []);
});

t.test('a problem never shows a password', async (t) => {
  fake.agent(
    'fence_ipmilan',
    '. "$HERE/input" 2>/dev/null; echo "ERROR: bad login $IPMITOOL_PASSWORD $username" >&2; exit 1',
  );
  t.same(await ask('fence_ipmilan', 'off'), {
    problem:
      "cannot be used, because its agent failed (bad login (password) (username)): see 'journalctl -t fence_ipmilan'",
  });
  // These are written in another way, or found in other words.
  for (const password of ["it's-s3cret", 'abc', 'two words']) {
    const answer = await ask('fence_ipmilan', 'off', { password });
    t.match(answer, { problem: /failed \(exit status 1\)/ }, password);
  }
});

t.test('a state that cannot be read is queried once more, verbosely', async (t) => {
  fake.agent(
    'fence_ipmilan',
    `grep -c verbose_level "$HERE/input" >>"$HERE/calls"
    grep -q verbose_level "$HERE/input" && echo '> RAKP 2 HMAC is invalid' >&2; exit 1`,
  );
  const problem = 'rejects the password: correct it';
  t.same(await ask('fence_ipmilan', 'status'), { problem });
  t.equal(fake.read('calls'), '0\n1\n');
  unlinkSync(fake.path('calls'));
  t.same(await ask('fence_ipmilan', 'off'), { problem });
  t.equal(fake.read('calls'), '1\n', 'no power action is repeated');
  fake.agent('fence_apc_snmp', 'echo x >>"$HERE/snmp"; echo Timeout: No Response from 127.0.0.1 >&2; exit 1');
  t.match(await ask('fence_apc_snmp', 'status'), { problem: /^does not answer/ });
  t.equal(fake.read('snmp'), 'x\n', 'the first run has explained it');
});

t.test('what keeps an agent from being called', async (t) => {
  const cannot = (why: string) => ({ problem: `cannot be queried, because ${why}` });
  t.same(
    await ask('fence_idrac', 'off'),
    cannot("fence_idrac is not installed on this node: run 'apt install fence-agents ipmitool'"),
  );
  t.match(await ask('fence_scsi', 'off'), {
    problem: /^cannot be queried, because fence_scsi cannot be a fence device/,
  });
  fake.agent('fence_ipmilan', 'touch "$HERE/asked"; echo Success: Powered OFF');
  t.same(
    await ask('fence_ipmilan', 'off', { cipher: '3\naction=on' }),
    cannot('cipher contains a control character, such as a line break: remove it'),
  );
  // Both would report a powered outlet as off.
  fake.agent('fence_apc_snmp', 'touch "$HERE/asked"; echo Success: Powered OFF');
  t.match(await ask('fence_apc_snmp', 'off', { plug: '1,2' }), {
    problem: /^cannot be queried, because plug must be a single/,
  });
  t.match(await ask('fence_apc_snmp', 'off', { snmp_version: '2c' }), { problem: /because snmp_version must be 1/ });
  fake.agent('fence_apc_snmp', 'touch "$HERE/asked"', fake.metaData().replace('snmpget_path', 'other_path'));
  t.match(await ask('fence_apc_snmp', 'off'), { problem: /because fence_apc_snmp lacks the parameter snmpget_path/ });
  const missing = fake.path('no-ipmitool');
  t.same(
    await ask('fence_ipmilan', 'off', { ipmitool_path: missing }),
    cannot(
      `${missing}, which fence_ipmilan needs, is not installed on this node: run 'apt install fence-agents ipmitool'`,
    ),
  );
  t.notOk(existsSync(fake.path('asked')));
  fake.program('fence_imm', 'exit 0', 0o644);
  t.match(await ask('fence_imm', 'off'), { problem: /fence_imm cannot be run on this node \(EACCES\): run/ });
  fake.program('fence_imm', 'echo oops');
  t.match(await ask('fence_imm', 'off'), { problem: /does not list its parameters \(root element is missing/ });
  fake.program('fence_imm', 'exec sleep 60');
  t.match(await ask('fence_imm', 'off'), { problem: /has not listed its parameters within 10 s: check the load/ });
  fake.program('fence_imm', 'exit 2');
  t.match(await ask('fence_imm', 'off'), {
    problem: /does not list its parameters \(exit status 2\): reinstall .* 'dpkg -S \S+\/fence_imm'/,
  });
});

t.test('the metadata is read once for each version of an agent', async (t) => {
  const path = fake.agent('fence_ilo5', 'echo Status: ON');
  const times = () => fake.read('described').split('fence_ilo5').length - 1;
  const answers = await Promise.all([1, 2, 3].map(() => devices.checkDevice('fence_ilo5', parameters)));
  t.equal(answers.length, 3);
  t.same(await ask('fence_ilo5', 'status'), { power: 'on' });
  t.equal(times(), 1);
  utimesSync(path, 1, 1);
  t.same(await ask('fence_ilo5', 'status'), { power: 'on' });
  t.equal(times(), 2);
});

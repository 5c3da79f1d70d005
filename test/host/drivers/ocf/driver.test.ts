import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { DBusError } from '../../../../src/host/drivers/dbus/messages.js';
import { OcfDriver } from '../../../../src/host/drivers/ocf/driver.js';
import { runProcess } from '../../../../src/host/os/process.js';
import type { OperationResult, ResourceOperation } from '../../../../src/ports/resource-driver.js';
import { definition, FakeOcfRoot, plainMetaData } from '../../../fixtures/drivers/fake-ocf-agents.js';
import { isAlive } from '../../../fixtures/host/live-process.js';
import { patienceMs } from '../../../fixtures/patience.js';

const fake = new FakeOcfRoot();
t.teardown(() => fake.remove());
const killGraceMs = 400;
const driver = new OcfDriver({
  ocfRoot: fake.root,
  runtimeDirectory: fake.runtimeDirectory,
  metaDataTimeoutMs: 1000,
  killGraceMs,
});

/** Returns the process ids that a fake agent has written to a file. */
const pidsIn = (file: string) => fake.read(file).trim().split(/\s+/).map(Number);

t.test('every exit code', async (t) => {
  fake.agent('exit', 'exit $OCF_RESKEY_code');
  // The exit status, and the outcome of start, stop and monitor.
  const rows: [number, OperationResult['outcome'], OperationResult['outcome'], OperationResult['outcome']][] = [
    [0, 'running', 'stopped', 'running'],
    [1, 'failed', 'error', 'failed'],
    [2, 'unable', 'unable', 'unable'],
    [3, 'unable', 'unable', 'unable'],
    [4, 'unable', 'unable', 'unable'],
    [5, 'unable', 'unable', 'unable'],
    [6, 'unable', 'unable', 'unable'],
    [7, 'failed', 'stopped', 'stopped'],
    [8, 'failed', 'error', 'running'],
    [9, 'failed', 'error', 'failed'],
    [190, 'failed', 'error', 'running'],
    [191, 'failed', 'error', 'running'],
    [127, 'failed', 'error', 'failed'],
    [255, 'failed', 'error', 'failed'],
  ];
  const operations: ResourceOperation[] = ['start', 'stop', 'monitor'];
  for (const [code, ...expected] of rows) {
    for (const [i, operation] of operations.entries()) {
      const result = await driver.run(operation, definition('exit', { code: String(code) }));
      t.equal(result.outcome, expected[i], `${operation} ${code}`);
      t.match(result.detail, new RegExp(`^${operation} of ocf:test:exit: .*\\(${code}\\)$`));
    }
  }
});

t.test('an agent may be named without its provider if only one has it', async (t) => {
  const own = new FakeOcfRoot();
  t.teardown(() => own.remove());
  own.agent('Web', 'exit 0');
  const named = new OcfDriver({ ocfRoot: own.root });
  t.equal(await named.agents.named('Web'), 'ocf:test:Web');
  await t.rejects(named.agents.named('Wbe'), {
    code: 'HF_AGENT',
    message: /called Wbe is .*: did you mean ocf:test:Web\?/,
  });
  mkdirSync(own.path('resource.d/other'));
  writeFileSync(own.path('resource.d/other/Web'), '');
  await t.rejects(named.agents.named('Web'), {
    code: 'HF_ARGUMENT',
    message: 'the agent Web may mean ocf:other:Web or ocf:test:Web: use the full name',
  });
});

t.test('the metadata of the installed agents is read, within a time limit', async (t) => {
  fake.agent('described', 'exit 0');
  fake.script('endless', '#!/bin/sh\nsleep 60\n');
  fake.script('not-a-program', 'a note', 0o644);
  const installed = await driver.agents.list();
  t.ok(installed.includes('ocf:test:described'));
  t.notOk(installed.includes('ocf:test:not-a-program'));
  const { parameters } = await driver.agents.describe('ocf:test:described');
  t.same(parameters[1], {
    ...{ name: 'port', summary: 'the port & no <other>', required: false, type: 'integer', default: '80' },
  });
  const startMs = performance.now();
  await t.rejects(driver.agents.describe('ocf:test:endless'), { code: 'HF_AGENT', message: /timed out after 1 s/ });
  t.ok(performance.now() - startMs < 20_000);
  await t.rejects(driver.agents.describe('ocf:../../bin:sh'), { code: 'HF_ARGUMENT' });
});

t.test('an agent that bails out in the middle of a start may leave something running', async (t) => {
  fake.agent('halfway', 'case $1 in start) : >"$HERE/halfway"; exit 6 ;; esac; [ -e "$HERE/halfway" ] || exit 7');
  t.match(await driver.run('start', definition('halfway')), { outcome: 'failed', detail: /not configured correctly/ });
  fake.agent('refusing', 'case $1 in start) exit 6 ;; esac; exit 7');
  t.match(await driver.run('start', definition('refusing')), { outcome: 'unable' });
});

t.test('the answer to a precheck names parameters instead of repeating their values', async (t) => {
  fake.agent('telling', 'echo "login as $OCF_RESKEY_user with $OCF_RESKEY_password failed: line 7" >&2; exit 6');
  const parameters = { user: 'admin', password: 'admin(+secret', key: 'first\nsecond', level: '7' };
  const problemOf = async (agent: string) =>
    (await driver.precheck(definition(agent, parameters), patienceMs))?.problem;
  t.match(await problemOf('telling'), /\(6\): login as \(user\) with \(password\) failed: line 7$/);
  fake.agent('lines', 'echo "$OCF_RESKEY_key" >&2; exit 6');
  t.match(await problemOf('lines'), /: \(key\)$/);
});

t.test('the agent’s own message is for root alone, whichever operation has failed', async (t) => {
  fake.agent('words', 'echo "ocf-exit-reason:wrong password hunter2" >&2; exit 1');
  for (const operation of ['start', 'stop', 'monitor'] as const) {
    const { detail, failure } = await driver.run(operation, definition('words'));
    t.equal(
      detail,
      `${operation} of ocf:test:words: generic error (1): see 'holdfast failed-starts ${definition('words').sid}'`,
    );
    t.match(failure, { command: ` ${operation}`, exitStatus: 1, output: 'wrong password hunter2' });
  }
});

t.test('an agent has its own environment, session and input', async (t) => {
  process.env.HOLDFAST_TEST_SECRET = 'secret';
  t.teardown(() => delete process.env.HOLDFAST_TEST_SECRET);
  fake.agent(
    'look',
    'env >"$HERE/env.$1"; cut -d" " -f1,5,6 /proc/$$/stat >"$HERE/session"; readlink /proc/$$/fd/0 /proc/$$/cwd >"$HERE/files"; read x && exit 1; exit 0',
  );
  const given = { address: 'a b"\'$(touch /nowhere)\nc', port: '80' };
  await driver.run('start', definition('look', given), 12_345);
  t.same(environment('env.start'), {
    PATH: '/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin',
    LC_ALL: 'C',
    PWD: '/',
    HA_RSCTMP: fake.runtimeDirectory,
    HA_VARRUN: '/var/run',
    OCF_ROOT: fake.root,
    OCF_RA_VERSION_MAJOR: '1',
    OCF_RA_VERSION_MINOR: '1',
    HOLDFAST_OPERATION: `ocf:web ${process.pid} 12345`,
    OCF_RESOURCE_INSTANCE: 'web',
    OCF_RESOURCE_TYPE: 'look',
    OCF_RESOURCE_PROVIDER: 'test',
    OCF_RESKEY_address: given.address,
    OCF_RESKEY_port: '80',
    OCF_RESKEY_CRM_meta_name: 'start',
    OCF_RESKEY_CRM_meta_timeout: '12345',
    OCF_RESKEY_CRM_meta_interval: '0',
  });
  const [pid, group, session] = pidsIn('session');
  t.same([group, session], [pid, pid], 'leader of its own group and session');
  t.equal(fake.read('files'), '/dev/null\n/\n');
});

/** Parses the output of `env`, without the variables that tap adds to every child process. */
function environment(file: string): Record<string, string> {
  const lines = fake
    .read(file)
    .trimEnd()
    .split(/\n(?=[A-Za-z_]+=)/);
  const entries = lines.map((line): [string, string] => {
    const [, name = '', value = ''] = /^([^=]+)=(.*)$/s.exec(line) ?? [];
    return [name, value];
  });
  return Object.fromEntries(entries.filter(([name]) => !name.startsWith('_TAPJS_') && name !== 'NODE_OPTIONS'));
}

t.test('timeouts and intervals come from the meta-data, and a probe has interval 0', async (t) => {
  fake.agent(
    'times',
    'echo "$1 $OCF_RESKEY_CRM_meta_timeout $OCF_RESKEY_CRM_meta_interval $OCF_CHECK_LEVEL" >>"$HERE/times"',
  );
  const own = new OcfDriver({ ocfRoot: fake.root, runtimeDirectory: fake.runtimeDirectory });
  for (const operation of ['monitor', 'monitor', 'stop', 'monitor', 'start', 'monitor'] as const) {
    await own.run(operation, definition('times'));
  }
  t.same(fake.read('times').trim().split('\n'), [
    'monitor 9000 0 0',
    'monitor 9000 13000 0',
    'stop 8000 0 ',
    'monitor 9000 0 0',
    'start 7000 0 ',
    'monitor 9000 13000 0',
  ]);
  t.match(await own.run('stop', definition('times'), 0), { outcome: 'stopped' }, 'OCF has no stop by force');
  t.match(fake.read('times').trim().split('\n').at(-1), /^stop 8000 0/);
  t.equal(await own.monitorIntervalMs(definition('times')), 13_000);
  t.equal(await own.monitorIntervalMs(definition('missing')), 10_000);
  await t.rejects(own.monitorIntervalMs({ ...definition('times'), agent: 'nonsense' }), { code: 'HF_ARGUMENT' });
});

t.test('a timeout kills the whole group, including grandchildren that ignore SIGTERM', async (t) => {
  const body = `(trap '' TERM; sleep 300 & echo $! >>"$HERE/pids"; wait) &
    echo $$ $! >>"$HERE/pids"
    echo "Nov 22 16:51:17 ERROR: waiting for the device" >&2
    sleep 300`;
  fake.agent('slow', body);
  const result = await driver.run('start', definition('slow'), 500);
  t.equal(result.outcome, 'error');
  t.match(result.detail, 'start of ocf:test:slow: timed out after 0.5 s and was killed: see');
  t.match(result.failure?.output, 'waiting for the device');
  t.ok(result.durationMs >= 500 + killGraceMs, 'it had time to end by itself');
  // Timeout, grace time and a poll take about 1 s. The rest is slack for a busy host.
  t.ok(result.durationMs < 3500, `${result.durationMs} ms`);
  const pids = pidsIn('pids');
  t.equal(pids.length, 3);
  t.same(pids.filter(isAlive), [], 'no process of the group is left');
});

t.test('the children of a killed agent are killed too', async (t) => {
  fake.agent('begun', '(sleep 1; echo up >"$HERE/up") & kill -KILL $$');
  const result = await driver.run('start', definition('begun'));
  t.match(result, { outcome: 'error', detail: /was killed by SIGKILL/ });
  await sleep(1_200);
  t.notOk(existsSync(fake.path('up')), 'nothing comes up after the failure was reported');
});

t.test('an agent that exits on SIGTERM ends the wait', async (t) => {
  fake.agent('polite', 'trap "echo cleaned >$HERE/cleaned; exit 0" TERM; sleep 300 & wait');
  const result = await new OcfDriver({ ocfRoot: fake.root, runtimeDirectory: fake.runtimeDirectory }).run(
    'monitor',
    definition('polite'),
    300,
  );
  t.equal(result.outcome, 'error', 'although it exits with 0');
  t.match(result.detail, /timed out/);
  t.equal(fake.read('cleaned'), 'cleaned\n');
  // The grace time is 5 s here.
  t.ok(result.durationMs < 3000, `${result.durationMs} ms`);
});

t.test('a zombie does not count as a survivor', async (t) => {
  // A shell starts a child in the agent's group, moves to a session of its own and never reaps the child. The child has
  // to end after that, because the shell might reap it earlier.
  fake.agent(
    'zombie',
    '(sleep 0.2 & echo $! >"$HERE/zombie"; exec setsid sleep 300) & echo $! >"$HERE/parent"; sleep 300',
  );
  const result = await driver.run('start', definition('zombie'), 500);
  const [parent = 0] = pidsIn('parent');
  t.teardown(() => process.kill(parent));
  t.match(readFileSync(`/proc/${fake.read('zombie').trim()}/stat`, 'latin1'), / Z /, 'the zombie still exists');
  t.match(result.detail, /timed out after 0.5 s and was killed$/);
});

t.test('a daemon that keeps the output open is neither waited for nor killed', async (t) => {
  fake.agent('daemon', 'sleep 300 & echo $! >"$HERE/daemon"; echo "WARN: started" >&2; exit 1');
  const result = await driver.run('start', definition('daemon'), 5000);
  const [daemon = 0] = pidsIn('daemon');
  t.teardown(() => process.kill(daemon));
  t.ok(result.durationMs < 3000, `${result.durationMs} ms`);
  t.match(result.failure?.output, /: started$/m, 'output before the exit is not lost');
  t.ok(isAlive(daemon));
});

t.test('endless output neither blocks nor fills the memory', async (t) => {
  fake.agent('chatty', 'head -c 20000000 /dev/zero | tr "\\0" x; echo "ERROR: the end" >&2; exit 1');
  t.match((await driver.run('start', definition('chatty'), patienceMs)).failure?.output, /: the end$/m);
  const file = fake.script('flood', '#!/bin/sh\nyes >&2 & yes');
  const end = await runProcess({ file, args: [], environment: {}, timeoutMs: 500, killGraceMs, keepBytes: 16_384 });
  t.equal(end.kind, 'timeout');
  t.same([end.stdout.length, end.stderr.length, end.truncated], [16_384, 16_384, true]);
});

t.test('agents that cannot be run', async (t) => {
  fake.script('uninterpreted', '#!/nonexistent/interpreter\n');
  fake.script('unexecutable', '#!/bin/sh\n', 0o644);
  fake.agent('suicidal', 'kill -KILL $$');
  const cases: [string, OperationResult['outcome'], RegExp][] = [
    ['uninterpreted', 'unable', /^start of ocf:test:uninterpreted: the resource agent cannot be run \(ENOENT\)$/],
    ['unexecutable', 'unable', /is not executable \(EACCES\)$/],
    ['missing', 'unable', /^ocf:test:missing is not installed on this node: /],
    ['suicidal', 'error', /: the resource agent was killed by SIGKILL$/],
  ];
  for (const [agent, outcome, detail] of cases) {
    const result = await driver.run('start', definition(agent));
    t.match(result, { outcome, detail }, agent);
  }
  const wrong = await driver.run('stop', { ...definition('exit'), agent: 'ocf:..:exit' });
  t.match(wrong, { outcome: 'unable', detail: /is not the name of an OCF agent/ });
});

t.test('meta-data is read once for each version of an agent', async (t) => {
  const path = fake.script(
    'counted',
    `#!/bin/sh\necho >>"${fake.path('asked')}"\ncat <<'END'\n${plainMetaData}\nEND\n`,
  );
  const web = definition('counted', { address: 'a' });
  await Promise.all([driver.validate(web), driver.validate(web), driver.monitorIntervalMs(web)]);
  await driver.validate(web);
  t.equal(fake.read('asked').length, 1);
  appendFileSync(path, '\n');
  await driver.validate(web);
  t.equal(fake.read('asked').length, 2);
  utimesSync(path, 1, 1);
  await driver.validate(web);
  t.equal(fake.read('asked').length, 3);
});

t.test('the monitor interval of a changed agent applies once an operation has run it', async (t) => {
  const install = (interval: string) =>
    fake.agent('changing', 'exit 0', plainMetaData.replace(/<action name="monitor"[^>]*>/, monitorEvery(interval)));
  const monitorEvery = (interval: string) => `<action name="monitor" timeout="20s" interval="${interval}"/>`;
  const web = definition('changing', { address: 'a' });
  install('7s');
  t.equal(await driver.monitorIntervalMs(web), 7_000);
  install('30s');
  await driver.run('monitor', web);
  t.equal(await driver.monitorIntervalMs(web), 30_000);
});

t.test('meta-data that could not be read is read again', async (t) => {
  fake.agent('later', 'exit 0', '$(cat "$HERE/later" 2>/dev/null)');
  const path = fake.path('resource.d/test/later');
  writeFileSync(path, readFileSync(path, 'utf8').replace("<<'END'", '<<END'));
  await t.rejects(driver.validate(definition('later', { address: 'a' })), { code: 'HF_AGENT' });
  writeFileSync(fake.path('later'), plainMetaData);
  await t.resolves(driver.validate(definition('later', { address: 'a' })));
});

t.test('with unusable meta-data validate explains the problem, and run uses defaults', async (t) => {
  const meta = (name: string, body: string) =>
    fake.script(name, `#!/bin/sh\nif [ "$1" = meta-data ]; then ${body}; fi\nexit 0\n`);
  const cases: [string, string, RegExp][] = [
    ['garbage', 'echo hello', /\(root element is missing or invalid on line 1\): fix or replace .*\/garbage$/],
    ['empty', ':', /\(root element is missing or invalid on line 1\):/],
    [
      'failing',
      'echo "ocf-exit-reason:no python" >&2; exit 5',
      /\(required software is not installed \(5\): no python\):/,
    ],
    ['other', 'echo "<html/>"', /\(the root element is <html>, not <resource-agent>\):/],
    ['huge', 'echo "<a>"; yes | head -c 300000; echo "</a>"', /\(it is longer than 262144 bytes\):/],
    [
      'bomb',
      'echo "<!DOCTYPE a [<!ENTITY b SYSTEM \\"file:///etc/passwd\\">]><a x=\\"&b;\\"/>"',
      /\(it defines entities\):/,
    ],
    ['hanging', 'sleep 300 & echo $$ $! >"$OCF_ROOT/hanging"; wait', /\(timed out after 1 s and was killed\):/],
  ];
  for (const [name, body, message] of cases) {
    meta(name, body);
    await t.rejects(driver.validate(definition(name)), { code: 'HF_AGENT', message }, name);
  }
  t.same(pidsIn('hanging').filter(isAlive), []);
  t.match(await driver.run('start', definition('garbage')), { outcome: 'running' });
  t.equal(await driver.monitorIntervalMs(definition('garbage')), 10_000);
  meta('garbage', `echo '${plainMetaData}'; exit 0`);
  await t.resolves(driver.validate(definition('garbage', { address: 'a' })), 'it is read again after the repair');
});

t.test('many resources at once', async (t) => {
  fake.agent('busy', 'echo "$OCF_RESOURCE_INSTANCE" >&2; exit 1');
  const names = Array.from({ length: 60 }, (_, i) => `r${i}`);
  const results = await Promise.all(
    names.map((name) => driver.run('start', { ...definition('busy'), sid: `ocf:${name}` })),
  );
  for (const [i, name] of names.entries()) t.equal(results[i]?.failure?.output.trim(), name);
});

t.test('without file descriptors no operation begins, and a timeout still kills the group', async (t) => {
  fake.agent('starved', 'trap "" TERM; echo $$ >"$HERE/starved"; while :; do sleep 300; done');
  const running = driver.run('start', definition('starved'), 700);
  const fresh = new OcfDriver({ ocfRoot: fake.root, runtimeDirectory: fake.runtimeDirectory });
  while (!existsSync(fake.path('starved')) || fake.read('starved') === '') await sleep(10);
  const [pid = 0] = pidsIn('starved');
  const release = exhaustDescriptors();
  const refused = await driver.run('start', definition('exit', { code: '0' }));
  const blind = await fresh.run('start', definition('exit', { code: '0' }));
  const ended = await running;
  release();
  t.match(refused, { outcome: 'unclear', detail: /cannot be run \(EMFILE\)$/ });
  t.match(ended, { outcome: 'error', detail: /timed out after 0.7 s/ });
  t.notOk(isAlive(pid));
  t.match(blind, { outcome: 'unclear', detail: /^cannot scan for operations .*\(EMFILE\)$/ });
  for (const each of [driver, fresh]) {
    t.match(await each.run('start', definition('exit', { code: '0' })), { outcome: 'running' });
  }
});

t.test('an unresponsive systemd says nothing about a resource', async (t) => {
  const method = { destination: 'org.freedesktop.systemd1', path: '/', interface: 'Manager', member: 'ListUnits' };
  const silence = new DBusError('org.freedesktop.DBus.Error.NoReply', 'no answer within 60 s', method);
  const operations = { settle: () => Promise.reject(silence), run: () => Promise.reject(silence) };
  const cut = new OcfDriver({ ocfRoot: fake.root, runtimeDirectory: fake.runtimeDirectory, operations });
  const exit = definition('exit', { code: '0' });
  t.match(await cut.run('monitor', exit), { outcome: 'unclear', detail: /no answer within 60 s/ });
  t.match(await cut.run('start', exit), { outcome: 'unclear' });
  const late = { ...operations, settle: async () => [] };
  const begun = new OcfDriver({ ocfRoot: fake.root, runtimeDirectory: fake.runtimeDirectory, operations: late });
  t.match(await begun.run('monitor', exit), { outcome: 'unclear' });
  t.match(await begun.run('start', exit), { outcome: 'error' }, 'it may have begun');
});

/** Uses up all file descriptors. The limit is lowered first, because it may be a million. */
function exhaustDescriptors(): () => void {
  const limit = (count: string) => execFileSync('prlimit', ['--pid', String(process.pid), `--nofile=${count}:`]);
  const [, before = ''] = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? [];
  limit('256');
  const open: number[] = [];
  try {
    for (;;) open.push(openSync('/dev/null', 'r'));
  } catch {
    // EMFILE, as intended.
  }
  return () => {
    for (const fd of open) closeSync(fd);
    limit(before);
  };
}

t.test('a recommended timeout that is not understood is named', async (t) => {
  fake.agent('iso-times', 'exit 0', plainMetaData.replace('timeout="8"', 'timeout="PT5M"'));
  t.match(await driver.remarks(definition('iso-times')), [/stop timeout .* not understood: set --stop-timeout/]);
});

t.test('only the monitors of a resource that runs here by right get its check level', async (t) => {
  fake.agent('deep', 'echo "$1 $OCF_CHECK_LEVEL $OCF_RESKEY_CRM_meta_timeout" >>"$HERE/deep"');
  const deep = { ...definition('deep'), sid: 'ocf:deep', checkLevel: '10', place: 'here' } as const;
  for (const operation of ['monitor', 'monitor', 'stop', 'start'] as const) await driver.run(operation, deep);
  await driver.run('monitor', { ...deep, checkLevel: '20' });
  await driver.run('monitor', { ...deep, place: 'elsewhere' });
  const seen = fake.read('deep').trim().replaceAll('\n', ', ');
  t.equal(seen, 'monitor 0 9000, monitor 10 99000, stop  8000, start  7000, monitor 20 9000, monitor 0 9000');
  t.equal(await driver.monitorIntervalMs(deep), 99_000);
  t.same(await driver.remarks(deep), []);
  fake.agent('shallow', 'exit 0');
  t.match(await driver.remarks({ ...deep, agent: 'ocf:test:shallow' }), [/--check-level has no effect/]);
});

t.test('the agent sees the timeouts and the interval of its resource', async (t) => {
  const log = 'echo "$1 $OCF_RESKEY_CRM_meta_timeout $OCF_RESKEY_CRM_meta_interval" >>"$HERE/own-times"';
  fake.agent('own-times', `${log}; [ "$1$OCF_RESKEY_port" != start1 ] || exit 5`);
  const own = { ...definition('own-times'), timeoutStopS: 600, timeoutMonitorS: 90, monitorIntervalS: 45 };
  await driver.run('start', own, 86_400_000);
  await driver.run('monitor', own, 2_000);
  await driver.run('monitor', { ...own, probe: 'command:/bin/true', probeIntervalS: 5 }, 90_000);
  await driver.run('stop', own, 0);
  await driver.run('start', { ...own, parameters: { port: '1' } }, 3_000);
  t.same(fake.read('own-times').trim().split('\n'), [
    'start 86400000 0',
    'monitor 2000 45000',
    'monitor 90000 5000',
    // OCF has no forced stop, so it gets the full time.
    'stop 600000 0',
    'start 3000 0',
    // The monitor that checks what a refused start has left.
    'monitor 90000 0',
  ]);
});

t.test('a precheck says whether a monitor can tell, and whether the agent accepts the parameters', async (t) => {
  fake.agent('tried', '[ "$OCF_RESKEY_code" != hang ] || sleep 60; exit $OCF_RESKEY_code');
  const tried = (code: string, timeoutMs = 30_000) => driver.precheck(definition('tried', { code }), timeoutMs);
  t.same([await tried('7'), await tried('0'), await tried('1')], [null, null, null]);
  t.match(await tried('6'), { effect: 'obstacle' });
  t.match(await tried('hang', 200), { effect: 'unprobed' });
});

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, copyFileSync, existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { OcfDriver } from '../../../../src/host/drivers/ocf/driver.js';
import { Leftover } from '../../../../src/host/drivers/ocf/leftovers.js';
import { readLiving } from '../../../../src/host/os/process.js';
import type { OperationResult, ResourceDefinition } from '../../../../src/ports/resource-driver.js';
import { definition, FakeOcfRoot } from '../../../fixtures/drivers/fake-ocf-agents.js';
import type { DriverOrder } from '../../../fixtures/drivers/ocf-driver-process.js';
import { isAlive } from '../../../fixtures/host/live-process.js';

const fake = new FakeOcfRoot();
t.teardown(() => fake.remove());
const killGraceMs = 400;
const options = { ocfRoot: fake.root, runtimeDirectory: fake.runtimeDirectory, killGraceMs };
const program = fileURLToPath(new URL('../../../fixtures/drivers/ocf-driver-process.js', import.meta.url));

/** Starts a process with its own driver, which runs one operation. `prefix` is a command that starts the process. */
function driverProcess(t: Test, order: Omit<DriverOrder, 'options'>, prefix: readonly string[] = []): ChildProcess {
  const [file = '', ...args] = [...prefix, process.execPath, program, JSON.stringify({ ...order, options })];
  const child = spawn(file, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  t.teardown(() => child.kill('SIGKILL'));
  return child;
}

async function resultOf(child: ChildProcess): Promise<OperationResult> {
  if (child.stdout === null) throw new Error('no output');
  const [line] = (await once(createInterface(child.stdout), 'line')) as [string];
  return JSON.parse(line) as OperationResult;
}

async function killed(child: ChildProcess): Promise<void> {
  child.kill('SIGKILL');
  await once(child, 'exit');
}

async function linesIn(file: string, count: number): Promise<string[]> {
  for (;;) {
    const lines = existsSync(fake.path(file)) ? fake.read(file).split('\n').slice(0, -1) : [];
    if (lines.length >= count) return lines;
    await sleep(10);
  }
}

const named = (agent: string, sid = `ocf:${agent}`): ResourceDefinition => ({ ...definition(agent), sid });

t.test('a start that outlives its driver ends before the next driver’s first operation', async (t) => {
  fake.agent(
    'slow',
    `case $1 in
      start) echo $$ >"$HERE/slow.pid"; sleep 4; setsid sleep 300 & echo $! >"$HERE/slow.daemon"; echo started;;
      stop) [ -f "$HERE/slow.daemon" ] && kill $(cat "$HERE/slow.daemon") && rm "$HERE/slow.daemon"; echo stopped;;
    esac >>"$HERE/slow.log"`,
  );
  const order = { operation: 'start', definition: named('slow'), timeoutMs: 10_000 } as const;
  const child = driverProcess(t, order);
  const [pid = 0] = (await linesIn('slow.pid', 1)).map(Number);
  const bystander = new OcfDriver(options);
  fake.agent('quick', 'exit 0');
  t.match(await bystander.run('stop', named('quick', 'ocf:slow')), { outcome: 'stopped' });
  t.ok(isAlive(pid), 'another driver on this host leaves it alone while its own driver is alive');

  await killed(child);
  const driver = new OcfDriver(options);
  t.match(await driver.run('stop', named('quick')), { outcome: 'stopped' });
  t.ok(isAlive(pid), 'operations on other resources do not wait for it');
  t.match(await driver.run('stop', named('slow')), { outcome: 'stopped' });
  // If the driver had not waited for it, this would give it time to do harm.
  while (isAlive(pid)) await sleep(10);
  t.same(await linesIn('slow.log', 2), ['started', 'stopped']);
  t.notOk(existsSync(fake.path('slow.daemon')), 'the resource stays stopped');
});

t.test('daemons of an earlier start are neither waited for nor killed', async (t) => {
  // One in the group of the start, one in its own session, and the agent itself in its own session.
  fake.agent(
    'daemons',
    `case $1 in
      start) for daemon in 'sleep 300' 'setsid sleep 300' "setsid $0 daemon"; do
        $daemon & echo $! >>"$HERE/daemons"
      done;;
      daemon) while :; do sleep 1; done;;
    esac`,
  );
  const child = driverProcess(t, { operation: 'start', definition: named('daemons'), timeoutMs: 1000 });
  t.match(await resultOf(child), { outcome: 'running' });
  const pids = (await linesIn('daemons', 3)).map(Number);
  t.teardown(() => {
    for (const pid of pids) process.kill(pid, 'SIGKILL');
  });
  await killed(child);
  // Their operation has exceeded its timeout by now, so they would be killed at once if they counted as leftovers.
  await sleep(1000);
  const result = await new OcfDriver(options).run('stop', named('daemons'));
  t.match(result, { outcome: 'stopped' });
  t.same(pids.map(isAlive), [true, true, true]);
  // Slack for a busy host.
  t.ok(result.durationMs < 1000, `${result.durationMs} ms`);
});

t.test('a hung leftover is killed with its group after its own timeout', async (t) => {
  fake.agent(
    'hanging',
    `[ $1 = stop ] && exit 0
    trap '' TERM; sleep 300 & echo $$ >>"$HERE/hanging"; echo $! >>"$HERE/hanging"; while :; do sleep 300; done`,
  );
  const startMs = performance.now();
  const child = driverProcess(t, { operation: 'start', definition: named('hanging'), timeoutMs: 4000 });
  const pids = (await linesIn('hanging', 2)).map(Number);
  const begunMs = performance.now();
  await killed(child);
  await sleep(3000);
  const result = await new OcfDriver(options).run('stop', named('hanging'));
  t.match(result, { outcome: 'stopped' });
  t.same(pids.filter(isAlive), []);
  const endMs = performance.now();
  t.ok(endMs - startMs >= 4000 + killGraceMs, 'it had its timeout and the grace time');
  // The timeout counts from the beginning of the operation. If it restarted, this would take 7.4 s.
  t.ok(endMs - begunMs < 7000, `${endMs - begunMs} ms`);
});

t.test('a later process with the same pid is not signalled', async (t) => {
  const child = spawn('sleep', ['300'], { detached: true, stdio: 'ignore' });
  t.teardown(() => child.kill('SIGKILL'));
  await once(child, 'spawn');
  const pid = child.pid ?? 0;
  const startTicks = (await readLiving(pid))?.startTicks ?? 0;
  t.same(await new Leftover({ pid, startTicks: startTicks - 1 }, 0).end(killGraceMs), []);
  t.ok(isAlive(pid));
  t.same(await new Leftover({ pid, startTicks }, 0).end(killGraceMs), []);
  t.notOk(isAlive(pid));
});

/** Starts an operation whose driver is gone, with the given marker. Returns its pid. */
function leftover(t: Test, [file = '', ...args]: readonly string[], mark: string, uid = process.getuid?.()): number {
  const env = { PATH: process.env.PATH, HOLDFAST_OPERATION: mark };
  const child = spawn(file, [...args, 'start'], { detached: true, stdio: 'ignore', env, ...(uid && { uid }) });
  t.teardown(() => child.kill('SIGKILL'));
  return child.pid ?? 0;
}

t.test('only processes that this user has started count as leftovers, and each is named in the log', async (t) => {
  chmodSync(fake.root, 0o755);
  const file = fake.agent('forged', '[ $1 = start ] && sleep 300; exit 0');
  const forever = 'ocf:forged 1 999999999';
  // Like sudo while it asks for a password: root by all its ids, with arguments and an environment of the caller.
  const setUid = fake.path('set-uid-shell');
  copyFileSync('/bin/sh', setUid);
  chmodSync(setUid, 0o4755);
  const strangers = [leftover(t, [setUid, file], forever)];
  if (process.getuid?.() === 0) strangers.push(leftover(t, [file], forever, 65_534));
  const own = leftover(t, [file], 'ocf:forged 1 100');
  const told: string[] = [];
  const driver = new OcfDriver({ ...options, onLeftover: (text) => told.push(text) });
  t.match(await driver.run('stop', named('forged')), { outcome: 'stopped' });
  t.match(told, [
    new RegExp(`left pid ${own} \\(forged: ${file} start\\) running: operations on ocf:forged will wait`),
  ]);
  t.equal(told.length, 1);
  t.notOk(isAlive(own));
  t.ok(strangers.every(isAlive), 'the others are left alone');
});

/** Without CAP_KILL the driver cannot kill other users' processes. This simulates processes that hang in the kernel. */
const nobody = 'setpriv --reuid 65534 --clear-groups sleep 300';
const withoutKill = ['setpriv', '--bounding-set', '-kill', '--inh-caps', '-kill'];

t.test(
  'no operation begins while a leftover cannot be killed',
  { skip: process.getuid?.() !== 0 && 'dropping CAP_KILL requires root' },
  async (t) => {
    // A child of the leftover belongs to another user.
    const file = fake.agent(
      'stuck',
      `[ $1 = start ] || { echo $1 >>"$HERE/stuck"; exit 0; }\n${nobody} & echo $! >"$HERE/stuck.pid"; wait`,
    );
    const stuck = leftover(t, [file], 'ocf:stuck 0 100');
    const [pid = 0] = (await linesIn('stuck.pid', 1)).map(Number);
    t.teardown(() => isAlive(pid) && process.kill(pid, 'SIGKILL'));
    const order = { operation: 'stop', definition: named('stuck'), timeoutMs: 5000 } as const;
    const child = driverProcess(t, order, withoutKill);
    const refusal = {
      outcome: 'unclear',
      detail: new RegExp(
        `^stop of ocf:test:stuck: not run, because pid ${pid} \\(sleep, state .\\)` +
          '.*, left by an earlier operation, survived SIGKILL; this may require a reboot of the node$',
      ),
    };
    t.match(await resultOf(child), refusal);
    child.stdin?.write('\n');
    t.match(await resultOf(child), refusal, 'the next attempt fails as well');
    t.notOk(existsSync(fake.path('stuck')), 'the agent was not run');
    t.notOk(isAlive(stuck), 'the leftover itself was ended');
    process.kill(pid, 'SIGKILL');
    while (isAlive(pid)) await sleep(10);
    child.stdin?.write('\n');
    t.match(await resultOf(child), { outcome: 'stopped' }, 'the process is gone');
  },
);

t.test(
  'no operation begins while a process of the previous one cannot be killed',
  { skip: process.getuid?.() !== 0 && 'dropping CAP_KILL requires root' },
  async (t) => {
    fake.agent('held', `[ $1 = start ] || { echo $1 >>"$HERE/held"; exit 7; }\n${nobody} & echo $! >"$HERE/pid"; wait`);
    const start = { operation: 'start', definition: named('held'), timeoutMs: 500 } as const;
    const child = driverProcess(t, start, withoutKill);
    t.match(await resultOf(child), {
      outcome: 'error',
      detail: /timed out .* pid \d+ \(sleep.* survived SIGKILL/,
    });
    const pid = Number(fake.read('pid'));
    t.teardown(() => isAlive(pid) && process.kill(pid, 'SIGKILL'));
    child.stdin?.write('monitor\n');
    const refusal = {
      outcome: 'unclear',
      detail: /^monitor .*not run, because .* survived SIGKILL/,
    };
    t.match(await resultOf(child), refusal, 'it is not reported as stopped');
    t.notOk(existsSync(fake.path('held')), 'the agent was not run');
    process.kill(pid, 'SIGKILL');
    while (isAlive(pid)) await sleep(10);
    child.stdin?.write('monitor\n');
    t.match(await resultOf(child), { outcome: 'stopped' }, 'the process is gone');
  },
);

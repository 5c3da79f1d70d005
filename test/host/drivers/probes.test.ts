/** Probes of real sockets and processes, by monitor operations at times that the tests choose. */

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type RequestListener } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from 'node:net';
import { constants } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { withProbes } from '../../../src/host/drivers/health-probes.js';
import { failure, NotBegun } from '../../../src/host/os/attempts.js';
import { type CommandRunner, runChild } from '../../../src/host/os/process.js';
import type { OperationResult, ResourceDefinition, ResourceDriver } from '../../../src/ports/resource-driver.js';
import { isAlive } from '../../fixtures/host/live-process.js';

const running: OperationResult = { outcome: 'running', detail: 'it runs', durationMs: 1 };

/** A resource that always runs. By default, a single failed probe counts, even during the start. */
function resource(settings: Partial<ResourceDefinition>, run?: CommandRunner) {
  const state = { nowMs: 0, result: running, told: [] as string[], given: null as ResourceDefinition | null };
  const inner: ResourceDriver = {
    type: 'ocf',
    validate: async () => undefined,
    run: async (_operation, given) => Object.assign(state, { given }).result,
    migrate: async () => ({ ...running, outcome: 'stopped' }),
    monitorIntervalMs: async () => 20_000,
  };
  const driver = withProbes(
    inner,
    run,
    () => state.nowMs,
    (text) => state.told.push(text),
  );
  const definition: ResourceDefinition = {
    ...{ sid: 'ocf:web', agent: '', parameters: {}, definition: '' },
    ...{ probeFailures: 1, probeStartS: 0, probeTimeoutS: 60 },
    ...settings,
  };
  /** Monitors the resource after a pause, and gives the probe time to finish on a host that is not busy. */
  const monitor = async (changes: Partial<ResourceDefinition> = {}, afterMs = 10_000): Promise<OperationResult> => {
    state.nowMs += afterMs;
    const result = await driver.run('monitor', { ...definition, ...changes });
    await sleep(20);
    return result;
  };
  /** Monitors the resource until it has failed. Resolves with the detail. */
  const failure = async (changes: Partial<ResourceDefinition> = {}): Promise<string> => {
    for (;;) {
      const { outcome, detail } = await monitor(changes);
      if (outcome === 'failed') return detail;
    }
  };
  return { state, driver, definition, monitor, failure };
}

/** Listens on the loopback interface until the test ends. Returns ADDRESS:PORT. */
async function listen(t: Test, server: Server): Promise<string> {
  const sockets = new Set<Socket>();
  server.on('connection', (socket: Socket) => sockets.add(socket.on('error', () => undefined)));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Monitors a resource until it has been probed three times. The last probe but one has ended then. */
async function staysHealthy(t: Test, settings: Partial<ResourceDefinition>, count: () => number): Promise<void> {
  const { monitor } = resource(settings);
  while (count() < 3) t.equal((await monitor()).outcome, 'running');
}

t.test('HTTP: a status below 400 is healthy, and no redirect is followed', async (t) => {
  const asked: string[] = [];
  const answer: RequestListener = ({ url = '' }, response) => {
    asked.push(url);
    response.writeHead(Number(url.slice(1)), { location: '/500' });
    // The body never ends, and the probe does not wait for it.
    response.write('x');
  };
  const address = await listen(t, createServer(answer));
  for (const status of [200, 302]) {
    await staysHealthy(t, { probe: `http://${address}/${status}` }, () => asked.length);
    t.same(new Set(asked.splice(0)), new Set([`/${status}`]));
  }
  for (const status of [404, 500]) {
    const probe = `http://${address}/${status}`;
    t.equal(await resource({ probe }).failure(), `its probe ${probe} failed once: HTTP status ${status}`);
  }
});

t.test('HTTPS: the certificate is not verified', async (t) => {
  const [key, cert] = [join(t.testdir(), 'key'), join(t.testdirName, 'cert')];
  const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-subj', '/CN=other', '-keyout', key, '-out', cert];
  execFileSync('openssl', request, { stdio: 'ignore' });
  let count = 0;
  const server = createTlsServer({ key: readFileSync(key), cert: readFileSync(cert) }, (_request, response) => {
    count++;
    response.end();
  });
  const address = await listen(t, server);
  await staysHealthy(t, { probe: `https://${address}/` }, () => count);
});

t.test('a server that refuses, hangs, closes early, sends garbage or never finishes has failed', async (t) => {
  const server = (talk: (socket: Socket) => void) => listen(t, createTcpServer(talk));
  const silent = await server(() => undefined);
  const endless = await server((socket) => {
    const timer = setInterval(() => socket.write('HTTP/1.1 102 Processing\r\n\r\n'), 20);
    socket.on('close', () => clearInterval(timer));
  });
  const closing = await server((socket) => socket.end());
  const nonsense = await server((socket) => socket.end('220 mail.example ESMTP\r\n'));
  const closed = createTcpServer();
  const refusing = await listen(t, closed);
  await new Promise((resolve) => closed.close(resolve));
  const cases = [
    [`http://${refusing}/`, /connection refused$/],
    [`tcp:${refusing}`, /connection refused$/],
    [`http://${silent}/`, /no answer within 0.3 s$/],
    [`https://${silent}/`, /no answer within 0.3 s$/],
    [`http://${endless}/`, /no answer within 0.3 s$/],
    [`http://${closing}/`, /socket hang up$/],
    [`http://${nonsense}/`, /Parse Error/],
  ] as const;
  for (const [probe, why] of cases) {
    // Only what never answers may hit the timeout, however busy this host is.
    const limit = String(why).includes('0.3 s') ? { probeTimeoutS: 0.3 } : {};
    t.match(await resource({ probe, ...limit }).failure(), why, probe);
  }
  let connections = 0;
  const accepting = await server(() => connections++);
  await staysHealthy(t, { probe: `tcp:${accepting}` }, () => connections);
});

t.test('a slow probe delays no monitor operation, and is the only one of its resource', async (t) => {
  const held: (() => void)[] = [];
  const server = createServer((_request, response) => void held.push(() => response.end()));
  const { monitor, driver, definition } = resource({ probe: `http://${await listen(t, server)}/` });
  while (held.length === 0) await monitor();
  for (let round = 0; round < 5; round++) t.equal((await monitor()).outcome, 'running', 'it ends before the probe');
  await driver.run('start', definition);
  await monitor();
  t.equal(held.length, 1);
  held[0]?.();
  while (held.length === 1) t.equal((await monitor()).outcome, 'running');
});

t.test('a command that exits with 0 is healthy, any other has failed', async (t) => {
  const file = (name: string, script: string): string => {
    const path = join(t.testdirName, name);
    writeFileSync(path, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    return path;
  };
  t.testdir();
  const list = join(t.testdirName, 'runs');
  const runs = (): string[] => (existsSync(list) ? readFileSync(list, 'utf8').trim().split('\n') : []);
  // It also leaves a process behind each time.
  const good = file('good', `sleep 300 & echo "$! $1" >>${list}`);
  await staysHealthy(t, { probe: `command:${good} web` }, () => runs().length);
  const pids = runs().map((line) => Number(line.split(' ')[0]));
  t.match(runs()[0], / web$/);
  while (pids.some(isAlive)) await sleep(10);
  t.pass('what the program leaves behind is ended');

  const bad = file('bad', 'echo "no rows" >&2; exit 3');
  t.match(
    await resource({ probe: `command:${bad}` }).failure(),
    /failed once: exit status 3: see 'holdfast failed-starts ocf:web'$/,
  );
  t.match(await resource({ probe: `command:${bad}x` }).failure(), /it cannot be run \(ENOENT\)$/);
  const hanging = file('hanging', `sleep 300 & echo $! >${list}; wait`);
  t.match(await resource({ probe: `command:${hanging}`, probeTimeoutS: 0.5 }).failure(), /no answer within 0.5 s$/);
  t.notOk(isAlive(Number(runs()[0])), 'its whole group is ended');
});

t.test('a command that floods its output has its pipe closed, so that the agent need not read it all', async (t) => {
  t.match(
    await resource({ probe: 'command:/usr/bin/yes' }).failure(),
    /failed once: (exit status 1|killed by SIGPIPE)/,
  );
});

t.test('a probe that cannot be launched says nothing, and the next monitor retries it', async (t) => {
  const shortage = { kind: 'unstartable', stdout: '', stderr: '', truncated: false } as const;
  const cases: readonly (readonly [string, CommandRunner])[] = [
    ['it cannot be run (EMFILE)', async () => ({ ...shortage, code: 'EMFILE' })],
    ['it cannot be run (no answer from systemd)', async () => ({ ...shortage, code: 'no answer from systemd' })],
    ['EMFILE: too many open files', () => Promise.reject(new Error('EMFILE: too many open files'))],
  ];
  for (const [reason, refuse] of cases) {
    let attempts = 0;
    let isShort = true;
    const run: CommandRunner = (name, request) => {
      attempts++;
      return isShort ? refuse(name, request) : runChild(name, request);
    };
    const { state, monitor, failure } = resource({ probe: 'command:/bin/false', probeIntervalS: 600 }, run);
    for (let round = 0; round < 5; round++) t.equal((await monitor()).outcome, 'running', reason);
    t.equal(attempts, 5, 'it does not wait for the interval');
    t.same(state.told, [`the probe of ocf:web cannot be launched on this node, and will be retried: ${reason}`]);
    isShort = false;
    t.match(await failure(), /failed once: exit status 1$/);
  }
});

t.test('a connection that fails for lack of local resources says nothing about the other side', async (t) => {
  const { signal } = new AbortController();
  const failed = (name: 'EMFILE' | 'ENOBUFS' | 'EADDRNOTAVAIL' | 'ECONNREFUSED' | 'EHOSTUNREACH') =>
    failure(Object.assign(new Error(name), { errno: -constants.errno[name] }), signal, 1_000);
  for (const name of ['EMFILE', 'ENOBUFS', 'EADDRNOTAVAIL'] as const) t.ok(failed(name) instanceof NotBegun, name);
  for (const name of ['ECONNREFUSED', 'EHOSTUNREACH'] as const) t.notOk(failed(name) instanceof NotBegun, name);
});

t.test('the reason for a failure contains no argument of the program, not even part of one', async (t) => {
  const script = join(t.testdir(), 'check');
  writeFileSync(
    script,
    '#!/bin/sh\necho "$0: unknown option $1, or is it $(echo "$1" | cut -d= -f2)? ask $2" >&2; exit 1\n',
    {
      mode: 0o755,
    },
  );
  const { failure, monitor } = resource({ probe: `command:${script} --pasword=hunter2 admin` });
  t.notMatch(await failure(), /unknown option|hunter2/);
  t.match(
    (await monitor({}, 0)).failure?.output,
    /: unknown option \(argument\), or is it \(argument\)\? ask \(argument\)$/,
  );
});

t.test('failures count after the first success, or when the time for the start is over', async (t) => {
  let status = 500;
  let count = 0;
  const server = createServer((_request, response) => {
    count++;
    response.writeHead(status).end();
  });
  const probe = `http://${await listen(t, server)}/`;
  const { state, driver, definition, monitor, failure } = resource({ probe, probeFailures: 3, probeStartS: 300 });
  while (state.nowMs < 280_000) t.equal((await monitor()).outcome, 'running', 'it is starting');
  t.match(await failure(), /failed 3 times: HTTP status 500$/);
  t.ok(state.nowMs >= 320_000, 'two more failures, after the first one that counts');

  await driver.run('start', definition);
  const startedMs = state.nowMs;
  status = 200;
  const before = count;
  while (count < before + 2) await monitor();
  status = 500;
  t.match(await failure(), /failed 3 times/);
  t.ok(state.nowMs < startedMs + 300_000, 'the start had ended with the first success');
  status = 200;
  await driver.run('stop', definition);
  t.equal((await monitor()).outcome, 'running', 'the next start has a clean record');
});

t.test('one success ends a series of failures', async (t) => {
  let count = 0;
  const server = createServer((_request, response) => response.writeHead(++count % 3 === 0 ? 200 : 500).end());
  const { monitor } = resource({ probe: `http://${await listen(t, server)}/`, probeFailures: 3 });
  while (count < 9) t.equal((await monitor()).outcome, 'running');
});

t.test('an old failure does not count after a pause in monitoring', async (t) => {
  let status = 500;
  let count = 0;
  const server = createServer((_request, response) => {
    count++;
    response.writeHead(status).end();
  });
  const { monitor } = resource({ probe: `http://${await listen(t, server)}/` });
  while (count === 0) await monitor();
  status = 200;
  t.equal((await monitor({}, 60_000)).outcome, 'running', 'the cluster was disarmed, for instance');
  while (count < 3) t.equal((await monitor()).outcome, 'running');
});

t.test('a changed or removed probe counts at once', async (t) => {
  const server = createServer((request, response) => response.writeHead(request.url === '/bad' ? 500 : 200).end());
  const address = await listen(t, server);
  const bad = `http://${address}/bad`;
  const { monitor, failure } = resource({ probe: `http://${address}/` });
  t.equal((await monitor()).outcome, 'running');
  await failure({ probe: bad });
  t.equal((await monitor({ probe: '' })).outcome, 'running');
  await failure({ probe: bad });
  t.equal((await monitor()).outcome, 'running');
});

t.test('a paused resource is not probed', async (t) => {
  const { state, monitor, failure } = resource({ probe: 'command:/bin/false' });
  await failure();
  state.result = { ...running, paused: 'other' };
  for (let round = 0; round < 5; round++) t.equal((await monitor()).outcome, 'running');
  state.result = { ...running, outcome: 'unclear' };
  t.equal((await monitor()).outcome, 'unclear');
});

t.test('the probe has its own interval', async (t) => {
  let count = 0;
  const server = createTcpServer(() => count++);
  const { driver, definition, monitor } = resource({ probe: `tcp:${await listen(t, server)}`, probeIntervalS: 60 });
  t.equal(await driver.monitorIntervalMs(definition), 20_000);
  t.equal(await driver.monitorIntervalMs({ ...definition, probeIntervalS: 5 }), 5_000);
  t.equal(await driver.monitorIntervalMs({ ...definition, probe: '', probeIntervalS: 5 }), 20_000);
  while (count === 0) await monitor({}, 0);
  for (let round = 0; round < 5; round++) await monitor();
  t.equal(count, 1);
  while (count === 1) await monitor();
});

t.test('a driver keeps its optional capabilities', async (t) => {
  const { driver, definition, failure } = resource({ probe: 'command:/bin/false' });
  t.notOk('find' in driver);
  t.match(await driver.migrate?.(definition, 'node2'), { outcome: 'stopped' });
  await failure();
  const plain: ResourceDriver = {
    type: 'vm',
    validate: driver.validate,
    run: driver.run,
    monitorIntervalMs: driver.monitorIntervalMs,
    remarks: async ({ sid }) => [sid],
  };
  const other = withProbes(plain);
  t.notOk('migrate' in other);
  t.same(await other.remarks?.(definition), [definition.sid]);
});

/** A resource with a command as its probe. The test decides when and how each probe ends. */
function booting(settings: Partial<ResourceDefinition> = {}) {
  const pending: ((status: number) => void)[] = [];
  const output = { stdout: '', stderr: '', truncated: false };
  const run: CommandRunner = () =>
    new Promise((resolve) => pending.push((status) => resolve({ kind: 'exit', status, ...output })));
  const made = resource({ probe: 'command:/bin/true', probeStartS: 300, ...settings }, run);
  const changed: string[] = [];
  made.driver.onChange?.((sid) => changed.push(sid));
  const start = async (): Promise<OperationResult> => {
    const result = await made.driver.run('start', made.definition);
    await sleep(20);
    return result;
  };
  const endProbe = async (status: number): Promise<void> => {
    pending.shift()?.(status);
    await sleep(20);
  };
  return { ...made, pending, changed, start, endProbe };
}

const awaiting = { ...running, awaitsProbe: true };
const overdue = { ...running, isProbeOverdue: true };

t.test('a resource awaits its probe until the first success, which is announced once', async (t) => {
  const { start, monitor, endProbe, pending, changed } = booting();
  t.strictSame(await start(), awaiting);
  t.equal(pending.length, 1, 'the start begins the first probe');
  await endProbe(1);
  t.strictSame(await monitor(), awaiting);
  t.same(changed, []);
  await endProbe(0);
  t.same(changed, ['ocf:web'], 'although the driver has no onChange of its own');
  t.strictSame(await monitor(), running);
  await endProbe(0);
  t.same(changed, ['ocf:web']);
  t.strictSame(await start(), awaiting, 'each start needs its own success');
});

t.test('a probe of an earlier run does not make a resource ready', async (t) => {
  const { start, monitor, endProbe, changed } = booting();
  await start();
  await start();
  await endProbe(0);
  t.same(changed, []);
  t.strictSame(await monitor(), awaiting);
});

t.test('nothing is awaited after the time for the start, without a probe, or while paused', async (t) => {
  const late = booting();
  await late.start();
  t.strictSame(await late.monitor({}, 299_000), awaiting);
  t.strictSame(await late.monitor({}, 1_000), overdue);
  t.strictSame(await booting({ probe: '' }).start(), running);
  const paused = booting();
  paused.state.result = { ...running, paused: 'other' };
  t.strictSame([await paused.start(), await paused.monitor()], [paused.state.result, paused.state.result]);
});

t.test('the probe that a start begins cannot fail the resource', async (t) => {
  const { start, monitor, endProbe } = booting({ probeStartS: 0 });
  await start();
  await endProbe(1);
  t.strictSame(await monitor(), overdue);
  await endProbe(1);
  t.equal((await monitor()).outcome, 'failed');
});

t.test('the changes that a driver announces still reach the listener', async (t) => {
  const changed: string[] = [];
  const inner: ResourceDriver = {
    type: 'vm',
    validate: async () => undefined,
    run: async () => running,
    monitorIntervalMs: async () => 1_000,
    onChange: (listener) => listener('vm:1'),
  };
  withProbes(inner).onChange?.((sid) => changed.push(sid));
  t.same(changed, ['vm:1']);
});

t.test('a probe can be tried once, without counting against the resource', async (t) => {
  const { driver, definition, monitor } = resource({ probe: 'command:/bin/true' });
  t.equal(await driver.tryProbe?.({ ...definition, probe: "command:/usr/bin/test 'a b' = 'a b'" }, 30_000), null);
  t.type(await driver.tryProbe?.({ ...definition, probe: 'command:/bin/false' }, 30_000), 'string');
  t.equal((await monitor()).outcome, 'running');
});

/** A resource whose probe has succeeded once, and fails from then on. */
async function brokenAfterSuccess() {
  const probe = { status: 0 };
  const run: CommandRunner = async () => ({ kind: 'exit', ...probe, stdout: '', stderr: '', truncated: false });
  const made = resource({ probe: 'command:/bin/probe', probeFailures: 3, probeStartS: 300 }, run);
  await made.monitor();
  probe.status = 1;
  /** Returns for how many seconds it counts as running. @param newsAt what a monitor finds after that many seconds */
  const survivedS = async (newsAt: (seconds: number) => Partial<OperationResult> | null): Promise<number> => {
    for (let seconds = 0; seconds < 2_000; seconds += 10) {
      made.state.result = Object.assign({ ...running }, newsAt(seconds));
      if ((await made.monitor()).outcome === 'failed') return seconds;
    }
    return Number.POSITIVE_INFINITY;
  };
  return { ...made, survivedS };
}

t.test('a reboot or a restart by a supervisor renews the grace period, but only three times in a row', async (t) => {
  const restarts = { count: 1, supervisor: 'systemd', cause: '' };
  const after = async (newsAt: (seconds: number) => object | null) => (await brokenAfterSuccess()).survivedS(newsAt);
  const survived = await Promise.all([
    after(() => null),
    after((seconds) => (seconds === 20 ? { hasRebooted: true } : null)),
    after((seconds) => (seconds === 20 ? { restarts } : null)),
    after((seconds) => (seconds % 100 === 0 ? { hasRebooted: true } : null)),
  ]);
  t.same(survived, [30, 350, 350, 530]);
});

t.test('a paused probe fails nothing, and gets a new grace period when the pause ends', async (t) => {
  const { monitor, survivedS } = await brokenAfterSuccess();
  for (let round = 0; round < 5; round++) t.same(await monitor({ probePausedUntilMs: Date.now() + 60_000 }), running);
  t.match(await monitor({ probePausedUntilMs: Date.now() - 1 }), { awaitsProbe: true });
  t.equal(await survivedS(() => null), 320);
});

t.test('a stop without a timeout is told that the probe has failed', async (t) => {
  for (const [isBroken, timeoutMs, expected] of [
    [true, undefined, true],
    [true, 9, undefined],
    [false, undefined, undefined],
  ] as const) {
    const { state, driver, definition, survivedS } = await brokenAfterSuccess();
    if (isBroken) await survivedS(() => null);
    await driver.run('stop', definition, timeoutMs);
    t.equal(state.given?.hasFailedProbe, expected);
  }
});

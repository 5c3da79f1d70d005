/** The shells are real. The fake systemd runs each in a process group, and `npm run guests` uses the real one. */

import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import { MonitorServices } from '../../../../src/host/drivers/systemd/monitor-services.js';
import type { UnitState } from '../../../../src/host/drivers/systemd/systemd.js';
import { TransientServices } from '../../../../src/host/drivers/systemd/transient-services.js';
import { listPids, type ProcessRequest, readLiving } from '../../../../src/host/os/process.js';

/** Like the real one, it leaves the service running when it is killed. The file `procs` stands for `cgroup.procs`. */
const systemdRun = `#!/bin/bash
cd "$(dirname "$0")"
while [ "$1" != -- ]; do
  case $1 in --unit=*) unit=\${1#*=} ;; --property=EnvironmentFile=*) environment=\${1#*=*=-} ;; esac
  shift
done
shift
echo "$unit" >>started
[ ! -e broken ] || { echo 'Failed to connect to bus' >&2; exit 1; }
if [ "\${environment:-}" ]; then set -a; . "$environment"; exec "\${@//\\$\\$/$}"; fi
exec 3< <(exec sed -u "s|/sys/fs/cgroup.group/cgroup.procs|$PWD/procs|" 2>&-)
setsid "$@" <&3 &
echo $! >"$unit.pid"
wait $!
`;

function stage(t: Test) {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-monitors-'));
  const file = (name: string) => join(directory, name);
  const { PATH } = process.env;
  process.env.PATH = `${directory}:${PATH}`;
  writeFileSync(file('systemd-run'), systemdRun);
  chmodSync(file('systemd-run'), 0o755);
  writeFileSync(file('procs'), '1\n');
  writeFileSync(file('started'), '');
  const started = () => readFileSync(file('started'), 'utf8').split('\n').slice(0, -1);
  const pidOf = (unit: string) => (existsSync(file(`${unit}.pid`)) ? Number(readFileSync(file(`${unit}.pid`))) : -1);
  const membersOf = async (unit: string) => {
    const living = await Promise.all((await listPids()).map((pid) => readLiving(pid)));
    return living.flatMap((each) => (each?.group === pidOf(unit) ? each.pid : []));
  };
  const kill = async (unit: string, signal: 'SIGTERM' | 'SIGKILL' = 'SIGKILL') => {
    if ((await membersOf(unit)).length > 0) process.kill(-pidOf(unit), signal);
  };
  const systemd = {
    find: async () => [],
    waitFor: async (id: string, isOver: (state: UnitState) => boolean, endMs: number) => {
      for (; ; await sleep(20)) {
        const active = (await membersOf(id)).includes(pidOf(id)) ? 'active' : 'inactive';
        const state = { id, load: 'loaded', active, sub: '', path: '', hasJob: false };
        if (isOver(state) || performance.now() >= endMs) return state;
      }
    },
    kill,
    processes: async (unit: string) => (await membersOf(unit)).map((pid) => `${pid} (sh)`),
    property: async () => undefined,
  };
  t.teardown(async () => {
    for (const unit of started()) await kill(unit);
    process.env.PATH = PATH;
    rmSync(directory, { recursive: true });
  });
  const newAgent = () => new MonitorServices(new TransientServices(systemd, file('run'), 20), file('run'));
  return { file, started, membersOf, kill, newAgent, monitors: newAgent() };
}

const secret = 'a "b" \'c\' $d `e` \\f\ng';

function request(script: string, timeoutMs = 20_000): ProcessRequest {
  const environment = { PATH: process.env.PATH ?? '', SECRET: secret };
  return { file: 'sh', args: ['-c', script], environment, timeoutMs, killGraceMs: 20, keepBytes: 1_000 };
}

async function untilExists(path: string): Promise<void> {
  while (!existsSync(path)) await sleep(10);
}

t.test('monitors share a service, and nothing else', async (t) => {
  const { monitors, started } = stage(t);
  const first = await monitors.run('ocf:a', request('printf %s "$SECRET"; cat; echo why >&2; exit 7'), true);
  t.match(first, { kind: 'exit', status: 7 });
  t.strictSame([first.stdout, first.stderr], [secret, 'why\n']);
  const second = await monitors.run('ocf:b', { ...request('echo "x$SECRET"'), environment: {} }, true);
  t.strictSame([second.stdout, second.stderr], ['x\n', '']);
  const long = await monitors.run('ocf:a', request('seq 100000'), true);
  t.strictSame([long.stdout.length, long.stdout.endsWith('\n100000\n'), long.truncated], [1_000, true, true]);
  t.match(await monitors.run('ocf:a', request('exit 190'), true), { kind: 'exit', status: 190 }, 'degraded');
  t.equal(started().length, 1);
  t.match(await monitors.run('ocf:a', request('exit 0'), false), { kind: 'exit', status: 0 });
  t.match(started()[1], /^holdfast:ocf:a:/, 'a start has its own');
});

t.test('a monitor that hangs is killed, but not what an earlier one has left running', async (t) => {
  const { monitors, started, membersOf, file } = stage(t);
  await monitors.run('ocf:a', request(`sleep 60 & echo 2 >>${file('procs')}`), true);
  writeFileSync(file('procs'), '1\n');
  const end = await monitors.run('ocf:b', request('echo waiting >&2; sleep 60', 1_500), true);
  t.match(end, { kind: 'timeout', survivors: [], stderr: 'waiting\n' });
  t.strictSame(await Promise.all(started().map(async (unit) => (await membersOf(unit)).length > 0)), [true, false]);
  t.strictSame(await monitors.settle('ocf:b'), []);
  t.match(await monitors.run('ocf:b', request('exit 0'), true), { kind: 'exit', status: 0 });
});

t.test('a fault of the service is not one of the resource', async (t) => {
  const { monitors, started, kill, file } = stage(t);
  const killed = monitors.run('ocf:a', request(`: >${file('runs')}; sleep 60`), true);
  await untilExists(file('runs'));
  await kill(started()[0] ?? '');
  t.match(await killed, { kind: 'unstartable' });
  writeFileSync(file('broken'), '');
  t.match(await monitors.run('ocf:a', request('exit 0'), true), { kind: 'unstartable', code: /connect to bus/ });
});

t.test('the next agent waits for the monitor of a resource, and only for that', async (t) => {
  const { monitors, newAgent, file, started, membersOf } = stage(t);
  const script = `: >${file('runs')}; until [ -e ${file('go')} ]; do sleep 0.05; done; : >${file('done')}`;
  const old = monitors.run('ocf:a', request(script), true);
  await untilExists(file('runs'));
  const next = newAgent();
  t.strictSame(await next.settle('ocf:b'), []);
  const settled = next.settle('ocf:a').then(() => existsSync(file('done')));
  await sleep(200);
  // This ends the shell after the monitor, as the end of its agent would.
  writeFileSync(file('procs'), '1\n2\n');
  writeFileSync(file('go'), '');
  t.equal(await settled, true);
  t.match(await old, { kind: 'exit', status: 0 });
  t.strictSame(await membersOf(started()[0] ?? ''), []);
});

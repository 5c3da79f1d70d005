import { execFileSync } from 'node:child_process';
import { chmodSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { TransientServices } from '../../../../src/host/drivers/systemd/transient-services.js';
import type { ProcessRequest } from '../../../../src/host/os/process.js';
import { needsRoot } from '../../../fixtures/needs-root.js';

/** Prepares what systemd does. The last line starts the program. */
const systemdRun = `#!/bin/bash
while [ "$1" != -- ]; do
  case $1 in --property=EnvironmentFile=*) environment=\${1#*=*=-} ;; esac
  shift
done
shift
set -a
. "$environment"
set +a
set -- "\${@//\\$\\$/$}" # systemd reads $$ as $
`;

interface Stage {
  readonly directory: string;
  readonly services: TransientServices;
  /** What systemd was asked to do. */
  readonly asked: string[];
}

/** @param ending the last lines of `systemd-run`, which start the program with "$@" */
function stage(
  t: Test,
  ending: string,
  state: { active: string; left: string[]; result?: string } = { active: 'inactive', left: [] },
): Stage {
  const directory = mkdtempSync(join(tmpdir(), 'holdfast-services-'));
  const { PATH } = process.env;
  t.teardown(() => {
    process.env.PATH = PATH;
    rmSync(directory, { recursive: true });
  });
  process.env.PATH = `${directory}:${PATH}`;
  writeFileSync(join(directory, 'systemd-run'), `${systemdRun}${ending}\n`);
  chmodSync(join(directory, 'systemd-run'), 0o755);
  const asked: string[] = [];
  const unit = { id: '', load: 'loaded', sub: '', path: '', hasJob: false };
  const systemd = {
    find: async (pattern: string) => {
      asked.push(`find ${pattern}`);
      return ['old.service'];
    },
    waitFor: async (_: string, __: unknown, endMs: number) => {
      while (!existsSync(join(directory, 'done')) && performance.now() < endMs) await new Promise(setImmediate);
      return { ...unit, active: state.active };
    },
    kill: async (_: string, signal = 'SIGKILL') => {
      asked.push(signal);
      if (signal === 'SIGKILL') state.left = state.left.slice(0, -1);
    },
    processes: async () => state.left,
    property: async () => state.result,
  };
  return { directory, asked, services: new TransientServices(systemd, join(directory, 'run'), 20) };
}

function request(script: string, timeoutMs = 20_000): ProcessRequest {
  const environment = { PATH: process.env.PATH ?? '', SECRET: 'a "b" $c `d` \\e\nf' };
  return { file: 'sh', args: ['-c', script], environment, timeoutMs, killGraceMs: 20, keepBytes: 1_000 };
}

t.test('a program has its environment, and its output and exit status come back', async (t) => {
  const { directory, services } = stage(t, 'exec "$@"');
  const end = await services.run('ocf:a', request('printf %s "$SECRET"; echo no >&2; exit 7'), false);
  t.match(end, { kind: 'exit', status: 7, stdout: 'a "b" $c `d` \\e\nf', stderr: 'no\n' });
  t.match(await services.run('ocf:a', request('kill -9 $$'), false), { kind: 'signal', signal: 'signal 9' });
  t.same(readdirSync(join(directory, 'run')), [], 'no password is left');
});

t.test('the exit status is right even if systemd-run loses its connection', async (t) => {
  const begin = '("$@"; : >"$(dirname "$0")/done") & while [ -s "$environment" ]; do sleep 0.01; done; exit 1';
  const { services } = stage(t, begin);
  t.match(await services.run('ocf:a', request('sleep 0.2; exit 0'), false), { kind: 'exit', status: 0 });
});

t.test('a program that systemd does not start is not mistaken for one that has failed', async (t) => {
  const { services, asked } = stage(t, 'echo "Failed to connect to bus" >&2; exit 1');
  t.match(await services.run('ocf:a', request('exit 0'), false), {
    kind: 'unstartable',
    code: 'Failed to connect to bus',
  });
  t.same(asked, []);
});

t.test('a program whose files cannot be written has not begun', async (t) => {
  const { directory, services } = stage(t, 'exec "$@"');
  writeFileSync(join(directory, 'run'), 'in the way');
  t.match(await services.run('ocf:a', request('exit 0'), false), { kind: 'unstartable', code: /: EEXIST/ });
});

t.test('the exit status is known even if the file system has filled up meanwhile', needsRoot, async (t) => {
  const { directory } = stage(t, 'exec "$@"');
  const run = join(directory, 'run');
  const module = new URL('../../../../src/host/drivers/systemd/transient-services.js', import.meta.url).href;
  const script = `cat /dev/zero >${run}/filler 2>&1; exit 7`;
  const program = `
    import { TransientServices } from ${JSON.stringify(module)};
    const systemd = { waitFor: async () => ({ active: 'inactive' }), kill: async () => {}, processes: async () => [] };
    const services = new TransientServices(systemd, ${JSON.stringify(run)});
    const { kind, status } = await services.run('ocf:a', ${JSON.stringify(request(script))}, false);
    process.stdout.write(kind + ' ' + status);`;
  const mount = 'mkdir "$1" && mount -t tmpfs -o size=64k tmpfs "$1" && exec "$2" --input-type=module -e "$3"';
  const args = ['--mount', 'sh', '-c', mount, 'sh', run, process.execPath, program];
  t.equal(execFileSync('unshare', args, { encoding: 'utf8' }), 'exit 7');
});

t.test('the arguments of a program are not in the description, which every user can read', async (t) => {
  const { directory, services } = stage(t, 'exec "$@"');
  const file = join(directory, 'systemd-run');
  writeFileSync(file, readFileSync(file, 'utf8').replace('\n', `\nprintf '%s\\n' "$@" >>${directory}/asked\n`));
  await services.run('probe:vm:1', { ...request(''), file: 'echo', args: ['hunter2'] }, true);
  await services.run('ocf:a', { ...request(''), file: '/usr/lib/ocf/Dummy', args: ['start'] }, false);
  const descriptions = readFileSync(join(directory, 'asked'), 'utf8').match(/^--description=.*/gm);
  t.same(descriptions, ['--description=Holdfast: echo probe:vm:1', '--description=Holdfast: Dummy start']);
});

t.test('all processes of a program that times out are killed', async (t) => {
  const state = { active: 'activating', left: ['1 (sleep 100)', '2 (sleep 100)'] };
  const { services, asked } = stage(t, '"$@"', state);
  const end = await services.run('ocf:a', request('exec sleep 10', 100), false);
  t.match(end, { kind: 'timeout', survivors: [{ pid: 1, text: 'pid 1 (sleep 100)' }] });
  t.same(asked, ['SIGTERM', 'SIGKILL']);
});

t.test(
  'the next operation waits for one that an earlier agent has begun, and kills what a killed one has left',
  async (t) => {
    const state = { active: 'failed', left: ['3 (sleep 100)'] };
    const { directory, services, asked } = stage(t, '', state);
    writeFileSync(join(directory, 'done'), '');
    t.same(await services.settle('ocf:a'), []);
    t.same(asked, ['find holdfast:ocf:a:*', 'SIGTERM', 'SIGKILL']);
    state.active = 'inactive';
    state.left = ['4 (the daemon of the resource)'];
    t.same(await services.settle('ocf:a'), []);
    t.same(state.left.length, 1, 'a daemon that was started successfully keeps running');
    Object.assign(state, { active: 'failed', result: 'resources' });
    await services.settle('ocf:a');
    t.same(state.left.length, 1, 'also after a failed restart of its service');
  },
);

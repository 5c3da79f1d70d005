/** What real processes are seen to write. `npm run guests -- --only services` has Debian's servers. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { dataPathOf, outermost } from '../../../../src/host/drivers/footprints/data-paths.js';
import { HostInspector } from '../../../../src/host/drivers/footprints/host-inspector.js';
import { newRunMemory, type Surroundings } from '../../../../src/host/drivers/footprints/process-data.js';
import { type CommandRunner, runChild } from '../../../../src/host/os/process.js';

const plain = { stateDirectories: [], givenDirectories: [], packageDirectories: [], hasDynamicUser: false };

/** Nothing below /tmp is data. */
function directory(t: Test): string {
  const top = realpathSync(mkdtempSync(join(homedir(), 'holdfast test-')));
  t.teardown(() => rmSync(top, { recursive: true }));
  for (const name of ['db/wal', 'app']) mkdirSync(join(top, name), { recursive: true });
  return top;
}

/** Runs a script with the directory as `$0`, and keeps its shell alive. */
async function runIn(t: Test, top: string, script: string): Promise<string> {
  const child = spawn('sh', ['-c', `${script}; echo; read _`, top], { cwd: '/' });
  t.teardown(() => child.stdin.end());
  await once(child.stdout, 'data');
  return String(child.pid);
}

async function dataOf(t: Test, top: string, script: string, surroundings: Partial<Surroundings> = {}) {
  const { processes, data } = new HostInspector(runChild);
  const sinceS = Date.now() / 1_000 - 1;
  const all = await processes.scan([await runIn(t, top, script)]);
  const seen = await data.observe(all, { ...plain, sinceS, ...surroundings }, newRunMemory());
  return seen.unknown ?? seen.data.map((path) => path.replace(top, ''));
}

t.test('the directories of the files that are open for writing are data', async (t) => {
  const top = directory(t);
  writeFileSync(join(top, 'app/settings'), '');
  t.same(await dataOf(t, top, 'exec 3>>"$0/db/table" 4<>"$0/db/wal/1" 5<"$0/app/settings"'), ['/db']);
  t.same(await dataOf(t, top, 'exec 2>"$0/app/errors" 3>"$0/app/access.log" 4>"$0/app/gone"; rm "$0/app/gone"'), []);
  t.same(await dataOf(t, top, `exec 3>"$0/db/a\n b"`), ['/db'], 'whatever the name of the file');
});

t.test('a working directory is data if the process has chosen it, or has written there', async (t) => {
  const top = directory(t);
  const given = { givenDirectories: [join(top, 'app')] };
  t.same(await dataOf(t, top, 'cd "$0/db"'), ['/db']);
  t.same(await dataOf(t, top, 'cd "$0/app"; echo >run.log', given), [], 'it only has the program');
  t.same(await dataOf(t, top, 'cd "$0/app"; echo >orders', given), ['/app']);
});

t.test("the directory of its package is data if it belongs to the service's user", async (t) => {
  const top = directory(t);
  const uid = process.getuid?.() || 4_321;
  chownSync(join(top, 'db'), uid, -1);
  const account = { id: String(uid), name: 'broker' };
  const dataOf = async (written: string[], user = account) => {
    const all = [{ pid: '1', user, group: user, exe: '', cwd: '/', root: '/jail', written }];
    const surroundings = { ...plain, sinceS: Date.now() / 1_000, packageDirectories: [join(top, 'db')] };
    return (await new HostInspector(runChild).data.observe(all, surroundings, newRunMemory())).data;
  };
  t.same(await dataOf([]), [join(top, 'db')]);
  t.same(await dataOf([], { id: '77', name: 'other' }), []);
  t.same(await dataOf(['/srv/broker/queue']), ['/srv/broker'], 'its data was moved');
});

t.test('a process that cannot be inspected has unknown data', async (t) => {
  const { data } = new HostInspector(runChild);
  const account = { id: '5', name: 'db' };
  const hidden = { pid: '1', user: account, group: account, exe: '', cwd: '', root: '', written: [] };
  const observe = (process: typeof hidden | object) =>
    data.observe([{ ...hidden, ...process }], { ...plain, sinceS: 0 }, newRunMemory());
  t.match(await observe({}), { unknown: /cannot be inspected/ });
  t.match(await observe({ cwd: '/', root: '/', written: ['/dev/sdb1'] }), { unknown: /the device \/dev\/sdb1/ });
  const chrooted = { cwd: '/var/lib/proxy', root: '/var/lib/proxy' };
  t.same(await observe(chrooted), { data: [], traits: [] });
  t.match((await observe({ ...chrooted, written: ['/srv/db/table'] })).traits, [
    { kind: 'user', name: 'db', value: '5' },
    { kind: 'group' },
  ]);
});

t.test('workloads that are observed together share one program', async (t) => {
  let runs = 0;
  const counted: CommandRunner = (name, request) => {
    runs++;
    return runChild(name, request);
  };
  const { processes } = new HostInspector(counted);
  const top = directory(t);
  const pids = await Promise.all(['db', 'app'].map((name) => runIn(t, top, `cd "$0/${name}"`)));
  const seen = await Promise.all(pids.map((pid) => processes.scan([pid])));
  t.same([runs, seen.flat().map(({ cwd }) => cwd)], [1, [join(top, 'db'), join(top, 'app')]]);
});

t.test('logs, caches and temporary files are no data', async (t) => {
  const none = [
    '/var/log/db/1',
    '/var/cache/bind/keys',
    '/tmp/a',
    '/run/a',
    '/dev/shm/a',
    '/srv/app/error.log.1',
    '/srv/app/cache/a/b',
  ];
  for (const file of none) t.equal(dataPathOf(file), null, file);
  const data = {
    '/srv/db/000003.log': '/srv/db',
    '/mnt/cache/db/a': '/mnt/cache/db',
    '/var/lib/a.db': '/var/lib/a.db',
    '/srv/db/ib_logfile0': '/srv/db',
  };
  for (const [file, path] of Object.entries(data)) t.equal(dataPathOf(file), path, file);
  const pointOf = (path: string) => (path.startsWith('/db/wal') ? '/db/wal' : '/');
  t.same(
    outermost(['/db', '/db/base/1', '/db/wal', '/db/wal/old'], pointOf),
    ['/db', '/db/wal'],
    'another mount stays',
  );
});

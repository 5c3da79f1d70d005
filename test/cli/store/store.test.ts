/** `holdfast store`, and `holdfast export` without an agent. */

import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { refuseOtherStore } from '../../../src/cli/store/store.js';
import { blankRecord, openLog } from '../../../src/core/log/log.js';
import { FileStore } from '../../../src/host/store/file-store.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { checkingDrivers, everything } from '../../fixtures/configuration.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const released = (path: string): string =>
  fileURLToPath(new URL(`../../../../test/fixtures/releases/${path}`, import.meta.url));

t.test('a store and an archive export the same bytes as the agent', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  t.has(await cluster.holdfast('apply', '--yes', cluster.write('all.toml', everything)), { exitCode: 0 });
  await cluster.world.runFor(30_000);
  const record = cluster.world.node(1).agent?.node.log.record ?? blankRecord(false);
  const directory = t.testdir();
  const store = new FileStore(directory);
  // A commit alone is not stored.
  await store.save({ ...record, commitIndex: record.snapshot.index });
  const name = await store.archive({ reason: 'forked', record, state: openLog(record).committed, successor: null });
  for (const options of [[], ['--with-secrets'], ['--json']]) {
    const online = await cluster.holdfast('export', ...options);
    for (const from of [[], ['--from', name]])
      t.strictSame(await runHoldfast(['export', '--store', directory, ...from, ...options]), online);
  }
  const { clusterId } = cluster.world.state;
  t.has(JSON.parse((await runHoldfast(['store', 'list', directory, '--json'])).stdout).entries, [
    { name: 'store', clusterId, resources: 4 },
    { name, clusterId, resources: 4, reason: 'forked' },
  ]);
  t.match((await cluster.holdfast('status')).stdout, `store OK (cluster id ${clusterId})`);
});

t.test('the stores of all releases are exported', async (t) => {
  const exported = (release: string) => runHoldfast(['export', '--store', released(`${release}/store`)]);
  for (const release of ['380e5c8', '69f8d10b'])
    t.match(await exported(release), { exitCode: 0, stdout: /comment = "last"/ });
  for (const release of ['ed1af5eb', '75c6278a', '51e8bbae']) {
    // Those releases printed UEFI variables in place and each definition's own size, and named no node for storage without an identity.
    const written = readFileSync(released(`${release}/export.toml`), 'utf8');
    const hidden = written
      .replace(/^cpus = (\d+)\nmemory = (\d+)\n(?=(?:(?!\n\[).)*<memory unit='MiB'>\2<.*?<vcpu>\1<)/gms, '')
      .replace('"G2kA+I2UqI0="', `"\${secret:vm:web/uefi-variables}"`)
      .replace('[resources."vm:raid"]\n', '$&node = "node1"\n');
    t.equal((await exported(release)).stdout, hidden);
  }
});

t.test('the archives and the history of 75c6278a are listed and exported', async (t) => {
  const directory = released('75c6278a/store');
  const { entries } = JSON.parse((await runHoldfast(['store', 'list', directory, '--json'])).stdout);
  t.has(entries, [
    { name: 'store' },
    { name: 'archive/1', reason: 'forked', resources: 7 },
    { name: 'history/1', resources: 7 },
  ]);
  for (const name of ['archive/1', 'history/1'])
    t.match(await runHoldfast(['export', '--store', directory, '--from', name]), { exitCode: 0, stdout: /"ocf:gone"/ });
});

t.test('what is empty, missing or damaged is refused, and still listed', async (t) => {
  const directory = t.testdir({ unusable: { log: 'x' }, history: { 1: { 'state.json.gz': 'x', 'note.json': '{' } } });
  await new FileStore(directory).save(blankRecord(true));
  const codes = {
    store: 'HF_NOT_FOUND',
    'archive/1': 'HF_NOT_FOUND',
    unusable: 'HF_STORE',
    'history/1': 'HF_STORE',
    '..': 'HF_ARGUMENT',
  };
  for (const [name, code] of Object.entries(codes))
    t.has(JSON.parse((await runHoldfast(['--json', 'export', '--store', directory, '--from', name])).stdout), {
      error: { code },
    });
  t.match(await runHoldfast(['store', 'list', directory]), {
    exitCode: 0,
    stdout: /^unusable .*damaged.*\nhistory\/1 /m,
  });
});

t.test('a host with the store of another cluster may join after the remedy', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const directory = cluster.path('state');
  mkdirSync(directory);
  await t.resolves(refuseOtherStore(null, directory));
  cpSync(released('ed1af5eb/store'), directory, { recursive: true });
  for (const founderId of [null, 1]) await t.rejects(refuseOtherStore(founderId, directory), { code: 'HF_EXISTS' });
  const setAside = (socket: string, ...args: string[]) => {
    const file = join(cluster.directory, 'holdfast.conf');
    writeFileSync(file, `stateDir = "${directory}"\nsocket = "${cluster.path(socket)}"\n`);
    return runHoldfast(['store', 'set-aside', '--config', file, ...args]);
  };
  t.has(await setAside('closed', '--offline'), { exitCode: 2 }, 'not confirmed');
  t.has(await setAside('socket', '--offline', '--yes'), { exitCode: 3 }, 'an agent runs');
  t.match(await setAside('socket', '--yes'), { exitCode: 3, stderr: /HF_CONFLICT/ }, 'it hears no other log');
  cluster.uid = 1_000;
  t.has(await setAside('socket', '--yes'), { exitCode: 6 });
  t.strictSame(JSON.parse((await setAside('closed', '--offline', '--yes', '--json')).stdout), { archive: 'archive/1' });
  await t.resolves(refuseOtherStore(null, directory));
  t.match((await runHoldfast(['export', '--store', directory, '--from', 'archive/1'])).stdout, /vm:web/);
});

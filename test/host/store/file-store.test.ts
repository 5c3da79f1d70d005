import { execFileSync, spawn } from 'node:child_process';
import { cp, mkdtemp, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import { blankRecord } from '../../../src/core/log/log.js';
import type { DurableRecord } from '../../../src/core/protocol/durable-record.js';
import { type Command, emptyState } from '../../../src/core/state/cluster-state.js';
import { oldestVersion, protocolVersion } from '../../../src/core/versions.js';
import { FileStore } from '../../../src/host/store/file-store.js';
import { add } from '../../fixtures/core/add-resource.js';

const directory = await mkdtemp(join(tmpdir(), 'holdfast-store-'));
t.teardown(() => rm(directory, { recursive: true, force: true }));
let count = 0;
const fresh = (): string => join(directory, `state${++count}`);

async function opened(path: string): Promise<FileStore> {
  const store = new FileStore(path);
  await store.load();
  return store;
}

function recordOf(entries: number, snapshotIndex = 0): DurableRecord {
  const snapshot = { index: snapshotIndex, state: emptyState() };
  return {
    ...blankRecord(false),
    enteredEpoch: 7,
    enteredFor: 2,
    viewEpoch: 6,
    valid: true,
    snapshot,
    commitIndex: snapshotIndex,
    entries: Array.from({ length: entries }, (_, i) => ({
      index: snapshotIndex + i + 1,
      epoch: 6,
      command: { type: 'resource-remove', sid: `ocf:r${i}`, purge: false } as const,
      origin: null,
      wallMs: 1,
    })),
  };
}

t.test('the members of the last view are stored with it', async (t) => {
  const path = fresh();
  const record = { ...recordOf(1), storingIds: [2] };
  await (await opened(path)).save(record);
  t.strictSame(await new FileStore(path).load(), { outcome: 'loaded', record });
});

t.test('an empty store, then the record that was saved last', async (t) => {
  const path = fresh();
  t.match(await new FileStore(path).load(), { outcome: 'empty' });
  const store = await opened(path);
  for (const entries of [1, 2, 3]) await store.save(recordOf(entries));
  t.strictSame(await new FileStore(path).load(), { outcome: 'loaded', record: recordOf(3) });
  await store.save(recordOf(5, 40));
  t.strictSame(await new FileStore(path).load(), { outcome: 'loaded', record: recordOf(5, 40) });
  t.match((await readdir(path)).sort(), ['log', /^snapshot-40-/], 'the old snapshot is removed');
});

t.test('a single wrong or missing byte is detected', async (t) => {
  const path = fresh();
  await (await opened(path)).save(recordOf(3));
  for (const name of await readdir(path)) {
    const file = join(path, name);
    const good = await readFile(file);
    for (let at = 0; at < good.length; at += 7) {
      const bad = Buffer.from(good);
      bad[at] = (bad[at] ?? 0) ^ 0x41;
      await writeFile(file, bad);
      if ((await new FileStore(path).load()).outcome !== 'damaged') t.fail(`${name}: byte ${at} changed unnoticed`);
    }
    for (const length of [0, 1, good.length - 1]) {
      await writeFile(file, good.subarray(0, length));
      t.match(await new FileStore(path).load(), { outcome: 'damaged' }, `${name} cut to ${length} bytes`);
    }
    await rename(file, `${file}.away`);
    if (name !== 'log') t.match(await new FileStore(path).load(), { outcome: 'damaged' }, `${name} missing`);
    await rename(`${file}.away`, file);
    await writeFile(file, good);
  }
  t.match(await new FileStore(path).load(), { outcome: 'loaded' });
});

t.test('a missing log is damage if the node has stored something before', async (t) => {
  const path = fresh();
  await (await opened(path)).save(recordOf(1, 5));
  await rm(join(path, 'log'));
  t.match(await new FileStore(path).load(), { outcome: 'damaged' });
});

t.test('a store that was restored from a backup is not used until an operator trusts it', async (t) => {
  const path = fresh();
  const backup = fresh();
  const store = await opened(path);
  await store.save(recordOf(2, 5));
  await cp(path, backup, { recursive: true });
  await store.save(recordOf(3, 5));
  await t.rejects(new FileStore(path).trustUnusable(), { code: 'HF_STORE', message: /is intact/ });
  await rm(path, { recursive: true });
  await cp(backup, path, { recursive: true, preserveTimestamps: true });

  const restored = new FileStore(path);
  t.match(await restored.load(), { outcome: 'damaged', detail: /is a copy/ });
  await restored.save(blankRecord(true));
  t.match(await new FileStore(path).load(), { record: { lost: true } });
  await new FileStore(path).trustUnusable();
  t.strictSame(await new FileStore(path).load(), { outcome: 'loaded', record: recordOf(2, 5) });

  await rename(join(path, 'log'), join(path, 'unusable', 'log'));
  t.match(await new FileStore(path).load(), { outcome: 'damaged' }, 'interrupted while the files were set aside');
});

t.test('a backup that is copied into the directory is detected each time', async (t) => {
  const path = fresh();
  const backup = fresh();
  for (let round = 1; round <= 6; round++) {
    const store = await opened(path);
    await store.save(recordOf(round));
    await rm(backup, { recursive: true, force: true });
    execFileSync('cp', ['-a', path, backup]);
    // A file system soon reuses the inode of a deleted file, so the log often has the same one as some time ago.
    for (let saves = 0; saves < round; saves++) await store.save(recordOf(saves));
    for (const attempt of ['first', 'second']) {
      execFileSync('cp', ['-a', `${backup}/.`, path]);
      t.match(await new FileStore(path).load(), { outcome: 'damaged', detail: /is a copy/ }, `${round}, ${attempt}`);
    }
  }
});

t.test('inconsistent files are damage', async (t) => {
  const path = fresh();
  const cases: Record<string, DurableRecord> = {
    'a gap': { ...recordOf(3), entries: recordOf(3).entries.slice(1) },
    'more committed than there is': { ...recordOf(1), commitIndex: 9 },
    'less committed than the snapshot': { ...recordOf(1, 5), commitIndex: 2 },
  };
  for (const [name, record] of Object.entries(cases)) {
    await (await opened(path)).save(record);
    t.match(await new FileStore(path).load(), { outcome: 'damaged' }, name);
  }
});

t.test('the error for an unusable path names the remedy', async (t) => {
  const file = join(directory, 'a-file');
  await writeFile(file, '');
  await t.rejects(new FileStore(join(file, 'state')).load(), { code: 'HF_STORE', message: /cannot read .*ENOTDIR/ });
  await t.rejects(new FileStore(join(directory, 'missing', 'state')).load(), {
    message: /ENOENT: create the missing directory in this path/,
  });
});

t.test('after a kill at any time the store holds the last saved record or the next one', async (t) => {
  const path = fresh();
  const program = `
    import { FileStore } from ${JSON.stringify(new URL('../../../src/host/store/file-store.js', import.meta.url).href)};
    const store = new FileStore(${JSON.stringify(path)});
    const loaded = await store.load();
    let record = loaded.record ?? JSON.parse(${JSON.stringify(JSON.stringify(recordOf(0)))});
    for (;;) {
      const enteredEpoch = record.enteredEpoch + 1;
      const snapshot = enteredEpoch % 5 ? record.snapshot : { index: enteredEpoch, state: record.snapshot.state };
      record = { ...record, enteredEpoch, snapshot, commitIndex: snapshot.index, entries: [] };
      await store.save(record);
      process.stdout.write(enteredEpoch + '\\n');
    }`;
  for (let round = 0; round < 8; round++) {
    const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    let text = '';
    const ended = new Promise((resolve) => child.once('close', resolve));
    await new Promise<void>((resolve) => {
      child.stdout.on('data', (data) => {
        text += data;
        // Each round kills the process at another point of its cycle of writes.
        if (text.split('\n').length > 3 + round) setTimeout(resolve, round);
      });
    });
    child.kill('SIGKILL');
    await ended;
    const saved = Number(text.trim().split('\n').at(-1));
    const loaded = await new FileStore(path).load();
    t.equal(loaded.outcome, 'loaded');
    const found = loaded.outcome === 'loaded' ? loaded.record.enteredEpoch : -1;
    t.ok(found === saved || found === saved + 1, `said ${saved}, found ${found}`);
  }
});

const withEntry = (command: Command): DurableRecord => ({
  ...recordOf(0),
  entries: [{ index: 1, epoch: 6, command, origin: null, wallMs: 1 }],
});

t.test('the store has the oldest format that holds its content, so that a downgrade can read it', async (t) => {
  const path = fresh();
  const store = await opened(path);
  const all = async () => (await Promise.all((await readdir(path)).map((name) => readFile(join(path, name))))).join();
  await store.save(withEntry(add('vm:1')));
  t.match(await readFile(join(path, 'log'), 'utf8'), new RegExp(`^holdfast-${oldestVersion} `));
  t.notMatch(await all(), /publicParameters/, 'an unused setting is not stored');
  t.strictSame(await new FileStore(path).load(), { outcome: 'loaded', record: withEntry(add('vm:1')) });
  await store.save(withEntry({ type: 'cluster-version', version: protocolVersion }));
  t.match(await readFile(join(path, 'log'), 'utf8'), new RegExp(`^holdfast-${protocolVersion} `));
  t.match(await new FileStore(path).load(), { outcome: 'loaded' });
});

t.test('a store of a later release is refused as newer, not set aside as damaged', async (t) => {
  const path = fresh();
  await (await opened(path)).save(withEntry({ type: 'cluster-version', version: protocolVersion + 1 }));
  const names = await readdir(path);
  const message = new RegExp(`format ${protocolVersion + 1}`);
  await t.rejects(new FileStore(path).load(), { code: 'HF_STORE', message });
  await t.rejects(new FileStore(path).checkFormat(), { code: 'HF_STORE', message });
  await t.resolves(new FileStore(fresh()).checkFormat());
  t.strictSame(await readdir(path), names);
});

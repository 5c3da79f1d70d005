/** Whatever leaves the store stays on the disk: archives, unusable stores and the history. */

import { copyFileSync, existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { blankRecord, openLog } from '../../../src/core/log/log.js';
import { lossOf } from '../../../src/core/state/configured.js';
import { FileArchives, repeatsKept } from '../../../src/host/store/archives.js';
import { FileStore, readStore } from '../../../src/host/store/file-store.js';
import { ConfigurationHistory } from '../../../src/host/store/history.js';
import { listStored, storedState } from '../../../src/host/store/offline.js';
import { add } from '../../fixtures/core/add-resource.js';
import { recordWith, replacedWith, stateWith } from '../../fixtures/core/stored-log.js';

async function reopened(directory: string): Promise<FileArchives> {
  const archives = new FileArchives(directory);
  await archives.open((error) => t.error(error));
  return archives;
}

const nodeUp = { type: 'node-up', nodeId: 1, name: 'node1', bootId: 'a.b', fenceBoundMs: 60_000 } as const;

t.test('a loss names what differs, and no value', async (t) => {
  const maintenance = { type: 'node-maintenance', nodeId: 1, enabled: true } as const;
  const was = stateWith(
    nodeUp,
    add('vm:same'),
    add('vm:a'),
    add('vm:b', { parameters: { password: 'x' } }),
    maintenance,
    { type: 'disarm', mode: 'freeze' },
  );
  const is = stateWith(nodeUp, add('vm:b'), add('vm:c'), add('vm:same'));
  t.strictSame(lossOf(was, is, true).changes, [
    'disarm: only in the archive',
    'maintenance of node1: only in the archive',
    'vm:a: only in the archive',
    'vm:b: different parameters',
    'vm:c: not in the archive',
  ]);
  t.equal(lossOf(was, is, false).count, 4, 'another cluster has never had vm:c');
});

t.test('an archive has the state that was in memory and the log, for root only', async (t) => {
  const directory = t.testdir();
  const state = stateWith(...Array.from({ length: 250 }, (_, i) => add(`vm:${i}`)));
  const replaced = { ...replacedWith('diverged', add('vm:a')), state };
  const name = await new FileStore(directory).archive(replaced);
  t.strictSame(await storedState(join(directory, name)), state);
  t.strictSame(await readStore(join(directory, name)), replaced.record);
  t.has((await reopened(directory)).notes, [{ name, reason: 'diverged', loss: { count: 250 }, isSettled: false }]);
  for (const path of readdirSync(directory, { recursive: true }))
    t.equal(statSync(join(directory, String(path))).mode & 0o077, 0);
});

t.test('an interrupted archive does not count, and a failed one leaves nothing', async (t) => {
  const directory = t.testdir({ archive: { unfinished: { log: 'half' } } });
  const archives = await reopened(directory);
  const noSpace = () => Promise.reject(Object.assign(new Error('full'), { code: 'ENOSPC' }));
  await t.rejects(archives.add(replacedWith('forced', add('vm:a')), noSpace), { code: 'HF_STORE' });
  t.strictSame([archives.notes, readdirSync(join(directory, 'archive'))], [[], []]);
});

t.test('only archives that repeat a loss are pruned', async (t) => {
  const directory = t.testdir();
  const store = new FileStore(directory);
  for (const comment of 'abcxxxxxxxx') {
    const replaced = replacedWith('diverged', add('vm:a', { comment }));
    await store.archives.settle(await store.archive(replaced), lossOf(replaced.state, stateWith(), true));
  }
  const kept = await Promise.all(
    (await reopened(directory)).notes.map(({ name }) => storedState(join(directory, name))),
  );
  t.equal(kept.map(({ services }) => services['vm:a']?.comment).join(''), `abcx${'x'.repeat(repeatsKept)}`);
});

t.test('the incidents of a foreign store move into its archive, once', async (t) => {
  const directory = t.testdir();
  const incidents = join(directory, 'incidents');
  const name = await new FileStore(directory).archive(replacedWith('foreign', add('vm:a')));
  writeFileSync(incidents, 'the last write of the old agent');
  await reopened(directory);
  t.notOk(existsSync(incidents));
  writeFileSync(incidents, 'new');
  await new FileStore(directory).archive(replacedWith('forked', add('vm:a')));
  await reopened(directory);
  t.equal(readFileSync(incidents, 'utf8'), 'new');
  t.match(readFileSync(join(directory, name, 'incidents'), 'utf8'), /old agent/);
});

t.test('neither further damage nor --trust-store destroys a store', async (t) => {
  const directory = t.testdir();
  const save = async (record = blankRecord(true)): Promise<void> => {
    const store = new FileStore(directory);
    await store.load();
    await store.save(record);
  };
  for (const sid of ['vm:a', 'vm:b']) {
    await save(recordWith(add(sid)));
    // With another inode, the log counts as a copy.
    copyFileSync(join(directory, 'log'), join(directory, 'copy'));
    renameSync(join(directory, 'copy'), join(directory, 'log'));
    await save();
  }
  await save({ ...recordWith(add('vm:c')), valid: false });
  await new FileStore(directory).trustUnusable();
  const states = await Promise.all(['unusable-1', '.', 'unusable-2'].map((name) => storedState(join(directory, name))));
  t.strictSame(
    states.flatMap(({ services }) => Object.keys(services)),
    ['vm:a', 'vm:b', 'vm:c'],
  );
});

const logOf = (count: number) => openLog(recordWith(...Array.from({ length: count }, (_, i) => add(`vm:${i}`))));
const countsIn = async (directory: string) =>
  (await listStored(directory)).flatMap(({ kind, resources }) => (kind === 'history' ? [resources] : []));

t.test('the history waits for a pause but not for ever, and skips what is no change', async (t) => {
  const directory = t.testdir();
  const history = new ConfigurationHistory(directory);
  for (let count = 1; count <= 14; count++) await history.follow(logOf(count));
  t.strictSame(await countsIn(directory), [12]);
  for (const log of [logOf(1), openLog(recordWith(nodeUp, add('vm:0'))), openLog(blankRecord(true))]) {
    const restarted = new ConfigurationHistory(directory);
    for (let i = 0; i < 3; i++) await restarted.follow(log);
  }
  t.strictSame(await countsIn(directory), [1, 12]);
});

for (const [limits, kept] of [
  [{ entries: 3, bytes: 1e9 }, [5, 4, 3]],
  [{ entries: 100, bytes: 1 }, [5, 4]],
] as const)
  t.test(`the history is bounded by ${JSON.stringify(limits)}`, async (t) => {
    const directory = t.testdir();
    const history = new ConfigurationHistory(directory, limits);
    for (const log of [1, 2, 3, 4, 5].map(logOf)) for (let i = 0; i < 2; i++) await history.follow(log);
    t.strictSame(await countsIn(directory), kept);
  });

/** Stores that the FileStore of each release wrote, for a simulated cluster that the same release ran. */

import { createHash } from 'node:crypto';
import { cp, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { blankRecord } from '../../../src/core/log/log.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { digestOf } from '../../../src/core/state/digest.js';
import { FileStore } from '../../../src/host/store/file-store.js';

async function opened(t: Test, release: string) {
  const directory = t.testdir();
  await cp(new URL(`../../../../test/fixtures/releases/${release}/store`, import.meta.url), directory, {
    recursive: true,
  });
  const bodyOf = async (name: string) =>
    JSON.parse((await readFile(join(directory, name), 'utf8')).replace(/.*\n/, ''));
  const { mark: _mark, snapshot, ...log } = await bodyOf('log');
  const written = { ...log, snapshot: await bodyOf(snapshot) };
  t.same((await readdir(directory)).filter((name) => name !== 'archive' && name !== 'history').sort(), [
    'log',
    snapshot,
  ]);

  // A checkout is a copy, so the store has to be trusted first.
  await new FileStore(directory).trustUnusable();
  const loaded = await new FileStore(directory).load();
  if (loaded.outcome !== 'loaded') throw new Error(`the store of ${release} is ${loaded.outcome}`);
  const { record } = loaded;
  t.has(record, written, 'every stored value is read');
  const state = structuredClone(record.snapshot.state);
  for (const { command, index } of record.entries) apply(state, command, index);
  t.has(state, {
    options: { maxWorkers: 8, freezeLimitS: 300 },
    services: { 'vm:1': { state: 'started', nodeId: 1 }, 'vm:3': { state: 'started', nodeId: 1, comment: 'last' } },
  });
  return state;
}

t.test('a store of 380e5c8 opens whole, with defaults for what is newer', async (t) => {
  t.has(await opened(t, '380e5c8'), {
    options: { isolated: 'stop', fenceSilenceS: 4.5 },
    services: { 'vm:1': { onStopFailure: 'reset' }, 'vm:3': { onStopFailure: 'reset' } },
  });
});

t.test('a store of 69f8d10b opens whole, with its new features in the snapshot and in entries', async (t) => {
  t.has(await opened(t, '69f8d10b'), {
    options: { isolated: 'keep', fenceSilenceS: 10 },
    services: { 'vm:1': { onStopFailure: 'error' }, 'vm:2': { onStopFailure: 'error' } },
    fenceDevices: { 'node1/1': { parameters: { ip: '192.0.2.1' } }, 'node2/1': { parameters: { ip: '192.0.2.2' } } },
  });
});

t.test('a store of ed1af5eb opens whole, in format 3', async (t) => {
  t.has(await opened(t, 'ed1af5eb'), { clusterVersion: 3, services: { 'ocf:db': { requires: ['ocf:fs'] } } });
});

t.test(
  'a store of 75c6278a adds up to the state that this release had, with DRBD, a TPM and a pending removal',
  async (t) => {
    const written = await readFile(
      new URL('../../../../test/fixtures/releases/75c6278a/state.json', import.meta.url),
      'utf8',
    );
    const state = await opened(t, '75c6278a');
    const released = JSON.parse(written);
    const options = { ...released.options, migrationNetwork: '', migrationMiBPerS: 0, mutedWarnings: '' };
    const services = Object.fromEntries(
      Object.entries<object>(released.services).map(([sid, each]) => [sid, { ...each, checkLevel: '0' }]),
    );
    t.strictSame(JSON.parse(JSON.stringify(state)), { ...released, options, services });
    t.equal(digestOf(state), digestOf(released), 'so both releases agree on its checksum');
    t.has(state.services, { 'vm:1': { drbd: {} }, 'vm:2': { tpm: {} }, 'ocf:old': { removing: true } });
  },
);

t.test('the first save drops the defaults of version 2 from a snapshot, so that 380e5c8 can read it', async (t) => {
  const directory = t.testdir();
  await new FileStore(directory).save(blankRecord(false));
  // 69f8d10b writes all options, and names the snapshot by its content.
  const wrap = (body: string) =>
    `holdfast-1 ${body.length} ${createHash('sha256').update(body).digest('hex')}\n${body}`;
  const [, name = ''] = (await readdir(directory)).sort();
  await writeFile(join(directory, name), wrap(JSON.stringify(blankRecord(false).snapshot)));
  const store = new FileStore(directory);
  const loaded = await store.load();
  if (loaded.outcome !== 'loaded') throw new Error(`the store is ${loaded.outcome}`);
  await store.save(loaded.record);
  for (const file of await readdir(directory)) t.notMatch(await readFile(join(directory, file), 'utf8'), /retryErrors/);
});

/** The stores that scripts/release has recorded open whole. So does the one that it would record today. */

import { cpSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { root } from '../../../scripts/labs/command.js';
import { releases } from '../../../scripts/labs/upgrades/releases.js';
import { openLog } from '../../../src/core/log/log.js';
import { FileStore } from '../../../src/host/store/file-store.js';
import { runHoldfast } from '../../fixtures/agent/run-holdfast.js';
import { recordRelease } from '../../fixtures/recorded-release.js';

/** released-stores.test.ts has the older ones. */
const firstRecorded = 6;

async function expectWhole(t: Test, directory: string): Promise<void> {
  const read = (name: string): string => readFileSync(join(directory, name), 'utf8');
  const store = join(directory, 'store');
  t.equal((await runHoldfast(['export', '--store', store])).stdout, read('export.toml'));
  // A checkout is a copy, so the store has to be trusted first.
  await new FileStore(store).trustUnusable();
  const loaded = await new FileStore(store).load();
  if (loaded.outcome !== 'loaded') throw new Error(`the store is ${loaded.outcome}`);
  const { snapshot, entries } = loaded.record;
  t.ok(Object.keys(snapshot.state.services).length > 0 && entries.length > 0, 'it has a snapshot and entries');
  t.has(openLog(loaded.record).committed, JSON.parse(read('state.json')));
}

t.test('this version', async (t) => {
  const directory = t.testdir();
  const [recorded, checkout] = [join(directory, 'recorded'), join(directory, 'checkout')];
  await recordRelease(t, recorded);
  cpSync(recorded, checkout, { recursive: true });
  await expectWhole(t, checkout);
});

for (const [name] of Object.entries(releases).filter(([, { protocol }]) => protocol >= firstRecorded))
  t.test(name, async (t) => {
    const directory = t.testdir();
    cpSync(join(root, 'test/fixtures/releases', name), directory, { recursive: true });
    await expectWhole(t, directory);
  });

/** Stores that the FileStore of each release wrote, for a simulated cluster that the same release ran. */

import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { cp, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import { type ReleaseName, releases } from '../../../scripts/labs/upgrades/releases.js';
import { apply } from '../../../src/core/state/apply/apply.js';
import { digestOf } from '../../../src/core/state/digest.js';
import { clusterOptions, omittedValueOf, resourceSettings, type Setting } from '../../../src/core/state/settings.js';
import { oldestVersion } from '../../../src/core/versions.js';
import { writeDurably } from '../../../src/host/os/files.js';
import { FileStore } from '../../../src/host/store/file-store.js';

async function opened(t: Test, release: ReleaseName) {
  const directory = t.testdir();
  const source = fileURLToPath(new URL(`../../../../test/fixtures/releases/${release}/store`, import.meta.url));
  await cp(source, directory, { recursive: true });
  const bodyOf = async (name: string) =>
    JSON.parse((await readFile(join(directory, name), 'utf8')).replace(/.*\n/, ''));
  const { mark: _mark, snapshot, ...log } = await bodyOf('log');
  const written = { ...log, snapshot: await bodyOf(snapshot) };
  t.same((await readdir(directory)).filter((name) => name !== 'archive' && name !== 'history').sort(), [
    'log',
    snapshot,
  ]);

  // A store records its own inode, which differs in a checkout.
  await writeDurably(join(directory, 'log'), (mark) => {
    const body = JSON.stringify({ mark, snapshot, ...log });
    const format = readFileSync(join(source, 'log'), 'utf8').split(' ', 1);
    return `${format} ${Buffer.byteLength(body)} ${createHash('sha256').update(body).digest('hex')}\n${body}`;
  });
  const contentsIn = (path: string) => Promise.all(['log', snapshot].map((name) => readFile(join(path, name), 'utf8')));
  const original = await contentsIn(directory);
  const store = new FileStore(directory);
  const first = await store.load();
  if (first.outcome === 'loaded') await store.save(first.record);
  t.match(
    await readFile(join(directory, 'log'), 'utf8'),
    new RegExp(`^holdfast-${oldestVersion} `),
    'an older agent refuses it',
  );
  const kept = join(directory, 'before-upgrade');
  if (releases[release].protocol >= oldestVersion) t.notOk(existsSync(kept));
  else t.same(await contentsIn(kept), original);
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

/** Returns the state of a store, once it is known to be the one that its release had, with the newer settings unused. */
async function asReleased(t: Test, release: ReleaseName) {
  const file = new URL(`../../../../test/fixtures/releases/${release}/state.json`, import.meta.url);
  const released = JSON.parse(await readFile(file, 'utf8'));
  const unused = (table: Readonly<Record<string, Setting>>) => {
    const newer = Object.entries(table).filter(([, { since }]) => since > releases[release].protocol);
    return Object.fromEntries(newer.map(([name, row]) => [name, omittedValueOf(row)]));
  };
  const options = { ...released.options, ...unused(clusterOptions) };
  const services = Object.fromEntries(
    Object.entries<object>(released.services).map(([sid, each]) => [sid, { ...each, ...unused(resourceSettings) }]),
  );
  const state = await opened(t, release);
  t.strictSame(JSON.parse(JSON.stringify(state)), { ...released, options, services });
  t.equal(digestOf(state), digestOf(released), 'so both releases agree on its checksum');
  return state;
}

t.test('a store of 75c6278a adds up to its state, with DRBD, a TPM and a pending removal', async (t) => {
  const { services } = await asReleased(t, '75c6278a');
  t.has(services, { 'vm:1': { drbd: {} }, 'vm:2': { tpm: {} }, 'ocf:old': { removing: true } });
});

t.test('a store of 51e8bbae adds up to its state, with disk locations, a seed and a hypervisor', async (t) => {
  const state = await asReleased(t, '51e8bbae');
  t.equal(digestOf(state), 1_431_689_178, 'the checksum that this release computed');
  t.match(state, {
    clusterVersion: 5,
    options: { migrationNetwork: '198.51.100.0/24', mutedWarnings: 'no-failover-target,vm:inherited' },
    fenceDevices: { 'node1/1': { agent: 'libvirt' } },
    services: {
      'vm:1': { definition: /<holdfast:seed /, diskLocations: [{ kind: 'network' }] },
      'vm:raid': { diskLocations: [{ kind: 'unknown' }] },
      'ocf:fs': { checkLevel: '20' },
      'ocf:db': { secretParameters: 'login,dsn', parameters: { port: '5433' } },
    },
  });
});

t.test('cluster version 6 leaves no resource of 51e8bbae with unshared-disks warn', async (t) => {
  const state = await opened(t, '51e8bbae');
  const having = (value: string) =>
    Object.values(state.services).flatMap(({ sid, unsharedDisks }) => (unsharedDisks === value ? sid : []));
  const [warned, refused] = [having('warn'), having('refuse')];
  t.same([...warned].sort(), ['ct:cache', 'ct:shop', 'ocf:db', 'ocf:fs', 'ocf:spare', 'vm:chosen', 'vm:inherited']);
  apply(state, { type: 'cluster-version', version: 6 }, 1_000);
  t.same(having('refuse').sort(), [...warned, ...refused].sort());
  t.same(having('replicated'), ['vm:copied']);
});

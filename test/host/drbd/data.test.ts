/** DRBD's requirements hold for data on DRBD, under whatever name a resource has it. */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import t, { type Test } from 'tap';
import { withDrbdData } from '../../../src/agent/drbd/data.js';
import type { DiskLocation } from '../../../src/core/state/disk-locations.js';
import type { ResourceDefinition, ResourceDriver } from '../../../src/ports/resource-driver.js';
import { fakeDrbd } from '../../fixtures/host/fake-drbd.js';

type Place = Pick<DiskLocation, 'kind' | 'id' | 'backends'>;

function placesOn(device: string) {
  const backends = ['drbd', `drbd:${device}`];
  return {
    device: { kind: 'device', id: `drbd:${device}` },
    directory: { kind: 'local', id: 'directory:2 3', backends },
    volume: { kind: 'device', id: 'lvm:g vg-a', backends },
    clustered: { kind: 'network', id: `export:${device}`, backends: [`cluster:drbd:${device} /`] },
  } as const;
}

function host(t: Test) {
  const fake = fakeDrbd(t);
  const sids = new Set<string>();
  const check = (place: Place, settings: Partial<ResourceDefinition> = {}, more: Partial<ResourceDriver> = {}) => {
    const driver: ResourceDriver = {
      type: 'unit',
      validate: async () => undefined,
      run: () => Promise.reject(new Error('nothing is run')),
      monitorIntervalMs: async () => 10_000,
      locateDisks: async () => new Map([['a', { path: 'a', storage: '', inode: '', ...place }]]),
      ...more,
    };
    const resource = { sid: 'unit:a', agent: '', parameters: {}, definition: '', ...settings };
    return withDrbdData(driver, { drbd: fake.drbd, isConfigured: (sid) => sids.has(sid) }).check?.(resource);
  };
  return { ...fake, sids, check };
}

t.test('DRBD 9 needs its quorum', async (t) => {
  const { check, replay, loadVersion9 } = host(t);
  const places = placesOn('/dev/drbd0');
  loadVersion9();
  for (const [name, place] of Object.entries(places)) {
    replay('drbd9 defaults');
    t.match(await check(place), { length: 1, 0: { remedy: /quorum majority/, effect: 'unsafe' } }, name);
    replay('drbd9');
    t.strictSame(await check(place), [], name);
  }
  replay('drbd9 quorum all');
  t.match(await check(places.directory, { requires: ['ocf:files'] }), [{ text: /loses its quorum/ }]);
  t.strictSame(await check(places.device, { unsharedDisks: 'replicated' }), []);
  const named = { drbdDevicesOf: () => ['/dev/drbd/by-res/db/0'] };
  t.strictSame(await check(places.device, {}, named), [], 'the agent reports what a VM names');
  t.strictSame(await check({ kind: 'device', id: 'wwid:1' }), []);
  t.match(await check(placesOn('/dev/drbd7').device), [{ text: /no device \/dev\/drbd7/ }]);
});

t.test('DRBD 8.4 needs its handler, and a resource that promotes it', async (t) => {
  const { check, replay, sids } = host(t);
  const { device, directory, volume, clustered } = placesOn('/dev/drbd1');
  t.match(await check(device), [{ remedy: /^add drbd:db/, effect: 'unsafe' }]);
  t.strictSame(await check(device, { requires: ['drbd:db'] }), [], 'a stack that is added as a whole');
  replay('drbd defaults');
  t.match(await check(directory, { requires: ['ocf:files'] }), [{ remedy: /fence-peer/ }]);
  t.strictSame(await check(clustered), []);
  sids.add('drbd:db');
  for (const place of [device, directory, volume]) t.strictSame(await check(place), [], 'drbd:db reports it');
  replay('drbd syntax error');
  t.match(await check(device), [{ text: /settings cannot be read/ }]);
});

t.test('a claim on a DRBD device names its hosts, because other hosts may have the same number', async (t) => {
  const { drbd } = fakeDrbd(t);
  const id = 'drbd:/dev/drbd1';
  const claims = [{ kind: 'mount', id } as const, { kind: 'disk', id: 'lvm:g vg-a', parents: [id] } as const];
  const driver: ResourceDriver = {
    type: 'unit',
    validate: async () => undefined,
    run: () => Promise.reject(new Error('nothing is run')),
    monitorIntervalMs: async () => 10_000,
    locateDisks: async () => new Map([['a', { path: 'a', kind: 'device', storage: '', id, inode: '', claims }]]),
  };
  const resource = { sid: 'unit:a', agent: '', parameters: {}, definition: '' };
  const located = await withDrbdData(driver, { drbd, isConfigured: () => false }).locateDisks?.(resource);
  const withHosts = /^drbd:\/dev\/drbd1 of \S+ \S+/;
  t.match(located?.get('a'), { claims: [{ id: withHosts }, { id: /^lvm:g vg-a$/, parents: [withHosts] }] });
  t.equal(located?.get('a')?.id, id, 'the record of its data stays as 0.5.0 wrote it');
});

t.test('a host without DRBD locates nothing for it', async (t) => {
  const { check, root } = host(t);
  rmSync(join(root, 'proc/drbd'));
  t.strictSame(await check(placesOn('/dev/drbd1').device), []);
});

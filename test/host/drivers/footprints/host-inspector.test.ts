/** How a node compares its files, packages and ids with a footprint. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import t from 'tap';
import type { Trait } from '../../../../src/core/state/footprint.js';
import { HostInspector } from '../../../../src/host/drivers/footprints/host-inspector.js';
import { runChild } from '../../../../src/host/os/process.js';

const inspector = new HostInspector(runChild);

async function differences(traits: readonly Trait[]): Promise<string[]> {
  const resource = { sid: 'unit:web.service', agent: '', parameters: {}, footprint: { data: ['/srv'], traits } };
  const all = await inspector.differencesFrom(resource, 'thorough');
  return all.map(
    ({ trait, found }) =>
      `${trait.name.replace(/.*\/(?=.)/, '')} ${found === null ? 'missing' : trait.value ? 'other' : 'extra'}`,
  );
}

t.test('a file that differs, is missing or is extra is named', async (t) => {
  const top = t.testdir({ web: { 'main.conf': 'a', sites: { shop: 'password' } }, unit: 'b' });
  const traits = await inspector.advisoryTraits(
    [join(top, 'web/'), join(top, 'unit'), join(top, 'none/')],
    [],
    'thorough',
  );
  t.notMatch(JSON.stringify(traits), 'password');
  for (const name of ['main.conf~', 'main.conf.dpkg-old', 'rndc.key']) writeFileSync(join(top, 'web', name), '');
  t.same(await differences(traits), []);
  writeFileSync(join(top, 'web/main.conf'), 'c');
  for (const name of ['web/sites/shop', 'unit']) rmSync(join(top, name));
  mkdirSync(join(top, 'none'));
  writeFileSync(join(top, 'none/override.conf'), '');
  t.same((await differences(traits)).sort(), [
    'main.conf other',
    'override.conf extra',
    'shop missing',
    'unit missing',
  ]);
});

t.test('of a large directory, only the sum is recorded', async (t) => {
  const top = t.testdir({ web: Object.fromEntries(Array.from({ length: 100 }, (_, at) => [`site${at}`, ''])) });
  const traits = await inspector.advisoryTraits([join(top, 'web/')], [], 'thorough');
  writeFileSync(join(top, 'web/site7'), 'changed');
  t.same([traits.length, await differences(traits)], [1, ['web/ other']]);
});

t.test('only an older package differs', async (t) => {
  const [dpkg, ...others] = await inspector.packages.owning(['/usr/bin/dpkg-query', '/no/such[file']);
  t.match([dpkg, others], [{ name: 'dpkg', configuration: ['/etc/alternatives/', '/etc/dpkg/'] }, { length: 0 }]);
  const compare = (name: string, value: string) => differences([{ kind: 'package', name, value }]);
  t.same(await compare('dpkg', '1.0'), []);
  t.same(await compare('dpkg', '9:1'), ['dpkg other']);
  t.same(await compare('no-such-package', '1'), ['no-such-package missing']);
});

t.test('ids are compared by name', async (t) => {
  const { username: name, uid } = userInfo();
  t.same(await differences([{ kind: 'user', name, value: String(uid) }]), []);
  t.same(await differences([{ kind: 'user', name, value: String(uid + 1) }]), [`${name} other`]);
  t.same(await differences([{ kind: 'group', name: 'no-such-group', value: '7' }]), ['no-such-group missing']);
});

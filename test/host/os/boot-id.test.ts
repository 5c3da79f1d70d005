/** The identity of a node stays the same throughout a boot. */

import { join } from 'node:path';
import t from 'tap';
import { pinBootId } from '../../../src/host/os/boot-id.js';

t.test('a new machine id takes effect with the next boot', async (t) => {
  const directory = t.testdir({});
  t.equal(await pinBootId('old.1', null, directory), 'old.1');
  t.equal(await pinBootId('new.1', null, directory), 'old.1');
  t.equal(await pinBootId('new.2', 'old.1', directory), 'new.2');
});

t.test('an upgraded agent continues with the id in the notes of its predecessor', async (t) => {
  const directory = t.testdir({ 'boot-id': 'damaged' });
  t.equal(await pinBootId('new.1', 'old.1', directory), 'old.1');
  t.equal(await pinBootId('new.1', 'old.1', join(directory, 'missing')), 'old.1');
});

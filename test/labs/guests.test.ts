/** The lab of virtualization hosts, without starting any. */

import { mkdirSync, writeFileSync } from 'node:fs';
import t from 'tap';
import type { Images } from '../../scripts/labs/guests/images.js';
import { GuestLab } from '../../scripts/labs/guests/lab.js';

t.test('a command on a starting node fails like any other, so that `boot` can wait for it', async (t) => {
  const lab = new GuestLab({} as Images, 1);
  t.teardown(() => lab.down());
  mkdirSync(lab.path(1));
  const outcome = () => lab.run(1, 'true').catch(({ message }: Error) => message);
  t.equal(await outcome(), 'node1 is off', 'its chassis has not noted a pid');
  writeFileSync(lab.path(1, 'machine.pid'), '');
  t.equal(await outcome(), 'node1 is off', 'its chassis is writing the pid');
});

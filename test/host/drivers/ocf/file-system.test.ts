/** Which resources of the agent Filesystem have storage that differs between nodes. */

import t from 'tap';
import { OcfDriver } from '../../../../src/host/drivers/ocf/driver.js';

const driver = new OcfDriver();
const mounting = (device: string, agent = 'ocf:heartbeat:Filesystem') => ({
  sid: 'ocf:fs',
  agent,
  parameters: { device },
  definition: '',
});

t.test('the device is compared under each of its spellings', async (t) => {
  const paths = {
    '/dev/holdfast-test': '/dev/holdfast-test',
    'UUID=0a1b': '/dev/disk/by-uuid/0a1b',
    '-U 0a1b': '/dev/disk/by-uuid/0a1b',
    '-Lholdfast': '/dev/disk/by-label/holdfast',
    'LABEL="holdfast"': '/dev/disk/by-label/holdfast',
  };
  for (const [device, path] of Object.entries(paths)) {
    t.ok(driver.hasDisks(mounting(device)));
    t.same([...(await driver.locateDisks(mounting(device)))], [[path, null]]);
  }
  const directory = t.testdir();
  t.has((await driver.locateDisks(mounting(directory))).get(directory), { path: directory }, 'a bind mount');
});

t.test('a server is the same for all nodes', async (t) => {
  for (const device of ['nas:/srv', '//nas/srv', 'tmpfs']) t.notOk(driver.hasDisks(mounting(device)), device);
  t.notOk(driver.hasDisks(mounting('/dev/sdb', 'ocf:heartbeat:Dummy')));
});

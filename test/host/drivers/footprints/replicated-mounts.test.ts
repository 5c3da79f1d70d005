/** A service on a file system that is declared replicated needs no setting of its own. */

import t from 'tap';
import { dataRefusal } from '../../../../src/core/state/data-evidence.js';
import { withReplicatedMounts } from '../../../../src/host/drivers/footprints/replicated-mounts.js';
import type { ResourceDefinition, ResourceDriver } from '../../../../src/ports/resource-driver.js';

const path = '/srv/my-db/data/';
const location = {
  path,
  kind: 'local',
  storage: 'ext4',
  id: 'directory:5 1',
  inode: '5',
  backends: ['wwid:2'],
} as const;
const plain = { agent: '', parameters: {}, definition: '' };
const service: ResourceDefinition = {
  ...plain,
  sid: 'unit:db',
  unsharedDisks: 'refuse',
  requires: ['ocf:fs'],
  diskLocations: [{ ...location, backends: ['wwid:1'], nodeId: 1, node: 'node1' }],
};
const driver: ResourceDriver = {
  type: 'unit',
  observer: { observe: async () => null, differencesFrom: async () => [] },
  locateDisks: async () => new Map([[path, location]]),
  validate: async () => undefined,
  run: () => Promise.reject(new Error('nothing is run')),
  monitorIntervalMs: async () => 10_000,
};

async function isRefused(mount: ResourceDefinition, point: string): Promise<boolean> {
  const located = await withReplicatedMounts(
    driver,
    () => [mount],
    async () => () => point,
  ).locateDisks?.(service);
  return dataRefusal(service, located ?? new Map(), { nodeId: 2, node: 'node2' }) !== null;
}

t.test('its data only has to be on that mount', async (t) => {
  for (const mount of [
    { ...plain, sid: 'ocf:fs', agent: 'ocf:heartbeat:Filesystem', parameters: { directory: '/srv/my-db/' } },
    { ...plain, sid: 'unit:fs', parameters: { unit: 'srv-my\\x2ddb.mount' } },
  ]) {
    t.notOk(await isRefused({ ...mount, unsharedDisks: 'replicated' }, '/srv/my-db'), mount.sid);
    t.ok(await isRefused({ ...mount, unsharedDisks: 'replicated' }, '/srv'), 'it is not mounted');
    t.ok(await isRefused({ ...mount, unsharedDisks: 'refuse' }, '/srv/my-db'), 'nobody has declared it');
  }
});

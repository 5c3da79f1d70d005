/** What the leader shows while it cannot follow the users' requests. */

import { mkdirSync, rmdirSync } from 'node:fs';
import t, { type Test } from 'tap';
import { Bridge } from '../../../src/proxmox/bridge/bridge.js';
import { Submitter } from '../../../src/proxmox/bridge/submitter.js';
import { ClusterFiles } from '../../../src/proxmox/files/cluster-files.js';
import { configurationLock, paths } from '../../../src/proxmox/files/snapshot.js';
import { view } from '../../fixtures/proxmox/builders.js';
import { pveDirectory } from '../../fixtures/proxmox/pve-directory.js';

function bridgeOf(t: Test, isLeader = true) {
  const directory = pveDirectory(t);
  const files = new ClusterFiles(directory.access, () => []);
  const submitter = new Submitter({ mutate: async () => 0, request: async () => 0, warn: () => undefined });
  const ports = { files, submitter, view: () => view({ isLeader }), guestFiles: { follow: () => undefined } };
  const bridge = new Bridge(ports, 0);
  return { ...directory, files, bridge, pass: async () => bridge.follow(view({ isLeader }), await files.read()) };
}

t.test('a lock that was left behind holds up the commands, but not the status', async (t) => {
  const { bridge, pass, path, read, write } = bridgeOf(t);
  write(paths.switch, '');
  write(paths.managerStatus, '{"holdfast":1,"master_node":"node2"}');
  write(paths.commands, 'arm-ha\n');
  mkdirSync(path(configurationLock));
  await pass();
  t.match(JSON.parse(read(paths.managerStatus)), { master_node: 'node1' });
  t.match(bridge.fault?.text, configurationLock);
  rmdirSync(path(configurationLock));
  await pass();
  t.strictSame([read(paths.commands), bridge.fault], ['', null]);
});

t.test('a fault of /etc/pve on the leader concerns all nodes', async (t) => {
  for (const isLeader of [true, false]) {
    const { bridge, files } = bridgeOf(t, isLeader);
    Object.defineProperty(files, 'fault', { value: { text: 'it hangs' } });
    t.equal(bridge.fault !== null, isLeader);
  }
});

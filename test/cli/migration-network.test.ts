/** What the commands say about the migration network, against a simulated cluster. */

import t from 'tap';
import type { WorldOptions } from '../../src/sim/world/options.js';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';
import { vm } from '../fixtures/sim/warning-cases.js';

const option = 'migration-network=192.0.2.0/24';

t.test('the status and a dry run name a node without an address', async (t) => {
  const portsOf: WorldOptions['portsOf'] = ({ nodeId }) => ({
    addressIn: () => (nodeId === 3 ? null : `192.0.2.${nodeId}`),
  });
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, { options: { portsOf } });
  const { world } = cluster;
  const said = async (...args: string[]) => {
    const { stdout, stderr } = await cluster.holdfast(...args);
    return stdout + stderr;
  };
  const lacks = /node3 has no address in the migration network 192.0.2.0\/24/;
  t.match(await cluster.holdfast('options', 'migration-network=eth1'), { exitCode: 2, stderr: /a network such as/ });
  t.notMatch(await said('options', option), /no effect/);
  for (const network of ['192.0.2.0/25', '192.0.2.0/24']) {
    const changes = { migrationNetwork: network };
    await Promise.all([world.request('node1', { type: 'options-set', changes }), world.runFor(2_000)]);
    const reported = world.node(1).agent?.node.cluster?.peers.get(2)?.load?.migration;
    t.same(reported, { network, address: '192.0.2.2' }, 'it does not wait for the periodic report');
  }
  t.notMatch(await said('status'), lacks, 'nothing could migrate');
  void world.node(1).agent?.request(vm(1));
  await world.runFor(15_000);
  t.match(await said('status'), lacks);
  t.match(await said('migrate', 'vm:1', 'node3', '--dry-run'), lacks);
  t.notMatch(await said('migrate', 'vm:1', 'node2', '--dry-run'), /no address/);
});

t.test('on Proxmox VE, the options say that they have no effect', async (t) => {
  const report = { stage: 'managing', version: null, obstacles: [], faults: [], refusals: [] } as const;
  const options: Partial<WorldOptions> = { portsOf: () => ({ proxmox: () => report }) };
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, { options });
  const { stdout, stderr } = await cluster.holdfast('options', option, 'migration-bandwidth=50');
  t.match(stdout + stderr, /migration-network has no effect on Proxmox VE: .*migration-bandwidth has no effect/s);
});

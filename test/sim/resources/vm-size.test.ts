/** The size of a VM follows its definition, with the real driver in a simulated cluster. */

import t from 'tap';
import { apply } from '../../../src/core/state/apply/apply.js';
import { emptyState } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { SimulatedHosts } from '../../fixtures/sim/simulated-hosts.js';

const xmlOf = (memoryMiB: number, cpus: number) =>
  `<domain type='qemu'><name>web</name><uuid>00000001-0000-4000-8000-000000000000</uuid><memory>${memoryMiB * 1_024}</memory><vcpu>${cpus}</vcpu><devices></devices></domain>`;

t.test('the size follows an edit, unless the operator has set it', async (t) => {
  const hosts = new SimulatedHosts(1, t.testdir());
  const sizeAfter = async (change: Promise<unknown>) => {
    await Promise.all([change, hosts.sleep(3_000)]);
    const { memoryMiB, cpus, mayBeResized = false } = hosts.world.state.services['vm:web'] ?? {};
    return [memoryMiB, cpus, mayBeResized];
  };
  const set = (changes: object) =>
    hosts.world.request('node1', { type: 'resource-set', sid: 'vm:web', changes, unset: [] });
  await hosts.sleep(5_000);
  await hosts.define(1, xmlOf(32, 1));
  await hosts.change(1, '/v1/resources', { sid: 'vm:web', node: 'node1' });
  t.same(await sizeAfter(Promise.resolve()), [32, 1, false]);
  t.same(await sizeAfter(hosts.define(1, xmlOf(64, 2))), [64, 2, false]);
  await sizeAfter(set({ memoryMiB: 48 }));
  t.same(await sizeAfter(hosts.define(1, xmlOf(128, 4))), [48, 4, false]);
  t.same(await sizeAfter(set({ memoryMiB: 0 })), [128, 4, false], 'after --unset');

  await sizeAfter(set({ memoryMiB: 16, cpus: 1 }));
  for (const { agent } of hosts.world.nodes) {
    const { services } = agent?.node.log.committed ?? emptyState();
    if (services['vm:web']) services['vm:web'] = { ...services['vm:web'], mayBeResized: true };
  }
  t.same(await sizeAfter(set({ comment: 'upgraded' })), [128, 4, false], 'a record from an older version');
});

t.test('an upgrade marks the VMs that may have been edited, once', async (t) => {
  const markedAfter = (versions: readonly number[]): string[] => {
    const state = emptyState();
    const commands = [
      { type: 'cluster-version', version: versions[0] ?? 0 } as const,
      add('vm:plain', { definition: 'a' }),
      add('vm:edited', { definition: 'a', ...(versions[0] !== 3 && { revision: 'b' }) }),
      add('ct:other'),
      ...versions.map((version) => ({ type: 'cluster-version', version }) as const),
    ];
    for (const [at, command] of commands.entries()) apply(state, command, at + 1);
    return Object.values(state.services).flatMap(({ sid, mayBeResized }) => (mayBeResized ? sid : []));
  };
  t.same(markedAfter([4]), []);
  t.same(markedAfter([4, 5]), ['vm:edited']);
  t.same(markedAfter([3, 5]), ['vm:plain', 'vm:edited']);
  t.same(markedAfter([5, 5]), []);
});

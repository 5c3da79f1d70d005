/** Placement on nodes with 128 GiB of ordinary memory and 128 GiB of huge pages. */

import t from 'tap';
import { pageSizeIn } from '../../../src/core/manager/memory/huge-pages.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { HugePagePool } from '../../../src/core/state/load.js';
import { capacityWithHugePages, hugePagesDefinition } from '../../../src/sim/world/load-meter.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterWith, detailOf, hostsOf, request } from '../../fixtures/sim/workloads.js';

const plain = (sid: string, gib: number) => ({ ...add(sid, { memoryMiB: gib * 1_024 }), nodeId: 1 });
const huge = (sid: string, gib: number) => ({ ...plain(sid, gib), definition: hugePagesDefinition });

async function start(pool: Partial<HugePagePool>, ...commands: readonly Command[]) {
  const { world } = await clusterWith([]);
  for (const { loads } of world.nodes) loads.capacity = capacityWithHugePages(pool);
  for (const command of commands) {
    await world.runFor(20_000);
    await request(world, command);
  }
  await world.runFor(20_000);
  return world;
}

t.test('a VM fails over into the pool of a node whose ordinary memory is taken', async (t) => {
  const world = await start({}, huge('vm:h', 100), plain('vm:a', 100), plain('vm:b', 100), plain('vm:c', 100));
  t.equal(hostsOf(world, 'vm:h', 'vm:a', 'vm:b', 'vm:c'), '1 1 2 3');
  world.node(1).powerOff();
  await world.runFor(120_000);
  t.equal(hostsOf(world, 'vm:h', 'vm:a'), '2 -', 'an ordinary VM cannot use the empty pool');
});

t.test('a pool takes only what fits beside the pages of other programs', async (t) => {
  const world = await start({ freeBytes: 50 * 2 ** 30 }, huge('vm:h', 60));
  t.match(detailOf(world, 'vm:h'), /node\d has only 50 of the 60 GiB of huge pages that it needs/);
});

t.test('the pages of a running VM count once', async (t) => {
  const world = await start({}, huge('vm:h', 60));
  world.node(1).loads.capacity = capacityWithHugePages({ freeBytes: 68 * 2 ** 30 });
  await world.runFor(20_000);
  await request(world, huge('vm:i', 60), huge('vm:j', 60));
  await world.runFor(20_000);
  t.equal(hostsOf(world, 'vm:h', 'vm:i', 'vm:j'), '1 1 2');
});

t.test('a pool that can grow takes the rest from ordinary memory', async (t) => {
  const world = await start({ canGrow: true }, huge('vm:h', 200), plain('vm:a', 60), plain('vm:b', 50));
  t.equal(hostsOf(world, 'vm:h', 'vm:a', 'vm:b'), '1 2 1');
});

t.test('a pool of another page size does not help', async (t) => {
  const world = await start({ isDefault: false, canGrow: true }, huge('vm:h', 200));
  t.equal(hostsOf(world, 'vm:h'), '-');
});

t.test('a VM makes room only if that frees the kind of memory that is lacking', async (t) => {
  const apart: Command = {
    type: 'rule-set',
    mode: 'add',
    rule: {
      id: 'r',
      disabled: false,
      comment: '',
      type: 'resource-affinity',
      affinity: 'negative',
      resources: ['vm:in-the-way', 'vm:new'],
    },
  };
  for (const [title, filler, inTheWay] of [
    ['huge pages leave, and ordinary memory is lacking', plain, huge],
    ['ordinary memory leaves, and huge pages are lacking', huge, plain],
  ] as const) {
    const fillers = ['vm:a', 'vm:b', 'vm:c'].map((sid) => filler(sid, 80));
    const world = await start({}, ...fillers, apart, inTheWay('vm:in-the-way', 80), filler('vm:new', 96));
    const { uid } = world.state.services['vm:in-the-way'] ?? {};
    await world.runFor(60_000);
    t.equal(hostsOf(world, 'vm:in-the-way', 'vm:new'), '1 -', title);
    t.equal(world.state.services['vm:in-the-way']?.uid, uid, 'it is not moved');
  }
});

t.test('a VM has a page size if all its memory has', async (t) => {
  const sizeOf = (pages: string) =>
    pageSizeIn(`<memoryBacking><hugepages>${pages}</hugepages></memoryBacking><cell id='0'/><cell id='1'/>`);
  t.equal(sizeOf("<page size='2048' unit='KiB'/>"), 2_048);
  t.equal(sizeOf('<page size="1" unit="G" nodeset="0-1"/>'), 2 ** 20);
  t.equal(sizeOf("<page size='2048' nodeset='0'/><page size='2' unit='M' nodeset='1'/>"), 2_048);
  t.equal(sizeOf("<page size='2048' nodeset='1'/>"), null);
  t.equal(sizeOf("<page size='2048'/><page size='1' unit='G' nodeset='1'/>"), null);
  t.equal(pageSizeIn('<memoryBacking><locked/></memoryBacking>'), null);
});

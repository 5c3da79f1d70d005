/** What happens to a VM that the operator migrates or edits with virsh, with the real driver in a simulated cluster. */

import { deepStrictEqual } from 'node:assert';
import t, { type Test } from 'tap';
import { diskXml, factsOf } from '../../../scripts/labs/guests/random-admin/hosts.js';
import { explain } from '../../../src/core/explain/explanation.js';
import { runningOf } from '../../../src/status/running.js';
import { domainStates } from '../../fixtures/drivers/fake-libvirt.js';
import { SimulatedHosts } from '../../fixtures/sim/simulated-hosts.js';
import { statusOf } from '../../fixtures/sim/simulated-status.js';

const uuid = '00000001-0000-4000-8000-000000000000';
const xmlOf = (name = 'web', id = uuid, memoryKiB = 32_768) =>
  `<domain type='qemu'><name>${name}</name><uuid>${id}</uuid><memory>${memoryKiB}</memory><devices></devices></domain>`;

/** vm:web runs on node1. */
async function cluster(t: Test) {
  const hosts = new SimulatedHosts(1, t.testdir());
  const { world } = hosts;
  await hosts.sleep(5_000);
  await hosts.define(1, xmlOf());
  await hosts.change(1, '/v1/resources', { sid: 'vm:web', node: 'node1' });
  await hosts.sleep(5_000);
  const from = world.trueLog.length;
  t.teardown(() => deepStrictEqual([hosts.secondStarts, world.violations], [[], []]));
  return {
    hosts,
    world,
    migrate: (node: number, ...options: string[]) => hosts.virsh(1, 'migrate', uuid, `qemu://node${node}`, ...options),
    places: () => hosts.nodes.filter((node) => hosts.view(node).processes.includes(uuid)),
    shown: (node = 2) => statusOf(world.node(node)).services.find(({ sid }) => sid === 'vm:web'),
    /** The changes of state since the VM has run. */
    states: (sid = 'vm:web') =>
      world.trueLog
        .slice(from)
        .flatMap(({ command }) => (command.type === 'service-state' && command.sid === sid ? command.state : [])),
  };
}

for (const options of [[], ['--persistent'], ['--persistent', '--undefinesource']]) {
  t.test(`a VM is adopted after virsh migrate ${options.join(' ')}`, async (t) => {
    const { hosts, migrate, places, shown, states } = await cluster(t);
    await migrate(3, ...options);
    await hosts.sleep(5_000);
    t.match(shown(), { state: 'started', node: 'node3', running: true });
    t.same(states(), ['migrate', 'started'], 'it never counts as stopped, so what requires it keeps running');
    t.same(
      hosts.nodes.map((node) => hosts.view(node).defined.length),
      [0, 0, 1],
    );
    await hosts.powerOff(1);
    await hosts.sleep(40_000);
    t.same(places(), [3]);
  });
}

t.test('a failover right after the migration finds the VM', async (t) => {
  const { hosts, migrate, places, shown } = await cluster(t);
  hosts.libvirt(3).onEvent = () => undefined;
  await migrate(3);
  await hosts.powerOff(1);
  await hosts.sleep(40_000);
  t.same([places(), shown()?.node], [[3], 'node3'], 'although its event was lost');
});

t.test('a VM that was migrated just before its node reboots is not started there again', async (t) => {
  const { hosts, migrate, places, shown } = await cluster(t);
  hosts.libvirt(3).onEvent = () => undefined;
  await migrate(3);
  await hosts.reboot(1);
  await hosts.sleep(30_000);
  t.same([places(), shown()?.node], [[3], 'node3']);
});

for (const kind of ['migrate', 'relocate']) {
  t.test(`a VM that has gone elsewhere during 'holdfast ${kind}' is not started on the target`, async (t) => {
    const { hosts, migrate, places, shown } = await cluster(t);
    for (const node of hosts.nodes) hosts.libvirt(node).onEvent = () => undefined;
    await migrate(3);
    await hosts.change(1, `/v1/resources/vm:web/${kind}`, { node: 'node2' });
    await hosts.sleep(20_000);
    t.same([places(), shown()?.node], [[3], 'node3']);
  });
}

t.test('a VM that was migrated to a node without an agent is not started, and does not count as running', async (t) => {
  const { hosts, world, migrate, places, shown } = await cluster(t);
  world.node(3).killAgent();
  await hosts.sleep(10_000);
  await migrate(3);
  await hosts.sleep(120_000);
  t.same(places(), [3]);
  t.match(shown(), { running: false, isUnknown: true, detail: /migrated to node3, where it cannot be probed/ });
  t.equal(runningOf(statusOf(world.node(2))).missing.length, 1);
  const [input, service] = [world.node(2).agent?.managerInput(), world.state.services['vm:web']];
  t.match(input && service && explain(input, service).sentences[0], /not known whether or where it is running/);
  await hosts.change(1, '/v1/resources/vm:web/relocate', { node: 'node2' });
  await hosts.sleep(20_000);
  world.node(3).startAgent();
  await hosts.sleep(20_000);
  t.match(shown(), { node: 'node3', running: true, isUnknown: undefined });
});

for (const fault of ['powerOff', 'reboot'] as const) {
  t.test(`the wait for a node that cannot be probed outlasts the old node (${fault})`, async (t) => {
    const { hosts, world, migrate, places, shown } = await cluster(t);
    world.node(3).killAgent();
    await hosts.sleep(10_000);
    await migrate(3);
    await hosts.sleep(10_000);
    await hosts[fault](1);
    await hosts.boot(1);
    await hosts.sleep(60_000);
    t.same([world.node(1).boots, places()], [2, [3]]);
    world.node(3).startAgent();
    await hosts.sleep(20_000);
    t.match(shown(), { node: 'node3', running: true, isUnknown: undefined });
  });
}

t.test('a stale copy cannot be started by hand on a new owner while the agent prepares its own start', async (t) => {
  const { hosts, world } = await cluster(t);
  const libvirt = hosts.libvirt(3);
  const answer = libvirt.answer.bind(libvirt);
  let attempts = 0;
  libvirt.answer = (call) => {
    if (world.node(3).agent?.node.cluster?.lrm.mine.size === 1 && attempts++ === 0) {
      libvirt.define(xmlOf('web', uuid, 65_536));
      void hosts.virsh(3, 'start', uuid);
    }
    return answer(call);
  };
  await hosts.change(1, '/v1/resources/vm:web/relocate', { node: 'node3' });
  await hosts.sleep(20_000);
  t.ok(attempts > 0);
  t.match(hosts.view(3).running.map(factsOf), [{ memoryKiB: 32_768 }]);
});

t.test('a vanished VM that the operator has stopped is not shown as unknown', async (t) => {
  const { hosts, world, migrate, shown } = await cluster(t);
  world.node(3).killAgent();
  await hosts.sleep(10_000);
  await migrate(3);
  await hosts.change(1, '/v1/resources/vm:web/stop', {});
  await hosts.powerOff(3);
  await hosts.sleep(60_000);
  t.match(world.state.services['vm:web'], { hasVanished: true });
  t.match(shown(), { state: 'stopped', isUnknown: undefined });
});

t.test('the operator can end the wait for a node that cannot be probed', async (t) => {
  const { hosts, migrate, places } = await cluster(t);
  await migrate(3);
  await hosts.powerOff(3);
  await hosts.sleep(60_000);
  t.same(places(), []);
  await hosts.change(1, '/v1/resources/vm:web/stop', {});
  await hosts.sleep(2_000);
  await hosts.change(1, '/v1/resources/vm:web/enable', {});
  await hosts.sleep(5_000);
  t.same(places(), [1]);
});

t.test('a VM that was undefined just before a migration keeps the edit that waits for its next start', async (t) => {
  const { hosts, places } = await cluster(t);
  await hosts.define(1, xmlOf('web', uuid, 65_536));
  await hosts.sleep(1_000);
  await hosts.virsh(1, 'undefine', uuid);
  await hosts.change(1, '/v1/resources/vm:web/migrate', { node: 'node2' });
  await hosts.sleep(5_000);
  t.same([places(), factsOf((await hosts.definition(2, 'vm:web')) ?? '').memoryKiB], [[2], 65_536]);
});

t.test('a VM that was undefined and has crashed is started again', async (t) => {
  const { hosts, places } = await cluster(t);
  await hosts.virsh(1, 'undefine', uuid);
  await hosts.virsh(1, 'destroy', uuid);
  await hosts.sleep(8_000);
  t.same(places(), [1]);
});

t.test('a VM does not count as running while its restart is delayed, unless it is started by hand', async (t) => {
  const { hosts, places, shown } = await cluster(t);
  await hosts.change(1, '/v1/resources/vm:web', { maxCrashes: 0 });
  for (const waitMs of [3_000, 8_000, 3_000]) {
    await hosts.virsh(1, 'destroy', uuid);
    await hosts.sleep(waitMs);
  }
  t.same(places(), []);
  t.match(shown(), { state: 'started', running: false, detail: /^restarting: / });
  await hosts.virsh(1, 'start', uuid);
  await hosts.sleep(2_000);
  t.match(shown(), { running: true, detail: null });
});

for (const hasRunElsewhere of [false, true]) {
  t.test(
    `an edit just before a power loss ${hasRunElsewhere ? 'is reported after a failover' : 'counts if no failover has succeeded'}`,
    async (t) => {
      const { hosts, places } = await cluster(t);
      if (!hasRunElsewhere) for (const node of [2, 3]) hosts.libvirt(node).definitionRefusal = 'its disk is missing';
      await hosts.define(1, xmlOf('web', uuid, 65_536));
      await hosts.powerOff(1);
      await hosts.sleep(40_000);
      t.equal(places().length, Number(hasRunElsewhere));
      if (hasRunElsewhere) await hosts.change(2, '/v1/resources/vm:web/stop', {});
      await hosts.boot(1);
      await hosts.sleep(90_000);
      t.equal(factsOf((await hosts.definition(2, 'vm:web')) ?? '').memoryKiB, hasRunElsewhere ? 32_768 : 65_536);
      t.equal(hosts.discarded(1).length, Number(hasRunElsewhere));
      t.same(places(), hasRunElsewhere ? [] : [1]);
    },
  );
}

t.test('a VM that is added as stopped belongs to the node that has it, and decisions show its edits', async (t) => {
  const { hosts, world } = await cluster(t);
  const id = uuid.replace('1', '2');
  await hosts.define(2, xmlOf('db', id));
  await hosts.change(2, '/v1/resources', { sid: 'vm:db', state: 'stopped' });
  await hosts.sleep(2_000);
  await hosts.define(2, xmlOf('db', id, 65_536));
  await hosts.sleep(2_000);
  t.equal(world.state.services['vm:db']?.nodeId, 2);
  t.match(hosts.log.at(-1), /vm:db was changed \(definition: memory from 32 MiB to 64 MiB\)/);
});

t.test('a VM that is ignored is left alone on all nodes', async (t) => {
  const { hosts } = await cluster(t);
  await hosts.change(1, '/v1/resources/vm:web', { state: 'ignored' });
  await hosts.sleep(2_000);
  await hosts.define(2, xmlOf());
  await hosts.virsh(1, 'autostart', uuid);
  await hosts.sleep(70_000);
  t.same([hosts.view(1).autostart, hosts.libvirt(2).domains.get('web')?.state], [['web'], domainStates.unknown]);
});

for (const node of [1, 3]) {
  t.test(`a snapshot that was taken on node${node} while the VM was ignored holds for its next start`, async (t) => {
    const { hosts, migrate, places } = await cluster(t);
    await hosts.change(1, '/v1/resources/vm:web', { state: 'ignored' });
    await hosts.sleep(2_000);
    if (node !== 1) await migrate(node, '--persistent');
    await hosts.sleep(1_000);
    await hosts.virsh(node, 'destroy', uuid);
    await hosts.define(node, xmlOf().replace('</devices>', `${diskXml('/overlay', 'vda')}</devices>`));
    await hosts.sleep(1_000);
    await hosts.change(1, '/v1/nodes/node1/maintenance', { enabled: node === 1 });
    await hosts.change(1, '/v1/resources/vm:web', { state: 'started' });
    await hosts.sleep(5_000);
    const [host = node] = places();
    t.not(host, node);
    t.same(
      hosts.view(host).running.map((xml) => factsOf(xml).vda),
      ['/overlay'],
    );
  });
}

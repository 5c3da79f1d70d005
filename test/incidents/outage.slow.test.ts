/** What the incidents say about outages, failed power-offs and repeats in a simulated cluster. */

import t from 'tap';
import type { OwnReset } from '../../src/incidents/book.js';
import type { SimNodeOptions } from '../../src/sim/world/options.js';
import { World } from '../../src/sim/world/world.js';
import { KeptIncidents } from '../fixtures/agent/kept-incidents.js';
import { add } from '../fixtures/core/add-resource.js';

const ids = [1, 2, 3];
const shutdown = {
  type: 'cluster-shutdown',
  powersOff: false,
  autoStart: true,
  deadlineS: null,
  nodeWaitS: 600,
} as const;

async function cluster(resources = 6) {
  const resets = ids.map((): OwnReset[] => []);
  const kept = resets.map((own) => new KeptIncidents(() => own));
  const nodes = kept.map(({ open }, i): SimNodeOptions => ({ nodeId: i + 1, name: `node${i + 1}`, incidents: open }));
  const world = new World({ seed: 7, nodes });
  await world.run(5_000);
  for (let i = 1; i <= resources; i++) world.request('node1', add(`vm:${i}`)).catch(() => undefined);
  await world.runFor(60_000);
  /** Notes what the node finds on its disk after the next boot. Returns the time. */
  const noteEnd = (nodeId: number, cause: string | null): number => {
    const aliveMs = world.node(nodeId).clock.wallMs();
    resets[nodeId - 1]?.push({ bootId: world.node(nodeId).bootId, cause, aliveMs });
    return aliveMs;
  };
  const cutPower = (nodeId: number): void => {
    noteEnd(nodeId, 'it lost power');
    world.node(nodeId).powerOff();
  };
  return { world, kept, noteEnd, cutPower, incidents: () => kept[0]?.book.tell(0) ?? [] };
}

t.test('a failover is counted from the last sign of life', async (t) => {
  const { world, kept, incidents } = await cluster();
  const diedMs = world.node(1).clock.wallMs();
  world.node(2).powerOff();
  await world.runFor(120_000);
  const [incident] = incidents();
  const lostMs = incident?.steps.find(({ text }) => text === 'node2 was lost')?.atMs ?? 0;
  t.ok(lostMs - diedMs > 2_000, 'corosync takes a while');
  t.ok(Math.abs((incident?.beganMs ?? 0) - diedMs) <= 1_100, `${(incident?.beganMs ?? 0) - diedMs} ms`);
  const tookS = Math.round(((incident?.steps.at(-1)?.atMs ?? 0) - (incident?.beganMs ?? 0)) / 1_000);
  t.match(incident?.outcome, new RegExp(`after ${tookS} s$`));
  t.equal(kept[0]?.book.news().digest, kept[2]?.book.news().digest);
});

t.test('a power failure of all nodes is one incident', async (t) => {
  const { world, kept, cutPower, incidents } = await cluster();
  for (const id of ids) cutPower(id);
  await world.runFor(20 * 60_000);
  for (const id of [1, 2]) world.node(id).powerOn();
  await world.runFor(180_000);
  const outage = 'the whole cluster was down. it ran no resources for 20 min';
  t.match(kept[0]?.told, {
    length: 1,
    0: new RegExp(`^${outage}; all were running again after 21 min; node3 is not back yet$`),
  });
  world.node(3).powerOn();
  await world.runFor(90_000);
  for (const node of world.nodes) node.endAgent(1_000);
  await world.runFor(60_000);
  for (const { told } of kept) t.match(told, { length: 1, 0: new RegExp(`^${outage}; [^;]*$`) });
  t.match(incidents(), [{ kind: 'failure', endedMs: Number, resources: { length: 6 } }]);
  t.equal(kept[1]?.book.acknowledge([incidents()[0]?.id ?? ''], { user: 'alice', node: 'node2' }), 1);
  await world.runFor(30_000);
  t.strictSame(kept[0]?.book.unseen(9), []);
});

t.test('a shutdown of all nodes is not a failure, and does not hide an earlier one', async (t) => {
  const { world, kept, noteEnd, cutPower, incidents } = await cluster();
  cutPower(3);
  await world.runFor(120_000);
  for (const id of [1, 2]) {
    noteEnd(id, null);
    world.node(id).shutDown('poweroff', 0);
  }
  await world.runFor(30 * 60_000);
  for (const id of ids) world.node(id).powerOn();
  await world.runFor(240_000);
  t.match(kept[0]?.told, {
    length: 2,
    0: /^node3 was reset: it lost power/,
    1: /^the whole cluster was shut down. it ran no resources for 3[01] min/,
  });
  t.match(incidents(), [{ kind: 'failure' }, { kind: 'note' }]);
});

t.test('a rolling reboot is not an outage, nor is a restart of all agents', async (t) => {
  const { world, kept } = await cluster();
  for (const id of ids) {
    world.node(id).shutDown('reboot', 20_000);
    await world.runFor(45_000);
  }
  for (const node of world.nodes) node.endAgent(1_000);
  await world.runFor(60_000);
  t.strictSame(
    kept[0]?.book.tell(0).map(({ title }) => title),
    ids.map((id) => `node${id} was rebooted`),
  );
});

t.test('a shutdown by command is one note, even if the power is then cut', async (t) => {
  const { world, kept, cutPower, incidents } = await cluster();
  world.request('node1', shutdown).catch(() => undefined);
  await world.runFor(60_000);
  t.strictSame(kept[0]?.told, ['the whole cluster was shut down. no resource is running']);
  cutPower(3);
  await world.runFor(60_000);
  for (const id of [1, 2]) cutPower(id);
  await world.runFor(28 * 60_000);
  for (const id of ids) world.node(id).powerOn();
  await world.runFor(120_000);
  for (const { told } of kept)
    t.strictSame(told, [
      'the whole cluster was shut down. it ran no resources for 30 min; all were running again after 30 min',
    ]);
  t.match(incidents(), [{ kind: 'note', endedMs: Number }]);
});

/** Shuts the cluster down, and boots all nodes but node3. */
async function startedInPart(resources: number) {
  const started = await cluster(resources);
  const { world, cutPower } = started;
  world.request('node1', shutdown).catch(() => undefined);
  await world.runFor(15_000);
  for (const id of ids) cutPower(id);
  await world.runFor(5_000);
  for (const id of [1, 2]) world.node(id).powerOn();
  await world.runFor(20_000);
  return started;
}

t.test('a shutdown lasts until its last resource is running again, and has few steps', async (t) => {
  const { world, kept, incidents } = await startedInPart(30);
  t.match(incidents(), [{ endedMs: null, outcome: /; 10 resources are not running yet; node3 is not back yet$/ }]);
  const lateMs = world.node(1).clock.wallMs();
  world.node(3).powerOn();
  await world.runFor(60_000);
  const [{ beganMs = 0, outcome = '', steps = [] } = {}] = incidents();
  const { atMs = 0, text } = steps.at(-1) ?? {};
  t.equal(text, 'all resources are running again');
  t.ok(atMs > lateMs);
  t.match(
    outcome,
    new RegExp(`^it ran no resources for \\d+ s; all .* after ${Math.round((atMs - beganMs) / 1_000)} s$`),
  );
  t.equal(steps.filter((step) => /^vm:\d+ is running again on node[12]$/.test(step.text)).length, 10);
  for (const { told } of kept) t.strictSame(told, kept[0]?.told);
});

t.test('a shutdown during the start is another incident', async (t) => {
  const { world, incidents } = await startedInPart(6);
  world.request('node1', shutdown).catch(() => undefined);
  await world.runFor(30_000);
  t.match(incidents(), {
    length: 2,
    0: { outcome: /; 2 resources did not start, and the others were running again after/ },
    1: { outcome: /^no resource is running/ },
  });
});

t.test('a resource that fails to start does not prolong an outage', async (t) => {
  const { world, cutPower, incidents } = await cluster();
  for (const id of ids) cutPower(id);
  const fault = { kind: 'fail', detail: 'its disk is missing' } as const;
  world.setBehaviour('vm:1', { fault: ({ operation }) => (operation === 'start' ? fault : null) });
  await world.runFor(60_000);
  for (const id of ids) world.node(id).powerOn();
  await world.runFor(120_000);
  t.match(incidents()[0], { kind: 'failure', outcome: /; 1 resource did not start, and the others were running/ });
});

t.test('the loss of a node includes the resources that require one of its own', async (t) => {
  const { world, kept, incidents } = await cluster(0);
  const chain = [add('vm:1'), add('vm:2', { requires: ['vm:1'] }), add('vm:3', { requires: ['vm:2'] })];
  for (const [i, command] of chain.entries()) {
    world.request('node1', { ...command, nodeId: 3 - i }).catch(() => undefined);
    await world.runFor(20_000);
  }
  t.strictSame([...world.node(3).running], ['vm:1']);
  world.node(3).powerOff();
  await world.runFor(120_000);
  const outcome = /^3 resources were running again .*; that includes 2 that require resources of node3$/;
  t.match(incidents(), [{ outcome, resources: ['vm:1', 'vm:2', 'vm:3'] }]);
  const steps = incidents()[0]?.steps.filter(({ text }) => text.startsWith('vm:3'));
  t.match(steps, [
    { text: 'vm:3 is being stopped, because it requires a resource of node3' },
    { text: /running again/ },
  ]);
  t.strictSame(kept[1]?.told, kept[0]?.told);
});

/** A night in a simulated cluster, and what all nodes report about it the next morning. */

import t from 'tap';
import type { SimNodeOptions } from '../../src/sim/world/options.js';
import { World } from '../../src/sim/world/world.js';
import { KeptIncidents } from '../fixtures/agent/kept-incidents.js';
import { add } from '../fixtures/core/add-resource.js';

async function cluster(resources: number, kept = [1, 2, 3].map(() => new KeptIncidents()), hasPulseDisk = false) {
  const nodes = kept.map(({ open }, i): SimNodeOptions => ({ nodeId: i + 1, name: `node${i + 1}`, incidents: open }));
  const world = new World({ seed: 7, nodes, offAfterResetMs: [20_000, 30_000], hasPulseDisk, monitorsHealth: true });
  await world.run(5_000);
  for (let i = 1; i <= resources; i++) world.request('node1', add(`vm:${i}`)).catch(() => undefined);
  await world.runFor(60_000);
  return { world, kept };
}

t.test('all nodes report the same about a night, even after a restart of all agents', async (t) => {
  const { world, kept } = await cluster(9);
  t.strictSame(kept[0]?.told, [], 'nothing is reported while all is well');
  const lost = world.node(2).running.size;
  t.ok(lost >= 2);

  // A node is isolated.
  const links = [1, 3].map((id): [number, number] => [id, 2]);
  world.setLinks(links, false);
  await world.runFor(90_000);
  world.setLinks(links, true);
  await world.runFor(60_000);

  // A resource fails everywhere, until its disk is back.
  const [sid = ''] = [...world.node(1).running];
  let isMissing = true;
  const fault = { kind: 'fail', detail: 'its disk is missing' } as const;
  world.setBehaviour(sid, { fault: ({ operation }) => (operation === 'start' && isMissing ? fault : null) });
  world.node(1).setRunning(sid, false);
  await world.runFor(60_000);
  const failing = kept[2]?.told.at(-1);
  t.match(failing, new RegExp(`^${sid} failed: start failed: its disk is missing.*\\. ${sid} is not running yet$`));
  isMissing = false;
  await world.runFor(240_000);

  // A user changes an option.
  world
    .request('node3', { type: 'options-set', changes: { shutdownPolicy: 'migrate' } }, 'alice as root')
    .catch(() => undefined);
  await world.runFor(20_000);

  for (const node of world.nodes) node.endAgent(1_000);
  await world.runFor(60_000);
  for (const { told } of kept) t.strictSame(told, kept[0]?.told);
  t.match(kept[0]?.told, [
    new RegExp(`^node2 was reset\\. ${lost} resources were running again on node1 and node3 after \\d+ s$`),
    new RegExp(
      `^${sid} failed: start failed: its disk is missing.*\\. ${sid} was running again on node\\d after \\d+ s$`,
    ),
    'options were changed: shutdown_policy migrate',
  ]);
  t.match(kept[1]?.book.tell(0).at(-1), { kind: 'change', by: { user: 'alice as root', node: 'node3' } });
});

t.test('a node that was down for hundreds of decisions gets the incidents from the others', async (t) => {
  const { world, kept } = await cluster(60);
  world.node(3).powerOff();
  await world.runFor(120_000);
  world.request('node1', { type: 'options-set', changes: { freezeLimitS: 900 } }, 'alice').catch(() => undefined);
  // The log is compacted into a snapshot meanwhile.
  for (let i = 1; i <= 60; i++) {
    const kind = world.node(1).running.has(`vm:${i}`) ? 2 : 1;
    world
      .request('node1', { type: 'resource-move', sid: `vm:${i}`, kind: 'relocate', nodeId: kind })
      .catch(() => undefined);
  }
  await world.runFor(240_000);
  t.match(kept[0]?.told, [
    /^node3 was lost, and must have been reset\. \d+ resources were running again/,
    /^options were changed/,
  ]);
  world.node(3).powerOn();
  await world.runFor(120_000);
  t.strictSame(kept[2]?.told, kept[0]?.told);
  t.match(kept[2]?.told[0], /^node3 was reset\. \d+ resources were running again on node1 and node2 after \d+ s$/);
});

t.test('a clean shutdown is not a failure', async (t) => {
  const { world, kept } = await cluster(3);
  world.node(2).shutDown('reboot', 30_000);
  await world.runFor(120_000);
  t.match(kept[0]?.book.tell(0), [{ kind: 'note', title: 'node2 was rebooted', steps: { length: 3 } }]);
});

t.test('an isolated node has released its resources, and was not shut down', async (t) => {
  const { world, kept } = await cluster(3, undefined, true);
  world.partition([[1, 3], [2]]);
  await world.runFor(90_000);
  const title = 'node2 was isolated, and released its resources';
  t.match(kept[0]?.book.tell(0), [
    {
      kind: 'failure',
      title,
      outcome: /^vm:\d was running again on node[13] after [12]\d s$/,
      steps: [
        { text: 'node2 was last heard' },
        { text: 'node2 was lost' },
        { text: 'node2 has released its resources, so they can start elsewhere' },
        { text: /^vm:\d is running again on node[13]$/ },
      ],
    },
  ]);
  world.heal();
  await world.runFor(60_000);
  for (const { book } of kept) t.match(book.tell(0), [{ title, steps: { length: 5 } }]);
});

t.test('an interruption too brief to notice is not reported', async (t) => {
  const { world, kept } = await cluster(3);
  world.node(2).endAgent(2_000);
  await world.runFor(60_000);
  t.strictSame(kept[0]?.told, []);
});

t.test('an incident is acknowledged everywhere, and stays so after a restart', async (t) => {
  const { world, kept } = await cluster(3);
  world.node(3).powerOff();
  await world.runFor(120_000);
  const [incident] = kept[0]?.book.tell(0) ?? [];
  t.throws(() => kept[0]?.book.acknowledge(['nonsense'], { user: 'alice', node: 'node1' }), { code: 'HF_NOT_FOUND' });
  t.equal(kept[0]?.book.acknowledge([incident?.id ?? ''], { user: 'alice', node: 'node1' }), 1);
  t.equal(kept[0]?.book.acknowledge(null, { user: 'bob', node: 'node1' }), 0, 'it is done already');
  await world.runFor(60_000);
  world.node(2).endAgent(1_000);
  await world.runFor(30_000);
  t.match(kept[1]?.book.tell(0), [{ acknowledged: { user: 'alice', node: 'node1' } }]);
});

t.test('the cause that a node determines for its own reset is known everywhere', async (t) => {
  let bootId = '';
  const kept = [1, 2, 3].map(
    (id) => new KeptIncidents(() => (id === 2 && bootId !== '' ? [{ bootId, cause: 'it reached no other node' }] : [])),
  );
  const { world } = await cluster(3, kept);
  const before = world.node(2).bootId;
  world.node(2).powerOff();
  await world.runFor(120_000);
  bootId = before.slice(before.indexOf('.') + 1);
  world.node(2).powerOn();
  await world.runFor(90_000);
  for (const { told } of kept) t.match(told, [/^node2 was reset: it reached no other node/]);
});

t.test('a resource that a user has retried is tracked until it runs', async (t) => {
  const { world, kept } = await cluster(3);
  const [sid = ''] = [...world.node(1).running];
  let isMissing = true;
  world.setBehaviour(sid, { fault: ({ operation }) => (operation === 'start' && isMissing ? { kind: 'fail' } : null) });
  world.node(1).setRunning(sid, false);
  await world.runFor(30_000);
  isMissing = false;
  for (const requested of ['disabled', 'started'] as const) {
    world.request('node1', { type: 'resource-set', sid, changes: { requested }, unset: [] }).catch(() => undefined);
    await world.runFor(5_000);
  }
  t.match(kept[0]?.told, [new RegExp(`^${sid} failed.* ${sid} was running again on node\\d after \\d+ s$`)]);
  t.equal(kept[0]?.told.length, 1);
  t.match(kept[2]?.book.tell(0)[0]?.steps[0], { text: `${sid} failed on node1: it has ended` }, 'with the crash');
});

t.test('a failure soon after an agent restart is a separate incident', async (t) => {
  const { world, kept } = await cluster(3);
  world.node(2).endAgent(2_000);
  await world.runFor(30_000);
  t.equal(kept[0]?.book.acknowledge(null, { user: 'alice', node: 'node1' }), 0, 'nothing that was never notified');
  const diedMs = world.nowMs;
  world.node(2).powerOff();
  await world.runFor(120_000);
  const [incident, ...more] = kept[0]?.book.tell(0) ?? [];
  t.strictSame([incident?.acknowledged, more], [null, []]);
  const sinceMs = (incident?.endedMs ?? 0) - (incident?.beganMs ?? 0);
  t.ok(sinceMs < 120_000 && world.nowMs - diedMs >= 120_000);
  t.match(incident?.outcome, /(was|were) running again on .* after (59|[67]\d) s$/);
});

t.test('a VM that was killed because its storage hung is an incident', async (t) => {
  const { world, kept } = await cluster(1);
  world.supplies.setStorage(1, '/srv/a', 'hangs');
  await Promise.all([
    world.request('node1', { type: 'options-set', changes: { uselessNodes: 'all' } }),
    world.runFor(330_000),
  ]);
  t.match(kept[2]?.told, [
    /^vm:1 failed: node1 has lost its storage \/srv\/a.* vm:1 was running again on node2 after 2 min$/,
  ]);
});

import t from 'tap';
import { blockedResources, sentenceOn } from '../../../src/core/explain/blocked.js';
import { Round } from '../../../src/core/manager/round.js';
import type { Command, Rule } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld, obliging } from '../../fixtures/core/manager-world.js';
import { apart, restrict, together } from '../../fixtures/core/placement-world.js';
import { serviceState } from '../../fixtures/core/service-commands.js';
import fc from '../../fixtures/seeded-fast-check.js';

const rule = (rule: Rule): Command => ({ type: 'rule-set', mode: 'add', rule });
const maintenance = (nodeId: number): Command => ({ type: 'node-maintenance', nodeId, enabled: true });

/** Returns a sentence for each resource that is blocked on node 2. */
function blockedOn2(world: ManagerWorld): string[] {
  return (blockedResources(new Round(world.input())).get(2) ?? []).map((each) => sentenceOn(each, 'node2').text);
}

function start(world: ManagerWorld, sid: string, nodeId = 2, settings: Parameters<typeof add>[1] = {}): void {
  world.run(add(sid, settings));
  world.run(serviceState(world.state, sid, 'started', nodeId));
  world.settle();
}

/** A resource that runs on node 2. */
function worldWith(sid: string, nodes = 3): ManagerWorld {
  const world = new ManagerWorld(nodes);
  start(world, sid);
  return world;
}

/** Reports that the resource cannot start on these nodes. */
function bar(world: ManagerWorld, sid: string, text: string, ...nodeIds: number[]): void {
  const node = { cpus: 1, memoryBytes: 2 ** 30, usedCpus: 0, usedMemoryBytes: 0 };
  for (const nodeId of nodeIds) {
    world.loads.set(nodeId, {
      ...{ sinceIndex: 0, node, otherGuests: 0, services: [] },
      obstacles: [{ sid, text, prevents: true }],
    });
  }
}

t.test('a rule keeps a resource on a node in maintenance, and another one waits its turn', async (t) => {
  const world = worldWith('vm:1');
  start(world, 'vm:2');
  world.run(rule(restrict('db', ['vm:1'], 'node2')));
  t.same(blockedOn2(world), [], 'nothing has to leave yet');
  world.run(maintenance(2));
  const sentence = 'vm:1 cannot leave node2, because rule db allows only node2: change the rule, or stop vm:1';
  t.same(blockedOn2(world), [sentence], 'known before the manager has moved anything');
  world.answer = () => null;
  world.settle();
  t.match(world.places(), ['vm:1 started node2', 'vm:2 migrate node2']);
  t.same(blockedOn2(world), [sentence], 'one that is on its way does not stay');
});

t.test('a group is called a group, and a node that could take the resource is named with what it lacks', async (t) => {
  const world = new ManagerWorld(3);
  const nodes = ['node2', 'node3'].map((name) => ({ name, priority: 0 }));
  const group = { name: 'web', nodes, restricted: true, nofailback: false, comment: '' };
  world.run({ type: 'group-set', mode: 'add', group });
  start(world, 'vm:1', 2, { group: 'web' });
  world.run(maintenance(2), maintenance(3));
  t.same(blockedOn2(world), [
    'vm:1 cannot leave node2, because group web allows only node2 and node3, and node3 is in maintenance: ' +
      "run 'holdfast maintenance disable node3', or change the group, or stop vm:1",
  ]);
});

t.test('a missing disk keeps a resource where it is', async (t) => {
  const world = worldWith('vm:1');
  world.run(maintenance(2));
  bar(world, 'vm:1', 'its disk /srv/a is missing: mount it', 1);
  t.same(blockedOn2(world), [], 'node3 has it');
  world.absent.add(3);
  t.match(blockedOn2(world), [
    /because node1 cannot run it, since its disk \/srv\/a is missing: mount it; and node3 is unreachable: fix that on node1, or stop vm:1$/,
  ]);
});

t.test('a resource that is kept together with one that may not leave says so', async (t) => {
  const world = worldWith('vm:1');
  start(world, 'vm:2');
  world.run(rule(restrict('db', ['vm:1'], 'node2')), rule(together('pair', 'vm:1', 'vm:2')));
  world.settle();
  world.run(maintenance(2));
  t.match(blockedOn2(world), [/^vm:1 .* because rule db/, /because it is kept together with vm:1, for which rule db/]);
});

t.test('a set stays if no other node can run one of its members, and each names that one', async (t) => {
  const world = worldWith('vm:1');
  start(world, 'vm:2');
  world.run(rule(together('pair', 'vm:1', 'vm:2')));
  bar(world, 'vm:1', 'its disk is missing: mount it', 1, 3);
  world.run(maintenance(2));
  t.same(world.round().length, 0);
  t.match(blockedOn2(world), [/^vm:1 .* node1 cannot run it, /, /^vm:2 .* node1 cannot run vm:1, /]);
});

t.test('a resource waits its turn while one that it is kept apart from leaves the other node', async (t) => {
  const world = worldWith('vm:1', 2);
  start(world, 'vm:2', 1);
  world.run(rule(apart('a', 'vm:1', 'vm:2')));
  world.run(maintenance(2));
  t.match(blockedOn2(world), [/because rule a keeps it apart from vm:2 on node1: change the rule, or stop vm:1$/]);
  world.run({ type: 'resource-set', sid: 'vm:2', changes: { requested: 'stopped' }, unset: [] });
  world.answer = (service) => (service.sid === 'vm:2' ? null : obliging(service));
  world.settle();
  t.match(world.places(), ['vm:1 started node2', 'vm:2 request_stop node1']);
  t.same(blockedOn2(world), []);
});

t.test('a failed move is retried, and asking when has no side effects', async (t) => {
  const world = worldWith('vm:1');
  world.answer = (service) => (service.state === 'migrate' ? 'running' : obliging(service));
  world.run(maintenance(2));
  world.settle();
  const expected =
    /^vm:1 cannot leave node2 yet, because its next move is delayed \(its move to node\d failed: migrate running\): wait for the next attempt within \d+ s; it is restarted on another node if 7 more attempts fail, or 20 min after the first$/;
  t.match(blockedOn2(world), [expected]);
  t.match(blockedOn2(world), [/next attempt within 10 s;/]);
  world.nowMs += 4_000;
  t.match(blockedOn2(world), [/next attempt within 6 s;/]);
  world.leader.changeLeader(1);
  blockedOn2(world);
  t.equal(world.leader.inOffice.peekMs('vm:1', world.state.services['vm:1']?.uid, world.nowMs), null);
});

t.test('a resource in error may still run on its node', async (t) => {
  const world = worldWith('vm:1');
  world.run(serviceState(world.state, 'vm:1', 'error', 2), maintenance(2));
  t.match(blockedOn2(world), [
    /^vm:1 cannot leave node2 yet, because it is in the error state .* until it is retried: wait$/,
  ]);
  world.run({ type: 'options-set', changes: { retryErrors: false } });
  t.match(blockedOn2(world), [
    /because it is in the error state and may still be running there: run 'holdfast disable vm:1'$/,
  ]);
});

t.test('while the cluster is disarmed, nothing leaves, and unmanaged resources may be running', async (t) => {
  const world = worldWith('vm:1');
  world.run(maintenance(2), { type: 'disarm', mode: 'freeze' });
  world.settle();
  t.match(blockedOn2(world), [/because the cluster is disarmed: run 'holdfast arm'$/]);
  const other = worldWith('vm:1');
  other.run({ type: 'resource-set', sid: 'vm:1', changes: { requested: 'ignored' }, unset: [] }, maintenance(2));
  other.settle();
  t.match(other.places(), ['vm:1 ignored node2']);
  t.match(blockedOn2(other), [/because it is unmanaged and may still be running there: stop it there/]);
});

t.test('resources that stop with their node are named, unless the policy wants them to wait for it', async (t) => {
  const world = worldWith('vm:1');
  world.run(rule(restrict('db', ['vm:1'], 'node2')));
  world.reports.set(2, { leaving: true, mode: 'shutdown' });
  t.match(blockedOn2(world), [/because rule db allows only node2/]);
  world.reports.set(2, { leaving: true, mode: 'maintenance' });
  world.settle();
  t.match(world.places(), ['vm:1 freeze node2']);
  t.match(blockedOn2(world), [/because rule db allows only node2/]);
  world.reports.set(2, { leaving: true, mode: 'restart' });
  t.same(blockedOn2(world), []);
});

t.test('whatever the rules are, exactly the resources that the manager leaves on the node have a reason', async () => {
  const sids = Array.from({ length: 6 }, (_, i) => `vm:${i}`);
  const some = fc.uniqueArray(fc.constantFrom(...sids), { minLength: 2, maxLength: 3 });
  const nodes = fc.uniqueArray(fc.constantFrom('node1', 'node2', 'node3'), { minLength: 1, maxLength: 2 });
  const anyRule = fc.oneof(
    some.map((each): Rule => apart('x', ...each)),
    some.map((each): Rule => together('x', ...each)),
    fc.tuple(some, nodes).map(([each, names]): Rule => restrict('x', each, ...names)),
  );
  const missing = fc.tuple(fc.constantFrom(...sids), fc.constantFrom(1, 3));
  fc.assert(
    fc.property(fc.array(anyRule, { maxLength: 4 }), fc.option(missing), (rules, lack) => {
      const world = new ManagerWorld(3);
      for (const [i, each] of rules.entries()) world.run(rule({ ...each, id: `r${i}` }));
      for (const sid of sids) start(world, sid, 2);
      if (lack !== null) bar(world, lack[0], 'its disk is missing: mount it', lack[1]);
      world.run(maintenance(2));
      world.settle();
      const left = Object.values(world.state.services).filter(
        ({ nodeId, state }) => nodeId === 2 && state === 'started',
      );
      const staying = blockedResources(new Round(world.input())).get(2) ?? [];
      const sorted = (services: readonly { readonly sid: string }[]) => `${services.map(({ sid }) => sid).sort()}`;
      return sorted(staying) === sorted(left) && staying.every(({ remedy }) => remedy !== undefined);
    }),
  );
});

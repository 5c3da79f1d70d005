import t from 'tap';
import { planSpread, type Spread } from '../../../src/core/explain/spreading.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ManagerWorld } from '../../fixtures/core/manager-world.js';
import { apart, prefer, together } from '../../fixtures/core/placement-world.js';
import { startCpuTimer } from '../../fixtures/cpu-time.js';

const rule = (added: ReturnType<typeof apart> | ReturnType<typeof prefer>): Command => ({
  type: 'rule-set',
  mode: 'add',
  rule: added,
});

/** A cluster whose last node has just returned, and is idle. */
function returned(sids: readonly string[], ...rules: readonly Command[]): ManagerWorld {
  const world = new ManagerWorld(3);
  world.run({ type: 'node-maintenance', nodeId: 3, enabled: true });
  world.run(...sids.map((sid) => add(sid)), ...rules);
  world.settle();
  world.run({ type: 'node-maintenance', nodeId: 3, enabled: false });
  world.settle();
  return world;
}

const vms = (count: number): string[] => Array.from({ length: count }, (_, i) => `vm:${i + 1}`);
const after = ({ nodes }: Spread): number[] => nodes.map((node) => node.after);

t.test('resources move to a node that has returned, and no more of them than needed', async (t) => {
  const world = returned(vms(9));
  const spread = planSpread(world.input(), false);
  t.same(after(spread), [3, 3, 3]);
  t.equal(spread.moves.length, 3);
  t.same([...new Set(spread.moves.map(({ to }) => to))], ['node3']);
  t.match(spread.moves[0], { isLive: true, reason: /^node1 has 5 resources, and node3 has 0$/ });
  t.same(spread.stays, []);
  for (const { sids, to } of spread.moves) {
    const nodeId = Number(to.slice(4));
    for (const sid of sids) world.run({ type: 'resource-move', sid, kind: 'migrate', nodeId });
  }
  t.ok(world.settle() < 60);
  t.match(planSpread(world.input(), true), { moves: [], stays: [] }, 'then there is nothing left to do');
});

t.test('what would be interrupted stays, unless that is allowed', async (t) => {
  const world = returned(['ocf:a', 'ocf:b', 'ocf:c', 'ocf:d', 'vm:1', 'vm:2']);
  const careful = planSpread(world.input(), false);
  t.ok(careful.moves.every(({ isLive, sids }) => isLive && sids.every((sid) => sid.startsWith('vm:'))));
  const all = planSpread(returned(['ocf:a', 'ocf:b', 'ocf:c', 'ocf:d']).input(), true);
  t.match(all.moves, [{ isLive: false, to: 'node3' }]);
  const none = planSpread(returned(['ocf:a', 'ocf:b', 'ocf:c', 'ocf:d']).input(), false);
  t.same(none.moves, []);
  t.match(none.stays[0], { reason: /would be interrupted/ });
});

t.test('rules and settings are respected', async (t) => {
  const world = returned(
    vms(6),
    rule(apart('apart', 'vm:1', 'vm:2')),
    rule(prefer('home', ['vm:3', 'vm:4'], 'node1', 'node2')),
    { type: 'resource-set', sid: 'vm:5', changes: { autoRebalance: false }, unset: [] },
  );
  const { moves } = planSpread(world.input(), true);
  const sids = moves.flatMap((move) => move.sids);
  t.ok(moves.length > 0);
  t.notOk(sids.some((sid) => ['vm:3', 'vm:4', 'vm:5'].includes(sid)));
  t.notOk(sids.includes('vm:1') && sids.includes('vm:2'));
});

t.test('resources that belong together move together', async (t) => {
  const world = returned(vms(6), rule(together('pair', 'vm:1', 'vm:2')));
  const { moves } = planSpread(world.input(), false);
  for (const { sids } of moves) t.equal(sids.includes('vm:1'), sids.includes('vm:2'));
  t.ok(moves.length > 0);
});

t.test('the plan for a large cluster does not delay heartbeats', async (t) => {
  const world = returned(vms(1_500));
  const cpuMs = startCpuTimer();
  const { moves } = planSpread(world.input(), true);
  t.equal(moves.length, 100);
  // A heartbeat is sent each second, and a lease lasts for several. It takes a tenth of this on an idle host.
  t.ok(cpuMs() < 3_000);
});

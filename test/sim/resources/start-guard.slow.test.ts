import { isDeepStrictEqual } from 'node:util';
import t from 'tap';
import { StartRulings } from '../../../src/agent/start-guard.js';
import type { StartGuard, StartRuling } from '../../../src/ports/start-guard.js';
import type { SimNode } from '../../../src/sim/world/node.js';
import type { World } from '../../../src/sim/world/world.js';
import { add } from '../../fixtures/core/add-resource.js';
import { clusterAtHome, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';
import { request } from '../../fixtures/sim/workloads.js';

/** The guards of all nodes. Like the real ones, they survive an agent but not a boot. */
class Guards {
  /** The refusals by boot and sid. A boot without an entry refuses everything. */
  readonly #refusals = new Map<string, Map<string, string>>();
  readonly ownStarts: string[] = [];
  readonly blockedStarts: string[] = [];

  readonly startGuardOf = ({ nodeId, bootId }: Pick<SimNode, 'nodeId' | 'bootId'>): StartGuard => ({
    enforce: (rulings) => {
      const before = this.#refusals.get(bootId);
      const refused = rulings.filter(
        ({ sid, verdict }) => verdict === 'refuse' || (verdict === 'keep' && (before?.has(sid) ?? true)),
      );
      this.#refusals.set(bootId, new Map(refused.map(({ sid, refusal }) => [sid, refusal])));
    },
    admitOwnStart: (sid) => {
      this.ownStarts.push(`${sid} on ${nodeId}`);
      if (this.refusal({ bootId }, sid) !== null) this.blockedStarts.push(`${sid} on ${nodeId}`);
    },
  });

  refusal({ bootId }: Pick<SimNode, 'bootId'>, sid: string): string | null {
    const refusals = this.#refusals.get(bootId);
    return refusals === undefined ? 'the agent has not run yet' : (refusals.get(sid) ?? null);
  }

  allowedOn(world: World, sid: string): number[] {
    return world.nodes.filter((node) => node.up && this.refusal(node, sid) === null).map(({ nodeId }) => nodeId);
  }

  /** Runs the world, and throws as soon as a start by hand could make a second copy. */
  async watch(world: World, sid: string, whileMs: number): Promise<void> {
    const isUnsafe = () => {
      const running = world.where(sid).map(({ nodeId }) => nodeId);
      const allowed = this.allowedOn(world, sid);
      return allowed.length > 0 && new Set([...allowed, ...running]).size > 1;
    };
    if (await world.runUntil(isUnsafe, world.nowMs + whileMs)) {
      throw new Error(`${sid} may be started on [${this.allowedOn(world, sid)}] at ${world.nowMs} ms`);
    }
  }
}

async function guardedCluster(seed = 1) {
  const guards = new Guards();
  return {
    guards,
    world: await clusterAtHome(seed, 3, { portsOf: (agent) => ({ startGuard: guards.startGuardOf(agent) }) }),
  };
}

t.test('only the owner may start a resource, and the others name it', async (t) => {
  const { guards, world } = await guardedCluster();
  t.same(guards.allowedOn(world, 'vm:2'), [2]);
  t.match(guards.refusal(world.node(1), 'vm:2'), /assigned vm:2 to node2/);
  t.same(guards.ownStarts.sort(), ['vm:1 on 1', 'vm:2 on 2', 'vm:3 on 3']);
  t.same(guards.blockedStarts, []);
});

t.test('the owner stays allowed while the resource is down, and across a restart of its agent', async (t) => {
  const { guards, world } = await guardedCluster();
  world.node(2).setRunning('vm:2', false);
  world.node(2).endAgent(500);
  t.notOk(await world.runUntil(() => guards.allowedOn(world, 'vm:2').join() !== '2', world.nowMs + 30_000));
});

t.test('a stopped resource is refused everywhere, and an ignored one nowhere', async (t) => {
  const { guards, world } = await guardedCluster();
  void world.request(1, { type: 'resource-stop', sid: 'vm:2', timeoutS: null });
  await world.runFor(20_000);
  t.same(guards.allowedOn(world, 'vm:2'), []);
  t.match(guards.refusal(world.node(2), 'vm:2'), /: run 'holdfast start vm:2'$/);
  void world.request(1, { type: 'resource-set', sid: 'vm:2', changes: { requested: 'ignored' }, unset: [] });
  await world.runFor(20_000);
  t.same(guards.allowedOn(world, 'vm:2'), [1, 2, 3]);
});

t.test('a resource that already runs when it is added may be restarted there', async (t) => {
  const { guards, world } = await guardedCluster();
  world.node(3).setRunning('vm:4', true);
  void world.request(1, add('vm:4'));
  await world.runUntil(() => world.state.services['vm:4']?.running === true, world.nowMs + 30_000);
  t.same(guards.allowedOn(world, 'vm:4'), [3]);
});

t.test('the permission follows the resource, and is never in two places', async (t) => {
  const move = (kind: 'migrate' | 'relocate') => (world: World) =>
    void world.request(1, { type: 'resource-move', sid: 'vm:3', kind, nodeId: 1 });
  const causes: Readonly<Record<string, (world: World) => void>> = {
    migration: move('migrate'),
    relocation: move('relocate'),
    reset: (world) => world.node(3).reset('a test'),
    shutdown: (world) => world.node(3).shutDown('poweroff'),
    'an isolated node': (world) => world.partition([[1, 2], [3]]),
  };
  for (const [name, cause] of Object.entries(causes)) {
    for (const seed of [1, 2, 3]) {
      const { guards, world } = await guardedCluster(seed);
      cause(world);
      await guards.watch(world, 'vm:3', 120_000);
      const hosts = world.where('vm:3').map(({ nodeId }) => nodeId);
      t.same([hosts.length, guards.allowedOn(world, 'vm:3'), guards.blockedStarts], [1, hosts, []], `${name}, ${seed}`);
    }
  }
});

t.test(
  'a node that has handed its resources over refuses them, although its log still assigns them to it',
  async (t) => {
    const { guards, world } = await guardedCluster();
    world.partition([[1, 2], [3]]);
    t.ok(await untilElsewhere(world, 3));
    t.equal(world.node(3).agent?.node.log.committed.services['vm:3']?.nodeId, 3);
    t.ok(guards.refusal(world.node(3), 'vm:3'));
    world.node(3).endAgent(500);
    await guards.watch(world, 'vm:3', 60_000);
  },
);

t.test('an isolated node also refuses a resource that it had no need to stop', async (t) => {
  const { guards, world } = await guardedCluster();
  const node = world.node(3);
  await request(world, { type: 'resource-set', sid: 'vm:3', changes: { maxCrashes: 0 }, unset: [] });
  const pausesLong = () => {
    if (node.running.has('vm:3') && !node.isBusyWith('vm:3')) node.setRunning('vm:3', false);
    return (
      (node.agent?.node.cluster?.lrm.resources.get('vm:3')?.request.backOff?.untilMs ?? 0) >
      node.clock.bootMs() + 30_000
    );
  };
  t.ok(await world.runUntil(pausesLong, world.nowMs + 600_000), 'it has crashed so often that its restart is delayed');
  t.same(guards.allowedOn(world, 'vm:3'), [3]);
  world.partition([[1, 2], [3]]);
  await guards.watch(world, 'vm:3', 60_000);
  t.same([world.where('vm:3').length, world.resets], [1, []]);
});

t.test('after every event, the rulings are those that would be made from scratch', async (t) => {
  const enforced = new Map<string, Map<string, StartRuling>>();
  const guardOf = (key: string): StartGuard => ({
    enforce: (rulings) => enforced.set(key, new Map(rulings.map((ruling) => [ruling.sid, ruling]))),
    admitOwnStart: () => undefined,
  });
  const world = await clusterAtHome(1, 3, { portsOf: ({ bootId }) => ({ startGuard: guardOf(bootId) }) });
  const isStale = ({ agent, bootId }: SimNode): boolean => {
    if (agent?.node.cluster == null) return false;
    new StartRulings(guardOf('fresh')).follow(agent.node, [], 0);
    return !isDeepStrictEqual(enforced.get(bootId), enforced.get('fresh'));
  };
  const changes: Record<string, () => unknown> = {
    addition: () => world.request(1, add('vm:4')),
    crash: () => world.node(2).setRunning('vm:2', false),
    migration: () => world.request(1, { type: 'resource-move', sid: 'vm:1', kind: 'migrate', nodeId: 2 }),
    removal: () => world.request(1, { type: 'resource-remove', sid: 'vm:4', purge: true }),
    shutdown: () => world.node(3).shutDown('reboot'),
  };
  for (const [name, change] of Object.entries(changes)) {
    void change();
    t.notOk(await world.runUntil(() => world.nodes.some(isStale), world.nowMs + 20_000), name);
  }
});

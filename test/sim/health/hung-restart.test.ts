import t from 'tap';
import { clusterWithService } from '../../fixtures/sim/simulated-cluster.js';

t.test('an agent that cannot find out whether anything runs takes the watchdog over until it knows', async (t) => {
  for (const seed of [1, 2, 3]) {
    const { world, host } = await clusterWithService({ seed, nodes: 3 });
    void world.request(host.nodeId, { type: 'resource-stop', sid: 'vm:1', timeoutS: null });
    await world.runUntil(() => world.state.services['vm:1']?.state === 'stopped', world.nowMs + 20_000);
    t.ok(host.isWatchdogArmed);
    world.setBehaviour('vm:1', { monitorMs: [60_000, 60_000] });
    host.killAgent(200);
    await world.runFor(50_000);
    t.same([world.resets, host.isWatchdogArmed], [[], true], `seed ${seed}`);
    world.setBehaviour('vm:1', null);
    await world.runFor(40_000);
    t.same([world.resets, host.isWatchdogArmed, world.violations], [[], false, []]);
  }
});

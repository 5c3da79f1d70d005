import t from 'tap';
import { changePaths, parseMutation } from '../../../src/control/changes/table.js';
import { clusterOptions, resourceSettings } from '../../../src/core/state/settings.js';
import type { Fault } from '../../../src/sim/faults.js';
import type { FuzzPlan } from '../../../src/sim/fuzz/plan.js';
import { swarmPlan } from '../../../src/sim/fuzz/swarm.js';
import { Triggers } from '../../../src/sim/fuzz/triggers.js';
import { World } from '../../../src/sim/world/world.js';

const seeds = Array.from({ length: 1_000 }, (_, i) => i + 1);

t.test('each feature is drawn in some seeds and missing in many', async (t) => {
  const plans = seeds.map((seed) => swarmPlan(seed));
  const features: Readonly<Record<string, (plan: FuzzPlan) => unknown>> = {
    'heartbeat disk': (plan) => plan.hasPulseDisk,
    'fence devices': (plan) => plan.hasFenceDevices,
    'storage faults': (plan) => plan.faults.some(({ fault }) => fault.kind === 'storage'),
    'all three': (plan) => plan.hasPulseDisk && plan.hasFenceDevices && plan.hasSupplies,
    'quorum device': (plan) => plan.deviceVotes > 0,
    'older agents': (plan) => plan.nodes.some(({ protocol }) => protocol !== undefined),
    'a compacted log': (plan) => plan.nodes.some(({ entriesKept }) => entriesKept !== undefined),
    'a watcher': (plan) => plan.faults.some(({ fault }) => fault.kind === 'watch'),
    'an episode': (plan) => plan.faults.some(({ fault }) => fault.kind === 'second-copy'),
    'a paused node': (plan) => plan.faults.some(({ fault }) => fault.kind === 'pause'),
    'a rolling reboot': (plan) => plan.faults.some(({ trigger }) => trigger?.step === 'reboot-granted'),
    'a failing hook': (plan) => plan.faults.some(({ fault }) => fault.kind === 'reboot-hook' && fault.how === 'fails'),
    'blocked pulses': (plan) => plan.network.blocksPulses,
    "corosync's defaults": (plan) => plan.times?.tokenMs === 3_650 && plan.fenceBoundMs === 60_000,
    'faults at protocol steps': (plan) => plan.faults.some(({ trigger }) => trigger !== undefined),
  };
  for (const [name, has] of Object.entries(features)) {
    const count = plans.filter(has).length;
    t.ok(count >= 10 && count < 700, `${name}: ${count}`);
  }
});

const many = Array.from({ length: 5_000 }, (_, i) => swarmPlan(i + 1));

t.test('every change, setting and option that a user can request is drawn', async (t) => {
  const faults = many.flatMap((plan) => plan.faults.map(({ fault }) => fault));
  const requests = faults.filter((fault) => fault.kind === 'request');
  const isDrawn = (path: string): boolean =>
    requests.some((request) => request.path === path) || faults.some(({ kind }) => path.endsWith(`/${kind}`));
  t.same(
    changePaths.filter((path) => !isDrawn(path)),
    [],
  );
  const keys = new Set(requests.flatMap(({ body }) => Object.keys(body)));
  t.same(
    Object.keys({ ...resourceSettings, ...clusterOptions }).filter((name) => !keys.has(name)),
    [],
  );
  const malformed = requests.flatMap(({ path, name, body }) => {
    try {
      parseMutation(path, name, body);
      return [];
    } catch (error) {
      return `${path}: ${error}`;
    }
  });
  t.same([...new Set(malformed)], []);
});

t.test('every pair of features is drawn together', async (t) => {
  const patterns = {
    'heartbeat disk': /"hasPulseDisk":true/,
    'fence devices': /"hasFenceDevices":true/,
    'storage faults': /"kind":"storage"/,
    'quorum device': /"fenceBoundMs":\d+,"deviceVotes":[1-9]/,
    DRBD: /"drbd":{/,
    witness: /"isWitness":true/,
    stack: /"stack":"db"/,
    'memory sizes': /"memoryMiB":[1-9]/,
    'busy nodes': /"ct:301"/,
    'OCF resources': /"ocf:201"/,
    'unfit nodes': /"kind":"unfit"/,
    'unstored definitions': /"kind":"edit-definition"/,
    apply: /"kind":"apply"/,
    'cluster shutdown': /cluster\/shutdown/,
    'rolling reboot': /"rebootMs"/,
    'max-booting': /"maxBooting":[1-9]/,
    rules: /"type":"resource-affinity"/,
  };
  const texts = many.map((plan) => JSON.stringify(plan));
  const drawn = Object.entries(patterns).map(([name, pattern]) => ({
    name,
    among: texts.filter((text) => pattern.test(text)),
    pattern,
  }));
  const missing = drawn.flatMap((one) =>
    drawn.flatMap((other) =>
      one.among.some((text) => other.pattern.test(text)) ? [] : `${one.name} and ${other.name}`,
    ),
  );
  t.same(missing, []);
});

t.test('a flag gives every seed the feature', async (t) => {
  const mix = { hasPulseDisk: true, hasFenceDevices: true, hasSupplies: true };
  for (const seed of seeds.slice(0, 20))
    t.match(swarmPlan(seed, { ...mix, nodes: 4 }), { ...mix, nodes: { length: 4 } });
});

t.test('the command that replays a seed gives the same plan', async (t) => {
  for (const seed of seeds.slice(0, 50)) {
    const plan = swarmPlan(seed);
    t.strictSame(swarmPlan(seed, { nodes: plan.nodes.length }), plan);
  }
});

t.test('a fault strikes once, at its delay after the next step of its kind', async (t) => {
  const viewsMs: number[] = [];
  const strikesMs: number[] = [];
  const world: World = new World({
    seed: 1,
    nodes: [1, 2, 3].map((nodeId) => ({ nodeId, name: `node${nodeId}` })),
    observer: {
      sent: (message) => {
        if (message.type === 'start-view' && world.nowMs > 10_000) viewsMs.push(world.nowMs);
        triggers.noteMessage(message);
      },
    },
  });
  const fault: Fault = { kind: 'heal' };
  const timed = { atMs: 10_000, fault, trigger: { step: 'start-view', delayMs: 7 } } as const;
  const triggers: Triggers = new Triggers(world, [timed], () => strikesMs.push(world.nowMs));
  world.at(20_000, () => world.networkOff(3));
  world.at(30_000, () => world.networkOn(3));
  await world.run(40_000);
  t.ok(viewsMs.length > 1);
  t.strictSame(strikesMs, [(viewsMs[0] ?? 0) + 7]);
});

import t, { type Test } from 'tap';
import { deviceProblems } from '../../../src/core/node/fence-devices/checks.js';
import type { Command } from '../../../src/core/state/cluster-state.js';
import type { FenceDevice } from '../../../src/core/state/fence-devices.js';
import { recordWithDevices } from '../../../src/sim/fuzz/fence-device-faults.js';
import type { SimPowerOff } from '../../../src/sim/world/fence-devices/bmcs.js';
import type { LogLine } from '../../../src/sim/world/options.js';
import type { World } from '../../../src/sim/world/world.js';
import { clusterAtHome, isAtHome, untilElsewhere } from '../../fixtures/corosync/cluster-at-home.js';

const seeds = [1, 2, 3];

interface ClusterWithDevices {
  readonly world: World;
  /** The nodes that were powered off, in order. */
  readonly poweredOff: string[];
  readonly lines: string[];
}

/** A cluster whose nodes have a validated BMC each. */
async function withDevices(
  seed: number,
  nodes = 3,
  tokenMs = 1_000,
  hasPulseDisk = false,
): Promise<ClusterWithDevices> {
  const poweredOff: string[] = [];
  const lines: string[] = [];
  const world = await clusterAtHome(seed, nodes, {
    initial: recordWithDevices(),
    tokenMs,
    consensusMs: 1.2 * tokenMs,
    hasPulseDisk,
    observer: { shot: ({ target }: SimPowerOff) => void poweredOff.push(target) },
    log: ({ text }: LogLine) => void lines.push(text),
  });
  return { world, poweredOff: poweredOff, lines };
}

async function ask(t: Test, world: World, command: Command): Promise<void> {
  const answer = world.request('node1', command).then(
    () => 'done',
    (error: Error) => error.message,
  );
  await world.runFor(3_000);
  t.equal(await answer, 'done');
}

const devicesOf = ({ state }: World, nodeId: number): FenceDevice[] =>
  Object.values(state.fenceDevices ?? {}).filter((device) => device.nodeId === nodeId);

t.test('a lost node is powered off, its resource starts elsewhere, and it is powered on again', async (t) => {
  for (const [tokenMs, limitS] of [
    [1_000, 9],
    [3_650, 15],
  ] as const) {
    for (const seed of seeds) {
      const { world, poweredOff } = await withDevices(seed, 3, tokenMs);
      // The mean of its random start, so that the limit is one on Holdfast's own time.
      world.setBehaviour('vm:3', { startMs: [2_000, 2_000] });
      world.networkOff(3);
      const seconds = (await untilElsewhere(world, 3)) ?? Number.POSITIVE_INFINITY;
      t.ok(seconds <= limitS, `seed ${seed}, token ${tokenMs}: elsewhere after ${seconds} s`);
      t.strictSame(poweredOff, ['node3']);
      await world.runFor(20_000);
      t.equal(world.node(3).up, true, 'it is on again');
      world.networkOn(3);
      await world.runFor(60_000);
      t.equal(world.state.nodes[3]?.state, 'online');
      t.equal(world.state.nodes[3]?.power, undefined);
      t.strictSame(poweredOff, ['node3']);
      t.same(world.violations, []);
    }
  }
});

t.test('the resources of a node that has no power start just as soon', async (t) => {
  for (const seed of seeds) {
    const { world } = await withDevices(seed);
    world.setBehaviour('vm:2', { startMs: [100, 100] });
    world.node(2).powerOff();
    const seconds = (await untilElsewhere(world, 2)) ?? Number.POSITIVE_INFINITY;
    t.ok(seconds <= 7, `seed ${seed}: ${seconds} s`);
  }
});

t.test('a device that does not help costs no time', async (t) => {
  for (const fault of [{ silent: true }, { refuses: true }]) {
    const { world, lines } = await withDevices(1);
    world.bmcs.behave('node3', fault);
    const cutMs = world.nowMs;
    world.networkOff(3);
    // A real reset keeps the power on. If the BMC found the node off, that would be a proof.
    await world.runUntil(() => !world.node(3).up, world.nowMs + 60_000);
    world.node(3).powerOn();
    await untilElsewhere(world, 3);
    const seconds = (world.nowMs - cutMs) / 1_000;
    t.ok(seconds > 55 && seconds < 65, `${JSON.stringify(fault)}: ${seconds} s`);
    t.match(lines.join('\n'), /node3 could not be powered off: the fence device node3\/2 did not answer/);
    t.same(world.violations, []);
  }
});

t.test('a node that another node hears is not powered off', async (t) => {
  for (const seed of seeds) {
    const { world, poweredOff } = await withDevices(seed, 3, 1_000, true);
    for (let i = 0; i < 5; i++) {
      world.partition([[1, 2], [3]]);
      await world.runFor(3_000);
      world.heal();
      await world.runFor(20_000);
    }
    t.ok(world.nodes.every(isAtHome), 'short cuts');
    // One of the two leaves the ring.
    world.setLinks([['node2', 'node3']], false);
    await world.runFor(120_000);
    world.heal();
    await world.runFor(60_000);
    world.node(2).corosync.stop();
    await world.runFor(20_000);
    world.node(2).corosync.advance();
    await world.runFor(60_000);
    // The disk carries the pulses.
    world.partition([[1, 2], [3]]);
    await world.runFor(120_000);
    t.strictSame(poweredOff, [], `seed ${seed}`);
    t.same(world.violations, []);
  }
});

t.test('a new leader finishes the work, and powers the node on', async (t) => {
  for (const [seed, delayMs] of [
    [1, 0],
    [2, 500],
    [3, 1_500],
  ] as const) {
    const { world, poweredOff } = await withDevices(seed, 5);
    world.networkOff(5);
    await world.runUntil(() => poweredOff.length > 0, world.nowMs + 20_000);
    await world.runFor(delayMs);
    world.node(1).powerOff();
    t.not(await untilElsewhere(world, 5), null);
    await world.runFor(60_000);
    t.equal(world.node(5).up, true, `leader lost ${delayMs} ms after the power-off`);
    t.equal(world.node(1).up, true);
    t.same(world.violations, []);
  }
});

t.test('an operator validates the devices of an empty node', async (t) => {
  const { world, poweredOff } = await withDevices(1);
  const settings = { nodeId: 3, level: 1, agent: 'fence_ipmilan', parameters: { ip: 'node3' } };
  await ask(t, world, { type: 'fence-device-remove', id: 'node3/1' });
  await ask(t, world, { type: 'fence-device-set', mode: 'add', device: { id: 'node3/3', ...settings } });
  t.equal(devicesOf(world, 3).find(({ id }) => id === 'node3/3')?.machine, null);
  const test = { type: 'node-power', nodeId: 3, phase: 'off', testedLevel: 1 } as const;
  const refusal = world.request('node1', { ...test, bootId: world.node(3).bootId }).catch(({ message }) => message);
  await world.runFor(2_000);
  t.match(
    await refusal,
    /node3 would be powered off with its resources: run 'holdfast maintenance enable node3' first/,
  );
  for (const name of ['node3', 'node1']) {
    // The second time, the devices of the leader are validated.
    const node = world.node(name);
    const { nodeId } = node;
    const level = nodeId === 3 ? 1 : 2;
    await ask(t, world, { type: 'node-maintenance', nodeId, enabled: true });
    await world.runFor(20_000);
    const { bootId } = node;
    await ask(t, world, { ...test, nodeId, bootId, testedLevel: level });
    // The next leader also waits until a late power-off of the last one is ruled out.
    await world.runFor(nodeId === 3 ? 60_000 : 80_000);
    t.not(node.bootId, bootId);
    t.equal(world.state.nodes[nodeId]?.power, undefined);
    t.match(
      devicesOf(world, nodeId).find((device) => device.level === level),
      { machine: `machine${nodeId}`, problem: '' },
    );
    await ask(t, world, { type: 'node-maintenance', nodeId, enabled: false });
  }
  t.ok(poweredOff.includes('node3') && poweredOff.includes('node1') && !poweredOff.includes('node2'));
  t.same(world.violations, []);
});

t.test('a device of another node, one that lies, and one that fails prove nothing', async (t) => {
  const cases = [
    [2, { switches: 'node2' }, /node2 went down when the devices powered off node3/],
    [2, { refuses: true }, /node3\/2 did not power the node off within 60 s.*it did not answer/],
    [1, {}, /node3\/1 reports that the node is off/],
  ] as const;
  for (const [testedLevel, behaviour, problem] of cases) {
    const { world } = await withDevices(1);
    world.bmcs.behave('node3', behaviour);
    await ask(t, world, { type: 'node-maintenance', nodeId: 3, enabled: true });
    await world.runFor(20_000);
    const { bootId } = world.node(3);
    await ask(t, world, { type: 'node-power', nodeId: 3, bootId, phase: 'off', testedLevel });
    // A minute for the power-off, and one in which it may still land.
    await world.runFor(130_000);
    const device = devicesOf(world, 3).find(({ level }) => level === testedLevel);
    t.equal(device?.machine, null);
    t.match(device?.problem, problem);
    t.ok(
      world.nodes.every(({ up }) => up),
      'what was powered off is on again',
    );
    t.equal(world.state.nodes[3]?.power, undefined);
    t.same(world.violations, []);
  }
});

t.test('a device that reports a running node as off is no longer trusted', async (t) => {
  const { world, poweredOff } = await withDevices(1);
  await world.runFor(60_000);
  t.equal(devicesOf(world, 3).find(({ id }) => id === 'node3/2')?.machine, 'machine3');
  // The cables were swapped unnoticed.
  world.bmcs.behave('node3', { switches: 'node9' });
  await world.runFor(400_000);
  const cluster = world.node(1).agent?.node.cluster ?? null;
  const problems = cluster === null ? [] : deviceProblems(cluster);
  t.match(problems.find(({ id }) => id === 'node3/2')?.problem, /did not answer/);
  world.bmcs.behave('node3', { lies: true });
  await world.runFor(700_000);
  const device = devicesOf(world, 3).find(({ id }) => id === 'node3/2');
  t.match(device, { machine: null, problem: /reports node3 as off although it is running/ });
  world.networkOff(3);
  await world.runFor(30_000);
  t.strictSame(poweredOff, []);
  t.same(world.violations, []);
});

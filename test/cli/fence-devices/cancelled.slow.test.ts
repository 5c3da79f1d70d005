/** A validation that the cluster cancels has no result. The command says so, and tries again. */

import t, { type Test } from 'tap';
import {
  type ValidateFenceOptions,
  validateAllFences,
  validateFence,
} from '../../../src/cli/fence-devices/validate.js';
import { HoldfastError } from '../../../src/core/errors.js';
import { protocolVersion } from '../../../src/core/versions.js';
import { recordWithDevices } from '../../../src/sim/fuzz/fence-device-faults.js';
import type { SimPowerOff } from '../../../src/sim/world/fence-devices/bmcs.js';
import type { World } from '../../../src/sim/world/world.js';
import { withOutput } from '../../fixtures/agent/run-holdfast.js';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

type Fault = (world: World) => void;

/** Node2 stores slowly, so that the news of the full disk always reaches the leader before the commit. */
const fullDisk =
  (nodeId: number): Fault =>
  (world) => {
    const { disk } = world.node(nodeId);
    disk.full = true;
    world.node(2).disk.delayMs = 400;
    world.after(5_000, () => Object.assign(disk, { full: false }));
  };

/** Waits for the commit. A leader that heard of the agent's end before the request would refuse it, and not cancel it. */
function restartAgent(world: World): void {
  if (world.state.nodes[2]?.power === undefined) world.after(1, () => restartAgent(world));
  else world.node(3).killAgent(20_000);
}

const validateNode2 = (options: ValidateFenceOptions) => validateFence('node2', { ...options, level: 2 });

/** The devices of level 2 are validated, so only a power-off shows that they were tested again. */
async function start(t: Test, initial = recordWithDevices(), on = 'node1') {
  initial.snapshot.state.clusterVersion = protocolVersion;
  const shots: string[] = [];
  const observer = { shot: ({ target }: SimPowerOff) => void shots.push(target) };
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, { on, options: { initial, observer } });
  await cluster.world.runFor(60_000);
  Object.assign(cluster, { betweenRequestsMs: 1_000, stepMs: 50 });
  const options = { socket: cluster.path('socket'), json: false, yes: true, timeoutMs: 60_000, lookMs: 5 };
  const run = (command: (options: ValidateFenceOptions) => Promise<number>) =>
    cluster.whileTimePasses(withOutput(() => command(options)).catch((error: Error) => error));
  return { cluster, shots, run };
}

/** The fault strikes when the power-off is requested, after the checks of the request. */
function strike({ world }: ServedCluster, fault: Fault, times: number): void {
  const { agent } = world.node(1);
  if (agent === null) throw new Error('no agent runs on node1');
  const request = agent.request.bind(agent);
  let left = times;
  agent.request = (command, ...rest) => {
    if (command.type === 'node-power' && left-- > 0) fault(world);
    return request(command, ...rest);
  };
}

const faults: Readonly<Record<string, Fault>> = {
  'another node cannot store the log': fullDisk(3),
  'the leader cannot store the log': fullDisk(1),
  'the agent of another node restarts': restartAgent,
};

for (const [when, fault] of Object.entries(faults)) {
  t.test(`the validation is repeated if ${when} just before the power-off`, async (t) => {
    const { cluster, shots, run } = await start(t);
    strike(cluster, fault, 1);
    const stdout = /is cancelled, because .*being powered off.*node2\/2 is validated/s;
    t.match(await run(validateNode2), { exitCode: 0, stdout });
    t.same([...new Set(shots)], ['node2']);
    t.match(cluster.world.state.nodes[2], { maintenance: false, isValidationCancelled: undefined });
  });

  t.test(`the validation fails if ${when} each time, although the device was validated before`, async (t) => {
    const { cluster, shots, run } = await start(t);
    strike(cluster, fault, Number.POSITIVE_INFINITY);
    t.match(await run(validateNode2), { code: 'HF_CONFLICT', message: /cancelled 3 times/ });
    t.same(shots, []);
    t.match(cluster.world.state.nodes[2], { maintenance: false, power: undefined, isValidationCancelled: true });
  });
}

t.test('the validation is not repeated if the device has powered off the leader', async (t) => {
  const { cluster, shots, run } = await start(t, recordWithDevices(), 'node3');
  cluster.world.bmcs.behave('node2', { switches: 'node1' });
  t.match(await run(validateNode2), { code: 'HF_CONFLICT', message: /node1 went down.*control no other node/ });
  t.same(shots, ['node1']);
  t.ok(cluster.world.node(1).up);
});

t.test('a node that validates its own devices is evacuated for each attempt, and returns to service', async (t) => {
  const initial = recordWithDevices();
  const { state } = initial.snapshot;
  const own = state.fenceDevices?.['node1/2'];
  if (own === undefined) throw new Error('node1 has no device');
  state.fenceDevices = { [own.id]: { ...own, machine: null } };
  const { cluster, shots, run } = await start(t, initial);
  const refusal = () => {
    throw new HoldfastError('HF_BUSY', 'the third request is refused');
  };
  const faults = [fullDisk(3), fullDisk(3), refusal];
  strike(cluster, (world) => faults.shift()?.(world), faults.length);
  const ended = await run((options) => validateAllFences(options).catch(() => 1));
  t.match(ended, { exitCode: 1, stdout: /(node1 is being evacuated.*is cancelled.*){2}evacuated/s });
  t.same([shots, cluster.world.state.nodes[1]?.maintenance], [[], false]);
});

/** `holdfast cluster reboot` against simulated agents. node1 serves the socket, so it is left out of the runs. */

import { Readable } from 'node:stream';
import t, { type Test } from 'tap';
import { terminal } from '../../../src/cli/kit/question.js';
import { HoldfastError } from '../../../src/core/errors.js';
import { vms } from '../../fixtures/sim/rolling-reboot.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { request } from '../../fixtures/sim/workloads.js';

async function served(t: Test) {
  const cluster = await ServedCluster.start(t, []);
  const { world } = cluster;
  await request(world, ...vms(3, 1));
  await world.runFor(30_000);
  cluster.stepMs = 20;
  terminal.input = Object.assign(Readable.from([]), { isTTY: false });
  const reboot = (...args: string[]) => cluster.holdfast('cluster', 'reboot', ...args);
  return { cluster, world, reboot, reboots: () => world.nodes.map(({ boots }) => boots - 1) };
}

t.test('nothing starts before the plan is confirmed', async (t) => {
  const { world, reboot } = await served(t);
  const plan = /^1\. node2\n +vm:21 +migrates live from node2 to node\d\n.*3 nodes would reboot.*No resource would be/s;
  t.match(await reboot('--dry-run'), { exitCode: 0, stdout: plan });
  t.match(await reboot(), { exitCode: 2, stderr: /no terminal to confirm on.*--yes/ });
  terminal.input = Object.assign(Readable.from(['n\n']), { isTTY: true });
  t.match(await reboot(), { exitCode: 2, stdout: plan });
  t.match(await reboot('--if-needed', '--yes'), { exitCode: 0, stdout: /node1 is left out.*No node would reboot/s });
  t.equal(world.state.rollingReboot, undefined);
  t.match(await reboot('--status'), { exitCode: 0, stdout: /has had no rolling reboot/ });
});

t.test('options that contradict each other are refused', async (t) => {
  const { reboot } = await served(t);
  for (const [args, stderr] of [
    ['--skip', /without --resume/],
    ['--pause node2', /name no node/],
    ['--pause --cancel', /cannot be used with/],
    ['--resume --if-needed', /cannot be used with/],
    ['nodx2 --yes', /did you mean node2/],
    ['--allow-restart vm:99 --yes', /vm:99/],
  ] as const) {
    const ended = await reboot(...args.split(' '));
    t.match(ended, { stderr }, args);
    t.not(ended.exitCode, 0);
  }
});

t.test('--if-needed reboots the nodes that the status names, and --wait follows the run to its end', async (t) => {
  const { cluster, world, reboot, reboots } = await served(t);
  world.node(3).rebootHost.need = 'kernel 6.12 was installed';
  await world.runFor(120_000);
  t.match(await cluster.holdfast('status'), { stdout: /NEEDS A REBOOT: node3 \(kernel 6\.12 was installed\)/ });
  const ended = await reboot('--if-needed', '--yes', '--wait');
  t.match(ended, { exitCode: 0, stdout: /the rolling reboot is complete: node3 has rebooted/ });
  t.same(reboots(), [0, 0, 1]);
  t.notMatch((await cluster.holdfast('status')).stdout, /NEEDS A REBOOT/);
});

t.test('--wait fails when the run pauses, and says how to continue', async (t) => {
  const { cluster, world, reboot, reboots } = await served(t);
  world.node(2).rebootHost.hooks['before-reboot'] = { tookMs: 1_000, fails: true };
  const stdout =
    /paused at node2.*hook 10-site has failed.*Remedy: .*--resume', with --skip to continue without node2/s;
  t.match(await reboot('node2', 'node3', '--yes', '--wait'), { exitCode: 1, stdout });
  t.match(await reboot('--yes'), { stderr: /in progress/ });
  t.match(await reboot('--resume', '--skip', '--dry-run'), { exitCode: 0, stdout: /^1\. node3\n.*dry run/s });
  t.same(reboots(), [0, 0, 0]);
  const { exitCode, stdout: json } = await reboot('--resume', '--skip', '--wait', '--json');
  t.equal(exitCode, 0);
  t.match(JSON.parse(json), { isComplete: true, rollingReboot: { leftInMaintenance: ['node2'] } });
  t.same(reboots(), [0, 0, 1]);
  t.match(await cluster.holdfast('status'), { stdout: /node2 stays in maintenance/ });
});

t.test('a wait that times out leaves the run alone, and a cancelled run reboots nothing', async (t) => {
  const { world, reboot, reboots } = await served(t);
  world.node(2).rebootHost.hooks['before-reboot'] = { tookMs: 100 * 60_000 };
  const timedOut = await reboot('node2', '--yes', '--wait', '--wait-timeout', '1');
  t.match(timedOut, { exitCode: 4, stdout: /the wait has ended, but not the run/ });
  t.match(await reboot('node2', '--yes'), { exitCode: 0, stdout: /already in progress/ });
  t.match(await reboot('node3', '--yes'), { stderr: /already in progress/ });
  t.match(await reboot('--pause'), { exitCode: 0, stdout: /is paused/ });
  t.match(await reboot('--cancel'), { exitCode: 0, stdout: /is cancelled/ });
  t.match(await reboot('--cancel'), { exitCode: 0, stdout: /no rolling reboot is in progress/ });
  t.match(await reboot('--status'), { exitCode: 0, stdout: /cancelled after 0 of 1 node/ });
  t.same(reboots(), [0, 0, 0]);
});

t.test('a cancellation is repeated if its outcome is unknown', async (t) => {
  const { world, reboot } = await served(t);
  world.node(2).rebootHost.hooks['before-reboot'] = { tookMs: 100 * 60_000 };
  await reboot('node2', '--yes');
  const { agent } = world.node(1);
  if (agent === null) throw new Error('no agent runs on node1');
  const { request: working } = agent;
  agent.request = () => {
    agent.request = working;
    return Promise.reject(new HoldfastError('HF_OUTCOME_UNKNOWN', 'the leader was lost'));
  };
  t.match(await reboot('--cancel'), { exitCode: 0, stdout: /is cancelled/ });
});

/** `holdfast mute` and `unmute` against a simulated cluster. */

import t, { type Test } from 'tap';
import { diagnose } from '../../../src/cli/doctor/checks.js';
import { renderFindings } from '../../../src/cli/doctor/render.js';
import { plain } from '../../../src/cli/kit/output.js';
import type { HostAccess } from '../../../src/control/changes/planned-change.js';
import type { SimNodeOptions } from '../../../src/sim/world/options.js';
import { parseMutes } from '../../../src/status/warnings/mutes.js';
import { checkingDrivers } from '../../fixtures/configuration.js';
import { healthy } from '../../fixtures/doctor-facts.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { controlOf, statusOf } from '../../fixtures/sim/simulated-status.js';

const code = 'quorum-at-risk';

/** Node3 is off, so the cluster needs both other nodes. */
async function start(t: Test, nodeOptions: Partial<SimNodeOptions> = {}) {
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, { nodeOptions });
  const { world } = cluster;
  world.node(3).shutDown('poweroff');
  await world.runFor(20_000);
  const holdfast = (...args: string[]) => cluster.holdfast(...args);
  const codes = () => statusOf(world.node(1)).warnings.map((each) => each.code);
  return { cluster, world, holdfast, codes, stored: () => world.state.options.mutedWarnings };
}

t.test('it mutes what the warning is about now, and status and doctor still count it', async (t) => {
  const { world, holdfast, codes, stored } = await start(t);
  t.match(await holdfast('mute'), { exitCode: 0, stdout: 'no warning is muted' });
  t.match(await holdfast('mute', code, '--dry-run'), { exitCode: 0 });
  t.same(codes(), [code]);
  t.match(await holdfast('mute', code), { exitCode: 0, stdout: `muted ${code} for node1 and node2` });
  t.same([codes(), stored()], [[], `${code},node1 ${code},node2`]);
  t.match((await holdfast('status')).stdout, `MUTED: 1 warning (${code})`);
  t.match(JSON.parse((await holdfast('status', '--json')).stdout).mutedWarnings, [{ code, mutedUntilMs: null }]);
  t.match(JSON.parse((await holdfast('mute', '--json')).stdout), { mutes: [{ code, subject: 'node1' }, { code }] });

  const findings = diagnose({ ...healthy, status: statusOf(world.node(1)) }).filter(({ check }) => check === 'quorum');
  t.match(findings, { length: 1, 0: { code, level: 'note', isMuted: true } });
  t.match(renderFindings(findings, plain).join('\n'), /^\s+muted +quorum: if any node fails now/m);

  world.node(3).powerOn();
  await world.runFor(30_000);
  world.node(2).shutDown('poweroff');
  await world.runFor(20_000);
  t.same(codes(), [code], 'it is now about node3 too');
  t.match(await holdfast('mute', code, '--all'), { exitCode: 0, stdout: 'for everything' });
  t.same(codes(), []);
  t.match(await holdfast('unmute', code, 'node1'), { exitCode: 3, stderr: /muted for everything/ });
  t.match(await holdfast('unmute', code), { exitCode: 0, stdout: /is no longer muted/ });
  t.same([codes(), stored()], [[code], '']);
  t.match(await holdfast('unmute', code), { exitCode: 0, stdout: /was not muted/ });
  t.match(await holdfast('mute', code, 'nod2'), { exitCode: 0, stderr: /no node, resource or fence device "nod2"/ });
  await holdfast('unmute', code);
});

t.test('a mute for a time survives export and apply', async (t) => {
  const { cluster, holdfast, stored } = await start(t);
  t.match(await holdfast('mute', code, 'node1', '--for', '2h'), { exitCode: 0, stderr: /still shown for node2/ });
  t.match(await holdfast('mute', 'no-failover-target', 'vm:future'), { exitCode: 0 });
  const before = stored();
  t.ok(Math.abs((parseMutes(before)[0]?.untilMs ?? 0) - Date.now() - 7_200_000) < 120_000);
  const file = cluster.write('c.toml', (await holdfast('export')).stdout);
  await holdfast('unmute', code);
  t.equal(stored(), 'no-failover-target,vm:future');
  t.match(await holdfast('apply', '--yes', file), { exitCode: 0 });
  t.equal(stored(), before);
});

t.test('bad input changes nothing', async (t) => {
  const { cluster, holdfast, stored } = await start(t);
  for (const [args, exitCode, stderr] of [
    [['mute', 'quorum-at-rsk'], 1, /did you mean quorum-at-risk\?/],
    [['mute', 'constructor', '--all'], 1, /no warning with the code/],
    [['unmute', 'nonsense'], 1, /holdfast-warnings\(7\)/],
    [['mute', 'disarmed'], 1, /no node has the warning disarmed now/],
    [['mute', code, '--for', 'soon'], 2, /not a duration/],
    [['mute', code, '--for', '0h'], 2, /not a duration/],
    [['mute', code, 'node1', '--all'], 2, /--all/],
    [['mute', code, 'a,b'], 2, /name of a node/],
    [['mute', '--all'], 2, /code/],
    [['options', 'muted-warnings=a,b,c'], 2, /entries such as/],
    [['mute', code, ...Array.from({ length: 900 }, (_, at) => `vm:${at}`)], 3, /too many/],
  ] as const)
    t.match(await holdfast(...args), { exitCode, stderr }, args.slice(0, 4).join(' '));
  cluster.uid = 1_000;
  t.match(await holdfast('mute', code), { exitCode: 6 });
  t.equal(stored(), '');
});

t.test('without names, a mute covers every node that has the warning now', async (t) => {
  const hosts: HostAccess = {
    askHosts: async () => [],
    tryChannels: async () => [],
    forward: async () =>
      cluster.world.nodes.map((node) => ({ node: node.name, answer: controlOf(node).nodeRecords.serve('warnings') })),
  };
  const cluster: ServedCluster = await ServedCluster.start(t, [], 1, { hosts });
  for (const nodeId of [2, 3]) {
    const watchdog = cluster.world.node(nodeId).agent?.node.cluster?.watchdog ?? {};
    Object.assign(watchdog, { label: 'UNPROTECTED (unvalidated)' });
  }
  t.match(await cluster.holdfast('mute', 'watchdog-unproved'), {
    stdout: 'muted watchdog-unproved for node2 and node3\n',
  });
  t.match(await cluster.holdfast('mute', 'watchdog-unproved', 'node2'), { stderr: /^$/ }, 'node3 is muted already');
});

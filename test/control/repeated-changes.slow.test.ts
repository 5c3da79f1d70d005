/** A script may run twice: every kind of change is sent twice, and the second commits nothing. */

import t from 'tap';
import type { ChangeAnswer } from '../../src/api/answers.js';
import { type ChangePath, changePaths } from '../../src/control/changes/table.js';
import { FaultInjection } from '../../src/sim/fault-injection.js';
import { type Request, requests } from '../../src/sim/fuzz/trials/requests.js';
import { add } from '../fixtures/core/add-resource.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const driver = {
  type: 'vm',
  validate: async () => undefined,
  run: () => Promise.reject(),
  monitorIntervalMs: async () => 1,
};

/** What has been removed cannot be told from a mistyped name. */
const removals: readonly string[] = changePaths.filter((path) => path.endsWith('/remove'));
/** A healthy cluster without fence devices refuses them the first time, too. */
const inapplicable = /accept-|confirm-off|force-quorum|fence-validation|\{device\}/;

for (const path of changePaths)
  t.test(path, async (t) => {
    const cluster = await ServedCluster.start(t, [driver]);
    const { world } = cluster;
    cluster.stepMs = 20;
    for (const sid of ['vm:1', 'vm:2'])
      await Promise.all([world.request(1, { ...add(sid), nodeId: 3 }), world.runFor(20_000)]);
    const send = (kind: ChangePath, { name = '', body = {} }: Request, query = '') =>
      cluster.ask('POST', kind.replace(/\{\w+\}/, encodeURIComponent(name)) + query, body);
    const prepare = async ({ before = [] }: Request): Promise<void> => {
      for (const [kind, request] of before) {
        await prepare(request);
        await send(kind, request);
        await world.runFor(20_000);
      }
    };
    const changes = (): number =>
      world
        .node(1)
        .agent?.decisions(1_000)
        .filter(({ by }) => by !== null).length ?? 0;
    const variants = path === '/v1/resources/{sid}' ? [0, 3, 4, 5, 6] : [0];
    for (const variant of variants.reverse()) {
      const request = requests[path]({ sid: 'vm:1', otherSid: 'vm:2', node: 'node2', variant });
      await prepare(request);
      if (path.startsWith('/v1/cluster/reboot/')) await send('/v1/cluster/reboot', { body: { nodes: ['node2'] } });
      if (path === '/v1/cluster/reboot/resume') await send('/v1/cluster/reboot/pause', {});
      const first = await send(path, request);
      t.equal(first.status === 200, !inapplicable.test(path), JSON.stringify(first.body));
      // A second restart or reboot after the end of the first is a change of its own.
      if (!/\/(restart|reboot(\/resume)?)$/.test(path)) await world.runFor(60_000);
      const before = changes();
      const answers = [await send(path, request), await send(path, request, '?dry-run=1')];
      t.equal(changes(), before, 'nothing is committed');
      if (first.status !== 200 || removals.includes(path)) continue;
      t.same(
        answers.map(({ body }) => (body as ChangeAnswer).unchanged),
        [true, true],
        JSON.stringify(answers[0]),
      );
    }
  });

t.test('an addition with other settings is still refused, and another value is a change', async (t) => {
  const cluster = await ServedCluster.start(t, [driver]);
  const run = async (line: string) => (await cluster.holdfast(...line.split(' '))).stdout;
  await run('add vm:1 --comment one');
  await run('disable vm:1');
  t.match(await run('add vm:1'), 'vm:1 is already as requested');
  t.match(await run('--json add vm:1 --comment two'), 'HF_EXISTS');
  t.match(await run('set vm:1 --comment one --dry-run'), 'nothing would change');
  t.notMatch(await run('set vm:1 --comment two --dry-run'), 'nothing would change');
  t.notMatch(await run('--json set vm:1 --comment two'), 'unchanged');
});

t.test('a change that undoes one in flight is not taken for unchanged', async (t) => {
  const cluster = await ServedCluster.start(t, [driver]);
  const { world } = cluster;
  await cluster.holdfast('add', 'vm:1');
  await world.runFor(20_000);
  const faults = new FaultInjection(world, () => undefined);
  for (const node of [2, 3]) faults.inject({ kind: 'disk-hangs', node, whileMs: 3_000 });
  const disabled = world
    .node(1)
    .agent?.request({ type: 'resource-set', sid: 'vm:1', changes: { requested: 'disabled' }, unset: [] }, 'root');
  await world.runFor(500);
  t.notMatch((await cluster.ask('POST', '/v1/resources/vm:1/enable', {})).body, { unchanged: true });
  await Promise.all([disabled, world.runFor(10_000)]);
  t.equal(world.state.services['vm:1']?.requested, 'started');
});

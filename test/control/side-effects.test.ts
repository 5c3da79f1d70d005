/** A removal names what goes with it, and an addition says if it cannot start on the node that was chosen. */

import t, { type Test } from 'tap';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

async function start(t: Test, ...lines: readonly string[]) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  cluster.stepMs = 20;
  const warningsOf = async (line: string): Promise<string[]> => {
    const { exitCode, stdout } = await cluster.holdfast('--json', ...line.split(' '));
    t.equal(exitCode, 0, stdout);
    await cluster.world.runFor(10_000);
    return JSON.parse(stdout).warnings;
  };
  for (const line of ['add ocf:a --agent Dummy --node node1', ...lines]) await warningsOf(line);
  return { cluster, warningsOf };
}

t.test('a purge names the rules and dependencies that it deletes or changes', async (t) => {
  const { warningsOf } = await start(
    t,
    'add ocf:b --agent Dummy --after ocf:a',
    'rules add node-affinity home --resources ocf:a --nodes node1',
    'rules add resource-affinity apart --resources ocf:a,ocf:b --affinity negative',
  );
  for (const more of [' --dry-run', ''])
    t.same((await warningsOf(`remove ocf:a --purge${more}`)).slice(0, 3), [
      'this also deletes rule home, because no other resource is named there',
      'this also removes ocf:a from rule apart',
      'this also removes ocf:a from the dependencies of ocf:b',
    ]);
});

t.test('the preview of a removal says that an ignored resource is left running', async (t) => {
  const { warningsOf } = await start(t);
  t.same(await warningsOf('remove ocf:a --dry-run'), []);
  await warningsOf('set ocf:a --state ignored');
  t.match(await warningsOf('remove ocf:a --dry-run'), [/^ocf:a is left running, because it is ignored: .*disable it/]);
});

const elsewhere = (node: string, cause: string): string =>
  `ocf:b starts on another node than ${node}, because ${cause}`;
const cases = [
  ['groupadd g --nodes node2 --restricted', '--node node1 --group g', elsewhere('node1', 'group g allows only node2')],
  ['groupadd g --nodes node2 --restricted', '--node node2 --group g', null],
  ['groupadd g --nodes node2', '--node node1 --group g', 'ocf:b does not stay on node1, because group g prefers node2'],
  ['groupadd g --nodes node2 --nofailback', '--node node1 --group g', null],
  ['set ocf:a --stack s', '--node node2 --stack s', elsewhere('node2', 'it is kept together with ocf:a')],
] as const;

for (const [before, options, warning] of cases)
  t.test(`${options} after ${before}`, async (t) => {
    const { cluster, warningsOf } = await start(t, before);
    const [, node] = options.split(' ');
    const expected = warning === null ? [] : [warning];
    for (const more of [' --dry-run', ''])
      t.same(await warningsOf(`add ocf:b --agent Dummy ${options}${more}`), expected);
    t.equal(cluster.world.where('ocf:b')[0]?.name === node, warning === null, 'the warning is true');
  });

t.test('a rule that has outlived its resource applies when that is added again', async (t) => {
  const { cluster, warningsOf } = await start(
    t,
    'add ocf:b --agent Dummy --node node2',
    'rules add resource-affinity apart --resources ocf:a,ocf:b --affinity negative',
    'remove ocf:b',
  );
  t.same(await warningsOf('add ocf:b --agent Dummy --node node1'), [
    'ocf:b starts on another node than node1, because rule apart keeps it apart from ocf:a',
  ]);
  t.not(cluster.world.state.services['ocf:b']?.nodeId, 1);
});

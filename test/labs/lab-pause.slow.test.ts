/** A whole node of a real lab is paused until its resource runs elsewhere, and is resumed. Before that, its lab takes many changes at once. */

import { setTimeout as sleep } from 'node:timers/promises';
import t, { type Test } from 'tap';
import type { Lab } from '../../scripts/labs/cluster/lab.js';
import { until } from '../../scripts/labs/command.js';
import type { Incident } from '../../src/incidents/story.js';
import { labFor } from '../fixtures/labs/lab-cluster.js';
import { needsRoot } from '../fixtures/needs-root.js';

/** Each node has 20 clients. Every mute replaces one option as a whole, so it could undo any other. */
async function changeAtOnce(t: Test, lab: Lab): Promise<void> {
  const names = Array.from({ length: 200 }, (_, at) => `n${at}`);
  const queue = [...names.entries()];
  const failures: unknown[] = [];
  const client = async (node: number): Promise<void> => {
    for (let next = queue.pop(); next !== undefined; next = queue.pop()) {
      const [at, name] = next;
      const answer = await (at % 4 === 0
        ? lab.ask(node, 'POST', '/v1/groups', { name, nodes: [{ name: 'node1' }] }, 120_000)
        : lab.ask(node, 'POST', '/v1/warnings/mute', { code: 'node-is-vm', subjects: [name] }, 120_000));
      if (answer?.code !== 200) failures.push(answer);
    }
  };
  await Promise.all(Array.from({ length: 60 }, (_, at) => client(1 + (at % 3))));
  t.same(failures, []);
  const kept = new Set((await lab.run('cli', 1, 'export')).match(/\bn\d+\b/g));
  t.same(
    names.filter((name) => !kept.has(name)),
    [],
    'none is lost',
  );
}

t.test('the double run is reported on all nodes, and explains the reset', { ...needsRoot }, async (t) => {
  const lab = labFor(t, { NOAGENT: '', PAUSABLE: '1', TOKEN: '3000', BOUND: '30000' });
  const cli = (node: number, ...args: readonly string[]): Promise<string> => lab.run('cli', node, ...args);
  const incidents = async (node: number): Promise<Incident[]> =>
    JSON.parse(await cli(node, '--json', 'incidents')).incidents;
  const runsOn = (nodes: string) => async () =>
    new RegExp(
      `ocf:db \\(node${nodes}, started\\).*running 1 of 1|running 1 of 1.*ocf:db \\(node${nodes}, started\\)`,
      's',
    ).test(await cli(1, 'status'));
  await lab.up();
  await t.test('200 changes from three nodes at once', (t) => changeAtOnce(t, lab));
  await cli(1, 'add', 'ocf:db', '--agent', 'Dummy', '--node', 'node3');
  await until('ocf:db on node3', runsOn('3'), 60_000);
  t.match((await lab.try('node-resume', 3)).err, /is not paused/);

  await lab.run('node-pause', 3);
  t.match(await lab.run('status'), /^node3 +paused$/m);
  await until('the failover', runsOn('[12]'), 120_000);
  await sleep(3_000);
  await lab.run('node-resume', 3);
  await until('the reset of node3', () => lab.pidOf(3) === null, 60_000);
  t.match(await lab.run('log', 3, 'emulator', '-n', 10), /declared fenced/, 'its clocks have hidden the pause');

  await lab.boot(3);
  await lab.untilWhole();
  const isDoubleRun = ({ title }: Incident): boolean => title.includes('may have run twice');
  await until('the incident on node3', async () => (await incidents(3)).some(isDoubleRun), 90_000);
  t.match((await incidents(1)).filter(isDoubleRun), [{ node: 'node3', resources: ['ocf:db'], kind: 'failure' }]);
  t.notMatch(await cli(3, 'incidents'), /without a trace/);
  t.match(JSON.parse(await cli(3, '--json', 'why')).resets[0], { cause: 'self-fenced', hasOutlivedFencing: true });
});

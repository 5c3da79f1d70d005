/** `simulate --ui DIRECTORY` starts from that directory's cluster, and loses no saved run. */

import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../../scripts/labs/command.js';
import { openDirectory, saveRun } from '../../../src/cli/ui/run-directory.js';
import { Simulation } from '../../../src/page/simulator/simulation.js';
import { newRecording, parseRecording, RecordedRun, type Recording } from '../../../src/sim/recording.js';

async function sidsOf(start: string | null): Promise<string[]> {
  const simulation = await Simulation.open(parseRecording(start ?? ''));
  return simulation.view().services.map(({ sid }) => sid);
}

t.test('an empty directory gets the example', async (t) => {
  const directory = t.testdir();
  const { start } = await openDirectory(directory);
  t.ok(readdirSync(directory).includes('hardware_status'));
  const { story } = (await Simulation.open(parseRecording(start ?? ''))).view();
  t.equal(story.headline, 'All is well: 6 of 6 resources are running', 'as in the single file');
});

t.test('a run is resumed until the files describe another cluster, and is then kept', async (t) => {
  const directory = t.testdir();
  cpSync(join(root, 'test/scenarios/together-started'), directory, { recursive: true });
  const config = join(directory, 'service_config');
  const services = JSON.parse(readFileSync(config, 'utf8'));
  const { start, file } = await openDirectory(directory);
  t.same(await sidsOf(start), Object.keys(services).sort());
  writeFileSync(file, start ?? '');
  t.match(await openDirectory(directory), { intro: /resumes your run/ });
  writeFileSync(config, JSON.stringify({ ...services, 'vm:900': { node: 'node1', state: 'started' } }));
  t.equal((await sidsOf((await openDirectory(directory)).start)).at(-1), 'vm:900');
  t.equal(readFileSync(join(directory, 'run-1.json'), 'utf8'), start);
});

const web = JSON.stringify({ 'vm:7': { node: 'node2', state: 'started' } });

t.test("a directory of Proxmox VE's interactive simulator needs neither nodes nor commands", async (t) => {
  for (const files of [{ service_config: web }, { status: { service_config: web } }]) {
    const { start, notes } = await openDirectory(t.testdir(files));
    t.same(await sidsOf(start), ['vm:7']);
    t.match(notes, [/^hardware_status: there is none/]);
  }
  const both = await openDirectory(
    t.testdir({ service_config: web, status: { service_config: '{}', hardware_status: '{"node2": {}}' } }),
  );
  t.match(parseRecording(both.start ?? ''), { nodes: ['node2'] });
  t.match(both.notes, [/^status\/service_config: it is ignored/]);
  await t.rejects(openDirectory(t.testdir({ status: { service_config: '{' } })), { message: /status\/service_config/ });
});

t.test('the page shows the cluster of a directory, or says why not', async (t) => {
  t.match(await openDirectory(t.testdir({ README: '' })), { start: null, notes: [/has the built-in cluster$/] });
  const hosts = Object.fromEntries(Array.from({ length: 33 }, (_, at) => [`node${at + 1}`, {}]));
  await t.rejects(openDirectory(t.testdir({ hardware_status: JSON.stringify(hosts) })), {
    code: 'HF_ARGUMENT',
    message: /has 33 nodes, but the page can show only 32/,
  });
  const { start, notes } = await openDirectory(
    t.testdir({
      service_config: web,
      manager_status: JSON.stringify({ service_status: { 'vm:7': { state: 'error', node: 'node2' } } }),
      'datacenter.cfg': JSON.stringify({ crs: { ha: 'dynamic' } }),
      dynamic_service_stats: JSON.stringify({ 'vm:7': { cpu: 3 } }),
    }),
  );
  t.match(notes.at(-1), /^manager_status: vm:7 is in error, but begins without it/);
  t.equal(new RecordedRun(parseRecording(start ?? '')).world.loads.get('vm:7')?.cpus, 3);
});

t.test('the run of an earlier release is resumed', async (t) => {
  const directory = t.testdir({ service_config: web });
  const { start, file } = await openDirectory(directory);
  const earlier = JSON.stringify({ ...JSON.parse(start ?? ''), holdfastRecording: 1 });
  for (const each of [file, join(directory, 'run-start.json')]) writeFileSync(each, earlier);
  t.match(await openDirectory(directory), { intro: /resumes your run/ });
});

t.test('a save never discards what a user has done', async (t) => {
  const directory = t.testdir();
  const file = join(directory, 'run.json');
  const withCuts = (...nodes: number[]): string => {
    const run = newRecording(1);
    const cuts: Recording['actions'] = nodes.map((node) => ({
      atMs: 40_000,
      fault: { kind: 'cable', node, plugged: false },
    }));
    return JSON.stringify({ ...run, actions: [...run.actions, ...cuts], endMs: 50_000 });
  };
  for (const text of [JSON.stringify(newRecording(2)), withCuts(1), withCuts(1, 2)])
    t.equal(await saveRun(file, text, true), null);
  t.equal(await saveRun(file, withCuts(1), false), null, 'the clock of an older tab runs on');
  t.equal(readFileSync(file, 'utf8'), withCuts(1, 2));
  t.equal(await saveRun(file, withCuts(1, 3), true), join(directory, 'run-1.json'));
  t.equal(readFileSync(join(directory, 'run-1.json'), 'utf8'), withCuts(1, 2));
  t.equal(readFileSync(file, 'utf8'), withCuts(1, 3));
});

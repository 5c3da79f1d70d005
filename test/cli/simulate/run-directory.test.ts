/** `simulate --ui DIRECTORY` starts from that directory's cluster, and loses no saved run. */

import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { root } from '../../../scripts/labs/command.js';
import { openDirectory } from '../../../src/cli/ui/run-directory.js';
import { Simulation } from '../../../src/page/simulator/simulation.js';
import { parseRecording } from '../../../src/sim/recording.js';

async function sidsOf(start: string | null): Promise<string[]> {
  const simulation = await Simulation.open(parseRecording(start ?? ''));
  return simulation.view().services.map(({ sid }) => sid);
}

t.test('an empty directory gets the example', async (t) => {
  const directory = t.testdir();
  const { start } = await openDirectory(directory);
  t.ok(readdirSync(directory).includes('hardware_status'));
  t.ok((await sidsOf(start)).length > 0);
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

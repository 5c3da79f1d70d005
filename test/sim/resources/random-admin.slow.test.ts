import t from 'tap';
import { commands, faults } from '../../../scripts/labs/guests/random-admin/actions.js';
import { administer } from '../../../scripts/labs/guests/random-admin/administrator.js';
import { SimulatedHosts } from '../../fixtures/sim/simulated-hosts.js';

const first = Number(process.env.SEED ?? 1);
const seeds = [first, first + 1];
const steps = 150;
const done = new Set<string>();

for (const seed of seeds) {
  t.test(`a random administrator cannot make a VM run twice or lose an edit (seed ${seed})`, async (t) => {
    const hosts = new SimulatedHosts(seed, t.testdir());
    await hosts.sleep(5_000);
    const tally = await administer(hosts, seed, steps, (line) => hosts.log.push(line)).catch((error: Error) => {
      t.comment(hosts.log.slice(-80).join('\n'));
      throw error;
    });
    for (const name of tally.keys()) done.add(name);
    t.same(hosts.secondStarts, []);
    t.same(hosts.world.violations, []);
  });
}

t.test('every kind of action has succeeded for the administrator', async (t) => {
  t.same(
    [...commands, ...faults].map(({ name }) => name).filter((name) => !done.has(name)),
    [],
  );
});

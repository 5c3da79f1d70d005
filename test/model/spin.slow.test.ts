import t from 'tap';
import { type Configuration, configurations, select } from '../../scripts/labs/model/configurations.js';
import { check, isExpected } from '../../scripts/labs/model/spin.js';

function named(name: string): Configuration {
  const [configuration] = select([name]);
  if (configuration === undefined) throw new Error(`there is no configuration ${name}`);
  return configuration;
}

t.test('a node with a loose cable never starts what it has handed over', async (t) => {
  const { verdict, states } = await check(named('hand-over'));
  t.strictSame(verdict, { type: 'holds' });
  t.ok(states > 50_000, `${states} states`);
});

t.test('without the fix it does, and the counterexample shows how', async (t) => {
  const { verdict, schedule } = await check(named('bug-hand-over'));
  t.strictSame(verdict, { type: 'violated', property: 'oneCopy' });
  t.match(schedule.join('\n'), /node1 has released the resource.*network is whole again.*node1 starts view/s);
  t.equal(schedule.at(-1), 'node1 STARTS THE RESOURCE');
});

t.test('each proof leads to a failover, and an endless run is found', async (t) => {
  for (const configuration of select(['reach', 'bug-endless-views']))
    t.ok(isExpected(configuration, await check(configuration)), configuration.name);
});

t.test('a search that hits a limit does not pass', async (t) => {
  const small: Configuration = { ...named('reach-takeover'), properties: ['oneCopy'], violates: null };
  for (const [reason, configuration, limits] of [
    [/depth limit/, small, { depth: 20, memoryMb: 1_000 }],
    [/memory limit/, small, { depth: 1_000, memoryMb: 1 }],
    [/outgrown/, { ...small, switches: ['NETWORK', 'ENTRIES=2'] }, undefined],
  ] as const) {
    const result = await check(configuration, limits);
    t.match(result.verdict, { type: 'incomplete', reason });
    t.notOk(isExpected(configuration, result));
  }
});

t.test('a switch that the model does not know is an error', async (t) => {
  await t.rejects(check({ ...named('hand-over'), switches: ['NETWROK'] }), /the model has no switch NETWROK/);
});

t.test('every property that holds somewhere is also seen to fail', async (t) => {
  const held = configurations.flatMap(({ properties, violates }) => (violates === null ? properties : []));
  const violated = configurations.map(({ violates }) => violates);
  for (const property of new Set(held)) t.ok(violated.includes(property), property);
});

t.test('a name selects one configuration or a group', async (t) => {
  const names = (...wanted: string[]): string[] => select(wanted).map(({ name }) => name);
  t.strictSame(names('device'), ['device']);
  t.strictSame(names('bug-early', 'bug-early-hold'), ['bug-early-catch-up', 'bug-early-hold']);
  t.equal(names().length, configurations.length);
  t.throws(() => names('nothing'), /there is no configuration 'nothing'/);
});

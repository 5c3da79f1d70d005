/** `--unset` with a parameter that has the name of a setting. */

import t from 'tap';
import { checkingDrivers } from '../fixtures/configuration.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

t.test('a name that means two things is refused, and a prefix says which is meant', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const parameters = { group: 'dba', state: '/run/db', max_restart: '7', priority: '3', port: '1' };
  const pairs = Object.entries(parameters).map((pair) => pair.join('='));
  const set = (...args: string[]) => cluster.holdfast('set', 'ocf:db', ...args);
  const db = () => cluster.world.state.services['ocf:db'];
  await cluster.holdfast('groupadd', 'prod', '--nodes', 'node1');
  await cluster.holdfast('add', 'ocf:db', '--agent', 'Dummy', '--group', 'prod', '--state', 'stopped', ...pairs);

  for (const name of ['group', 'state', 'max_restart', 'priority']) {
    const stderr = `use '--unset setting.${name}' to reset the setting, or '--unset param.${name}' to remove`;
    for (const flag of ['--unset', '--delete']) t.match(await set(flag, name), { exitCode: 2, stderr });
  }
  t.has(db(), { group: 'prod', requested: 'stopped', parameters });

  const [, advised = ''] = /--unset (\S+)'/.exec((await cluster.holdfast('groupremove', 'prod')).stderr) ?? [];
  for (const time of ['once', 'again']) t.has(await set('--unset', advised), { exitCode: 0 }, time);
  t.has(db(), { group: null, parameters });

  t.has(await set('--delete', 'param.state,port'), { exitCode: 0 });
  t.strictSame(
    [db()?.requested, Object.keys(db()?.parameters ?? {})],
    ['stopped', ['group', 'max_restart', 'priority']],
  );
  t.match(await set('--unset', 'param.state'), { exitCode: 2, stderr: 'ocf:db has no parameter state' });
  t.match(await set('--unset', 'setting.port'), { exitCode: 2, stderr: "cannot unset 'port'" });
});

t.test('the refusal to remove a group has one command for its members', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const refusal = async () => (await cluster.holdfast('groupremove', 'prod')).stderr;
  const follow = async () =>
    cluster.holdfast(...(/'holdfast (.*)'/.exec(await refusal())?.[1]?.split(' ') ?? []), '--yes');
  await cluster.holdfast('groupadd', 'prod', '--nodes', 'node1');
  for (let number = 1; number <= 22; number++)
    await cluster.holdfast('add', `ocf:${number}`, '--agent', 'Dummy', '--group', 'prod', '--state', 'stopped');
  t.match(await refusal(), /ocf:4 and 18 more are in group prod: .* ocf:20 --unset group' first, .* the other 2 /);
  t.has(await follow(), { exitCode: 0 });
  t.match(
    await refusal(),
    /ocf:21 and ocf:22 are in group prod: run 'holdfast set ocf:21 ocf:22 --unset group' first \[/,
  );
  t.has(await follow(), { exitCode: 0 });
  t.has(await cluster.holdfast('groupremove', 'prod'), { exitCode: 0 });
});

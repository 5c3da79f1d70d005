/** `holdfast export`, and what `holdfast apply` makes of its output. */

import { readFileSync, statSync } from 'node:fs';
import t, { type Test } from 'tap';
import { checkingDrivers, everything, planted } from '../../fixtures/configuration.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

async function fullCluster(t: Test): Promise<ServedCluster> {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const applied = await cluster.holdfast('apply', '--yes', cluster.write('all.toml', everything));
  t.match(applied, { exitCode: 0, stdout: /\napplied: 8 added, 2 changed, 0 removed\n$/ });
  t.notMatch(applied.stdout + applied.stderr, planted, 'the difference shows no secret');
  await cluster.world.runFor(30_000);
  return cluster;
}

t.test('a new cluster is restored from the export and its secrets, and exports the same', async (t) => {
  const old = await fullCluster(t);
  const secrets = old.path('secrets.toml');
  const exported = await old.holdfast('export', '--secrets', secrets);
  t.match(exported, { exitCode: 0, stderr: /^$/ });
  t.equal(statSync(secrets).mode & 0o777, 0o600);

  const fresh = await ServedCluster.start(t, checkingDrivers, 2);
  const file = fresh.write('cluster.toml', exported.stdout);
  t.match(await fresh.holdfast('apply', '--yes', file), {
    exitCode: 1,
    stderr: /cluster.toml:\d+: the secret "notify\/argument" is not known/,
  });
  t.match(await fresh.holdfast('apply', '--yes', '--secrets', secrets, file), { exitCode: 0 });
  await fresh.world.runFor(30_000);
  t.equal((await fresh.holdfast('export')).stdout, exported.stdout);
  t.equal(
    (await fresh.holdfast('export', '--with-secrets')).stdout,
    (await old.holdfast('export', '--with-secrets')).stdout,
  );
  for (const sid of ['ocf:fs', 'ocf:db', 'vm:web']) t.equal(fresh.world.where(sid).length, 1, `${sid} runs`);
  t.equal(fresh.world.where('ocf:spare').length, 0);
  const { services, options, channels } = fresh.world.state;
  t.equal(services['ocf:db']?.parameters.monitor_password, `${planted}-odd'"\\\n`);
  t.strictSame(services['ocf:db']?.requires, ['ocf:fs']);
  t.equal(services['vm:web']?.definition, old.world.state.services['vm:web']?.definition);
  t.match(services['vm:web'], { cpus: 2, memoryMiB: 512, definition: /G2kA\+I2UqI0=/ });
  t.match(fresh.world.state.groups.front?.comment, /^Büro "east" \$\{secret:none\}$/);
  t.match(options, { uselessNodes: 'all', autoRebalanceHoldS: 35 });
  t.strictSame(channels, old.world.state.channels);
});

t.test('no secret is in an export, a log line or a decision', async (t) => {
  const cluster = await fullCluster(t);
  const exported = await cluster.holdfast('export');
  t.match(exported.stderr, /this omits 18 secrets/);
  t.match(exported.stdout, /^parameters\.port = "5432"$/m);
  t.match(exported.stdout, /^ {4}<graphics type='vnc' passwd='\$\{secret:vm:web\/passwd\}'\/>$/m);
  t.notMatch(exported.stdout, planted);
  for (const args of [
    ['--json', 'export'],
    ['decisions'],
    ['--json', 'status'],
    ['notify'],
    ['fence', 'list'],
    ['options'],
  ])
    t.notMatch((await cluster.holdfast(...args)).stdout, planted, args.join(' '));
  t.match(cluster.log.join('\n'), /a configuration was applied/);
  t.notMatch(cluster.log.join('\n'), planted);
  t.equal((await cluster.holdfast('export', '--with-secrets')).stdout.split(planted).length - 1, 17);
  cluster.uid = 1_000;
  t.match(await cluster.holdfast('export'), { exitCode: 6, stdout: /^$/ });
});

t.test('an export changes nothing on its own cluster, with or without its secrets, and after a failover', async (t) => {
  const cluster = await fullCluster(t);
  const before = (await cluster.holdfast('export')).stdout;
  for (const text of [before, (await cluster.holdfast('export', '--with-secrets')).stdout, everything])
    t.match(await cluster.holdfast('apply', '--prune', cluster.write('again.toml', text)), {
      exitCode: 0,
      stdout: 'nothing to change\n',
    });
  cluster.world.node('node3').powerOff();
  await cluster.world.runFor(60_000);
  t.equal((await cluster.holdfast('export')).stdout, before);
});

t.test('a parameter that was given as a reference stays one, and the secrets file keeps its other names', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const secrets = cluster.write('secrets.toml', `mine = "${planted}"\n`);
  const file = cluster.write(
    'c.toml',
    `[resources."ocf:a"]\nagent = "Dummy"\nparameters.plain = "x-\${secret:mine}"\n`,
  );
  t.match(await cluster.holdfast('apply', '--yes', '--secrets', secrets, file), { exitCode: 0 });
  t.match(await cluster.holdfast('apply', '--secrets', secrets, file), { stdout: 'nothing to change\n' });
  t.notMatch((await cluster.holdfast('export', '--secrets', secrets)).stdout, planted);
  t.match(readFileSync(secrets, 'utf8'), /^mine = "hunter2"\n"ocf:a\/plain" = "x-hunter2"\n$/m);
  t.match(
    await cluster.holdfast('export', '--secrets', file),
    { exitCode: 2, stdout: /^$/ },
    'another kind of file is not overwritten',
  );
});

t.test('characters that could mislead a reader are escaped, and read back', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const comments = ['a\u009bb\u2028c\u202ed', 'a\u2029b\n'];
  for (const [at, comment] of comments.entries())
    await cluster.holdfast('add', `ocf:r${at}`, '--agent', 'Dummy', '--comment', comment);
  const { stdout } = await cluster.holdfast('export');
  t.match(stdout, 'comment = "a\\u009bb\\u2028c\\u202ed"');
  t.match(stdout, 'comment = "a\\u2029b\\n"');
  const applied = await cluster.holdfast('--json', 'apply', '--yes', cluster.write('c.toml', stdout));
  t.match(JSON.parse(applied.stdout), { changed: false });
});

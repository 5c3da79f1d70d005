/** A marked secret is planted wherever one can be, and looked for wherever it could get out. */

import { execFileSync, spawn } from 'node:child_process';
import { chmodSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import t, { type Test } from 'tap';
import type { Heartbeat, Message } from '../../src/core/protocol/messages.js';
import { oldestVersion } from '../../src/core/versions.js';
import { SealedCodec } from '../../src/host/corosync/sealed-codec.js';
import { joinDefinition, splitDefinition } from '../../src/host/drivers/libvirt/definitions/definition.js';
import { agentMessage } from '../../src/host/os/program-message.js';
import type { World } from '../../src/sim/world/world.js';
import { exposureOf, needsSealing } from '../../src/status/encryption.js';
import type { MessageCodec } from '../../src/wire/codec.js';
import { checkingDrivers, domainXml, everything, planted } from '../fixtures/configuration.js';
import { add } from '../fixtures/core/add-resource.js';
import { recordWith } from '../fixtures/core/stored-log.js';
import { ServedCluster } from '../fixtures/sim/served-cluster.js';

const parameters = {
  run_opts: `--env=DSN=shop:${planted}dsn@tcp(192.0.2.9:3306)/shop`,
  connect: `scott/tiger@orcl?${planted}tns`,
  ip: `${planted}bare`,
  directory: `/${planted}X9/a`,
  additional_parameters: `--verbose ${planted}Word --password swordfish`,
};
const parts = [...['dsn', 'tns', 'bare', 'X9', 'Word'].map((part) => planted + part), 'swordfish', 'tiger'];
const foundIn = (text: string) => text.match(new RegExp(`.{0,40}(${planted}|swordfish|tiger).{0,20}`, 'g'));

/** Starts agents that use the real codec, and records what they hand to corosync. */
async function start(t: Test, crypto: 'none' | 'hash' | 'cipher') {
  const packets: string[] = [];
  const messages: Message[] = [];
  let world: World | undefined;
  const codecOf = (nodeId: number): MessageCodec => {
    const codec = new SealedCodec(() => {
      const agent = world?.node(nodeId).agent;
      return agent != null && needsSealing(agent.node);
    });
    const encode: MessageCodec['encode'] = (message, ...rest) => {
      const sent = codec.encode(message, ...rest);
      messages.push(message);
      packets.push(Buffer.concat(sent).toString('latin1'));
      return sent;
    };
    return { encode, newDecoder: () => codec.newDecoder() };
  };
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, {
    options: { portsOf: ({ nodeId }) => ({ codec: codecOf(nodeId) }) },
  });
  world = cluster.world;
  world.configure({ crypto });
  await world.runFor(5_000);
  return { cluster, packets, messages };
}

/** Plants the secrets through node2, so that they are also sent to the leader. */
async function plant(t: Test, cluster: ServedCluster): Promise<void> {
  const { world } = cluster;
  t.match(await cluster.holdfast('apply', '--yes', cluster.write('all.toml', everything)), { exitCode: 0 });
  const xml = splitDefinition(domainXml({ disk: '/images/b' }).replace('>web<', '>b<').replace('7f3c', '8f3c')).xml;
  const definition = joinDefinition({ xml, state: { variables: `${planted}uefi`, seed: `${planted}seed` } });
  for (const command of [add('ocf:shop', { agent: 'ocf:test:Dummy', parameters }), add('vm:b', { definition })])
    await cluster.whileTimePasses(world.request('node2', command));
  await world.runFor(30_000);
  // The agent prints some values whole, and has taken the others apart.
  const detail = agentMessage(`cannot run ${Object.values(parameters).slice(2).join(' ')}: ${parts}`, '', parameters);
  world.setBehaviour('ocf:shop', { fault: () => ({ kind: 'fail', detail }) });
  await world.runFor(120_000);
  t.match((await cluster.holdfast('status')).stdout, planted, 'root sees the values');
}

/** Returns all that the read-only page may read from `holdfast ui`. */
async function readOnlyPage(t: Test, cluster: ServedCluster): Promise<string> {
  const holdfast = fileURLToPath(new URL('../../bundle/bin/holdfast.js', import.meta.url));
  const args = [holdfast, '--socket', cluster.path('socket'), 'ui'];
  const server = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] });
  t.teardown(() => void server.kill());
  for await (const line of createInterface({ input: server.stdout.on('data', () => undefined) })) {
    const [, origin, token] = /(http:\S+)\/#token=(\S+)/.exec(line) ?? [];
    if (token === undefined) continue;
    const login = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ token }) };
    const { key } = JSON.parse(await (await fetch(`${origin}/key`, login)).text());
    const resources = ['ocf:shop', 'ocf:db', 'vm:b'].flatMap((sid) => [sid, `${sid}/explanation`]);
    const paths = ['status', 'tasks', 'history', 'incidents', ...resources.map((path) => `resources/${path}`)];
    const headers = { authorization: `Bearer ${key}` };
    const answers = paths.map(async (path) => (await fetch(`${origin}/api/v1/${path}`, { headers })).text());
    return (await Promise.all(answers)).join('\n');
  }
  throw new Error('holdfast ui has printed no link');
}

async function reportOf(t: Test, cluster: ServedCluster): Promise<string> {
  const environment = { ...process.env };
  t.teardown(() => {
    process.env = environment;
  });
  // Other programs log what they like.
  const journal = cluster.write('journal', `${[...cluster.log, ...parts, `${planted}uefi`].join('\n')}\n`);
  chmodSync(cluster.write('journalctl', `#!/bin/sh\ncat ${journal}\n`), 0o755);
  // The doctor must not ask the real host.
  for (const name of ['virsh', 'systemctl', 'timedatectl', 'corosync-cfgtool'])
    chmodSync(cluster.write(name, '#!/bin/sh\nexit 1\n'), 0o755);
  process.env.PATH = `${cluster.directory}:${process.env.PATH}`;
  process.env.COROSYNC_MAIN_CONFIG_FILE = cluster.path('corosync.conf');
  const config = cluster.write('holdfast.conf', `stateDir = "${cluster.directory}"\n`);
  await cluster.holdfast('report', cluster.path('r.tar.gz'), '--with-parameters', '--config', config);
  return execFileSync('tar', ['-xzOf', cluster.path('r.tar.gz')], { encoding: 'utf8', maxBuffer: 2 ** 26 });
}

t.test('no export, report, read-only page, log or packet has a secret', async (t) => {
  const { cluster, packets, messages } = await start(t, 'hash');
  const { world } = cluster;
  await plant(t, cluster);
  for (const args of [['export'], ['--json', 'export']]) {
    const { stdout } = await cluster.holdfast(...args);
    t.match(stdout, `\${secret:vm:b/uefi-variables}`);
    t.strictSame(foundIn(stdout), null, args.join(' '));
  }
  const page = await readOnlyPage(t, cluster);
  t.match(page, 'cannot run (ip)');
  t.strictSame(foundIn(page), null, 'the page');
  const report = await reportOf(t, cluster);
  t.match(report, /^service ocf:shop .*cannot run \[redacted\]/m);
  t.strictSame(foundIn(report), null, 'the report');

  // A node that has missed a change gets the log from the others.
  world.node(3).powerOff();
  await world.runFor(60_000);
  await cluster.holdfast('set', 'ocf:spare', `late=${planted}late`);
  world.node(3).powerOn();
  await world.runFor(60_000);
  t.equal(world.node(3).agent?.node.log.committed.services['ocf:spare']?.parameters.late, `${planted}late`);
  t.strictSame(foundIn(cluster.log.join('\n')), null, 'the logs');
  t.strictSame(foundIn(packets.join('\n')), null, 'the packets');
  const carriers = messages.filter((message) => JSON.stringify(message).includes(planted)).map(({ type }) => type);
  t.strictSame(new Set(carriers), new Set(['request', 'append', 'start-view']), 'although messages have had them');

  const heartbeat = messages.findLast((each): each is Heartbeat => each.type === 'heartbeat' && each.load !== null);
  if (heartbeat?.load == null) throw new Error('no heartbeat has had a report');
  const question = { kind: 'add', node: 'node2', body: planted, user: null, isDryRun: false } as const;
  const load = { ...heartbeat.load, forwarding: { asked: { id: '1', question }, replies: [] } };
  const forwarded = Buffer.concat(new SealedCodec(() => true).encode({ ...heartbeat, load }, 1, 65_536));
  t.strictSame(foundIn(forwarded.toString('latin1')), null, 'a request that a heartbeat forwards');
});

t.test('what is marked as public is exported, and stays so in a new cluster', async (t) => {
  const { cluster } = await start(t, 'cipher');
  await cluster.holdfast('add', 'ocf:shop', '--agent', 'Dummy', 'image=shop', 'user=www', 'port=80');
  t.match((await cluster.holdfast('export')).stdout, `image = "\${secret:ocf:shop/image}"\nparameters.port = "80"`);
  t.match(await reportOf(t, cluster), /^service ocf:shop /m, 'a report keeps a name that a parameter repeats');
  t.match(await cluster.holdfast('set', 'ocf:shop', '--public-params', 'image'), { stderr: /may now print image of/ });
  const { stdout } = await cluster.holdfast('export', '--secrets', cluster.path('secrets.toml'));
  t.match(stdout, /image = "shop"[^[]*user = "\$\{secret:/);
  const { cluster: fresh } = await start(t, 'cipher');
  await fresh.holdfast('apply', '--yes', fresh.write('c.toml', stdout), '--secrets', cluster.path('secrets.toml'));
  t.equal((await fresh.holdfast('export')).stdout, stdout);
});

t.test('no error message repeats a secret', async (t) => {
  const { cluster } = await start(t, 'cipher');
  const probe = `curl -u app:${planted}`;
  const file = (name: string, line: string) => cluster.write(name, `[resources."ocf:db"]\nagent = "Dummy"\n${line}\n`);
  const commands = [
    ['add', 'ocf:db', '--agent', 'Dummy', '--probe', probe],
    ['add', 'ocf:db', '--agent', 'Dummy', `fake=${planted.repeat(1_000)}`],
    ['notify', 'set', '--webhook', `ftp://192.0.2.9/${planted}`],
    ['apply', '--yes', file('probe.toml', `probe = "${probe}"`)],
    ['apply', '--yes', file('list.toml', `parameters.fake = ["${planted}"]`)],
    ['apply', '--yes', file('broken.toml', `parameters.fake = "${planted}`)],
  ];
  for (const [at, args] of commands.entries()) {
    const { exitCode, stdout, stderr } = await cluster.holdfast(...args);
    t.not(exitCode, 0);
    t.strictSame(foundIn(stdout + stderr), null, `command ${at}`);
  }
  for (const fields of [{ probe }, { parameters: `fake=${planted}` }]) {
    const { body } = await cluster.ask('POST', '/v1/resources', { sid: 'ocf:db', agent: 'Dummy', ...fields });
    t.match(body, { error: { code: 'HF_ARGUMENT' } });
    t.strictSame(foundIn(JSON.stringify(body)), null);
  }
});

const refused = { stdout: /^$/, stderr: /may be a secret, .*holdfast mute secrets-unprotected.*HF_CONFLICT/s };

t.test("without corosync's key, secrets are refused until the operator accepts that", async (t) => {
  const { cluster, packets } = await start(t, 'none');
  t.match(await cluster.holdfast('status'), { stdout: /corosync has no key/ });
  t.match(await cluster.holdfast('add', 'ocf:ip', '--agent', 'Dummy', 'ip=192.0.2.7'), { exitCode: 0 });
  const vm = cluster.write('vm.toml', `[resources."vm:web"]\ndefinition = '''\n${domainXml()}'''\n`);
  const changes = [
    ['add', 'ocf:db', '--agent', 'Dummy', `fake=${planted}`],
    ['set', 'ocf:ip', `fake=${planted}`],
    ['set', 'ocf:ip', '--probe', `command:/bin/true ${planted}`],
    ['fence', 'add', 'node2', 'ip=192.0.2.102', `password=${planted}`],
    ['apply', '--yes', cluster.write('hook.toml', `[notify]\nwebhook = "https://192.0.2.9/${planted}"\n`)],
    ['apply', '--yes', '--force', vm],
  ];
  for (const args of changes) t.match(await cluster.holdfast(...args), refused, args.join(' '));
  t.notMatch(JSON.stringify(cluster.world.state), planted);
  t.match(await cluster.holdfast('mute', 'secrets-unprotected'), { exitCode: 0 });
  for (const args of changes) t.match(await cluster.holdfast(...args), { exitCode: 0 }, args.join(' '));
  t.strictSame(foundIn(packets.join('\n')), null, 'they are encrypted all the same');
  await cluster.holdfast('unmute', 'secrets-unprotected');
  t.match(await cluster.holdfast('set', 'ocf:db', '--max-restart', '2', 'port=80'), { exitCode: 0 }, 'no new secret');
});

t.test('the log of an old release is sealed from its first view on', async (t) => {
  const { cluster, packets, messages } = await start(t, 'hash');
  const { world } = cluster;
  const raise = { type: 'cluster-version', version: oldestVersion - 1 } as const;
  const old = recordWith(raise, add('ocf:db', { parameters: { fake: planted } }));
  for (const node of world.nodes) node.powerOff();
  // The leader has to fetch the secret, and then sends it to the others.
  for (const node of world.nodes) node.disk.swap(node.nodeId === 3 ? old : recordWith(raise));
  messages.length = 0;
  for (const node of world.nodes) node.powerOn();
  await world.runFor(30_000);
  t.match(JSON.stringify(messages.find(({ type }) => type === 'start-view')), planted);
  for (const { agent } of world.nodes) {
    t.equal(agent?.node.log.committed.services['ocf:db']?.parameters.fake, planted);
    t.equal(agent && exposureOf(agent.node), null);
  }
  t.strictSame(foundIn(packets.join('\n')), null);
});

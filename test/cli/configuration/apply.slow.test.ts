/** `holdfast apply` against a simulated cluster. */

import { readFileSync } from 'node:fs';
import { PassThrough } from 'node:stream';
import t, { type Test } from 'tap';
import { terminal } from '../../../src/cli/kit/question.js';
import { dataRefusal, siteOf } from '../../../src/core/state/data-evidence.js';
import { unindented } from '../../../src/host/drivers/libvirt/definitions/definition.js';
import { checkingDrivers, domainXml, everything, planted } from '../../fixtures/configuration.js';
import { add } from '../../fixtures/core/add-resource.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';

const resource = (name: string, more = ''): string => `[resources."ocf:${name}"]\nagent = "Dummy"\n${more}\n`;

const newVm = (name: string): string =>
  `[resources."vm:${name}"]\ndefinition = ${JSON.stringify(domainXml().replace('7f3c', '1111'))}`;

async function start(t: Test, text?: string) {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const apply = (content: string | Buffer, ...args: readonly string[]) =>
    cluster.holdfast('apply', cluster.write('c.toml', content), ...args);
  if (text !== undefined) t.match(await apply(text, '--yes'), { exitCode: 0 });
  await cluster.world.runFor(20_000);
  return { cluster, world: cluster.world, apply };
}

t.test('it shows the difference and the moves, and changes nothing unless it is confirmed', async (t) => {
  const { world, apply } = await start(t, resource('a', 'node = "node1"\nmax-restart = 5'));
  const text = `${resource('a', 'group = "g"')}${resource('b', 'state = "stopped"')}[groups.g]\nnodes = "node2"\n`;
  const before = JSON.stringify(world.state);
  const preview = await apply(text, '--dry-run');
  t.match(
    preview.stdout,
    /^\+ group g\n {4}nodes = \["node2"\]\n~ resource ocf:a\n {4}group: \(unset\) -> "g"\n {4}max-restart: 5 -> \(unset\)\n\+ resource ocf:b\n/,
  );
  t.match(preview.stdout, /ocf:a +stops on node1, and starts on node2/);
  t.match(await apply(text), { exitCode: 2, stderr: /add --yes/ });
  t.equal(JSON.stringify(world.state), before);
  t.match(JSON.parse((await apply(text, '--json', '--yes')).stdout), {
    changed: true,
    moves: [{ sid: 'ocf:a', to: 'node2' }],
  });
  t.match(JSON.parse((await apply(text, '--json')).stdout), { changed: false, differences: { length: 0 } });
  await world.runFor(20_000);
  t.match(world.where('ocf:a'), [{ name: 'node2' }]);
});

t.test('what was confirmed is what is applied', async (t) => {
  const { world, apply } = await start(t, resource('a'));
  const { input } = terminal;
  t.teardown(() => void Object.assign(terminal, { input }));
  const typed = Object.assign(new PassThrough(), { isTTY: true });
  terminal.input = typed;
  typed.once('resume', () => void world.request('node2', add('vm:late')).then(() => typed.write('y\n')));
  t.match(await apply(resource('b'), '--prune'), { exitCode: 3, stderr: /changed since the preview/ });
  t.strictSame(
    Object.values(world.state.services).map(({ sid, removing }) => [sid, removing]),
    [
      ['ocf:a', false],
      ['vm:late', false],
    ],
  );
});

t.test('it removes and resets nothing without --prune', async (t) => {
  const { world, apply } = await start(t, everything);
  t.match(await apply('format = 1', '--yes'), {
    stdout: 'nothing to change\n',
    stderr: /lacks node2\/3, front, apart, pin and 4 more/,
  });
  t.match(await apply('', '--yes', '--prune'), { exitCode: 2, stderr: /is empty/ });
  t.match(await apply('# nothing', '--yes', '--prune'), { exitCode: 2, stderr: /is empty/ });
  t.match(await apply('format = 1', '--yes', '--prune'), { exitCode: 2, stderr: /is empty/ });
  t.match(await apply('format = 1', '--yes', '--prune-all'), { exitCode: 0, stdout: /^- resource vm:web$.*stop/ms });
  await world.runFor(60_000);
  const { services, groups, rules, fenceDevices, channels, options } = world.state;
  t.strictSame([services, groups, rules, fenceDevices, channels], [{}, {}, {}, undefined, undefined]);
  t.equal(options.shutdownPolicy, 'conditional');
  t.equal(world.where('vm:web').length, 0);
});

t.test('an error names its line, and nothing of the file is applied', async (t) => {
  const { world, apply } = await start(t, everything);
  const before = JSON.stringify(world.state);
  const good = `[options]\nmax_workers = 9\n\n${resource('new', 'comment = """\nfake = 1\n[resources.x]\n"""')}`;
  // Each text follows the ten lines of `good`.
  const faults: readonly (readonly [text: string, line: number, message: RegExp])[] = [
    [resource('x', 'max_restart = 2'), 3, /has no key "max_restart": did you mean "max-restart"/],
    [resource('x', 'max-restart = 200'), 3, /max-restart must be an integer from 0 to 100/],
    [resource('x', 'requires = [\n  "ocf:nw",\n]'), 3, /cannot depend on ocf:nw.*did you mean ocf:new/],
    [resource('x', 'group = "frnt"'), 3, /no group frnt: did you mean front/],
    [resource('x', 'parameters.v = 1.10'), 3, /TOML reads the parameter v as a number.*in quotes/],
    [resource('x', 'node = "node9"'), 1, /node9/],
    [resource('x', 'after = ["ocf:y"]') + resource('y', 'requires = ["ocf:x"]'), 1, /would wait for itself/],
    [resource('x', 'stack = "db"'), 3, /also part of stack:db/],
    [resource('x', 'comment = "${secret:x"'), 3, /is not closed/],
    [resource('spare', 'definition = "<domain/>"'), 3, /only libvirt VMs/],
    [resource('new'), 1, /not valid TOML/],
    ['[resources."ocf:x"]\nagent = "Missing"', 1, /not installed/],
    ['[resources."ocf:x"]', 1, /needs a resource agent/],
    ['[resources.ocf:x]', 1, /put the name in quotes/],
    ['[resources."ocf:x"]\nagent = Dummy', 2, /put the value in quotes/],
    ['[resources."ocf:x"]\nagent = “Dummy”', 2, /typographic quotes/],
    ['[resources.x]', 1, /must be written TYPE:NAME/],
    ['[resource."ocf:x"]', 1, /did you mean "resources"/],
    [`${newVm('a')}\n${newVm('b')}`, 3, /vm:b would conflict with vm:a, which already has the UUID/],
    [
      `[fence-devices."node1/1"]\nagent = "fence_x"\nparameters.username = "\${secret:ocf:db/login}"`,
      3,
      /cannot be a secret/,
    ],
    ['[resources."vm:gone"]', 1, /not defined here/],
    ['[resources."vm:x"]\n\ndefinition = "<domain>"', 3, /not valid XML/],
    ['[rules.r]\ntype = "node-affinity"\nresources = ["ocf:new"]', 1, /"nodes" is missing/],
    ['[groups.constructor]\nnodes = ["node1"]', 1, /the group "constructor" must/],
    ['[fence-devices."node7/1"]\nagent = "fence_x"', 1, /node7/],
    [`[notify]\nwebhook = "ftp://${planted}"`, 2, /webhook must be a URL/],
    [`[notify]\nwebhook = "${planted}`, 2, /not valid TOML/],
  ];
  for (const [text, line, message] of faults) {
    const { exitCode, stderr } = await apply(`${good}\n${text}`, '--yes');
    t.not(exitCode, 0, text);
    t.match(stderr, new RegExp(`c\\.toml:${10 + line}:(\\d+:)? .*${message.source}`));
    t.notMatch(stderr, planted);
  }
  t.match(await apply('format = 2\n[new]', '--yes'), { stderr: /c\.toml:1: this release reads only format 1/ });
  t.match((await apply(resource('x', 'cpus = -1') + resource('y', 'foo = 1'))).stderr, /c\.toml:3: .*\n.*c\.toml:6: /);
  t.equal(JSON.stringify(world.state), before);
});

t.test('new parameters restart a running resource, and count as applied meanwhile', async (t) => {
  const { cluster, world, apply } = await start(t, resource('a', 'parameters = { old = "1", password = "x" }'));
  await world.runFor(10_000);
  world.setBehaviour('ocf:a', { stopMs: [60_000, 60_000] });
  const changed = resource('a', `parameters.password = "${planted}"`);
  t.match(await apply(changed, '--yes'), {
    exitCode: 0,
    stdout:
      /password: the secret changes\n.*old: "1" -> \(unset\).*1 resource would be interrupted.*ocf:a +stops.*ocf:a +starts/s,
  });
  t.equal(world.state.services['ocf:a']?.parameters.old, '1');
  t.match(await apply(changed), { stdout: 'nothing to change\n' });
  t.notMatch((await cluster.holdfast('config', 'ocf:a')).stdout, /old/);
  await world.runFor(80_000);
  t.strictSame(world.state.services['ocf:a']?.parameters, { password: planted });
  t.equal(world.state.services['ocf:a']?.running, true);
});

t.test("a VM's definition can change, but not its disks or its UEFI variables", async (t) => {
  const { world, apply } = await start(t, everything);
  const vm = (xml: string): string => `[resources."vm:web"]\nuefi-variables = "AAAA"\ndefinition = '''\n${xml}'''`;
  t.match(await apply(vm(domainXml({ disk: '/images/old.qcow2' })), '--yes'), {
    exitCode: 3,
    stderr: /c\.toml:3: .*another source of disk vda/,
  });
  t.match(await apply(vm(domainXml().replace('7f3c', '0000')), '--yes'), { exitCode: 3, stderr: /another UUID/ });
  t.match(await apply(vm(domainXml({ vcpus: 4 })), '--yes'), { exitCode: 0, stdout: /definition: vcpu from 2 to 4\n/ });
  t.match(world.state.services['vm:web'], { cpus: 4, definition: /G2kA.*<vcpu>4</ });
  t.match(await apply('[resources."vm:web"]'), { stdout: 'nothing to change\n' });
});

t.test("a VM's size follows its exported definition, unless an operator has set it", async (t) => {
  const { world, apply, cluster } = await start(t, everything);
  const holdfast = cluster.holdfast.bind(cluster);
  const exported = async (): Promise<string> => (await holdfast('export')).stdout;
  await holdfast('set', 'vm:web', '--cpus', '2', '--memory', '512');
  t.notMatch(await exported(), /^(cpus|memory) =/m);
  await holdfast('set', 'vm:web', '--cpus', '1');
  t.match(await exported(), /^cpus = 1$/m);
  const grown = (await exported()).replace('>512<', '>4096<');
  t.match(await apply(grown, '--yes'), { exitCode: 0 });
  t.match(world.state.services['vm:web'], { cpus: 1, memoryMiB: 4096 });
});

t.test('a file gives the same result however it was saved', async (t) => {
  const { apply } = await start(t, everything);
  const windows = everything.replaceAll('\n', '\r\n');
  const utf16 = Buffer.from(`\uFEFF${windows}`, 'utf16le');
  const byHand = everything
    .replace('max-restart = 3', '\tmax-restart="3"  # why')
    .replace('["node1:2", "node2"]', "'node2, node1:2'")
    .replace('strict = true', 'strict = 1');
  for (const content of [
    windows,
    `\uFEFF${everything}`,
    utf16,
    Buffer.from(utf16).swap16(),
    everything.trimEnd(),
    byHand,
  ])
    t.match(await apply(content, '--prune'), { exitCode: 0, stdout: 'nothing to change\n' });
  t.match(await apply(Buffer.from(everything, 'latin1')), { exitCode: 2, stderr: /c\.toml:23: this is not UTF-8/ });
});

t.test('a node without quorum applies nothing, and says that its export may be stale', async (t) => {
  const { cluster, world, apply } = await start(t, resource('a', 'state = "stopped"'));
  for (const name of ['node2', 'node3']) world.node(name).powerOff();
  await world.runFor(20_000);
  t.match(await apply(resource('a', 'state = "stopped"'), '--yes'), { exitCode: 3, stderr: /HF_NO_QUORUM/ });
  t.match(await cluster.holdfast('export'), { exitCode: 0, stdout: /ocf:a/, stderr: /out of date/ });
});

t.test('the example in the manual is valid', async (t) => {
  const page = readFileSync(new URL('../../../../src/man/holdfast-cluster.toml.5.md', import.meta.url), 'utf8');
  const [, example = ''] = /```toml\n(format.*?)```/s.exec(page) ?? [];
  const { cluster, apply } = await start(t, everything);
  const secrets = cluster.write('s.toml', '"node1/1/password" = "x"');
  t.match(await apply(example.replace('ocf:heartbeat:IPaddr2', 'Dummy'), '--yes', '--secrets', secrets), {
    exitCode: 0,
    stdout: /applied: /,
  });
});

t.test('a VM with a local disk is not started from a copy while its node is down', async (t) => {
  const here = {
    path: '/images/web.qcow2',
    kind: 'root',
    storage: 'the root file system',
    id: '',
    inode: '2',
  } as const;
  const located = new Map([[here.path, here]]);
  const find = async () => ({ definition: unindented(domainXml()), cpus: 1, memoryMiB: 64 });
  const cluster = await ServedCluster.start(
    t,
    checkingDrivers.map((driver) => (driver.vms ? { ...driver, vms: { ...driver.vms, find } } : driver)),
  );
  const { world } = cluster;
  Object.assign(world.node('node1').agent?.checks ?? {}, { locateDisks: async () => located });
  world.node('node3').powerOff();
  await world.runFor(30_000);
  const file = cluster.write('c.toml', `${newVm('a')}\nnode = "node3"\nstate = "stopped"\nunshared-disks = "refuse"`);
  t.match(await cluster.holdfast('apply', '--yes', file), { exitCode: 0 });
  const refusalOn = (nodeId: number, sid: string): string | null =>
    dataRefusal(world.state.services[sid] ?? { sid }, located, siteOf(world.state, nodeId))?.text ?? null;
  t.match(refusalOn(1, 'vm:a'), /node3 has yet to record where its disk/);
  t.equal(refusalOn(3, 'vm:a'), null);
  t.match((await cluster.holdfast('export')).stdout, /^node = "node3"$/m);

  const add = (sid: string, ...more: string[]) => cluster.holdfast('add', sid, '--node', 'node2', ...more);
  for (const more of [[], ['--dry-run'], ['--state', 'stopped']])
    t.match(
      await add('vm:b', ...more),
      { exitCode: 3, stderr: /node2 is not known to have its disk .*'holdfast data accept vm:b node2'/s },
      "'add' takes the definition from this node, and so the data",
    );
  t.match(
    await cluster.holdfast('apply', '--yes', cluster.write('b.toml', '[resources."vm:b"]\nnode = "node2"')),
    { exitCode: 3, stderr: /node2 is not known to have its disk/ },
    'and so does a file without a definition',
  );
  const lun = { ...here, kind: 'device', storage: 'a LUN', id: 'wwid:1', inode: '' } as const;
  Object.assign(world.node('node1').agent?.checks ?? {}, { locateDisks: async () => new Map([[lun.path, lun]]) });
  t.match(await add('vm:b', '--state', 'stopped'), { exitCode: 0 });
  const onOtherLun = new Map([[lun.path, { ...lun, id: 'wwid:2' }]]);
  const refusal = dataRefusal(world.state.services['vm:b'] ?? { sid: '' }, onOtherLun, siteOf(world.state, 2));
  t.match(refusal?.text, /is on other storage/, 'the chosen node has to have the same LUN');
});

t.test('a password in migrate-uri is refused, and not repeated', async (t) => {
  const cluster = await ServedCluster.start(t, checkingDrivers);
  const apply = (user: string) =>
    cluster.holdfast(
      'apply',
      '--yes',
      cluster.write('c.toml', `[options]\nmigrate-uri = "qemu+ssh://${user}@{node}:22/system"`),
    );
  const refused = await apply('root:hunter2');
  t.match(refused, { exitCode: 2, stderr: /c\.toml:2: .*no password/ });
  t.notMatch(refused.stderr, /hunter2/);
  t.match(await apply('root'), { exitCode: 0 });
});

t.test('an edit that is stored while the file is being checked is not overwritten', async (t) => {
  let calls = 0;
  const definition = unindented(domainXml({ disk: '/images/overlay.qcow2' }));
  const validateReplacement = async (): Promise<void> => {
    if (++calls === 2)
      await cluster.world.request('node2', { type: 'resource-set', sid: 'vm:web', changes: { definition }, unset: [] });
  };
  const cluster: ServedCluster = await ServedCluster.start(
    t,
    checkingDrivers.map((driver) => (driver.vms ? { ...driver, vms: { ...driver.vms, validateReplacement } } : driver)),
  );
  await cluster.holdfast('apply', '--yes', cluster.write('c.toml', everything));
  const edited = cluster.write('c.toml', everything.replace('<vcpu>2', '<vcpu>4'));
  t.match(await cluster.holdfast('apply', '--yes', edited), { exitCode: 3 });
  t.equal(cluster.world.state.services['vm:web']?.definition, definition);
});

t.test(
  'nothing can depend on a resource that is being removed, which would leave an export that cannot be applied',
  async (t) => {
    const { cluster, world } = await start(t, resource('a', 'node = "node3"') + resource('b'));
    world.node('node3').powerOff();
    await world.runFor(8_000);
    await cluster.holdfast('remove', 'ocf:a');
    t.match(await cluster.holdfast('set', 'ocf:b', '--after', 'ocf:a'), {
      exitCode: 3,
      stderr: /ocf:a is being removed/,
    });
  },
);

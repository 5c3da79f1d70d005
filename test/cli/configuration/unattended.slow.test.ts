/** `holdfast apply --yes` with files that are damaged or outdated. Nobody reads the preview. */

import { readFileSync } from 'node:fs';
import t, { type Test } from 'tap';
import type { HostReply } from '../../../src/agent/inquiries.js';
import { noHosts } from '../../../src/control/changes/planned-change.js';
import { definitionFormat } from '../../../src/host/drivers/libvirt/definitions/file-format.js';
import { checkingDrivers, domainXml, everything, planted } from '../../fixtures/configuration.js';
import { ServedCluster } from '../../fixtures/sim/served-cluster.js';
import { request } from '../../fixtures/sim/workloads.js';

const resource = (name: string, more = ''): string => `[resources."ocf:${name}"]\nagent = "Dummy"\n${more}\n`;
const vm = (xml: string): string => `[resources."vm:web"]\ndefinition = '''\n${xml}'''\n`;

async function start(t: Test, text?: string, hosts = noHosts) {
  const cluster = await ServedCluster.start(t, checkingDrivers, 1, { hosts });
  const apply = (content: string, ...args: readonly string[]) =>
    cluster.holdfast('apply', cluster.write('c.toml', content), '--yes', ...args);
  if (text !== undefined) t.match(await apply(text), { exitCode: 0 });
  await cluster.world.runFor(10_000);
  const exported = async (): Promise<string> => (await cluster.holdfast('export')).stdout;
  return { cluster, world: cluster.world, apply, exported };
}

t.test('no beginning of an export changes anything', async (t) => {
  const { world, apply, exported } = await start(
    t,
    ['a', 'b', 'c'].map((name) => resource(name, 'priority = 10')).join(''),
  );
  const text = await exported();
  const before = JSON.stringify(world.state);
  const ends = [...text.matchAll(/\n/g)].flatMap(({ index }) => [index - 1, index + 1]).slice(0, -1);
  const accepted = [];
  for (const end of ends) if ((await apply(text.slice(0, end), '--prune')).exitCode === 0) accepted.push(end);
  t.strictSame(accepted, []);
  t.equal(JSON.stringify(world.state), before);
  t.match(await apply(text.slice(0, text.indexOf('[resources."ocf:c"]'))), {
    exitCode: 2,
    stderr: /has been cut off: restore it/,
  });
  t.match(
    await apply(`${text}\n${resource('d')}`, '--prune'),
    { exitCode: 0, stdout: /^\+ resource ocf:d/ },
    'appended',
  );
});

t.test('a file without an end line cannot remove most resources', async (t) => {
  const { world, apply } = await start(t, ['a', 'b', 'c', 'd'].map((name) => resource(name)).join(''));
  t.match(await apply(resource('a'), '--prune'), {
    exitCode: 3,
    stderr: /remove 3 of 4 started resources.*--prune-all/,
  });
  t.match(await apply(resource('a') + resource('x'), '--prune', '--dry-run'), { exitCode: 0 }, 'a rename is no loss');
  t.match(await apply(resource('a'), '--prune-all'), { exitCode: 0 });
  await world.runFor(20_000);
  t.strictSame(Object.keys(world.state.services), ['ocf:a']);
});

t.test('a repeated run does not report success while a removal is stuck', async (t) => {
  const { cluster, world, apply } = await start(t, resource('a') + resource('b') + resource('c'));
  world.setBehaviour('ocf:c', { fault: ({ operation }) => (operation === 'stop' ? { kind: 'fail' } : null) });
  const text = resource('a') + resource('b');
  t.match(await apply(text, '--prune'), { exitCode: 0 });
  await world.runFor(20_000);
  const again = await apply(text, '--prune', '--wait', '--wait-timeout', '1');
  t.match(again, { exitCode: 4 });
  t.match(again.stdout + again.stderr, /ocf:c/);
  t.match(await cluster.holdfast('add', 'ocf:c', '--agent', 'Dummy'), { stderr: /is being removed.*holdfast explain/ });
  t.match(await cluster.holdfast('remove', 'ocf:c'), { exitCode: 0, stderr: /cannot be stopped, it is now forgotten/ });
  await cluster.holdfast('disarm', 'freeze');
  t.match(await cluster.holdfast('remove', 'ocf:b'), { stderr: /not stopped while the cluster is disarmed/ });
});

t.test('an older file does not undo an edit that was made on the node', async (t) => {
  const { world, apply, exported } = await start(t, vm(domainXml()));
  const old = await exported();
  const { definition = '' } = world.state.services['vm:web'] ?? {};
  const edited = definition.replace('<vcpu>2', '<vcpu>3');
  await request(world, {
    type: 'resource-set',
    sid: 'vm:web',
    changes: { definition: edited, revision: definitionFormat.revisionAfter(definition, edited) ?? '' },
    unset: [],
    edit: { summary: '', expectUid: null },
  });
  t.match(await apply(old), {
    exitCode: 3,
    stderr: /c\.toml:\d+: vm:web was edited on its node.*vcpu from 3 to 2.*--force/,
  });
  t.equal(world.state.services['vm:web']?.definition, edited);
  const current = await exported();
  for (const vcpus of [4, 5]) t.match(await apply(current.replace('<vcpu>3', `<vcpu>${vcpus}`)), { exitCode: 0 });
  t.match(await apply(old, '--force'), { exitCode: 0, stdout: /vcpu from 5 to 2/ });
  t.match(await apply(old.replace('<vcpu>2', '<vcpu>6')), { exitCode: 0 }, 'the forced file is current again');
});

t.test('what libvirt or the guest adds to a hand-written definition is no edit', async (t) => {
  const written = domainXml();
  const completed = written.replace('<devices>', "<devices><emulator>/q</emulator><controller type='pci'/>");
  t.equal(definitionFormat.revisionAfter(written, completed), null);
  for (const edited of [completed.replace('<vcpu>2', '<vcpu>3'), completed.replace('<devices>', '<devices><disk/>')])
    t.not(definitionFormat.revisionAfter(written, edited), null);
  t.not(definitionFormat.revisionAfter(completed, completed.replace("'pci'", "'usb'")), null);
});

t.test('a VM is not added from under its snapshot', async (t) => {
  const seen = (node: string, problem: string | null): HostReply => ({
    node,
    sightings: [{ about: 'vm:web', problem }],
  });
  let replies = [seen('node2', '/images/web.snap')];
  const { world, apply } = await start(t, undefined, { ...noHosts, askHosts: async () => replies });
  for (const flag of ['--dry-run', '--force'])
    t.match(await apply(vm(domainXml()), flag), {
      exitCode: 3,
      stderr: /node2 defines it with another disk, \/images\/web\.snap/,
    });
  t.strictSame(world.state.services, {});
  replies = [...replies, seen('node1', null), { node: 'node3', sightings: null }];
  t.match(
    await apply(vm(domainXml())),
    { exitCode: 0, stdout: /node3 could not be asked/ },
    'it runs with these disks',
  );
});

t.test("an older command does not get the present one's arguments", async (t) => {
  const { cluster, world, apply } = await start(t, everything);
  const secrets = cluster.path('secrets.toml');
  const old = (await cluster.holdfast('export', '--secrets', secrets)).stdout;
  await apply('[notify]\ncommand = ["/bin/rm", "-f", "/tmp/x"]');
  t.match(await apply(old), { exitCode: 3, stderr: /c\.toml:\d+: the cluster now has another command/ });
  t.match(readFileSync(secrets, 'utf8'), planted);
  t.match(await apply(old, '--secrets', secrets), { exitCode: 0 });
  t.strictSame(world.state.channels?.command, ['/usr/local/bin/page', '--to', `${planted}-pager`]);
});

t.test('a secret is refused wherever users could read it', async (t) => {
  const { cluster, world, apply } = await start(t);
  const secrets = cluster.write('s.toml', `x = "${planted}"`);
  const x = '$\u007bsecret:x}';
  for (const text of [
    resource('a', `comment = "${x}"`),
    resource('a', `stack = "${x}"`),
    resource('a', `probe = "http://192.0.2.1/${x}"`),
    `[groups.g]\nnodes = "node1"\ncomment = "${x}"`,
    `[options]\nmigrate-uri = "qemu+ssh://${x}@{node}/system"`,
    vm(domainXml().replace('<vcpu>', `<title>${x}</title><vcpu>`)),
  ]) {
    const { exitCode, stdout, stderr } = await apply(text, '--secrets', secrets);
    t.equal(exitCode, 2, text);
    t.match(stderr, /c\.toml:\d+: .*secret/);
    t.notMatch(stdout + stderr, planted);
  }
  t.notMatch(JSON.stringify(world.state), planted);
});

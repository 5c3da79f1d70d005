/** The migration network and bandwidth, from a node's interfaces to the arguments of virsh. */

import type { NetworkInterfaceInfo } from 'node:os';
import t from 'tap';
import { allowedValues, clusterOptions, parseValue } from '../../../src/core/state/settings.js';
import { clusterUri, loneNode, type MigrationFacts, routeTo, uriFor } from '../../../src/host/migration/routes.js';
import type { CommandRunner } from '../../../src/host/os/process.js';
import { addressIn } from '../../../src/host/os/routes.js';
import { nodeWithVm, vmWith } from '../../fixtures/host/storage-host.js';

const network = '192.0.2.0/24';

/** @param addresses of node1 and node2; a node that is left out has reported on an earlier network */
function facts(migrationNetwork: string, migrationMiBPerS: number, ...addresses: (string | null)[]): MigrationFacts {
  const reportOf = (node: string) => {
    const address = addresses[node === 'node1' ? 0 : 1];
    const former = { network: '198.51.100.0/24', address: '198.51.100.2' };
    return { migration: address === undefined ? former : { network: migrationNetwork, address } };
  };
  return {
    ...loneNode,
    options: { migrationNetwork, migrationMiBPerS, migrationTrusted: true },
    node: 'node1',
    reportOf,
  };
}

t.test('only a network that hosts can compare addresses with is accepted', async (t) => {
  const row = clusterOptions.migrationNetwork;
  for (const good of [network, '192.0.2.7/32', '2001:DB8::/64', '2001:db8:0:0:0:0:0:1/128']) {
    t.equal(parseValue(row, good), good);
    t.doesNotThrow(() => addressIn(good, [], () => ({})));
  }
  const bad = ['192.0.2.0', '192.0.2/24', '192.0.2.256/24', '192.0.02.0/24', '192.0.2.0/33', '0.0.0.0/0', 'eth0'];
  for (const text of [...bad, '2001:db8::/129', '2001:::1/64', '2001:db8/32', 'fe80::1%eth0/64', `${network}\n`])
    t.equal(parseValue(row, text), null, text);
  t.match(allowedValues(row), /^a network such as/);
});

t.test("a node's address is in the network, and is neither floating nor link-local", async (t) => {
  const nic = (internal: boolean, ...all: string[]) =>
    all.map((address) => ({ address, internal }) as NetworkInterfaceInfo);
  const list = () => ({
    lo: nic(true, '127.0.0.1', '192.0.2.1'),
    eth0: nic(false, '198.51.100.2', 'fe80::2'),
    eth1: nic(false, '192.0.2.50', '192.0.2.2', '2001:db8::50', '2001:db8::2'),
  });
  t.equal(addressIn(network, [], list), '192.0.2.50');
  t.equal(addressIn('192.0.2.9/24', ['192.0.2.50', 'a name'], list), '192.0.2.2');
  t.equal(addressIn('2001:db8::/64', ['2001:DB8:0::50'], list), '2001:db8::2');
  for (const other of ['203.0.113.0/24', 'fe80::/64', '127.0.0.0/8', '::/8']) t.equal(addressIn(other, [], list), null);
});

t.test('virsh gets the address of the target, and the bandwidth', async (t) => {
  const argsFor = (known: MigrationFacts) => routeTo('node2', '', () => known, 1);
  t.match(await argsFor(facts('', 0)), { args: { length: 0 } });
  t.hasStrict(await argsFor(facts('', 80)), { args: ['--bandwidth', '80'] });
  t.hasStrict(await argsFor(facts('2001:db8::/64', 0, '2001:db8::1', '2001:db8::2')), {
    args: ['--migrateuri', 'tcp://[2001:db8::2]', '--listen-address', '2001:db8::2'],
  });
  const reports = [facts(network, 0), facts(network, 0, '192.0.2.1')];
  const late = await routeTo('node2', '', () => reports.shift() ?? facts(network, 0, '192.0.2.1', '192.0.2.2'), 1);
  t.match(late, { args: { 1: 'tcp://192.0.2.2' } }, 'it waits for the reports on a network that was just set');
});

t.test('a migration never takes another network', async (t) => {
  let known = facts(network, 0);
  const calls: string[] = [];
  const runVirsh: CommandRunner = async (_, { args }) => {
    calls.push(args.join(' '));
    return { kind: 'exit', status: 1, stdout: '', stderr: 'refused', truncated: false };
  };
  const { driver, vm } = await nodeWithVm(t, { migrationFacts: () => known, runVirsh }, vmWith());
  await driver.run('start', vm);
  const cases = [
    [['192.0.2.1', null], /: node2 has no address in the migration network 192.0.2.0\/24: bring /],
    [[null, '192.0.2.2'], /: node1 has no address/],
    [['192.0.2.1'], /: node2 has not reported its address/],
  ] as const;
  for (const [addresses, detail] of cases) {
    known = facts(network, 0, ...addresses);
    t.match(await driver.migrate(vm, 'node2'), { outcome: 'running', detail });
  }
  t.same(calls, []);
  known = facts(network, 80, '192.0.2.1', '192.0.2.2');
  await driver.migrate(vm, 'node2');
  t.match(calls, [/^migrate .* --migrateuri tcp:\/\/192.0.2.2 --listen-address 192.0.2.2 --bandwidth 80$/]);
});

t.test("the guest's memory is encrypted unless the network is trusted, and takes the migration network", async (t) => {
  const untrusted = (known: MigrationFacts) => () => ({
    ...known,
    options: { ...known.options, migrationTrusted: false },
  });
  const tunnel = { args: ['--tunnelled'], qemuHost: null };
  t.same(await routeTo('node2', '', untrusted(facts('', 0)), 1), { uri: 'qemu+ssh://node2/system', ...tunnel });
  const inNetwork = untrusted(facts('2001:db8::/64', 0, '2001:db8::1', '2001:db8::2'));
  t.same(await routeTo('node2', 'qemu+tls://{node}/system', inNetwork, 1), {
    uri: 'qemu+tls://[2001:db8::2]/system',
    ...tunnel,
  });
  t.match(await routeTo('node2', 'qemu+tcp://{node}/system', untrusted(facts('', 0)), 1), { qemuHost: 'node2' });
});

t.test("the cluster's own login comes first, unless only root's works or a URI is configured", async (t) => {
  const login = { key: '', hostKey: '', address: '192.0.2.2' };
  const [own, ofRoot] = [uriFor(clusterUri, 'node2'), 'qemu+ssh://node2/system'];
  for (const [configured, failed, uri] of [
    ['', [], own],
    ['', [own], ofRoot],
    ['', [own, ofRoot], own],
    ['qemu+ssh://{node}/system', [], ofRoot],
  ] as const) {
    const reportOf = () => ({ migrationLinks: { login, broken: [] } });
    const hasFailed = (each: string): boolean => failed.some((one) => one === each);
    t.match(await routeTo('node2', configured, () => ({ ...loneNode, reportOf, hasFailed }), 1), { uri });
  }
});
